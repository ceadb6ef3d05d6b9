//! A simulated client: its calls in flight, the jobs it holds, and its next action.

mod buffered_messages;
mod policies;

use std::collections::{BTreeSet, VecDeque};

use tidemill_core::ids::{Key, PartitionId};
use tidemill_dispatch::commands;
use tidemill_dispatch::simulated::{CallId, ClientCall, ReceivedJob};
use tidemill_record::query::{GetDigest, GetInstance, ListIncidents, Request};

use super::history::ClientRequest;
use super::host::POISON;
use super::ledger::{JobState, Ledger};
use super::models::{ERROR_CODE, JOB_TYPES, Model, RISKY};
use super::oracle::Oracle;
use super::rng::Rng;
use super::swarm::{MS_NS, Swarm};

/// A call, and its description for the history.
pub type Call = (ClientCall, ClientRequest);

/// One client.
#[derive(Debug, Default)]
pub struct Client {
    /// Number of the client.
    pub number: usize,
    /// The machine whose gateway it calls.
    pub host: usize,
    /// The first partition of the topic of its latest call.
    pub topic: PartitionId,
    /// The call in flight.
    pub call: Option<(CallId, ClientRequest)>,
    /// Time of the call, ns.
    pub asked_ns: u64,
    /// The open job stream.
    pub stream: Option<CallId>,
    /// Time of the next action or of the call's timeout.
    pub next_ns: u64,
    /// Received jobs that are still to be worked on.
    pub jobs_held: VecDeque<ReceivedJob>,
}

/// A client with a stream stops requesting jobs when it holds this many.
const JOBS_HELD_COUNT_MAX: usize = 20;

/// State that all clients share.
#[derive(Debug, Default)]
pub struct Common {
    /// Number of the next operation.
    pub next_operation: i64,
    /// Whether the process models are deployed to the default topic.
    pub is_deployed: bool,
    /// The first partitions of the topics to which they are deployed.
    pub deployed_topics: BTreeSet<PartitionId>,
    /// The messages that never expire, whatever the outcome of their publication.
    pub buffered_messages: Vec<buffered_messages::Sent>,
    /// The requests with an idempotency key.
    pub keyed_creations: Vec<policies::KeyedCreation>,
    /// Number of requested changes of job policies.
    pub policy_count: u32,
    /// The faults are over, and all open instances must be completed.
    pub draining: bool,
    /// Whether clients start no calls.
    pub is_paused: bool,
    /// Calls that the first client makes in order, even during a pause.
    pub script: VecDeque<Call>,
    /// Number of deployments, which makes each one a new version.
    pub version: u32,
}

impl Common {
    /// Adds the creation of an instance and the message that it waits for to the script. Returns both operations.
    pub fn script_paid_order(&mut self, time_to_live: i64) -> (i64, i64) {
        let operation = self.next_operation;
        self.next_operation += 1;
        let order = order_key(PartitionId::FIRST, operation);
        let request = creation(Model::Message, format!("{{\"op\":{operation},\"order\":\"{order}\"}}"));
        let payment = publish(self, order, Model::Message, time_to_live);
        let operations = (operation, payment.1.subject());
        self.script.extend([(request.into(), ClientRequest::Create { operation }), payment]);
        operations
    }

    /// The publication of a message with this id, as the next operation.
    pub fn publish(&mut self, name: &str, correlation_key: String, time_to_live: i64, id: i64) -> Call {
        let operation = self.next_operation;
        self.next_operation += 1;
        let request = commands::PublishMessage {
            name: name.to_owned(),
            correlation_key,
            time_to_live,
            message_id: id.to_string(),
            variables: format!("{{\"paid_by\":{operation}}}"),
            ..Default::default()
        };
        (ClientCall::from(request), ClientRequest::Publish { operation, id })
    }
}

impl Client {
    /// A client of a machine's gateway.
    pub fn new(number: usize, host: usize) -> Self {
        Self { number, host, topic: PartitionId::FIRST, ..Self::default() }
    }

    fn worker(&self) -> String {
        format!("worker-{}", self.number)
    }

    /// The next call; `None` when there is nothing to do now.
    pub fn decide(
        &mut self,
        swarm: &Swarm,
        common: &mut Common,
        oracle: &Oracle,
        rng: &mut Rng,
    ) -> Option<Call> {
        if common.is_paused {
            self.topic = PartitionId::FIRST;
            return if self.number == 0 { common.script.pop_front() } else { None };
        }
        let (ledger, topics) = (&oracle.ledger, &oracle.catalog.topics);
        self.topic =
            if topics.len() > 1 { topics[rng.below(topics.len())].first() } else { PartitionId::FIRST };
        if !common.is_deployed || !(common.draining || common.deployed_topics.contains(&self.topic)) {
            let receivers = if swarm.mix.buffered_messages > 0 { &Model::RECEIVERS[..] } else { &[] };
            return Some(deploy(common, &[&Model::ALL, receivers].concat()));
        }
        if common.draining {
            return self.finish_something(swarm, common, oracle, rng);
        }
        if !self.jobs_held.is_empty() && (self.jobs_held.len() >= JOBS_HELD_COUNT_MAX || rng.permille(700)) {
            return self.work(swarm, rng);
        }
        let mix = &swarm.mix;
        let weights = [
            mix.create,
            mix.create_with_result,
            mix.work,
            mix.stream,
            mix.publish,
            mix.cancel,
            mix.query,
            mix.repair,
            mix.deploy,
            mix.buffered_messages,
            mix.policies,
        ];
        match rng.weighted(&weights) {
            0 => Some(self.create(swarm, common, rng)),
            1 => Some(self.create_with_result(swarm, common, rng)),
            2 => Some(self.ask_for_jobs(swarm, rng, false)),
            3 => self.open_stream(swarm, rng),
            4 => self.publish(common, oracle, rng),
            5 => self.cancel(ledger, rng),
            6 => Some(self.query(oracle, rng)),
            7 => self.repair(ledger, rng),
            8 => Some(deploy(common, &[rng.pick(&Model::ALL)])),
            9 => self.use_buffered_messages(common, oracle, rng),
            _ => self.use_policies(swarm, common, oracle, rng),
        }
    }

    fn create(&self, swarm: &Swarm, common: &mut Common, rng: &mut Rng) -> Call {
        let (model, variables, operation) = instance(swarm, self.topic, common, rng);
        (ClientCall::from(creation(model, variables)), ClientRequest::Create { operation })
    }

    fn create_with_result(&self, swarm: &Swarm, common: &mut Common, rng: &mut Rng) -> Call {
        let (model, variables, operation) = instance(swarm, self.topic, common, rng);
        let await_result = commands::AwaitResult {
            request_timeout: swarm.request_timeout_ms as i64,
            fetch_variables: vec!["op".to_owned()],
        };
        let request = commands::CreateProcessInstance {
            await_result: Some(await_result),
            ..creation(model, variables)
        };
        (ClientCall::from(request), ClientRequest::CreateWithResult { operation })
    }

    fn ask_for_jobs(&self, swarm: &Swarm, rng: &mut Rng, draining: bool) -> Call {
        let wait_ms = if draining { -1 } else { rng.pick(&[-1, -1, -1, 100, 500, 2_000]) };
        let request = commands::ActivateJobs {
            job_type: rng.pick(&JOB_TYPES).to_owned(),
            worker: self.worker(),
            timeout: if draining { 10_000 } else { swarm.job_timeout_ms as i64 },
            max_jobs_to_activate: rng.between(1, 8) as i32,
            request_timeout: wait_ms,
            ..Default::default()
        };
        (ClientCall::Activate(request), ClientRequest::Activate)
    }

    fn open_stream(&self, swarm: &Swarm, rng: &mut Rng) -> Option<Call> {
        if self.stream.is_some() {
            return None;
        }
        let request = commands::ActivateJobs {
            job_type: rng.pick(&JOB_TYPES).to_owned(),
            worker: self.worker(),
            timeout: swarm.job_timeout_ms as i64,
            ..Default::default()
        };
        Some((ClientCall::Stream(request), ClientRequest::Stream))
    }

    /// Completes, fails or drops a job that the client holds.
    fn work(&mut self, swarm: &Swarm, rng: &mut Rng) -> Option<Call> {
        let held = self.jobs_held.pop_front()?;
        let mix = &swarm.mix;
        if rng.permille(mix.leave_permille) {
            return None;
        }
        if rng.permille(mix.fail_permille) {
            let request = commands::FailJob {
                job_key: held.key,
                retries: if rng.permille(700) { held.retries.max(1) } else { held.retries - 1 },
                error_message: "it failed".to_owned(),
                retry_back_off: if rng.permille(300) { rng.between(1, 3_000) as i64 } else { 0 },
                ..Default::default()
            };
            return Some((ClientCall::from(request), ClientRequest::Fail { job: held.key }));
        }
        if held.job_type == RISKY && rng.permille(mix.throw_permille) {
            let request = commands::ThrowError {
                job_key: held.key,
                error_code: ERROR_CODE.to_owned(),
                ..Default::default()
            };
            return Some((ClientCall::from(request), ClientRequest::Throw { job: held.key }));
        }
        if rng.permille(mix.poison_permille) {
            let variables = format!("{{\"{POISON}\":1}}");
            let request = commands::CompleteJob { job_key: held.key, variables, ..Default::default() };
            return Some((ClientCall::from(request), ClientRequest::Poison { job: held.key }));
        }
        Some(complete(held.key, rng))
    }

    fn publish(&self, common: &mut Common, oracle: &Oracle, rng: &mut Rng) -> Option<Call> {
        let order = if rng.permille(800) {
            let waiting = waiting_for_messages(oracle, self.topic);
            (!waiting.is_empty()).then(|| waiting[rng.below(waiting.len())])
        } else {
            // The message may arrive before its instance exists.
            let model = rng.pick(&[Model::Message, Model::Race]);
            Some((common.next_operation + rng.below(5) as i64, model))
        };
        let (order, model) = order?;
        Some(publish(common, order_key(self.topic, order), model, rng.pick(&[0, 0, 1_000, 30_000])))
    }

    fn cancel(&self, ledger: &Ledger, rng: &mut Rng) -> Option<Call> {
        let instance = pick(ledger.active.iter().copied(), ledger.active.len(), rng)?;
        let request =
            commands::CancelProcessInstance { process_instance_key: instance, ..Default::default() };
        Some((ClientCall::from(request), ClientRequest::Cancel { instance }))
    }

    fn query(&self, oracle: &Oracle, rng: &mut Rng) -> Call {
        let (ledger, partition) = (&oracle.ledger, rng.pick(&oracle.catalog.partitions()));
        if rng.permille(200) {
            let query =
                if rng.pick(&[true, false]) { ListIncidents {}.encode(-1) } else { GetDigest {}.encode(-1) };
            return (ClientCall::Query(query, partition), ClientRequest::Look);
        }
        let count = ledger.instances.len();
        let Some(instance) = pick(ledger.instances.keys().copied(), count, rng) else {
            return (ClientCall::Query(ListIncidents {}.encode(-1), partition), ClientRequest::Look);
        };
        let had_ended = ledger.has_ended(instance);
        let partition = Key::from_raw(instance).partition().expect("clients query valid partitions");
        (
            ClientCall::Query(GetInstance { key: instance }.encode(-1), partition),
            ClientRequest::Query { instance, had_ended },
        )
    }

    /// Resolves an incident: first the variables or retries, then the incident itself.
    fn repair(&self, ledger: &Ledger, rng: &mut Rng) -> Option<Call> {
        let open = ledger.incidents.keys().copied().filter(|key| !ledger.is_deleted(*key));
        let at = pick(open.clone(), open.count(), rng)?;
        let incident = ledger.incidents[&at];
        if rng.permille(500) {
            return Some((
                ClientCall::from(commands::ResolveIncident { incident_key: at, ..Default::default() }),
                ClientRequest::Resolve { incident: at },
            ));
        }
        if incident.job_key >= 0 {
            let request =
                commands::UpdateJobRetries { job_key: incident.job_key, retries: 3, ..Default::default() };
            return Some((ClientCall::from(request), ClientRequest::UpdateRetries { job: incident.job_key }));
        }
        let request = commands::SetVariables {
            element_instance_key: incident.scope,
            variables: "{\"x\":7}".to_owned(),
            ..Default::default()
        };
        Some((ClientCall::from(request), ClientRequest::SetVariables { instance: incident.instance }))
    }

    /// Completes an open job, incident or message wait.
    fn finish_something(
        &mut self,
        swarm: &Swarm,
        common: &mut Common,
        oracle: &Oracle,
        rng: &mut Rng,
    ) -> Option<Call> {
        let ledger = &oracle.ledger;
        if let Some(held) = self.jobs_held.pop_front() {
            return Some(complete(held.key, rng));
        }
        if swarm.mix.policies > 0
            && rng.permille(300)
            && let Some(call) = self.release_work(oracle, rng)
        {
            return Some(call);
        }
        if swarm.mix.buffered_messages > 0
            && rng.permille(500)
            && let Some(call) = self.finish_buffered_messages(common, oracle, rng)
        {
            return Some(call);
        }
        if ledger.active.is_empty() {
            return None;
        }
        match rng.below(4) {
            0 => self.repair(ledger, rng),
            1 => {
                let waiting = waiting_for_messages(oracle, self.topic);
                if waiting.is_empty() {
                    return None;
                }
                let (order, model) = waiting[rng.below(waiting.len())];
                Some(publish(common, order_key(self.topic, order), model, 1_000))
            }
            _ => Some(self.ask_for_jobs(swarm, rng, true)),
        }
    }

    /// Time until the client abandons a call, ns.
    pub fn patience_ns(&self, swarm: &Swarm, common: &Common, rng: &mut Rng) -> u64 {
        if !common.draining && rng.permille(swarm.mix.drop_permille) {
            return rng.between(0, 1_000) * MS_NS;
        }
        (swarm.request_timeout_ms + 20_000) * MS_NS
    }
}

/// One of the first `count` keys at random.
fn pick(mut keys: impl Iterator<Item = i64>, count: usize, rng: &mut Rng) -> Option<i64> {
    if count == 0 { None } else { keys.nth(rng.below(count)) }
}

/// The correlation key of the instance that an operation creates in a topic.
fn order_key(topic: PartitionId, operation: i64) -> String {
    if topic == PartitionId::FIRST {
        format!("order-{operation}")
    } else {
        format!("order-{topic}-{operation}")
    }
}

fn instance(swarm: &Swarm, topic: PartitionId, common: &mut Common, rng: &mut Rng) -> (Model, String, i64) {
    let operation = common.next_operation;
    common.next_operation += 1;
    let (model, order) = (rng.pick(&Model::ALL), order_key(topic, operation));
    let mut variables = format!(
        "{{\"op\":{operation},\"order\":\"{order}\",\"duration\":\"PT{}S\",\"limit\":\"PT{}S\"",
        rng.below(if swarm.has_changes { 4 } else { 12 }),
        rng.between(1, 40)
    );
    if rng.permille(800) {
        variables.push_str(&format!(",\"x\":{}", rng.below(11)));
    }
    if swarm.has_cold_rows() {
        // Short variables stay in memory.
        variables.push_str(&format!(",\"note\":\"{}\"", "note ".repeat(rng.between(10, 400) as usize)));
    }
    variables.push('}');
    (model, variables, operation)
}

fn creation(model: Model, variables: String) -> commands::CreateProcessInstance {
    let bpmn_process_id = model.id().to_owned();
    commands::CreateProcessInstance { bpmn_process_id, version: -1, variables, ..Default::default() }
}

fn deploy(common: &mut Common, models: &[Model]) -> Call {
    common.version += 1;
    let resource = |model: &Model| (format!("{}.bpmn", model.id()), model.xml(common.version).into_bytes());
    let request =
        commands::DeployResource { resources: models.iter().map(resource).collect(), ..Default::default() };
    (ClientCall::from(request), ClientRequest::Deploy)
}

fn complete(job: i64, rng: &mut Rng) -> Call {
    let variables = format!("{{\"result\":{}}}", rng.below(1000));
    let request = commands::CompleteJob { job_key: job, variables, ..Default::default() };
    (ClientCall::from(request), ClientRequest::Complete { job })
}

fn publish(common: &mut Common, correlation_key: String, model: Model, time_to_live: i64) -> Call {
    common.publish(model.message(), correlation_key, time_to_live, common.next_operation)
}

/// Instances of a topic that may be waiting for a message.
fn waiting_for_messages(oracle: &Oracle, topic: PartitionId) -> Vec<(i64, Model)> {
    let ledger = &oracle.ledger;
    let is_in_topic = |key: &&i64| oracle.catalog.topic_of_key(**key).is_some_and(|it| it.first() == topic);
    let instances = ledger.active.iter().filter(is_in_topic).filter_map(|key| ledger.instances.get(key));
    let waiting = instances.filter_map(|instance| {
        let model = instance.model.filter(|model| model.waits_for_message())?;
        (instance.operation >= 0).then_some((instance.operation, model))
    });
    waiting.collect()
}

/// Whether a worker can still work on the job.
pub fn is_open(ledger: &Ledger, job: i64) -> bool {
    ledger.jobs.get(&job).is_some_and(|job| {
        !ledger.instances.get(&job.instance).is_some_and(|of| of.is_quarantined)
            && matches!(job.state, JobState::Activatable | JobState::Activated | JobState::Waiting)
    })
}
