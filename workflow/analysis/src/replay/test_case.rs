//! Converts a recording into a test case: its inputs become actions, and its steps become assertions.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;

use jiff::Timestamp;
use serde_json::{Value, json};
use tidemill_feel::Zone;
use tidemill_record::masks::{MASKED_VALUE, Masks, Shown};
use tidemill_record::value::{
    ClusterVariableValue, JobValue, MessageValue, ProcessInstanceCreationValue, SignalValue,
    VariableDocumentValue,
};
use tidemill_record::{
    BpmnElementType, Document, JobIntent, UserTaskIntent, ValueType, VariableDocumentUpdateSemantic,
    packed_to_json,
};

use super::deployment::Deployment;
use super::recorder::MASKED;
use super::recording::{ClusterVariables, Did, Flaw, Input, Opened, Recording, Start};
use crate::AnalysisError::{self, Unsupported};
use crate::File;
use crate::cases::{self, Runner};
use crate::model::Model;
use crate::sandbox::{Rejection, Request};
use crate::values::canonical;

const SCHEMA: &str = "https://camunda.com/json-schema/cpt-test-cases/8.10/schema.json";

struct Writer<'w> {
    recording: &'w Recording,
    masks: &'w Masks,
    models: &'w [Rc<Model>],
}

/// A file with one test case that repeats a recording, and that passes with its `models`: see [`Recording::wanted_models`].
/// If the format cannot express an input, the case ends before it. Its description says so, and names the variables that it
/// cannot assert.
///
/// # Errors
/// The recording is incomplete, its start cannot be expressed, or the case does not pass.
pub fn test_case(
    recording: &Recording,
    models: Vec<File>,
    masks: &Masks,
    zone: Zone,
) -> Result<String, AnalysisError> {
    let key = recording.key;
    let refusal =
        |reason: &str| Unsupported(format!("instance {key} cannot be saved as a test case: {reason}"));
    let start = match (recording.flaw, &recording.start) {
        (Some(flaw), _) if flaw < Flaw::Masked => return Err(refusal(flaw.text())),
        (_, None) => return Err(refusal(Flaw::NoStart.text())),
        (_, Some(Start::Timer(_))) => {
            return Err(refusal("the format has no instruction for a timer start event"));
        }
        (_, Some(Start::Command(request))) => request,
    };
    if models.len() < recording.wanted_models().len() {
        return Err(refusal("its models are not in the records, so the case cannot be run"));
    }
    let models = Vec::from_iter(models.into_iter().filter_map(|file| Model::read(file).ok().map(Rc::new)));
    let rejected = |rejection: Rejection| refusal(&format!("its models are rejected: {rejection}"));
    let files = Deployment::new(&models, &[], &Default::default(), zone).map_err(rejected)?.files;
    let mut runner = Runner::new(files, zone, recording.start_ms).map_err(rejected)?;
    let (writer, mut failure) = (Writer { recording, masks, models: &models }, None);
    // An instance that has thrown a signal itself must not get it again, and a selector finds only the first called instance.
    for variant in [(true, true), (false, true), (true, false), (false, false)] {
        match writer.passing_case(start, variant, &mut runner) {
            Ok(text) => return Ok(text),
            Err(message) => failure = failure.or(Some(message)),
        }
    }
    Err(refusal(&format!("the case does not repeat it: {}", failure.expect("there were attempts"))))
}

impl Writer<'_> {
    /// Runs the case, and returns it without the variables that come out differently.
    fn passing_case(
        &self,
        start: &Request,
        (sends_signals, asserts_called): (bool, bool),
        runner: &mut Runner,
    ) -> Result<String, String> {
        let (mut instructions, step_count, mut description) = self.actions(start, sends_signals);
        let mut processes = BTreeSet::from([&*self.recording.process_id]);
        let called = self.recording.steps().take(step_count).filter(|it| {
            asserts_called
                && (it.did, it.element_type) == (Did::Activate, BpmnElementType::Process)
                && processes.insert(it.process_id)
        });
        instructions.extend(called.flat_map(|it| self.assertions(it.owner, step_count).0));
        let (assertions, mut variables) = self.assertions(0, step_count);
        instructions.extend(assertions);
        let mut run = |instructions: &[Value], description: &str| {
            let text = file_text(self.recording, instructions, description);
            let cases = cases::read(text.as_bytes()).map_err(|error| error.to_string())?;
            runner
                .variables_after(&cases[0], &self.recording.process_id)
                .map(|it| (text, it))
                .map_err(|it| it.message)
        };
        let (text, actual) = run(&instructions, &description)?;
        // Random values depend on the position in the log, so one run can reproduce them by chance.
        let (_, padded) = run(&[&instructions[..1], &instructions].concat(), &description)?;
        let differs = |name: &&str, value: &mut &[u8]| {
            [&actual, &padded]
                .iter()
                .any(|all| all.get(*name).is_none_or(|it| canonical(it) != canonical(value)))
        };
        let others = Vec::from_iter(variables.extract_if(.., differs).map(|(name, _)| name));
        if others.is_empty() && variables.is_empty() {
            return Ok(text);
        }
        if !others.is_empty() {
            description += &format!(
                " It does not assert these variables, which it cannot reproduce: {}.",
                others.join(", ")
            );
        }
        if !variables.is_empty() {
            let variables: Value =
                variables.into_iter().map(|(name, value)| (name, parsed(&packed_to_json(value)))).collect();
            let instance = json!({"processDefinitionId": self.recording.process_id});
            let assertion = json!({"type": "ASSERT_VARIABLES", "processInstanceSelector": instance, "variables": variables});
            instructions.insert(instructions.len() - 1, assertion);
        }
        run(&instructions, &description).map(|(text, _)| text)
    }

    /// The actions, the number of steps that they repeat, and the description of the case.
    fn actions(&self, start: &Request, sends_signals: bool) -> (Vec<Value>, usize, String) {
        let recording = self.recording;
        let set_time = |time_ms| json!({"type": "SET_TIME", "time": time_text(time_ms)});
        let (mut instructions, mut time_ms) = (vec![set_time(recording.start_ms)], recording.start_ms);
        let mut current = &recording.cluster_variables;
        instructions.extend(self.cluster_variables(&Default::default(), current).chain([self.start(start)]));
        let (uses_time, mut description) =
            (self.uses_time(), format!("Saved from process instance {}.", recording.key));
        for (slot, input) in recording.inputs.iter().zip(in_order_of_creation(recording)) {
            let instruction = match self.action(input) {
                Ok(instruction) => instruction,
                Err(what) => {
                    description +=
                        &format!(" The case ends before {what}, for which the format has no instruction.");
                    return (instructions, slot.step_count, description);
                }
            };
            let before = std::mem::replace(&mut current, &slot.cluster_variables);
            instructions.extend(self.cluster_variables(before, current));
            if uses_time && std::mem::replace(&mut time_ms, slot.time_ms) != slot.time_ms {
                instructions.push(set_time(time_ms));
            }
            instructions.extend(
                instruction.filter(|_| sends_signals || input.request.value_type != ValueType::Signal),
            );
        }
        (instructions, recording.step_count(), description)
    }

    /// The instructions that set the changed cluster variables that the models can read.
    fn cluster_variables<'v>(
        &self,
        before: &'v ClusterVariables,
        now: &'v ClusterVariables,
    ) -> impl Iterator<Item = Value> {
        let is_read = |name: &str| {
            self.models
                .iter()
                .any(|it| it.mentions(["camunda.vars"].into_iter()) && it.mentions([name].into_iter()))
        };
        let changed =
            now.iter().filter(move |(id, command)| before.get(*id) != Some(*command) && is_read(&id.1));
        changed.map(|(_, command)| {
            let ClusterVariableValue { name, value, scope, .. } =
                tidemill_record::value::Value::take(command).expect("it was encoded");
            let value = parsed(&packed_to_json(value.0));
            json!({"type": "SET_CLUSTER_VARIABLE", "name": name, "scope": scope.name(), "value": value})
        })
    }
}

fn file_text(recording: &Recording, instructions: &[Value], description: &str) -> String {
    let key = recording.key;
    // One line for each instruction, with its type first.
    let line = |mut instruction: Value| {
        let kind = instruction.as_object_mut().and_then(|fields| fields.remove("type")).unwrap_or_default();
        format!("    {{\"type\":{kind},{}", &instruction.to_string()[1..])
    };
    let lines = instructions.iter().cloned().map(line).collect::<Vec<_>>().join(",\n");
    let [id, name, description] =
        [recording.process_id.clone(), format!("{} {key}", recording.process_id), description.to_owned()]
            .map(Value::from);
    format!(
        "{{\"$schema\": \"{SCHEMA}\", \"processId\": {id}, \"testCases\": [{{\n  \"name\": {name},\n  \
         \"description\": {description},\n  \"instructions\": [\n{lines}\n  ]\n}}]}}\n"
    )
}

/// A selector finds the oldest open job or task of an element, so their results have to be in the order of their creation.
fn in_order_of_creation(recording: &Recording) -> Vec<&Input> {
    let is_result = |input: &Input| {
        let kind = (input.request.value_type, input.request.intent);
        kind.0 == ValueType::Job || kind == (ValueType::UserTask, UserTaskIntent::Complete.into())
    };
    let target = |input: &Input| recording.at(input.place).expect("an input has a target");
    let selector =
        |input: &Input| (recording.ids(target(input).owner), recording.step(target(input).step).name);
    let mut results: Vec<&Input> = recording.inputs.iter().filter(|input| is_result(input)).collect();
    results.sort_by_key(|input| target(input).step);
    let mut queues = BTreeMap::<_, VecDeque<&Input>>::new();
    results.into_iter().for_each(|input| queues.entry(selector(input)).or_default().push_back(input));
    let next = |input| {
        is_result(input).then(|| queues.get_mut(&selector(input))?.pop_front()).flatten().unwrap_or(input)
    };
    recording.inputs.iter().map(next).collect()
}

fn time_text(time_ms: i64) -> String {
    Timestamp::from_millisecond(time_ms).unwrap_or_default().to_string()
}

fn parsed(text: &str) -> Value {
    // A value that is too deep for the parser is kept as text.
    serde_json::from_str(text).unwrap_or_else(|_| text.into())
}

impl Writer<'_> {
    fn variables(&self, document: Document<'_>) -> Value {
        let shown = document.entries().filter_map(|(name, value)| match self.masks.of(name) {
            Shown::Whole => Some((name, parsed(&packed_to_json(value)))),
            Shown::Masked => Some((name, parsed(MASKED_VALUE))),
            Shown::LeftOut => None,
        });
        shown.collect()
    }

    /// Whether the instance has timers, reads the clock, or has a variable that may contain the current date.
    fn uses_time(&self) -> bool {
        let year = time_text(self.recording.start_ms)[..5].to_owned();
        self.recording.opened.iter().any(|it| it.due_ms != 0)
            || self.models.iter().any(|it| it.mentions(["now(", "today("].into_iter()))
            || self
                .recording
                .steps()
                .any(|step| step.value.windows(year.len()).any(|part| part == year.as_bytes()))
    }

    fn start(&self, request: &Request) -> Value {
        let variables = self.variables(request.variables());
        match request.value_type {
            ValueType::Message => {
                let MessageValue { name, correlation_key, .. } = request.decoded();
                json!({"type": "CORRELATE_MESSAGE", "name": name, "correlationKey": correlation_key, "variables": variables})
            }
            ValueType::Signal => {
                let SignalValue { signal_name, .. } = request.decoded();
                json!({"type": "BROADCAST_SIGNAL", "signalName": signal_name, "variables": variables})
            }
            ValueType::ConditionalEvaluation => {
                json!({"type": "EVALUATE_CONDITIONAL_START_EVENT", "variables": variables})
            }
            _ => {
                let ProcessInstanceCreationValue { start_instructions, runtime_instructions, .. } =
                    request.decoded();
                let selector = json!({"processDefinitionId": self.recording.process_id});
                let mut create = json!({
                    "type": "CREATE_PROCESS_INSTANCE", "processDefinitionSelector": selector, "variables": variables,
                });
                if !start_instructions.is_empty() {
                    create["startInstructions"] =
                        start_instructions.iter().map(|it| json!({"elementId": it.element_id})).collect();
                }
                if !runtime_instructions.is_empty() {
                    let stop = |id: &str| json!({"type": "TERMINATE_PROCESS_INSTANCE", "afterElementId": id});
                    create["runtimeInstructions"] =
                        runtime_instructions.iter().map(|it| stop(it.after_element_id)).collect();
                }
                create
            }
        }
    }

    /// The instruction for an input, if it needs one. The error describes an input that the format cannot express.
    fn action(
        &self,
        Input { place, request, step_count, .. }: &Input,
    ) -> Result<Option<Value>, &'static str> {
        let (recording, variables) = (self.recording, self.variables(request.variables()));
        let target = recording.at(*place).expect("an input has a target");
        let (process_id, element_id) = recording.ids(target.owner);
        let selector = json!({"processDefinitionId": process_id, "elementId": element_id});
        Ok(Some(match request.value_type {
            ValueType::Job => self.job_action(target, request, selector),
            ValueType::UserTask if request.intent == UserTaskIntent::Complete.into() => {
                json!({"type": "COMPLETE_USER_TASK", "userTaskSelector": selector, "variables": variables})
            }
            ValueType::UserTask => {
                let has_listener = *step_count < recording.step_count() && {
                    let next = recording.step(*step_count);
                    (next.did, next.owner) == (Did::CreateJob, target.owner)
                };
                return if has_listener { Err("a change of a user task with a listener") } else { Ok(None) };
            }
            ValueType::ProcessMessageSubscription => {
                let step = recording.step(target.step);
                let key = String::from_utf8_lossy(step.value);
                json!({"type": "CORRELATE_MESSAGE", "name": step.name, "correlationKey": key, "variables": variables})
            }
            ValueType::Signal => self.start(request),
            // The resolution of an incident also appears when its element is terminated.
            ValueType::Incident
                if recording
                    .steps()
                    .skip(*step_count)
                    .any(|it| it.owner == target.owner && it.did != Did::Terminate) =>
            {
                json!({"type": "RESOLVE_INCIDENT", "incidentSelector": selector})
            }
            ValueType::VariableDocument => {
                let VariableDocumentValue { update_semantics, .. } = request.decoded();
                let instance = json!({"processDefinitionId": process_id});
                let mut update = json!({"type": "UPDATE_VARIABLES", "processInstanceSelector": instance, "variables": variables});
                let is_process = recording.elements[target.owner].element_type == BpmnElementType::Process;
                if !is_process {
                    update["elementSelector"] = json!({"elementId": element_id});
                    update["createLocalVariables"] =
                        (update_semantics == VariableDocumentUpdateSemantic::Local).into();
                }
                update
            }
            ValueType::ProcessInstance => return Err("the cancellation"),
            ValueType::AdHocSubProcessInstruction => return Err("an activation in an ad-hoc sub-process"),
            _ => return Ok(None),
        }))
    }

    fn job_action(&self, job: &Opened, request: &Request, mut selector: Value) -> Value {
        let JobValue { error_code, error_message, result, variables, .. } = request.decoded();
        let (variables, result) = (self.variables(variables), result.decode());
        selector["jobType"] = self.recording.step(job.step).name.into();
        if request.intent == JobIntent::ThrowError.into() {
            json!({
                "type": "THROW_BPMN_ERROR_FROM_JOB", "jobSelector": selector, "errorCode": error_code,
                "errorMessage": error_message, "variables": variables,
            })
        } else if result.affects_ad_hoc_sub_process() {
            let elements = result.activate_elements.iter();
            let elements: Value = elements
                .map(|it| json!({"elementId": it.element_id, "variables": self.variables(it.variables)}))
                .collect();
            json!({
                "type": "COMPLETE_JOB_AD_HOC_SUB_PROCESS", "jobSelector": selector, "variables": variables,
                "activateElements": elements, "cancelRemainingInstances": result.is_cancel_remaining_instances,
                "completionConditionFulfilled": result.is_completion_condition_fulfilled,
            })
        } else if result.affects_user_task() {
            let it = result.corrections;
            let [users, groups] =
                [it.candidate_users, it.candidate_groups].map(|names| names.iter().collect::<Value>());
            let all = json!({
                "assignee": it.assignee, "dueDate": it.due_date, "followUpDate": it.follow_up_date, "priority": it.priority,
                "candidateUsers": users, "candidateGroups": groups,
            });
            let names = result.corrected_attributes.iter().map(|name| name.trim_end_matches("List"));
            let corrections: Value = names.map(|name| (name, all[name].clone())).collect();
            json!({
                "type": "COMPLETE_JOB_USER_TASK_LISTENER", "jobSelector": selector, "denied": result.denied,
                "deniedReason": result.denied_reason, "corrections": corrections,
            })
        } else {
            json!({"type": "COMPLETE_JOB", "jobSelector": selector, "variables": variables})
        }
    }

    /// Assertions about a process instance after this number of steps, and its variables. `root` is its index.
    fn assertions(&self, root: usize, step_count: usize) -> (Vec<Value>, BTreeMap<&str, &[u8]>) {
        let (recording, mut has_had_incident) = (self.recording, false);
        let (mut state, mut completed, mut active, mut variables) =
            ("IS_ACTIVE", Vec::new(), BTreeMap::new(), BTreeMap::new());
        for step in recording
            .steps()
            .take(step_count)
            .filter(|it| recording.elements[it.owner].instance_key == recording.elements[root].key)
        {
            match step.did {
                Did::SetVariable if step.owner == root => _ = variables.insert(step.name, step.value),
                Did::RaiseIncident(_) => has_had_incident = true,
                Did::Complete if step.owner == root => state = "IS_COMPLETED",
                Did::Terminate if step.owner == root => state = "IS_TERMINATED",
                _ if step.owner == root || step.element_type == BpmnElementType::MultiInstanceBody => {}
                Did::Activate => _ = active.insert(step.owner, step.element_id),
                Did::Terminate => _ = active.remove(&step.owner),
                Did::Complete => {
                    completed.extend(active.remove(&step.owner).filter(|id| !completed.contains(id)))
                }
                _ => {}
            }
        }
        let mut active: Vec<&str> = active.into_values().collect();
        active.sort_unstable();
        active.dedup();
        variables.retain(|name, value| self.masks.of(name) == Shown::Whole && *value != MASKED);
        let instance = json!({"processDefinitionId": recording.ids(root).0});
        let elements = [("IS_COMPLETED", completed), ("IS_ACTIVE_EXACTLY", active)]
            .into_iter()
            .filter(|it| !it.1.is_empty());
        let elements = elements.map(|(state, ids)| {
            let selectors: Value = ids.iter().map(|id| json!({"elementId": id})).collect();
            json!({
                "type": "ASSERT_ELEMENT_INSTANCES", "processInstanceSelector": instance, "elementSelectors": selectors,
                "state": state,
            })
        });
        let mut all: Vec<Value> = elements.collect();
        let mut last =
            json!({"type": "ASSERT_PROCESS_INSTANCE", "processInstanceSelector": instance, "state": state});
        if !has_had_incident && state == "IS_ACTIVE" {
            last["hasActiveIncidents"] = false.into();
        }
        all.push(last);
        (all, variables)
    }
}
