//! Judges the recordings that use the same definitions, and tells the effects of a change from what cannot be reproduced.

use hashbrown::HashSet;
use tidemill_record::BpmnElementType;
use tidemill_record::masks::Shown;

use super::compare::{Changes, Difference, changes};
use super::deployment::Deployment;
use super::driver::{Replayed, Shift, replay};
use super::recorder::MASKED;
use super::recording::{Did, Flaw, Recording, Start};
use super::{Options, Outcome, Verdict};
use crate::sandbox::Rejection;

/// What makes the result of an expression depend on more than the recording. The first ones differ in every replay.
const VOLATILE: [&str; 6] =
    ["random number", "uuid(", "camunda.processInstance.key", "camunda.vars", "now(", "today("];

pub(super) struct Plan {
    /// With the recorded models; `None` if some are unknown.
    pub old: Option<Deployment>,
    /// With the given files; `None` if they are the recorded ones.
    pub new: Option<Deployment>,
    changed_text: String,
    changes: Changes,
    volatile: Option<&'static str>,
}

impl Plan {
    pub(super) fn new(old: Option<Deployment>, new: Option<Deployment>, changed_text: String) -> Self {
        let changes = old.as_ref().zip(new.as_ref()).map(|(old, new)| changes(old, new)).unwrap_or_default();
        let is_used = |word: &&str| {
            old.iter().chain(&new).flat_map(|it| &it.models).any(|it| it.mentions([*word].into_iter()))
        };
        let volatile = VOLATILE.into_iter().find(is_used);
        Self { old, new, changed_text, changes, volatile }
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
        flaw.map(|flaw| flaw.text().to_owned()).or(absent).or(volatile)
    }

    /// Why the effect of the change is not known, whatever the replay shows.
    fn doubt_of_change(&self, recording: &Recording, unknown: &HashSet<String>) -> Option<String> {
        let text = &self.changed_text;
        let variable = unknown.iter().filter(|name| mentions(text, name)).min();
        let variable = variable
            .map(|name| format!("the change uses '{name}', whose value is masked or cannot be reproduced"));
        let random = VOLATILE[..3].iter().find(|word| self.old.is_some() && text.contains(**word));
        let is_recorded = |rest: &str| {
            let name = rest.split(|it: char| !it.is_alphanumeric() && it != '_').nth(2).unwrap_or_default();
            recording.cluster_variables.keys().any(|(_, other)| other == name)
        };
        let is_missing = !text.split("camunda.vars").skip(1).all(is_recorded);
        variable
            .or(random.map(|word| format!("the change uses `{}`", word.trim_end_matches('('))))
            .or(is_missing
                .then(|| "the change uses a cluster variable that is not in the records".to_owned()))
    }

    fn rejected(&mut self, recording: &Recording, rejection: Rejection) -> Verdict {
        let verdict = match rejection {
            Rejection::Endless => {
                Verdict::of(Outcome::Failing, recording, "it loops without waiting for anything")
            }
            Rejection::Refused(reason) => {
                Verdict::of(Outcome::Failing, recording, "it is rejected").with(reason)
            }
        };
        let is_new =
            self.new.is_some() && self.old.as_mut().is_some_and(|old| replay(old, recording, false).is_ok());
        let doubt = if is_new {
            self.doubt_of_change(recording, &masked_names(recording))
        } else {
            self.doubt(recording, None)
        };
        doubt.map_or(verdict.clone(), |reason| verdict.in_doubt(&reason))
    }

    pub(super) fn judge(&mut self, recording: &Recording, options: &Options) -> Verdict {
        let (mut unknown, is_changed) = (masked_names(recording), self.new.is_some());
        let replayed = match replay(
            self.new.as_mut().or(self.old.as_mut()).expect("a plan has a deployment"),
            recording,
            false,
        ) {
            Ok(replayed) => replayed,
            Err(rejection) => return self.rejected(recording, rejection),
        };
        let (mut difference, mut doubt) = (compare(recording, &replayed, &unknown, options), None);
        if !is_changed || self.old.is_none() {
            doubt = (!difference.is_empty()).then(|| self.doubt(recording, Some(&difference))).flatten();
        }
        // What also differs with the recorded models is not caused by the change. Random values depend on the position in the
        // log, so one replay can reproduce them by chance.
        for is_padded in [false, true].into_iter().take(1 + usize::from(self.volatile.is_some())) {
            let Some(old) = self.old.as_mut().filter(|_| is_changed && !difference.is_empty()) else { break };
            let baseline = replay(old, recording, is_padded);
            match baseline.as_ref().map(|baseline| compare(recording, baseline, &unknown, options)) {
                Ok(noise) if noise.steps().all(|step| step.did == Did::SetVariable) => {
                    unknown.extend(noise.steps().map(|step| step.name.to_owned()));
                    difference = compare(recording, &replayed, &unknown, options);
                }
                noise => {
                    let reason = self.doubt(recording, noise.ok().as_ref());
                    doubt =
                        Some(reason.unwrap_or_else(|| "it also differs with the recorded models".to_owned()));
                }
            }
        }
        let new = self.new.as_ref().or(self.old.as_ref()).expect("a plan has a deployment");
        let old = self.old.as_ref().unwrap_or(new);
        let verdict = match difference.is_empty() {
            true => difference
                .changed_element(old, new, &self.changes)
                .or_else(|| shifted(&replayed).filter(|_| is_changed)),
            false => Some(difference.verdict(old, new)),
        };
        let hides = difference
            .steps()
            .any(|step| step.did == Did::SetVariable && options.masks.of(step.name) != Shown::Whole);
        let verdict = verdict.map(|verdict| if hides { verdict.with(String::new()) } else { verdict });
        match (verdict, doubt.or_else(|| self.doubt_of_change(recording, &unknown))) {
            (Some(verdict), Some(reason)) => verdict.in_doubt(&reason),
            (Some(verdict), None) => verdict,
            (None, Some(reason)) => Verdict::of(Outcome::NotDecidable, recording, &reason),
            (None, None) => Verdict::of(Outcome::Same, recording, ""),
        }
    }
}

fn compare<'r>(
    recorded: &'r Recording,
    replayed: &'r Replayed,
    unknown: &HashSet<String>,
    options: &Options,
) -> Difference<'r> {
    let ignores =
        |name: &str| unknown.contains(name) || options.ignored_variables.iter().any(|it| it == name);
    Difference::new(recorded, &replayed.recording, ignores)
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
    let request = if let Some(Start::Command(request)) = &recording.start { Some(request) } else { None };
    let initial = request.into_iter().flat_map(|request| request.variables().entries());
    let written = recording.steps().filter(|step| recording.flaw.is_some() && step.did == Did::SetVariable);
    let all = initial.chain(written.map(|step| (step.name, step.value)));
    all.filter(|(_, value)| *value == MASKED).map(|(name, _)| name.to_owned()).collect()
}

/// Whether a text contains a name as a whole word.
fn mentions(text: &str, name: &str) -> bool {
    let is_part = |character: Option<char>| character.is_some_and(|it| it.is_alphanumeric() || it == '_');
    text.match_indices(name).any(|(at, _)| {
        !is_part(text[..at].chars().next_back()) && !is_part(text[at + name.len()..].chars().next())
    })
}
