//! A recording: what has reached a process instance from outside, and what it and its called instances have done.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Range;
use std::sync::Arc;

use hashbrown::HashMap;
use tidemill_record::masks::{Masks, Shown};
use tidemill_record::{BpmnElementType, ErrorType};

use super::details::Detail;
use super::recorder::MASKED;
use crate::model::Kind;
use crate::sandbox::Request;

/// The kinds of things that an input can be meant for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Target {
    Element,
    Job,
    Task,
    Message,
    Timer,
    Incident,
    /// The arrival of a message at an event.
    Correlation,
    /// The arrival of a signal at an event.
    Signal,
    /// An activation of elements in an ad-hoc sub-process.
    Instruction,
}

/// Identifies a target in all executions of an instance, in which its keys differ: the third job of this element, for example.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) struct Place {
    /// A hash of the kind of target, the process, the element and the multi-instance items.
    pub subject: u64,
    pub occurrence: u32,
}

/// A target in one execution.
#[derive(Clone, Copy, Debug)]
pub(super) struct Opened {
    pub target: Target,
    pub place: Place,
    pub key: i64,
    /// The index of its element instance.
    pub owner: usize,
    /// The index of the step that describes it, if there is one, and otherwise of the next step.
    pub step: usize,
    pub time_ms: i64,
    /// When a timer is due.
    pub due_ms: i64,
    pub has_input: bool,
    /// The input that has led to it; `None` for the start.
    pub cause: Option<usize>,
}

/// The encoded commands that create the cluster variables, by scope and name.
pub(super) type ClusterVariables = Arc<BTreeMap<(u8, String), Vec<u8>>>;

#[derive(Debug)]
pub(super) struct Input {
    pub time_ms: i64,
    pub place: Place,
    /// Where the instance can also cause this input itself, which occurrence it is.
    pub echo: Option<Place>,
    /// The command, without the keys.
    pub request: Request,
    pub cluster_variables: ClusterVariables,
    /// The number of steps before it.
    pub step_count: usize,
}

#[derive(Debug)]
pub(super) struct ElementInstance {
    pub key: i64,
    pub instance_key: i64,
    /// The index of the element instance around it, or of the one that has called it.
    pub scope: Option<usize>,
    process_id: Range<usize>,
    id: Range<usize>,
    pub element_type: BpmnElementType,
    /// Identifies the items of the multi-instance activities around it, including its own.
    item: u64,
    child_count: u64,
    pub is_active: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Did {
    Activate,
    Complete,
    Terminate,
    /// With the name and the encoded value.
    SetVariable,
    /// With the type.
    CreateJob,
    /// With the assignee, the candidates and the priority.
    CreateTask,
    /// With the name of the message and the correlation key.
    Subscribe,
    /// With the type and the message.
    RaiseIncident(ErrorType),
    /// Only in the details of a replay.
    Detail(Detail),
}

/// A deployed process, decision, form or resource that an instance has used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Used {
    /// For a decision, the key of its decision requirements.
    pub key: i64,
    pub kind: Kind,
    /// Empty for a form or a resource.
    pub id: String,
}

#[derive(Debug)]
struct StoredStep {
    did: Did,
    owner: usize,
    name: Range<usize>,
    value: Range<usize>,
}

/// Something that an element instance has done.
#[derive(Clone, Copy, Debug)]
pub(super) struct Step<'r> {
    pub index: usize,
    pub did: Did,
    pub owner: usize,
    pub process_id: &'r str,
    pub element_id: &'r str,
    pub element_type: BpmnElementType,
    pub item: u64,
    pub name: &'r str,
    pub value: &'r [u8],
}

/// A message on the instance's own partition. Such a message can arrive within a step of the instance: the one that subscribes,
/// or the one in which it reaches another subscription. To repeat that, the replay has to publish it.
#[derive(Debug)]
pub(super) struct Message {
    /// The input before which it was published; `None` for the start.
    pub before: Option<usize>,
    pub request: Request,
    pub is_buffered: bool,
    pub receiver_count: usize,
}

/// How an instance was started.
#[derive(Debug)]
pub(super) enum Start {
    Command(Request),
    /// By the timer of this start event.
    Timer(String),
}

/// Why a recording cannot be replayed, or why a difference in its replay proves nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Flaw {
    NoStart,
    Gap,
    TooLarge,
    Migrated,
    Modified,
    // The following ones do not prevent a replay.
    Masked,
    Suspended,
    LateDeployment,
    NoResults,
    NoInputs,
    CutOff,
}

/// The recording of a root process instance with the instances that it has called.
#[derive(Debug, Default)]
pub struct Recording {
    /// The key of the process instance.
    pub key: i64,
    /// The ID of its process.
    pub process_id: String,
    /// When it was started, epoch ms.
    pub start_ms: i64,
    /// When it ended, or else when the records of its partition end.
    pub(super) end_ms: i64,
    pub(super) start: Option<Start>,
    pub(super) cluster_variables: ClusterVariables,
    pub(super) inputs: Vec<Input>,
    /// The messages of its own partition, by key.
    pub(super) messages: BTreeMap<i64, Message>,
    /// Whether an event was deferred to find the earliest message. A replay may not repeat that delay, because it has a single
    /// partition and lacks the messages that have lost.
    pub(super) has_raced: bool,
    /// The positions of the latest input's command and event.
    pub(super) input_positions: (i64, i64),
    /// Whether an input has overtaken the next step of a chain. A replay finishes each chain before the next input.
    pub(super) was_interrupted: bool,
    /// The latest input that has certainly come from outside.
    pub(super) cause: Option<usize>,
    pub(super) definitions: Vec<Used>,
    /// The most serious one.
    pub(super) flaw: Option<Flaw>,
    pub(super) elements: Vec<ElementInstance>,
    pub(super) opened: Vec<Opened>,
    pub(super) by_key: HashMap<(Target, i64), usize>,
    pub(super) by_place: HashMap<Place, usize>,
    counts: HashMap<u64, u32>,
    steps: Vec<StoredStep>,
    /// In a replay: the number of steps before each command after the first.
    pub(super) moments: Vec<usize>,
    /// In a replay: the details, each with its moment; `None` for a withdrawn one.
    details: Vec<Option<(StoredStep, usize)>>,
    names: String,
    values: Vec<u8>,
    pub(super) input_bytes: usize,
}

pub(super) fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

impl Recording {
    /// Whether its records are missing in part.
    pub fn is_incomplete(&self) -> bool {
        self.start.is_none() || self.flaw == Some(Flaw::Gap)
    }

    /// The names and values of the variables in the command that started it.
    pub(super) fn start_variables(&self) -> impl Iterator<Item = (&str, &[u8])> {
        let request = if let Some(Start::Command(request)) = &self.start { Some(request) } else { None };
        request.into_iter().flat_map(|request| request.variables().entries())
    }

    /// Whether it has a variable that masks hide, with its real value.
    pub(super) fn has_hidden_value(&self, masks: &Masks) -> bool {
        let written = self.steps().filter(|it| it.did == Did::SetVariable).map(|it| (it.name, it.value));
        self.start_variables()
            .chain(written)
            .any(|(name, value)| value != MASKED && masks.of(name) != Shown::Whole)
    }

    pub(super) fn has_ended(&self) -> bool {
        self.elements.first().is_some_and(|root| !root.is_active)
    }

    pub(super) fn note(&mut self, flaw: Flaw) {
        self.flaw = Some(self.flaw.map_or(flaw, |other| other.min(flaw)));
    }

    /// An estimate of its memory, bytes.
    pub fn bytes(&self) -> usize {
        self.names.len()
            + self.values.len()
            + self.input_bytes
            + 64 * (self.steps.len() + self.details.len())
            + 160 * self.opened.len()
    }

    fn store(&mut self, name: &str) -> Range<usize> {
        self.names.push_str(name);
        self.names.len() - name.len()..self.names.len()
    }

    /// Adds an element instance inside `scope`, and returns its index.
    pub(super) fn activate(
        &mut self,
        [key, instance_key]: [i64; 2],
        scope: Option<usize>,
        ids: [&str; 2],
        element_type: BpmnElementType,
    ) -> usize {
        let ([process_id, id], owner) = (ids.map(|id| self.store(id)), self.elements.len());
        let item = scope.map(|scope| &mut self.elements[scope]).map_or(0, |scope| {
            scope.child_count += 1;
            if scope.element_type == BpmnElementType::MultiInstanceBody {
                hash((scope.item, scope.child_count))
            } else {
                scope.item
            }
        });
        let (child_count, is_active) = (0, true);
        self.elements.push(ElementInstance {
            key,
            instance_key,
            scope,
            process_id,
            id,
            element_type,
            item,
            child_count,
            is_active,
        });
        self.open(Target::Element, key, owner, "");
        self.add_step(Did::Activate, owner, "", &[]);
        owner
    }

    /// Adds a target. `name` distinguishes the targets of an element instance.
    pub(super) fn open(&mut self, target: Target, key: i64, owner: usize, name: &str) -> &mut Opened {
        let subject = hash((target, self.ids(owner), self.elements[owner].item, name));
        let count = self.counts.entry(subject).or_default();
        let place = Place { subject, occurrence: std::mem::replace(count, *count + 1) };
        let (index, step, time_ms) = (self.opened.len(), self.steps.len(), self.end_ms);
        self.by_key.insert((target, key), index);
        self.by_place.insert(place, index);
        self.opened.push(Opened {
            target,
            place,
            key,
            owner,
            step,
            time_ms,
            due_ms: 0,
            has_input: false,
            cause: self.cause,
        });
        &mut self.opened[index]
    }

    pub(super) fn at(&self, place: Place) -> Option<&Opened> {
        self.by_place.get(&place).map(|index| &self.opened[*index])
    }

    pub(super) fn add_step(&mut self, did: Did, owner: usize, name: &str, value: &[u8]) {
        let step = self.store_step(did, owner, name, value);
        self.steps.push(step);
    }

    fn store_step(&mut self, did: Did, owner: usize, name: &str, value: &[u8]) -> StoredStep {
        let (name, start) = (self.store(name), self.values.len());
        self.values.extend_from_slice(value);
        StoredStep { did, owner, name, value: start..self.values.len() }
    }

    /// Returns the index of the new detail.
    pub(super) fn add_detail(&mut self, detail: Detail, owner: usize, name: &str, value: &str) -> usize {
        let step = self.store_step(Did::Detail(detail), owner, name, value.as_bytes());
        self.details.push(Some((step, self.moments.len())));
        self.details.len() - 1
    }

    pub(super) fn withdraw_detail(&mut self, index: usize) {
        self.details[index] = None;
    }

    /// The `item` of a detail also identifies its moment.
    pub(super) fn detail(&self, index: usize) -> Option<Step<'_>> {
        let (stored, moment) = self.details[index].as_ref()?;
        let step = self.resolve(stored, index);
        Some(Step { item: hash((step.item, moment)), ..step })
    }

    pub(super) fn details(&self) -> impl Iterator<Item = Step<'_>> {
        (0..self.details.len()).filter_map(|index| self.detail(index))
    }

    pub(super) fn use_definition(&mut self, key: i64, kind: Kind, id: &str) {
        if key >= 0 && !self.definitions.iter().any(|it| it.key == key && it.id == id) {
            self.definitions.push(Used { key, kind, id: id.to_owned() });
        }
    }

    /// The IDs of the process and the element of an element instance.
    pub(super) fn ids(&self, owner: usize) -> (&str, &str) {
        let element = &self.elements[owner];
        (&self.names[element.process_id.clone()], &self.names[element.id.clone()])
    }

    pub(super) fn step_count(&self) -> usize {
        self.steps.len()
    }

    pub(super) fn step(&self, index: usize) -> Step<'_> {
        self.resolve(&self.steps[index], index)
    }

    fn resolve(&self, stored: &StoredStep, index: usize) -> Step<'_> {
        let StoredStep { did, owner, ref name, ref value } = *stored;
        let ((process_id, element_id), element_type) = (self.ids(owner), self.elements[owner].element_type);
        let (name, value) = (&self.names[name.clone()], &self.values[value.clone()]);
        Step {
            index,
            did,
            owner,
            process_id,
            element_id,
            element_type,
            item: self.elements[owner].item,
            name,
            value,
        }
    }

    pub(super) fn steps(&self) -> impl DoubleEndedIterator<Item = Step<'_>> {
        (0..self.steps.len()).map(|index| self.step(index))
    }

    /// The steps that follow from one command of a replay.
    pub(super) fn steps_of(&self, moment: usize) -> impl Iterator<Item = Step<'_>> {
        let end = |moment: usize| self.moments.get(moment).copied().unwrap_or(self.steps.len());
        (moment.checked_sub(1).map_or(0, end)..end(moment)).map(|index| self.step(index))
    }

    /// Whether both have exactly the same steps in the same order.
    pub(super) fn is_identical(&self, other: &Self) -> bool {
        let is_same = |(one, other): (Step<'_>, Step<'_>)| {
            (one.did, one.owner, one.process_id, one.element_id, one.name, one.value)
                == (other.did, other.owner, other.process_id, other.element_id, other.name, other.value)
        };
        self.steps.len() == other.steps.len()
            && self.steps().zip(other.steps()).all(is_same)
            && self.elements.iter().map(|it| it.scope).eq(other.elements.iter().map(|it| it.scope))
    }
}
