//! What is kept of the costly evidence about a cluster. A single run collects it once, and a poller refreshes it less
//! often than its other data.

mod stored_findings;
pub(crate) mod transactions;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use self::transactions::OpenTransaction;
use crate::cluster::Investigation;
use crate::collect::{Collected, Disk};
use crate::evaluation::SurveyOutcomes;
use crate::{FindingId, Snapshot};
use logbus_client::Visibility;
use logbus_model::CollectRows as _;
use logbus_ops::health::{Absence, Fact, Inspection};
use logbus_ops::transactions::HeldBack;

/// The outcomes of the rules that need costly evidence, and the little of it that other rules read. Recordings store
/// what findings need.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Survey {
    #[serde(rename = "findings", with = "stored_findings")]
    pub(crate) outcomes: SurveyOutcomes,
    /// The fullest disk of each broker. A poll has only the total, which hides a single full one.
    pub(crate) disks: Vec<Disk>,
    pub(crate) transactions: Vec<OpenTransaction>,
    /// The evidence about the brokers and replicas that looked wrong.
    pub(crate) investigation: Investigation,
    /// The reason why there may be more transactions.
    #[serde(skip)]
    pub(crate) transactions_gap: Option<Absence>,
    /// Whether the cluster has no API for configs, as some managed services do.
    #[serde(skip)]
    pub(crate) offers_no_configs: bool,
    /// The findings that are withheld until the next survey has them too.
    #[serde(skip)]
    unconfirmed: Vec<FindingId>,
    /// The hanging transactions, of any age.
    #[serde(skip)]
    pub hanging: Vec<HeldBack>,
    /// When each broker that is down last fetched from the quorum, in milliseconds since the epoch.
    #[serde(skip)]
    pub last_fetches: BTreeMap<i32, i64>,
    /// What the ACLs of the principal let it see, if they hide anything.
    #[serde(skip)]
    pub partial_view: Option<Visibility>,
    /// Whether they hide the configs of some topics.
    #[serde(skip)]
    pub hides_configs: bool,
    /// Whether a broker sends storage notices.
    #[serde(skip)]
    pub has_logbus_broker: bool,
}

impl Survey {
    /// Keeps the evidence that polled rules read. It has no outcomes until [`Survey::apply_rules`].
    pub fn of(collected: &Collected) -> Survey {
        let inspection = &collected.inspection;
        let Inspection { facts, absences, partial_view, .. } = inspection;
        let held_back = || facts.held_back.iter().flat_map(|report| report.value());

        let lacks_configs = facts.under_min_isr.is_none() && absences.of(Fact::MinIsr).is_none();

        Survey {
            outcomes: SurveyOutcomes::default(),
            disks: collected.disks.clone(),
            transactions: held_back().filter_map(|held| OpenTransaction::of(held, facts.now_ms)).collect(),
            investigation: Investigation::of(inspection),
            transactions_gap: transactions::gap(inspection),
            offers_no_configs: absences.of(Fact::MinIsr) == Some(&Absence::NotOffered),
            unconfirmed: Vec::new(),
            hanging: held_back().filter(|held| held.is_hanging()).cloned().collect(),
            last_fetches: facts.causes.iter().filter_map(|cause| Some((cause.broker, cause.since_ms?))).to_map(),
            partial_view: *partial_view,
            hides_configs: lacks_configs && facts.evidence.is_complete(),
            has_logbus_broker: collected.has_logbus_broker,
        }
    }

    /// Applies the rules that need the costly evidence. `snapshot` has the latest polls.
    #[must_use]
    pub fn apply_rules(mut snapshot: Snapshot, collected: &Collected) -> Survey {
        // Polled rules read the survey, and their findings may explain what the others see.
        snapshot.survey = Some(Arc::new(Survey::of(collected)));
        Survey { outcomes: SurveyOutcomes::of(&snapshot, collected), ..Survey::of(collected) }
    }

    /// Withholds the findings of a short sample that the previous survey did not have. One bad moment can cause them.
    pub fn confirm_with(&mut self, previous: Option<&Survey>) {
        let had = |survey: &Survey, id: &FindingId| {
            survey.unconfirmed.contains(id) || survey.outcomes.findings().any(|finding| finding.id == *id)
        };
        self.unconfirmed = self.outcomes.withhold_sampled(|id| !previous.is_some_and(|survey| had(survey, id)));
    }

    /// Returns whether another survey may confirm a finding.
    pub const fn needs_confirmation(&self) -> bool {
        !self.unconfirmed.is_empty()
    }
}
