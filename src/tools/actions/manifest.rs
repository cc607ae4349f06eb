//! The risks and the undo of a manifest's changes. The risks are those of the actions that have the same effects.

use crate::acls::{AclChange, ChangeAcls};
use crate::credentials::AlterCredential;
use crate::topics::{AddPartitions, DeleteTopics};
use crate::undo::Step;
use crate::{BoxedAction, Context, risks_of};
use logbus_ops::acls::Filter;
use logbus_ops::cluster::Side;
use logbus_ops::manifest::{self, Change, Step as Request};
use logbus_ops::scram;

/// Returns the warnings about the changes. Those about configs are in their impact.
pub async fn warnings(context: &Context, changes: &[Change]) -> Vec<String> {
    let (mut warnings, mut names, mut added, mut removed) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    for change in changes.iter().filter(|change| change.impossible.is_none()) {
        let name = change.name.clone();
        match change.step() {
            Request::DeleteTopic => names.push(name),
            Request::AddAcl(acl) => added.push(acl.clone()),
            Request::RemoveAcl(acl) => removed.push(Filter::exactly(&acl.pattern, &acl.entry)),
            Request::AddPartitions(_) => warnings.extend(AddPartitions::WARNINGS.map(str::to_owned)),
            Request::User { mechanism, wanted } if change.action != manifest::Action::Create => {
                let (mechanism, password) = (*mechanism, Vec::new());
                let set =
                    wanted.as_ref().map(|user| scram::Change::Set { mechanism, iterations: user.iterations, password });
                let action = AlterCredential(name, set.unwrap_or(scram::Change::Delete(mechanism)));
                warnings.extend(risks_of(context, BoxedAction::new(action)).await);
            }
            _ => {}
        }
    }
    if !names.is_empty() {
        warnings.extend(risks_of(context, BoxedAction::new(DeleteTopics { names, if_exists: true })).await);
    }
    if !added.is_empty() {
        warnings.extend(risks_of(context, BoxedAction::new(ChangeAcls(AclChange::Create(added), Side::Brokers))).await);
    }
    if !removed.is_empty() {
        warnings
            .extend(risks_of(context, BoxedAction::new(ChangeAcls(AclChange::Delete(removed), Side::Brokers))).await);
    }
    crate::report::without_repeats(warnings)
}

/// Returns the record of a change that was made.
pub fn step(change: &Change) -> Option<Step> {
    let (name, now) = (&change.name, change.now.clone());
    let irreversible = |what: String| Step::Irreversible { what };
    Some(match change.step() {
        Request::CreateTopic { .. } => Step::NewTopic { name: name.clone() },
        Request::AddPartitions(_) => irreversible(format!("topic {name} got more partitions")),
        Request::DeleteTopic => irreversible(format!("topic {name} was deleted")),
        Request::Config { .. } if crate::configs::may_be_secret(&change.what) => {
            irreversible(format!("the secret {} of {name} was changed", change.what))
        }
        Request::Config { resource, value } => Step::config(resource, &change.what, now, value.clone()),
        Request::Quota { entity, value } => {
            let old = now.and_then(|old| old.parse().ok());
            Step::Quota { entity: entity.clone(), name: change.what.clone(), old, new: *value }
        }
        Request::User { .. } => irreversible(format!("the {} credential of user {name} was changed", change.what)),
        Request::AddAcl(acl) => Step::acl(acl, true),
        Request::RemoveAcl(acl) => Step::acl(acl, false),
        Request::None => return None,
    })
}
