//! Performs the instructions of one test case, and the mocks and conditional behaviors that they set up.

use hashbrown::HashMap;
use jiff::{Span, SpanRelativeTo, Timestamp};
use tidemill_feel::{Environment, Zone};
use tidemill_model::Process;
use tidemill_record::message_pack::EMPTY_DOCUMENT;
use tidemill_record::packed_to_json;
use tidemill_record::value::*;
use tidemill_record::*;

use super::assertions::Facts;
use super::format::{
    Action, Assertion, Corrections, Expected, Instruction, Packed, Property, Scope, Selector, Stop, Variables,
};
use super::view::{Covered, View};
use crate::limits::AUTOMATIC_ACTIONS_MAX;
use crate::model::{Kind, Name};
use crate::sandbox::{Observer, Rejection, Request, Sandbox};
use crate::stubs;

/// The time to live of a message in Camunda's Java client, ms.
const MESSAGE_LIFETIME_MS: i64 = 3_600_000;
/// The property in which the Modeler stores an element's example data.
const EXAMPLE_DATA: &str = "camundaModeler:exampleOutputJson";

type Done = Result<(), String>;

/// What a worker does with a job.
#[derive(Clone, Copy)]
enum Response<'c> {
    Complete { variables: &'c Variables, uses_example: bool },
    Throw { code: &'c str, message: &'c str, variables: &'c Variables },
}

struct Behavior<'c> {
    conditions: &'c [Assertion],
    /// The actions from the next one on. The last one repeats.
    actions: &'c [Action],
    /// The progress of the case when it last acted.
    acted_at: Option<u64>,
}

pub(super) struct Session<'c> {
    sandbox: &'c mut Sandbox,
    processes: &'c HashMap<String, Process>,
    covered: &'c mut Covered,
    pub view: View,
    environment: Environment,
    workers: HashMap<String, Response<'c>>,
    /// The jobs before this key have been offered to the workers.
    next_job_key: i64,
    behaviors: Vec<Behavior<'c>>,
    /// Why the latest action of a conditional behavior has failed.
    pub behavior_failure: Option<String>,
    /// Whether the action of a conditional behavior is running.
    is_behaving: bool,
    automatic_count: usize,
}

pub(super) fn time_after(now_ms: i64, duration: &str) -> Result<i64, String> {
    let parsed =
        duration.parse().and_then(|span: Span| span.to_duration(SpanRelativeTo::days_are_24_hours()));
    let added = parsed.ok().filter(|added| !added.is_negative());
    let time = added.and_then(|added| Timestamp::from_millisecond(now_ms).ok()?.checked_add(added).ok());
    time.map(Timestamp::as_millisecond)
        .ok_or_else(|| format!("'{duration}' is not a positive duration of days and time, such as P2DT3H"))
}

pub(super) fn parse_time(time: &str) -> Result<i64, String> {
    let invalid = |_| format!("'{time}' is not a time with an offset, such as 2026-01-31T14:30:00Z");
    time.parse().map(Timestamp::as_millisecond).map_err(invalid)
}

fn list<'a, T: Field<'a>>(items: impl IntoIterator<Item = T>) -> ListBuffer {
    let mut buffer = ListBuffer::default();
    buffer.extend(items);
    buffer
}

impl<'c> Session<'c> {
    pub(super) fn new(
        sandbox: &'c mut Sandbox,
        processes: &'c HashMap<String, Process>,
        covered: &'c mut Covered,
        zone: Zone,
    ) -> Self {
        Self {
            environment: Environment { now_ms: sandbox.now_ms, zone, seed: 0 },
            sandbox,
            processes,
            covered,
            view: View::default(),
            workers: HashMap::new(),
            next_job_key: 0,
            behaviors: Vec::new(),
            behavior_failure: None,
            is_behaving: false,
            automatic_count: 0,
        }
    }

    fn facts(&self) -> Facts<'_> {
        Facts { view: &self.view, processes: self.processes, environment: self.environment }
    }

    pub(super) fn follow(&mut self, instruction: &'c Instruction) -> Done {
        match instruction {
            Instruction::Assert(assertion) => return self.facts().check(assertion),
            Instruction::Act(action) => self.perform(action)?,
            Instruction::Behave(conditions, actions) => {
                self.behaviors.push(Behavior { conditions, actions, acted_at: None })
            }
        }
        self.settle()
    }

    /// Lets the mocks and conditional behaviors act until none is due.
    fn settle(&mut self) -> Done {
        while self.run_worker()? || self.run_behavior() {
            self.count_automatic()?;
        }
        self.sandbox.check_size().map_err(|error| error.to_string())
    }

    fn count_automatic(&mut self) -> Done {
        self.automatic_count += 1;
        if self.automatic_count > AUTOMATIC_ACTIONS_MAX {
            return Err(format!(
                "mocks, conditional behaviors and timers have acted {AUTOMATIC_ACTIONS_MAX} times; is a loop endless?"
            ));
        }
        self.sandbox.check_size().map_err(|error| error.to_string())
    }

    fn run_worker(&mut self) -> Result<bool, String> {
        let mut new_jobs = self.view.jobs.range(self.next_job_key..);
        let Some((key, response)) =
            new_jobs.find_map(|(key, job)| Some((*key, *self.workers.get(&job.job_type)?)))
        else {
            return Ok(false);
        };
        self.next_job_key = key + 1;
        self.respond(key, response).map(|()| true)
    }

    /// Conditions can stay true, so a behavior acts again only after an element or a job has begun or ended.
    fn run_behavior(&mut self) -> bool {
        let (facts, progress) = (self.facts(), Some(self.view.progress));
        let is_due = |it: &Behavior<'_>| {
            it.acted_at != progress && it.conditions.iter().all(|it| facts.check(it).is_ok())
        };
        // An action that stops at timers lets only the workers act in between.
        let Some(index) = self.behaviors.iter().position(is_due).filter(|_| !self.is_behaving) else {
            return false;
        };
        let actions = self.behaviors[index].actions;
        self.behaviors[index].acted_at = progress;
        self.is_behaving = true;
        self.behavior_failure = self.perform(&actions[0]).err();
        self.is_behaving = false;
        if self.behavior_failure.is_none() && actions.len() > 1 {
            self.behaviors[index].actions = &actions[1..];
        }
        true
    }

    fn with_sandbox(
        &mut self,
        work: impl FnOnce(&mut Sandbox, Observer<'_>) -> Result<(), Rejection>,
    ) -> Done {
        let observer: Observer<'_> = &mut |event| self.view.observe(event, self.covered);
        work(self.sandbox, observer)
            .and_then(|()| self.sandbox.run_due(observer))
            .map_err(|error| error.to_string())
    }

    fn send<'v>(
        &mut self,
        key: i64,
        value_type: ValueType,
        intent: impl Into<Intent>,
        value: &impl Value<'v>,
    ) -> Done {
        let request = Request::new(value_type, intent, value);
        self.with_sandbox(|sandbox, observer| sandbox.run(key, &request, observer))
    }

    fn job(&self, selector: &Selector, kind: Option<JobKind>) -> Result<i64, String> {
        let found = self.view.jobs.iter().find(|(_, job)| {
            kind.is_none_or(|kind| kind == job.kind)
                && self.facts().matches(selector, job.element_key, (Property::JobType, &job.job_type))
        });
        found.map(|(key, _)| *key).ok_or_else(|| format!("no open job has the {selector}"))
    }

    /// The given variables, or the example data of an element.
    fn result(&self, element_key: i64, variables: &Variables, uses_example: bool) -> Result<Vec<u8>, String> {
        if !uses_example {
            return Ok(variables.document().0.to_vec());
        }
        let (run, mut bytes) = (&self.view.runs[&element_key], Vec::new());
        let mut properties = self.facts().element(run).into_iter().flat_map(|element| &element.properties);
        let text = properties.find(|(name, _)| &**name == EXAMPLE_DATA).map_or("{}", |(_, text)| text);
        match json_to_message_pack(text, &mut bytes) {
            Ok(()) if message_pack::is_document(&bytes) => Ok(bytes),
            _ => Err(format!("the example data of '{}' is not a JSON object", run.element_id)),
        }
    }

    fn respond(&mut self, key: i64, response: Response<'_>) -> Done {
        match response {
            Response::Complete { variables, uses_example } => {
                let result = self.result(self.view.jobs[&key].element_key, variables, uses_example)?;
                self.send(
                    key,
                    ValueType::Job,
                    JobIntent::Complete,
                    &JobValue { variables: Document(&result), ..JobValue::default() },
                )
            }
            Response::Throw { code, message, variables } => {
                let value = JobValue {
                    error_code: code,
                    error_message: message,
                    variables: variables.document(),
                    ..JobValue::default()
                };
                self.send(key, ValueType::Job, JobIntent::ThrowError, &value)
            }
        }
    }

    fn complete_with(&mut self, key: i64, variables: Document<'_>, result: &JobResultValue<'_>) -> Done {
        let mut buffer = Vec::new();
        let value =
            JobValue { variables, result: EncodedJobResult::new(result, &mut buffer), ..JobValue::default() };
        self.send(key, ValueType::Job, JobIntent::Complete, &value)
    }

    fn add_worker(&mut self, job_type: &str, response: Response<'c>) -> Done {
        self.workers.insert(job_type.to_owned(), response);
        self.next_job_key = 0;
        Ok(())
    }

    fn deploy_stub(&mut self, kind: Kind, id: &str, version_tag: Option<&str>, expression: &str) -> Done {
        let file = stubs::file(Name { kind, id, version_tag }, expression);
        self.with_sandbox(|sandbox, observer| sandbox.deploy([&file], observer))
    }

    /// Moves the clock. Timers that become due fire at the new time, unless the clock stops at each of them.
    fn move_clock(&mut self, time: i64, stops_at_timers: bool) -> Done {
        while let Some((due_ms, _)) =
            self.sandbox.engine().state().due_timers.first().filter(|it| stops_at_timers && it.0 < time)
        {
            self.set_time(due_ms.max(self.environment.now_ms))?;
            self.count_automatic()?;
            self.settle()?;
        }
        self.set_time(time)
    }

    fn set_time(&mut self, time: i64) -> Done {
        self.environment.now_ms = time;
        self.send(-1, ValueType::Clock, ClockIntent::Pin, &ClockValue { time, ..ClockValue::default() })
    }

    fn perform(&mut self, action: &'c Action) -> Done {
        let id_of = |selector: &'c Selector, property| {
            selector.get(property).ok_or_else(|| format!("the {selector} selects nothing"))
        };
        match action {
            Action::CreateProcessInstance {
                process_definition_selector,
                variables,
                start_instructions,
                runtime_instructions,
            } => {
                let starts =
                    list(start_instructions.iter().map(|it| StartInstruction { element_id: &it.element_id }));
                let stops = list(runtime_instructions.iter().map(
                    |Stop::TerminateProcessInstance { after_element_id }| RuntimeInstruction {
                        after_element_id,
                    },
                ));
                let value = ProcessInstanceCreationValue {
                    bpmn_process_id: id_of(process_definition_selector, Property::ProcessDefinitionId)?,
                    variables: variables.document(),
                    start_instructions: starts.as_list(),
                    runtime_instructions: stops.as_list(),
                    ..Default::default()
                };
                self.send(
                    -1,
                    ValueType::ProcessInstanceCreation,
                    ProcessInstanceCreationIntent::Create,
                    &value,
                )
            }
            Action::CompleteJob { job_selector, variables, use_example_data } => self.respond(
                self.job(job_selector, None)?,
                Response::Complete { variables, uses_example: *use_example_data },
            ),
            Action::ThrowBpmnErrorFromJob { job_selector, error_code, error_message, variables } => self
                .respond(
                    self.job(job_selector, None)?,
                    Response::Throw { code: error_code, message: error_message, variables },
                ),
            Action::CompleteUserTask { user_task_selector, variables, use_example_data } => {
                let open = self
                    .facts()
                    .tasks(user_task_selector)
                    .find(|(_, task)| task.state == Some(Expected::IsCreated));
                let (key, task) =
                    open.ok_or_else(|| format!("no open user task has the {user_task_selector}"))?;
                let result = self.result(task.value().element_instance_key, variables, *use_example_data)?;
                let value = UserTaskValue { variables: Document(&result), ..Default::default() };
                self.send(key, ValueType::UserTask, UserTaskIntent::Complete, &value)
            }
            Action::CompleteJobAdHocSubProcess {
                job_selector,
                variables,
                activate_elements,
                cancel_remaining_instances,
                completion_condition_fulfilled,
            } => {
                let elements = activate_elements.iter();
                let elements = list(elements.map(|it| JobResultActivateElement {
                    element_id: &it.element_id,
                    variables: it.variables.document(),
                }));
                let result = JobResultValue {
                    result_type: JobResultType::AdHocSubProcess,
                    activate_elements: elements.as_list(),
                    is_cancel_remaining_instances: *cancel_remaining_instances,
                    is_completion_condition_fulfilled: *completion_condition_fulfilled,
                    ..Default::default()
                };
                self.complete_with(
                    self.job(job_selector, Some(JobKind::AdHocSubProcess))?,
                    variables.document(),
                    &result,
                )
            }
            Action::CompleteJobUserTaskListener { job_selector, denied, denied_reason, corrections } => {
                let key = self.job(job_selector, Some(JobKind::TaskListener))?;
                self.complete_listener(key, (*denied, denied_reason), corrections)
            }
            Action::MockJobWorkerCompleteJob { job_type, variables, use_example_data } => {
                self.add_worker(job_type, Response::Complete { variables, uses_example: *use_example_data })
            }
            Action::MockJobWorkerThrowBpmnError { job_type, error_code, error_message, variables } => self
                .add_worker(
                    job_type,
                    Response::Throw { code: error_code, message: error_message, variables },
                ),
            Action::MockChildProcess { process_definition_id, version_tag, variables } => {
                self.deploy_stub(Kind::Process, process_definition_id, version_tag.as_deref(), "")?;
                self.add_worker(
                    &stubs::job_type(process_definition_id),
                    Response::Complete { variables, uses_example: false },
                )
            }
            Action::MockDmnDecision { decision_definition_id, version_tag, decision_output, variables } => {
                let output = decision_output
                    .as_ref()
                    .or(variables.as_ref())
                    .map_or(EMPTY_DOCUMENT, |Packed(output)| output);
                self.deploy_stub(
                    Kind::Decision,
                    decision_definition_id,
                    version_tag.as_deref(),
                    &packed_to_json(output),
                )
            }
            Action::PublishMessage { name, correlation_key, variables, time_to_live, message_id } => {
                let (variables, time_to_live) =
                    (variables.document(), time_to_live.unwrap_or(MESSAGE_LIFETIME_MS));
                let value = MessageValue {
                    name,
                    correlation_key,
                    variables,
                    time_to_live,
                    message_id,
                    ..Default::default()
                };
                self.send(-1, ValueType::Message, MessageIntent::Publish, &value)
            }
            Action::CorrelateMessage { name, correlation_key, variables } => {
                let value = MessageCorrelationValue {
                    name,
                    correlation_key,
                    variables: variables.document(),
                    ..Default::default()
                };
                self.send(-1, ValueType::MessageCorrelation, MessageCorrelationIntent::Correlate, &value)
            }
            Action::BroadcastSignal { signal_name, variables } => {
                let value =
                    SignalValue { signal_name, variables: variables.document(), ..Default::default() };
                self.send(-1, ValueType::Signal, SignalIntent::Broadcast, &value)
            }
            Action::EvaluateDecision { decision_definition_selector, variables } => {
                let decision_id = id_of(decision_definition_selector, Property::DecisionDefinitionId)?;
                let value = DecisionEvaluationValue {
                    decision_id,
                    variables: variables.document(),
                    ..Default::default()
                };
                self.send(-1, ValueType::DecisionEvaluation, DecisionEvaluationIntent::Evaluate, &value)
            }
            Action::EvaluateConditionalStartEvent { variables } => {
                let value =
                    ConditionalEvaluationValue { variables: variables.document(), ..Default::default() };
                self.send(-1, ValueType::ConditionalEvaluation, ConditionalEvaluationIntent::Evaluate, &value)
            }
            Action::IncreaseTime { duration, stop_at_timers } => {
                self.move_clock(time_after(self.environment.now_ms, duration)?, *stop_at_timers)
            }
            Action::SetTime { time, stop_at_timers } => self.move_clock(parse_time(time)?, *stop_at_timers),
            Action::SetClusterVariable { name, value: Packed(value), scope } => {
                let scope = match scope {
                    Scope::Global => ClusterVariableScope::Global,
                    Scope::Tenant => ClusterVariableScope::Tenant,
                };
                let exists = self.sandbox.engine().state().cluster_variable(scope, name).is_some();
                let intent =
                    if exists { ClusterVariableIntent::Update } else { ClusterVariableIntent::Create };
                let value =
                    ClusterVariableValue { name, value: PackedValue(value), scope, ..Default::default() };
                self.send(-1, ValueType::ClusterVariable, intent, &value)
            }
            Action::UpdateVariables {
                process_instance_selector,
                element_selector,
                variables,
                create_local_variables,
            } => {
                let scope_key = self.facts().scope(process_instance_selector, element_selector.as_ref())?;
                let update_semantics = match create_local_variables {
                    true => VariableDocumentUpdateSemantic::Local,
                    false => VariableDocumentUpdateSemantic::Propagate,
                };
                let value = VariableDocumentValue {
                    scope_key,
                    update_semantics,
                    variables: variables.document(),
                    ..Default::default()
                };
                self.send(-1, ValueType::VariableDocument, VariableDocumentIntent::Update, &value)
            }
            Action::ResolveIncident { incident_selector } => {
                let is_match =
                    |element: i64| self.facts().matches(incident_selector, element, (Property::JobType, ""));
                let found = self.view.incidents.iter().find(|(_, element)| is_match(**element));
                let key = *found.ok_or_else(|| format!("no open incident has the {incident_selector}"))?.0;
                self.next_job_key = 0;
                self.send(key, ValueType::Incident, IncidentIntent::Resolve, &IncidentValue::default())
            }
        }
    }

    fn complete_listener(
        &mut self,
        key: i64,
        (denied, denied_reason): (bool, &str),
        corrections: &Corrections,
    ) -> Done {
        let Corrections { assignee, due_date, follow_up_date, candidate_users, candidate_groups, priority } =
            corrections;
        let attributes = [
            ("assignee", assignee.is_some()),
            ("dueDate", due_date.is_some()),
            ("followUpDate", follow_up_date.is_some()),
            ("candidateUsersList", candidate_users.is_some()),
            ("candidateGroupsList", candidate_groups.is_some()),
            ("priority", priority.is_some()),
        ];
        let attributes = list(attributes.into_iter().filter(|it| it.1).map(|it| it.0));
        let [users, groups] =
            [candidate_users, candidate_groups].map(|names| list(names.iter().flatten().map(String::as_str)));
        let [assignee, due_date, follow_up_date] =
            [assignee, due_date, follow_up_date].map(|it| it.as_deref().unwrap_or_default());
        let (candidate_users, candidate_groups, priority) =
            (users.as_list(), groups.as_list(), priority.unwrap_or(-1));
        let result = JobResultValue {
            denied,
            denied_reason,
            corrected_attributes: attributes.as_list(),
            corrections: JobResultCorrections {
                assignee,
                due_date,
                follow_up_date,
                candidate_users,
                candidate_groups,
                priority,
            },
            ..Default::default()
        };
        self.complete_with(key, Document::EMPTY, &result)
    }
}
