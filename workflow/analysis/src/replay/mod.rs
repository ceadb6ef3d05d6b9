//! Runs recorded process instances again, with the same or with changed models.
//!
//! A [`Page`] holds decoded JSON records, a [`Recorder`] collects the events of a partition into recordings, and a
//! [`Replay`] judges each of them. [`test_case`] converts a recording into a test case instead.

mod compare;
mod deployment;
mod driver;
mod json;
mod plan;
mod recorder;
mod recording;
mod report;
mod test_case;

use std::rc::Rc;

use hashbrown::{HashMap, HashSet};
use serde::Serialize;
use tidemill_feel::Zone;
use tidemill_record::masks::Masks;
use tidemill_record::value::{DecisionRequirementsValue, ProcessValue, Value};
use tidemill_record::{RecordType, RecordView, ValueType};

pub use json::Page;
pub use recorder::{Recorder, is_needed};
pub use recording::Recording;
pub use report::{Example, Group, Report};
pub use test_case::test_case;

use crate::limits::DEPLOYMENTS_CACHED_MAX;
use crate::model::{Content, Kind, Model};
use crate::values::excerpt;
use crate::{AnalysisError, File};
use deployment::{Deployment, Latest, changed_text};
use plan::Plan;
use recording::{Flaw, Step};

/// What the replay of an instance shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Outcome {
    /// It raises a new incident, or cannot be started.
    Failing,
    /// It executes other elements, or produces other values.
    Different,
    /// The recording does not say what would happen.
    NotDecidable,
    /// The recording lacks records.
    Incomplete,
    /// It does the same.
    Same,
    /// It uses none of the given files.
    Unaffected,
}

/// The outcome for one instance, with its first difference.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verdict {
    /// The outcome.
    pub outcome: Outcome,
    /// The process of the element.
    pub process_id: String,
    /// The first element that differs; empty if the verdict concerns the whole instance.
    pub element_id: String,
    /// What differs. It contains no values of the instance.
    pub summary: String,
    /// The values that differ, or the message of an incident.
    pub detail: String,
}

impl Verdict {
    fn of(outcome: Outcome, recording: &Recording, summary: &str) -> Self {
        let (process_id, summary) = (recording.process_id.clone(), summary.to_owned());
        Self { outcome, process_id, element_id: String::new(), summary, detail: String::new() }
    }

    fn at(outcome: Outcome, step: &Step<'_>, summary: String) -> Self {
        let (process_id, element_id) = (step.process_id.to_owned(), step.element_id.to_owned());
        Self { outcome, process_id, element_id, summary, detail: String::new() }
    }

    fn with(self, detail: String) -> Self {
        Self { detail, ..self }
    }

    fn in_doubt(self, reason: &str) -> Self {
        Self { outcome: Outcome::NotDecidable, summary: format!("{}, but {reason}", self.summary), ..self }
    }
}

impl Flaw {
    fn text(self) -> &'static str {
        match self {
            Self::NoStart => "the records of its start are missing",
            Self::Gap => "some of its records are missing",
            Self::TooLarge => "its records are too large",
            Self::Migrated => "it was migrated",
            Self::Modified => "it was modified",
            Self::Masked => "some variables are masked",
            Self::Suspended => "the instance was suspended",
            Self::LateDeployment => "the instance depends on when its resources were deployed",
            Self::NoResults => "Camunda 8.10 and later omit the variables of completed jobs by default",
            Self::CutOff => "the records may end within a step",
        }
    }
}

/// The key and the file of a process or of decision requirements, if a record deploys them.
pub fn definition(record: &RecordView<'_>) -> Option<(i64, File)> {
    let header = &record.header;
    let (name, bytes) = match header.value_type {
        _ if header.record_type != RecordType::Event || !is_needed(header.value_type, header.intent) => {
            return None;
        }
        ValueType::Process => ("bpmn", ProcessValue::take(record.body).ok()?.resource),
        ValueType::DecisionRequirements => {
            ("dmn", DecisionRequirementsValue::take(record.body).ok()?.resource)
        }
        _ => return None,
    };
    (!bytes.is_empty())
        .then(|| (header.key, File { name: format!("{}.{name}", header.key), bytes: bytes.to_vec() }))
}

/// Returns the content of a process definition (`true`) or of decision requirements that are not in the records.
pub type Fetch<'f> = &'f mut dyn FnMut(i64, bool) -> Option<Vec<u8>>;

/// An error is the verdict for all recordings that use the definitions.
type Planned = Result<Plan, (Outcome, String)>;

/// The options of a replay.
#[derive(Clone, Debug)]
pub struct Options {
    /// The time zone of the broker.
    pub zone: Zone,
    /// The variables that are not compared.
    pub ignored_variables: Vec<String>,
    /// The variables whose values must not be shown.
    pub masks: Masks,
    /// The number of examples in each group of the report.
    pub examples_max: usize,
}

/// Replays recordings and collects the results.
pub struct Replay {
    options: Options,
    given: Vec<Rc<Model>>,
    given_ids: HashSet<(Kind, String)>,
    /// The recorded files by key. `None` stands for one that cannot be found.
    recorded: HashMap<i64, Option<Result<Rc<Model>, String>>>,
    latest: Latest,
    /// The most recently used one is last.
    plans: Vec<(Vec<(i64, bool)>, Planned)>,
    report: Report,
}

impl Replay {
    /// Prepares a replay with these files in place of the recorded ones. Without any, the recorded ones are used.
    ///
    /// # Errors
    /// A file is invalid, or two files define the same ID.
    pub fn new(files: Vec<File>, options: Options) -> Result<Self, AnalysisError> {
        let (mut given, mut given_ids) = (Vec::new(), HashSet::new());
        for file in files {
            let model = Model::read(file).map_err(|(file, _)| {
                AnalysisError::Invalid(format!("{} is invalid; run `tidemill check`", file.name))
            })?;
            for name in
                model.names().iter().filter(|name| matches!(name.kind, Kind::Process | Kind::Decision))
            {
                if !given_ids.insert((name.kind, name.id.to_owned())) {
                    return Err(AnalysisError::Undeployable(format!(
                        "{} defines the {} '{}', as another file does",
                        model.file.name,
                        name.kind.name(),
                        name.id
                    )));
                }
            }
            given.push(Rc::new(model));
        }
        if !given.is_empty() {
            Deployment::new(&[], &given, &Latest::new(), options.zone)
                .map_err(|error| AnalysisError::Undeployable(format!("cannot deploy the files: {error}")))?;
        }
        let (recorded, latest, report) = (HashMap::new(), Latest::new(), Report::new(options.examples_max));
        Ok(Self { options, given, given_ids, recorded, latest, plans: Vec::new(), report })
    }

    /// Adds a recorded file: see [`definition`].
    pub fn define(&mut self, key: i64, file: File) {
        if matches!(self.recorded.get(&key), Some(Some(_))) {
            return;
        }
        let model = Model::read(file).map(Rc::new).map_err(|(_, violations)| violations[0].message.clone());
        for (model, name) in
            model.iter().flat_map(|model| model.names().into_iter().map(move |name| (model, name)))
        {
            self.latest.insert((name.kind, name.id.to_owned()), Rc::clone(model));
        }
        self.recorded.insert(key, Some(model));
    }

    /// The results so far.
    pub fn report(&self) -> &Report {
        &self.report
    }

    /// Forgets the results so far.
    pub fn clear_report(&mut self) {
        self.report = Report::new(self.options.examples_max);
    }

    /// Replays a recording, and adds the result to the report.
    pub fn run(&mut self, recording: &Recording, fetch: Fetch<'_>) -> Verdict {
        for (key, is_process) in &recording.definitions {
            if !self.recorded.contains_key(key) {
                let name = format!("{key}.{}", if *is_process { "bpmn" } else { "dmn" });
                self.recorded.insert(*key, None);
                fetch(*key, *is_process)
                    .into_iter()
                    .for_each(|bytes| self.define(*key, File { name: name.clone(), bytes }));
            }
        }
        let verdict = self.judge(recording);
        let plan = self.plans.last().and_then(|(_, plan)| plan.as_ref().ok());
        let deployments = plan.into_iter().flat_map(|plan| plan.new.iter().chain(&plan.old));
        let model =
            deployments.filter_map(|it| it.process(&verdict.process_id)).map(|(model, _)| model).next();
        self.report.add(recording, &verdict, model);
        verdict
    }

    fn judge(&mut self, recording: &Recording) -> Verdict {
        let is_given = |kind, id: &str| self.given_ids.contains(&(kind, id.to_owned()));
        let is_affected = self.given.is_empty()
            || is_given(Kind::Process, &recording.process_id)
            // Nothing is known about what an incomplete recording has used.
            || recording.is_incomplete()
            || recording.definitions.iter().any(|(key, _)| match &self.recorded[key] {
                Some(Ok(model)) => model.names().iter().any(|name| is_given(name.kind, name.id)),
                _ => true,
            });
        match recording.flaw {
            _ if !is_affected => return Verdict::of(Outcome::Unaffected, recording, ""),
            _ if recording.start.is_none() => {
                return Verdict::of(Outcome::Incomplete, recording, Flaw::NoStart.text());
            }
            Some(Flaw::Gap) => return Verdict::of(Outcome::Incomplete, recording, Flaw::Gap.text()),
            Some(flaw) if flaw < Flaw::Masked => {
                return Verdict::of(Outcome::NotDecidable, recording, flaw.text());
            }
            _ => {}
        }
        let cached = self
            .plans
            .iter()
            .position(|(keys, _)| *keys == recording.definitions)
            .map(|at| self.plans.remove(at));
        let entry = cached.unwrap_or_else(|| (recording.definitions.clone(), self.plan(recording)));
        if self.plans.len() == DEPLOYMENTS_CACHED_MAX {
            drop(self.plans.remove(0));
        }
        self.plans.push(entry);
        match &mut self.plans.last_mut().expect("it was just added").1 {
            Ok(plan) => plan.judge(recording, &self.options),
            Err((outcome, reason)) => Verdict::of(*outcome, recording, reason),
        }
    }

    fn plan(&self, recording: &Recording) -> Planned {
        let rejected =
            |reason: &str| (Outcome::Failing, format!("its models are rejected: {}", excerpt(reason, 0)));
        let (mut recorded, mut is_complete) = (Vec::new(), true);
        for (key, _) in &recording.definitions {
            match &self.recorded[key] {
                Some(Ok(model)) => recorded.push(Rc::clone(model)),
                Some(Err(reason)) if self.given.is_empty() => return Err(rejected(reason)),
                _ => is_complete = false,
            }
        }
        let is_recorded =
            |model: &&Rc<Model>| recorded.iter().any(|other| other.file.bytes == model.file.bytes);
        let changed: Vec<Rc<Model>> =
            self.given.iter().filter(|model| !is_recorded(model)).cloned().collect();
        let deploy = |changed| {
            Deployment::new(&recorded, changed, &self.latest, self.options.zone)
                .map_err(|it| rejected(&it.to_string()))
        };
        let is_used = |model: &Rc<Model>| {
            !matches!(model.content, Content::Other(..))
                && (!is_complete || recorded.iter().any(|old| overlap(old, model)))
        };
        let used: Vec<Rc<Model>> = changed.iter().filter(|model| is_used(model)).cloned().collect();
        let new = (!used.is_empty()).then(|| deploy(&self.given)).transpose()?;
        let old = is_complete.then(|| deploy(&[])).transpose()?;
        if old.is_none() && new.as_ref().is_none_or(|new| new.process(&recording.process_id).is_none()) {
            return Err((
                Outcome::Incomplete,
                "its models are neither recorded nor among the files".to_owned(),
            ));
        }
        let is_replaced = |old: &&Rc<Model>| used.iter().any(|new| overlap(old, new));
        let replaced: Vec<Rc<Model>> = recorded.iter().filter(is_replaced).cloned().collect();
        Ok(Plan::new(old, new, changed_text(&replaced, &used)))
    }
}

/// Whether two files define the same ID.
fn overlap(one: &Model, other: &Model) -> bool {
    let others = other.names();
    one.names().iter().any(|name| others.iter().any(|other| (other.kind, other.id) == (name.kind, name.id)))
}
