//! Replays the recordings that use the same definitions, and tells the effects of a change from what cannot be reproduced.
//!
//! A recording is replayed with its recorded models, which shows what can be reproduced. That replay, or one with the baseline,
//! is then compared with a replay of the new models.

use std::collections::BTreeSet;
use std::rc::Rc;

use hashbrown::{HashMap, HashSet};
use tidemill_record::BpmnElementType;
use tidemill_record::masks::Shown;

use super::attributes::Class;
use super::changes::Change;
use super::compare::{Difference, Filter, Reordered, Unknown, is_gateway, reordered};
use super::deployment::Deployment;
use super::driver::{Replayed, Shift, replay};
use super::effects::{detail_difference, first_difference};
use super::recorder::{HIDDEN_NAME, MASKED};
use super::recording::{Did, Flaw, Recording};
use super::{Options, Outcome, Verdict};
use crate::sandbox::Rejection;

/// What makes the result of an expression differ in every replay.
const RANDOM: [&str; 3] = ["random number", "uuid(", "camunda.processInstance.key"];
/// What else makes it depend on more than the recording.
const EXTERNAL: [&str; 3] = ["camunda.vars", "now(", "today("];

pub(super) struct Plan {
    /// With the recorded models; `None` if some are unknown.
    recorded: Option<Deployment>,
    /// With the baseline; `None` if that changes nothing.
    base: Option<Deployment>,
    /// With the given files; `None` without any.
    new: Option<Deployment>,
    reordered: Reordered,
    volatile: Option<&'static str>,
}

/// The result of comparing the replays of a recording.
pub(super) struct Judged {
    pub verdict: Verdict,
    /// The replays that were compared.
    pub executions: Vec<Recording>,
    /// The variables whose values could not be compared.
    pub unknown: HashSet<String>,
}

/// Returns the changes that some executions reach.
pub(super) type Reach<'r> = &'r dyn Fn(&[&Recording]) -> Vec<Rc<Change>>;

impl Plan {
    pub(super) fn new(
        recorded: Option<Deployment>,
        base: Option<Deployment>,
        new: Option<Deployment>,
    ) -> Self {
        let old = base.as_ref().or(recorded.as_ref());
        let reordered = old.zip(new.as_ref()).map(|(old, new)| reordered(old, new)).unwrap_or_default();
        let is_used = |word: &&str| {
            let mut models = [&recorded, &base, &new].into_iter().flatten().flat_map(|it| &it.models);
            models.any(|it| it.mentions([*word].into_iter()))
        };
        let volatile = RANDOM.into_iter().chain(EXTERNAL).find(is_used);
        Self { recorded, base, new, reordered, volatile }
    }

    /// Why a difference with the recorded models need not be the engine's.
    fn doubt(&self, recording: &Recording, difference: Option<&Difference<'_>>) -> Option<String> {
        let flaw = recording
            .flaw
            .filter(|flaw| *flaw != Flaw::CutOff || difference.is_some_and(|it| it.missing.is_empty()));
        let flaw = flaw.or((!masked_names(recording).is_empty()).then_some(Flaw::Masked));
        let absent = difference
            .and_then(Difference::absent_records)
            .map(|name| format!("the instance has no {name} records"));
        let volatile = self.volatile.map(|word| format!("the models use `{}`", word.trim_end_matches('(')));
        let raced = recording.has_raced.then_some("a message has raced with another event");
        let race = raced
            .or(recording.was_interrupted.then_some("an input has arrived within a long chain of steps"));
        flaw.map(|flaw| flaw.text().to_owned()).or(absent).or(race.map(str::to_owned)).or(volatile)
    }

    /// Replays a recording with its recorded models only.
    pub(super) fn reproduce(&mut self, recording: &Recording, options: &Options) -> Judged {
        let mut unknown = Unknown { variables: masked_names(recording), ..Unknown::default() };
        let deployment = self.recorded.as_mut().expect("without files, the recorded models are known");
        let verdict = match replay(deployment, recording, false) {
            Err(rejection) => rejected(recording, rejection).in_doubt(self.doubt(recording, None)),
            Ok(Replayed { recording: replayed, .. }) => {
                if self.volatile.is_some() || !unknown.variables.is_empty() {
                    unknown.absorb(recording, &replayed, options);
                }
                let difference =
                    Difference::new(recording, &replayed, &Filter::of_recording(&unknown, options));
                let deployment = self.recorded.as_ref().expect("it was used above");
                match difference.is_empty() {
                    true => Verdict::of(Outcome::Same, recording, ""),
                    false => difference
                        .verdict(deployment, deployment)
                        .in_doubt(self.doubt(recording, Some(&difference))),
                }
            }
        };
        Judged { verdict, executions: Vec::new(), unknown: unknown.variables }
    }

    /// Replays a recording with its recorded models, and adds what that does not reproduce to `unknown`. Returns the replay, and
    /// a doubt if more than values differ.
    fn calibrate(
        &mut self,
        recording: &Recording,
        unknown: &mut Unknown,
        options: &Options,
    ) -> (Option<Replayed>, Option<String>) {
        let Some(recorded) = self.recorded.as_mut() else { return (None, None) };
        // Random values depend on the position in the log, so one replay can reproduce them by chance.
        let is_random = self.volatile.is_some_and(|word| RANDOM.contains(&word));
        let (first, padded) =
            (replay(recorded, recording, false), is_random.then(|| replay(recorded, recording, true)));
        let mut doubt = None;
        for replayed in [&first].into_iter().chain(&padded).map(|it| it.as_ref().ok()) {
            let rest = replayed.map(|it| unknown.absorb(recording, &it.recording, options));
            if rest.as_ref().is_none_or(|rest| !rest.is_empty()) {
                let reason = self.doubt(recording, rest.as_ref());
                doubt = Some(reason.unwrap_or_else(|| "it also differs with the recorded models".to_owned()));
            }
        }
        if let (Ok(first), Some(Ok(padded))) = (&first, &padded) {
            let noise =
                detail_difference(&first.recording, &padded.recording, &Filter::of_replays(unknown, options));
            unknown.blur(&noise);
        }
        (first.ok(), doubt)
    }

    /// Compares the replay of the new models with that of the earlier ones. `reach` returns the open changes, and
    /// `reach_accepted` those of the baseline.
    pub(super) fn judge(
        &mut self,
        recording: &Recording,
        [reach, reach_accepted]: [Reach<'_>; 2],
        options: &Options,
    ) -> Judged {
        let mut unknown = Unknown { variables: masked_names(recording), ..Unknown::default() };
        let (reproduced, mut doubt) = self.calibrate(recording, &mut unknown, options);
        let (reference, reproduced) = match &mut self.base {
            Some(base) => (replay(base, recording, false).ok(), reproduced.map(|it| it.recording)),
            None => (reproduced, None),
        };
        let replayed = replay(self.new.as_mut().expect("files are given"), recording, false);
        let new = self.new.as_ref().expect("it was used above");
        let old = self.base.as_ref().or(self.recorded.as_ref()).unwrap_or(new);
        let verdict = match (&reference, &replayed) {
            (None, Err(_)) if self.base.is_some() => Verdict::of(Outcome::Accepted, recording, ""),
            (_, Err(rejection)) => {
                doubt = doubt.or_else(|| self.doubt(recording, None).filter(|_| reference.is_none()));
                rejected(recording, rejection.clone())
            }
            (Some(reference), Ok(replayed)) => {
                let filter = Filter::of_replays(&unknown, options);
                self.compare(reference, replayed, [old, new], &filter).unwrap_or_else(|| {
                    let filter = Filter::of_recording(&unknown, options);
                    let is_same = self.base.is_none()
                        || Difference::new(recording, &replayed.recording, &filter).is_empty();
                    Verdict::of(if is_same { Outcome::Same } else { Outcome::Accepted }, recording, "")
                })
            }
            (None, Ok(replayed)) => {
                let difference =
                    Difference::new(recording, &replayed.recording, &Filter::of_recording(&unknown, options));
                if difference.is_empty() {
                    doubt = doubt.or(Some(UNKNOWN_MODELS.to_owned()));
                    shifted(replayed).unwrap_or_else(|| Verdict::of(Outcome::Same, recording, ""))
                } else {
                    doubt = doubt.or_else(|| self.doubt(recording, Some(&difference)));
                    difference.verdict(old, new)
                }
            }
        };
        let executions = Vec::from_iter(reference.into_iter().chain(replayed.ok()).map(|it| *it.recording));
        let is_truncated = executions.iter().any(|it| it.flaw == Some(Flaw::TooLarge));
        let replays = Vec::from_iter(&executions);
        let mut reached = reach(&[&replays[..], &[recording]].concat());
        // With a baseline, both replays can wait at a new element before a change that the recording has reached.
        let is_cut_short = verdict.outcome == Outcome::Accepted
            && executions.iter().any(|it| !it.has_ended())
            && reach(&replays).len() < reached.len();
        reached.extend(other_decisions(&replays, &reached, new));
        let doubt = doubt
            .or(is_truncated.then(|| Flaw::TooLarge.text().to_owned()))
            .or(is_cut_short.then(|| CUT_SHORT.to_owned()))
            .or_else(|| doubt_of_changes(recording, &reached, &unknown, options))
            // No recording confirms what the baseline computes from such values, or where they lead it.
            .or_else(|| {
                let mut accepted = reach_accepted(&[&replays[..], &[recording]].concat());
                if let (Some(before), Some(now)) = (&reproduced, replays.first()) {
                    accepted.extend(other_decisions(&[before, now], &accepted, old));
                }
                doubt_of_changes(recording, &accepted, &unknown, options).map(|_| UNKNOWN_BASELINE.to_owned())
            });
        Judged { verdict: verdict.in_doubt(doubt), executions, unknown: unknown.variables }
    }

    /// The first difference between two replays.
    fn compare(
        &self,
        reference: &Replayed,
        replayed: &Replayed,
        [old, new]: [&Deployment; 2],
        filter: &Filter<'_>,
    ) -> Option<Verdict> {
        let difference = Difference::new(&reference.recording, &replayed.recording, filter);
        if !difference.is_empty() {
            return Some(difference.verdict(old, new));
        }
        difference
            .reordered_element(old, new, &self.reordered)
            .or_else(|| shifted(replayed).filter(|_| reference.shift.is_none()))
            .or_else(|| first_difference(&reference.recording, &replayed.recording, filter))
    }
}

const UNKNOWN_MODELS: &str =
    "the models that it has used are not in the records; name them with --baseline to compare the changes";

const UNKNOWN_BASELINE: &str = "the baseline has a change that uses a masked or random value; use --since to exclude the \
    instances of earlier versions";

const CUT_SHORT: &str = "with the baseline, it waits at an element without a recorded result before it reaches a change; \
    use --since to exclude the instances of earlier versions";

/// The conditions of the gateways that the last replay passes at a change, or where the earlier one does not pass them. The
/// recording does not confirm these decisions, and gateways are not among the compared steps.
fn other_decisions(replays: &[&Recording], reached: &[Rc<Change>], new: &Deployment) -> Vec<Rc<Change>> {
    fn passed(replay: &Recording) -> impl Iterator<Item = (usize, u64, &str, &str)> {
        let steps = (0..=replay.moments.len())
            .flat_map(|moment| replay.steps_of(moment).map(move |step| (moment, step)));
        let gateways = steps.filter(|(_, step)| step.did == Did::Activate && is_gateway(step));
        gateways.map(|(moment, step)| (moment, step.item, step.process_id, step.element_id))
    }
    let Some((replayed, earlier)) = replays.split_last() else { return Vec::new() };
    let mut counts = HashMap::<_, usize>::new();
    earlier.iter().copied().flat_map(passed).for_each(|it| *counts.entry(it).or_default() += 1);
    let anchors =
        reached.iter().flat_map(|change| change.anchors.iter().map(|id| (&*change.definition_id, &**id)));
    let anchors = HashSet::<_>::from_iter(anchors);
    let others = passed(replayed).filter(|it| {
        counts.get_mut(it).filter(|count| **count > 0).map(|count| *count -= 1).is_none()
            || anchors.contains(&(it.2, it.3))
    });
    let ids = BTreeSet::from_iter(others.map(|(.., process_id, id)| (process_id, id)));
    let conditions = ids.into_iter().filter_map(|(process_id, id)| {
        let (_, process) = new.process(process_id)?;
        Some(Rc::new(Change::of_conditions(process, process.find(id)?)))
    });
    conditions.collect()
}

fn rejected(recording: &Recording, rejection: Rejection) -> Verdict {
    match rejection {
        Rejection::Endless => {
            Verdict::of(Outcome::Failing, recording, "it loops without waiting for anything")
        }
        Rejection::TooLarge(_) => Verdict::of(Outcome::NotDecidable, recording, "its replay is too large"),
        Rejection::Refused(reason) => Verdict::of(Outcome::Failing, recording, "it is rejected").with(reason),
    }
}

/// Why the effect of some changes is not known, whatever the replay shows.
fn doubt_of_changes(
    recording: &Recording,
    changes: &[Rc<Change>],
    unknown: &Unknown,
    options: &Options,
) -> Option<String> {
    let mut write_counts = HashMap::<&str, usize>::new();
    let writes = recording.steps().filter(|step| step.did == Did::SetVariable);
    writes.for_each(|step| *write_counts.entry(step.name).or_default() += 1);
    // A replay writes the same text for each value of a masked variable, so it does not show where an update goes.
    let updated =
        masked_names(recording).into_iter().filter(|name| write_counts.get(&**name) > Some(&1)).min();
    let has_omitted = write_counts.contains_key(HIDDEN_NAME);
    let is_omitted = |name: &&String| {
        !write_counts.contains_key(name.as_str()) && (has_omitted || options.masks.of(name) != Shown::Whole)
    };
    let is_recorded = |rest: &str| {
        let name = rest.split(|it: char| !it.is_alphanumeric() && it != '_').nth(2).unwrap_or_default();
        recording.cluster_variables.keys().any(|(_, other)| other == name)
    };
    changes.iter().map(Rc::as_ref).find_map(
        |Change { definition_id, text, reads, classes, anchors, .. }| {
            let blurred =
                anchors.iter().find(|id| unknown.elements.contains(&(definition_id.clone(), (*id).clone())));
            let moved = updated.as_ref().filter(|_| classes.contains(&Class::Propagation));
            let used =
                unknown.variables.iter().filter(|name| *name != HIDDEN_NAME && mentions(text, name)).min();
            if let Some(name) = used.or(moved).or(reads.iter().flatten().find(is_omitted)) {
                Some(format!("the change uses '{name}', whose value is masked or cannot be reproduced"))
            } else if let Some(id) = blurred {
                Some(format!(
                    "the change affects '{id}', which has a property that is masked or cannot be reproduced"
                ))
            } else if reads.is_none() && has_omitted {
                Some("the change may use a variable that is left out of the records".to_owned())
            } else if let Some(word) = RANDOM.iter().find(|word| text.contains(**word)) {
                Some(format!("the change uses `{}`", word.trim_end_matches('(')))
            } else {
                let is_missing = !text.split("camunda.vars").skip(1).all(is_recorded);
                is_missing.then(|| "the change uses a cluster variable that is not in the records".to_owned())
            }
        },
    )
}

/// The verdict if the same steps happen at other times.
fn shifted(Replayed { recording, shift }: &Replayed) -> Option<Verdict> {
    let (owner, shift) = (*shift)?;
    let step = recording.steps().find(|step| step.owner == owner)?;
    let (outcome, summary) = match shift {
        Shift::LaterTimer if step.element_type != BpmnElementType::IntermediateCatchEvent => {
            (Outcome::NotDecidable, "waits longer for its timer, and nothing is recorded for that time")
        }
        Shift::LaterTimer => (Outcome::Different, "waits longer for its timer"),
        Shift::EarlierTimer => (Outcome::Different, "has a timer that fires earlier"),
        Shift::Overtaken => (Outcome::Different, "runs after elements that it preceded"),
    };
    Some(Verdict::at(outcome, &step, summary.to_owned()))
}

/// The variables whose recorded values are masked.
fn masked_names(recording: &Recording) -> HashSet<String> {
    let written = recording.steps().filter(|step| recording.flaw.is_some() && step.did == Did::SetVariable);
    let all = recording.start_variables().chain(written.map(|step| (step.name, step.value)));
    all.filter(|(_, value)| *value == MASKED).map(|(name, _)| name.to_owned()).collect()
}

/// Whether a text contains a name as a whole word.
fn mentions(text: &str, name: &str) -> bool {
    let is_part = |character: Option<char>| character.is_some_and(|it| it.is_alphanumeric() || it == '_');
    text.match_indices(name).any(|(at, _)| {
        !is_part(text[..at].chars().next_back()) && !is_part(text[at + name.len()..].chars().next())
    })
}
