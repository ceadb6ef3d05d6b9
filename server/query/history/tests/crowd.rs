//! Many instances, as the events that a broker writes of them.
//!
//! Each has a task and two variables. One in fifty waits for a message instead, one in fifty for a person, and one in
//! fifty evaluates a decision on its way.

use tidemill_core::ids::PartitionId;
use tidemill_history::History;
use tidemill_record::value::{
    DecisionEvaluationValue, EvaluatedDecisionValue, IncidentValue, JobValue, ProcessInstanceValue,
    ProcessMessageSubscriptionValue, ProcessValue, UserTaskValue, Value, VariableValue,
};
use tidemill_record::{
    BpmnElementType, DecisionEvaluationIntent, ErrorType, FLAG_PROCESSED, IncidentIntent, Intent, JobIntent,
    ListBuffer, PackedValue, ProcessInstanceIntent, ProcessIntent, ProcessMessageSubscriptionIntent,
    RecordHeader, RecordType, RejectionType, UserTaskIntent, ValueType, VariableIntent, compose_key,
    put_record,
};
use tidemill_sinks::{Batch, OpenSink, SinkPosition};

/// Processes that there are; half of all instances belong to the first one.
const PROCESSES: u64 = 50;
const BATCH_BYTES: usize = 1 << 20;

/// How many instances there are.
#[derive(Clone, Copy)]
pub struct Size {
    pub ended: u64,
    /// In which time; the running ones begin behind it.
    pub span_ms: i64,
    pub running: u64,
    /// Of the running ones.
    pub incidents: u64,
}

/// A log that grows while somebody follows it.
pub struct Crowd<'f> {
    follower: &'f mut dyn FnMut(Batch),
    bytes: Vec<u8>,
    place: SinkPosition,
    next_key: u64,
    time_ms: i64,
    definitions: Vec<i64>,
}

/// What an instance does before it ends, or where it stays.
#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Work,
    Person,
    Message,
    Decision,
}

/// An instance that is being written.
struct Instance {
    number: u64,
    key: i64,
    definition: i64,
    process: String,
}

impl Crowd<'_> {
    /// Fills the first partition of a history, from `start_ms` on.
    pub fn fill(history: &History, size: Size, start_ms: i64) {
        let mut store = history.open(PartitionId::FIRST).expect("an empty folder");
        Self::write(size, start_ms, &mut |batch| store.deliver(&batch).expect("the disk is there"));
        crate::streams::settle(&mut store);
    }

    /// Writes the events of all instances, in batches.
    pub fn write(size: Size, start_ms: i64, follower: &mut dyn FnMut(Batch)) {
        let mut crowd = Crowd {
            follower,
            bytes: Vec::with_capacity(2 * BATCH_BYTES),
            place: SinkPosition::START,
            next_key: 1,
            time_ms: start_ms,
            definitions: Vec::new(),
        };
        crowd.deploy();
        for number in 0..size.ended {
            crowd.time_ms = start_ms + (number as i64 * size.span_ms) / size.ended as i64;
            crowd.run(number, true);
        }
        for number in 0..size.running {
            crowd.time_ms += i64::from(number % 4 == 0);
            let (instance, job, element) = crowd.run(size.ended + number, false);
            if size.incidents > 0 && number % (size.running / size.incidents) == 1 {
                crowd.fail(&instance, job, element);
            }
        }
        crowd.deliver();
    }

    fn key(&mut self) -> i64 {
        self.next_key += 1;
        compose_key(1, self.next_key)
    }

    fn event<'a>(
        &mut self,
        key: i64,
        value_type: ValueType,
        intent: impl Into<Intent>,
        value: &impl Value<'a>,
    ) {
        let header = RecordHeader {
            position: self.place.next_position,
            key,
            source_position: -1,
            timestamp: self.time_ms,
            operation_reference: -1,
            value_type,
            intent: intent.into(),
            record_type: RecordType::Event,
            rejection_type: RejectionType::NullVal,
            record_version: 1,
            flags: FLAG_PROCESSED,
        };
        put_record(&mut self.bytes, &header, "", |out| value.put(out));
        self.place.next_position += 1;
        if self.bytes.len() >= BATCH_BYTES {
            self.deliver();
        }
    }

    fn deliver(&mut self) {
        self.place.index += 1;
        let batch = Batch::new(std::mem::take(&mut self.bytes), self.place);
        (self.follower)(batch);
        self.bytes.reserve(2 * BATCH_BYTES);
    }

    fn deploy(&mut self) {
        for number in 0..PROCESSES {
            let id = format!("process_{number}");
            let resource = format!(
                r#"<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" targetNamespace="t">
                   <process id="{id}" name="Process {number}" isExecutable="true"><startEvent id="start"/></process>
                   </definitions>"#
            );
            let key = self.key();
            let value = ProcessValue {
                bpmn_process_id: &id,
                version: 1,
                process_definition_key: key,
                resource_name: "process.bpmn",
                resource: resource.as_bytes(),
                ..ProcessValue::default()
            };
            self.event(key, ValueType::Process, ProcessIntent::Created, &value);
            self.definitions.push(key);
        }
    }

    /// Begins an instance, and ends it if it is to; gives also its job and the element in which it is.
    fn run(&mut self, number: u64, ends: bool) -> (Instance, i64, i64) {
        let process = if number.is_multiple_of(2) { 0 } else { number / 2 % PROCESSES };
        let kind = match number % 50 {
            7 => Kind::Person,
            8 => Kind::Message,
            9 => Kind::Decision,
            _ => Kind::Work,
        };
        let instance = Instance {
            number,
            key: self.key(),
            definition: self.definitions[process as usize],
            process: format!("process_{process}"),
        };
        self.variable(&instance, "orderId", format!("A-{number}").as_bytes());
        self.variable(&instance, "customer", format!("C-{}", number % 10_007).as_bytes());
        self.element(
            &instance,
            instance.key,
            BpmnElementType::Process,
            ProcessInstanceIntent::ElementActivating,
        );
        self.step(&instance, BpmnElementType::StartEvent, "start");
        let (element_type, element_id) = match kind {
            Kind::Work | Kind::Decision => (BpmnElementType::ServiceTask, "check"),
            Kind::Person => (BpmnElementType::UserTask, "check"),
            Kind::Message => (BpmnElementType::ReceiveTask, "check"),
        };
        let element = self.key();
        let activating = ProcessInstanceIntent::ElementActivating;
        self.named_element(&instance, element, element_type, element_id, activating);
        let part = self.key();
        match kind {
            Kind::Work => self.job(&instance, part, element, JobIntent::Created),
            Kind::Person => self.task(&instance, part, element, UserTaskIntent::Creating),
            Kind::Message => {
                self.subscription(&instance, part, element, ProcessMessageSubscriptionIntent::Created);
            }
            Kind::Decision => self.decision(&instance, part, element),
        }
        if kind == Kind::Person {
            self.task(&instance, part, element, UserTaskIntent::Created);
        }
        if ends {
            match kind {
                Kind::Work => self.job(&instance, part, element, JobIntent::Completed),
                Kind::Person => self.task(&instance, part, element, UserTaskIntent::Completed),
                Kind::Message => {
                    let correlated = ProcessMessageSubscriptionIntent::Correlated;
                    self.subscription(&instance, part, element, correlated);
                }
                Kind::Decision => {}
            }
            let completed = ProcessInstanceIntent::ElementCompleted;
            self.named_element(&instance, element, element_type, element_id, completed);
            self.step(&instance, BpmnElementType::EndEvent, "end");
            self.element(&instance, instance.key, BpmnElementType::Process, completed);
        }
        (instance, if kind == Kind::Work { part } else { -1 }, element)
    }

    fn fail(&mut self, instance: &Instance, job: i64, element: i64) {
        self.job(instance, job, element, JobIntent::Failed);
        let message = format!("The shop does not answer: order {} timed out", instance.number);
        let value = IncidentValue {
            error_type: ErrorType::JobNoRetries,
            error_message: &message,
            bpmn_process_id: &instance.process,
            process_definition_key: instance.definition,
            process_instance_key: instance.key,
            element_id: "check",
            element_instance_key: element,
            job_key: job,
            ..IncidentValue::default()
        };
        let key = self.key();
        self.event(key, ValueType::Incident, IncidentIntent::Created, &value);
    }

    /// An element that begins and ends at once.
    fn step(&mut self, instance: &Instance, element_type: BpmnElementType, id: &str) {
        let key = self.key();
        for intent in [ProcessInstanceIntent::ElementActivating, ProcessInstanceIntent::ElementCompleted] {
            self.named_element(instance, key, element_type, id, intent);
        }
    }

    fn element(
        &mut self,
        instance: &Instance,
        key: i64,
        element_type: BpmnElementType,
        intent: ProcessInstanceIntent,
    ) {
        self.named_element(instance, key, element_type, &instance.process, intent);
    }

    fn named_element(
        &mut self,
        instance: &Instance,
        key: i64,
        element_type: BpmnElementType,
        id: &str,
        intent: ProcessInstanceIntent,
    ) {
        let value = ProcessInstanceValue {
            bpmn_process_id: &instance.process,
            version: 1,
            process_definition_key: instance.definition,
            process_instance_key: instance.key,
            element_id: id,
            flow_scope_key: if key == instance.key { -1 } else { instance.key },
            bpmn_element_type: element_type,
            ..ProcessInstanceValue::default()
        };
        self.event(key, ValueType::ProcessInstance, intent, &value);
    }

    fn variable(&mut self, instance: &Instance, name: &str, text: &[u8]) {
        let mut packed = vec![0xa0 | text.len() as u8];
        packed.extend_from_slice(text);
        let value = VariableValue {
            name,
            value: PackedValue(&packed),
            scope_key: instance.key,
            process_instance_key: instance.key,
            process_definition_key: instance.definition,
            bpmn_process_id: &instance.process,
            ..VariableValue::default()
        };
        let key = self.key();
        self.event(key, ValueType::Variable, VariableIntent::Created, &value);
    }

    fn job(&mut self, instance: &Instance, key: i64, element: i64, intent: JobIntent) {
        let has_failed = intent == JobIntent::Failed;
        let value = JobValue {
            worker: if intent == JobIntent::Created { "" } else { "shop" },
            retries: if has_failed { 0 } else { 3 },
            job_type: "check-credit",
            error_message: if has_failed { "The shop does not answer" } else { "" },
            bpmn_process_id: &instance.process,
            process_definition_version: 1,
            process_definition_key: instance.definition,
            process_instance_key: instance.key,
            element_id: "check",
            element_instance_key: element,
            ..JobValue::default()
        };
        self.event(key, ValueType::Job, intent, &value);
    }

    fn task(&mut self, instance: &Instance, key: i64, element: i64, intent: UserTaskIntent) {
        let assignee = format!("person-{}", instance.number % 1_000);
        let value = UserTaskValue {
            user_task_key: key,
            assignee: &assignee,
            priority: (instance.number / 50 % 100) as i32,
            creation_timestamp: self.time_ms,
            bpmn_process_id: &instance.process,
            process_definition_version: 1,
            process_definition_key: instance.definition,
            process_instance_key: instance.key,
            element_id: "check",
            element_instance_key: element,
            ..UserTaskValue::default()
        };
        self.event(key, ValueType::UserTask, intent, &value);
    }

    fn subscription(
        &mut self,
        instance: &Instance,
        key: i64,
        element: i64,
        intent: ProcessMessageSubscriptionIntent,
    ) {
        let correlation = format!("A-{}", instance.number);
        let value = ProcessMessageSubscriptionValue {
            process_instance_key: instance.key,
            element_instance_key: element,
            bpmn_process_id: &instance.process,
            message_name: "paid",
            correlation_key: &correlation,
            element_id: "check",
            ..ProcessMessageSubscriptionValue::default()
        };
        self.event(key, ValueType::ProcessMessageSubscription, intent, &value);
    }

    fn decision(&mut self, instance: &Instance, key: i64, element: i64) {
        let mut decisions = ListBuffer::default();
        let decision = EvaluatedDecisionValue {
            decision_id: "price",
            decision_name: "Price",
            decision_version: 1,
            decision_type: "DECISION_TABLE",
            ..EvaluatedDecisionValue::default()
        };
        decisions.push(&decision);
        let value = DecisionEvaluationValue {
            decision_id: "price",
            decision_name: "Price",
            decision_version: 1,
            process_instance_key: instance.key,
            process_definition_key: instance.definition,
            element_instance_key: element,
            evaluated_decisions: decisions.as_list(),
            ..DecisionEvaluationValue::default()
        };
        self.event(key, ValueType::DecisionEvaluation, DecisionEvaluationIntent::Evaluated, &value);
    }
}
