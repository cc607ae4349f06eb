//! Selects, opens and fixes a problem. Pure, like everything that `update` calls.

use super::dialog::{Choice, Dialog};
use super::model::{Focus, Model, Open, Screen};
use super::operations::Operation;
use super::update::move_cursor;
use super::{dialog, navigation, replay, rows};
use logbus_findings::group::Reason;
use logbus_findings::{Evidence, Finding, FindingId, Kind, Next, Piece, Subject};
use logbus_watch::details::Reading;

/// Returns the index of the selected problem, if the overview is shown and its cursor is among the problems.
pub(super) fn selected_index(model: &Model) -> Option<usize> {
    let ui = &model.ui;
    let Focus::Problem { index, id } = &ui.focus else { return None };
    if ui.screen != Screen::Overview || ui.open.is_some() {
        return None;
    }

    let problems = model.cluster.problems();
    let last = problems.len().checked_sub(1)?;
    Some(problems.iter().position(|problem| Some(&problem.id) == id.as_ref()).unwrap_or((*index).min(last)))
}

/// Returns a problem, unless it has ended.
pub(super) fn find<'a>(model: &'a Model, id: &FindingId) -> Option<&'a Finding> {
    model.cluster.problems().iter().find(|problem| problem.id == *id)
}

/// Returns the problems of a group, a broker, or a topic and its partitions.
pub(super) fn of_subject<'a>(model: &'a Model, subject: &Subject) -> Vec<&'a Finding> {
    let is_about = |problem: &&Finding| match (&problem.id.subject, subject) {
        (Subject::Partition(topic, _), Subject::Topic(wanted)) => topic == wanted,
        (about, wanted) => about == wanted,
    };
    model.cluster.problems().iter().filter(is_about).collect()
}

/// Returns the problem that is selected or open, or else the first one of the group, topic or broker under the cursor.
pub(super) fn current(model: &Model) -> Option<&Finding> {
    if let Some(index) = selected_index(model) {
        return model.cluster.problems().get(index);
    }

    let subject = match (&model.ui.open, model.ui.screen) {
        (Some(Open::Problem(id)), _) => return find(model, id),
        (Some(Open::Group(group)), _) => Subject::Group(group.clone()),
        (Some(Open::Topic(topic)), _) => Subject::Topic(topic.clone()),
        (Some(Open::Broker(id)), _) => Subject::Broker(*id),
        (None, Screen::Overview | Screen::Groups) => Subject::Group(rows::selected_key(model)?),
        (None, Screen::Topics) => Subject::Topic(rows::selected_key(model)?),
        (None, Screen::Brokers) => Subject::Broker(rows::selected_key(model)?.parse().ok()?),
        _ => return None,
    };
    of_subject(model, &subject).first().copied()
}

/// Returns the subject of the problem that is selected or open.
pub(super) fn current_subject(model: &Model) -> Option<Subject> {
    match &model.ui.open {
        Some(Open::Problem(id)) => Some(id.subject.clone()),
        _ => Some(model.cluster.problems().get(selected_index(model)?)?.id.subject.clone()),
    }
}

/// Moves the cursor of the overview, which passes through the problems and then through the groups. `to` receives the
/// current index and the page height.
pub(super) fn move_in_overview(model: &mut Model, to: impl FnOnce(usize, usize) -> usize) {
    move_cursor(model, |index, _| index);
    let problems = model.cluster.problems().len();
    let in_groups = &model.ui.cursor[Screen::Overview.index()];
    let has_groups = in_groups.key.is_some();

    let here = selected_index(model).unwrap_or(problems + in_groups.index);
    let there = to(here, model.ui.page);
    if problems > 0 && (there < problems || !has_groups) {
        let index = there.min(problems - 1);
        model.ui.focus = Focus::Problem { index, id: Some(model.cluster.problems()[index].id.clone()) };
    } else {
        model.ui.focus = Focus::Groups;
        move_cursor(model, |_, _| there - problems);
    }
}

/// Opens the group, topic or broker that a problem is about. Returns whether it has one.
pub(super) fn open_subject(model: &mut Model, subject: Subject) -> bool {
    let (screen, open) = match subject {
        Subject::Group(group) => (Screen::Groups, Open::Group(group)),
        Subject::Topic(topic) | Subject::Partition(topic, _) => (Screen::Partitions, Open::Topic(topic)),
        Subject::Broker(id) => (Screen::Brokers, Open::Broker(id)),
        Subject::Client(_) if model.replay.is_none() => (Screen::Brokers, Open::Clients),
        _ => return false,
    };
    navigation::open(model, screen, open);
    true
}

/// Returns where to read the record that blocks a group, if the problem names one.
pub(super) fn blocking_record(model: &Model, id: &FindingId) -> Option<Reading> {
    let Subject::Group(group) = &id.subject else { return None };
    let Evidence::Group { topic, partition, reason: Some(Reason::BlockingRecord), .. } = &find(model, id)?.evidence
    else {
        return None;
    };

    let offsets = &model.cluster.snapshot.groups.iter().find(|sample| sample.id == *group)?.offsets;
    let position = offsets.iter().find(|each| each.topic == *topic && each.partition == *partition)?;
    Some(Reading { topic: topic.clone(), partition: Some(*partition), from: position.committed.or(position.start) })
}

/// Returns whether the fix key does something for a problem.
pub(super) fn has_fix(model: &Model, problem: &Finding) -> bool {
    model.replay.is_none() && next_step(model, problem).fix().is_some()
}

/// Returns the step that ends a problem. For a group that waits for a transaction, that is the transaction's.
fn next_step<'a>(model: &'a Model, problem: &'a Finding) -> &'a Next {
    let (Kind::GroupHeldBack, Subject::Group(group)) = (problem.id.kind, &problem.id.subject) else {
        return &problem.next;
    };
    let blocks =
        |other: &&Finding| matches!(&other.evidence, Evidence::Transaction { groups, .. } if groups.contains(group));
    &model.cluster.problems().iter().find(blocks).unwrap_or(problem).next
}

/// Previews the fix of the current problem, lists them if it has several, or says why there is none.
pub(super) fn fix(model: &mut Model) {
    let Some(problem) = current(model) else {
        return replay::notify(model, "no problem is selected: the overview lists them".to_owned(), true);
    };

    let mut operations = fixes(next_step(model, problem));
    match operations.len() {
        0 => {
            replay::notify(model, "no change to the cluster fixes this: follow the step after `next:`".to_owned(), true)
        }
        1 => dialog::open_preview(model, operations.remove(0)),
        _ => {
            let choices = ('1'..='9').zip(operations.into_iter().map(Choice::Preview)).collect();
            model.dialog = Some(Dialog::Menu { choices, selected: 0 });
        }
    }
}

fn fixes(next: &Next) -> Vec<Operation> {
    // A fix within a sentence is right only under the conditions that the sentence states.
    let advice = (!next.is_command()).then(|| next.to_string());

    let operation = |piece: &Piece| match piece {
        Piece::Fix(fix) => Some(Operation::Fix { fix: fix.clone(), advice: advice.clone() }),
        Piece::Text(_) | Piece::Command(_) => None,
    };
    next.pieces().iter().filter_map(operation).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_findings::Fix;

    #[test]
    fn each_fix_of_a_sentence_is_offered_with_that_sentence() {
        let drain = Fix::DrainBroker { broker: 3 };
        assert_eq!(fixes(&drain.clone().into()), [Operation::Fix { fix: drain.clone(), advice: None }]);

        let next = Next::from("run ").then(drain.clone()).then(" or ").then(Fix::Rebalance);
        let expected = [drain, Fix::Rebalance].map(|fix| Operation::Fix { fix, advice: Some(next.to_string()) });
        assert_eq!(fixes(&next), expected);
    }

    #[test]
    fn a_name_that_looks_like_a_command_is_not_offered() {
        let advice = "start the consumers of `logbus groups reset-offsets billing --topic pay --to-latest`";
        assert_eq!(fixes(&advice.into()), []);
    }
}
