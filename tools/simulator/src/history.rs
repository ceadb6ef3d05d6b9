//! Compares the answers that clients received with the committed log: acknowledged commands are in the log, "not found"
//! is correct, and no command is executed twice.

use std::collections::{BTreeMap, BTreeSet};

use tidemill_dispatch::simulated::Reply;
use tidemill_dispatch::{ApiError, ErrorCode, Event};
use tidemill_record::value::{DeploymentValue, ProcessInstanceCreationValue, ProcessInstanceResultValue};

use super::client::is_open;
use super::ledger::{InstanceState, JobState, Ledger, number_in};
use super::report::Counts;
use tidemill_checks::linear::{Action, EntityKind, Observed, Operation};

/// A client's request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientRequest {
    Deploy,
    Create {
        operation: i64,
    },
    CreateWithResult {
        operation: i64,
    },
    /// A creation with an idempotency key, or its repetition.
    CreateOnce {
        operation: i64,
    },
    /// A change of a job policy, a suspension, a resumption or a migration. Only its records are checked.
    Administer,
    Activate,
    Stream,
    Complete {
        job: i64,
    },
    /// The completion of a job whose processing fails.
    Poison {
        job: i64,
    },
    Fail {
        job: i64,
    },
    Throw {
        job: i64,
    },
    UpdateRetries {
        job: i64,
    },
    Resolve {
        incident: i64,
    },
    SetVariables {
        instance: i64,
    },
    Publish {
        operation: i64,
        /// The message id: this operation, or the earlier one that it repeats.
        id: i64,
    },
    Cancel {
        instance: i64,
    },
    Query {
        instance: i64,
        had_ended: bool,
    },
    Look,
}

impl ClientRequest {
    /// Name in traces and counts.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Deploy => "deploy",
            Self::Create { .. } => "create",
            Self::CreateWithResult { .. } => "create-with-result",
            Self::CreateOnce { .. } => "create-once",
            Self::Administer => "administer",
            Self::Activate => "activate",
            Self::Stream => "stream",
            Self::Complete { .. } => "complete",
            Self::Poison { .. } => "poison",
            Self::Fail { .. } => "fail",
            Self::Throw { .. } => "throw",
            Self::UpdateRetries { .. } => "update-retries",
            Self::Resolve { .. } => "resolve",
            Self::SetVariables { .. } => "set-variables",
            Self::Publish { .. } => "publish",
            Self::Cancel { .. } => "cancel",
            Self::Query { .. } => "query",
            Self::Look => "look",
        }
    }

    /// Whether the request names its topic. Other requests are routed by a key.
    pub fn names_topic(&self) -> bool {
        use ClientRequest::*;
        matches!(
            self,
            Deploy
                | Create { .. }
                | CreateWithResult { .. }
                | CreateOnce { .. }
                | Activate
                | Stream
                | Publish { .. }
        )
    }

    /// The number or key that the request refers to.
    pub fn subject(&self) -> i64 {
        match self {
            Self::Create { operation }
            | Self::CreateWithResult { operation }
            | Self::CreateOnce { operation }
            | Self::Publish { operation, .. } => *operation,
            Self::Complete { job }
            | Self::Poison { job }
            | Self::Fail { job }
            | Self::Throw { job }
            | Self::UpdateRetries { job } => *job,
            Self::Resolve { incident } => *incident,
            Self::SetVariables { instance } | Self::Cancel { instance } | Self::Query { instance, .. } => {
                *instance
            }
            Self::Deploy | Self::Administer | Self::Activate | Self::Stream | Self::Look => -1,
        }
    }
}

/// Everything that clients have received.
#[derive(Debug, Default)]
pub struct History {
    ends_in_steps: bool,
    /// Jobs whose completion was acknowledged.
    completed: BTreeSet<i64>,
    /// Instances whose creation was acknowledged.
    pub created: BTreeMap<i64, i64>,
    /// Input for the linearizability check.
    pub operations: Vec<Operation>,
    /// Refused operations, which must not be executed.
    pub refused: BTreeSet<i64>,
    /// The numbers of responses by outcome, and of received jobs.
    pub counts: Counts,
    /// Detected violations.
    pub violations: Vec<String>,
}

impl History {
    /// An empty history. `ends_in_steps`: batches are so small that an instance still exists when its cancellation is
    /// answered.
    pub fn new(ends_in_steps: bool) -> Self {
        Self { ends_in_steps, ..Self::default() }
    }

    /// Forgets the responses of a cluster that was replaced by a restored one.
    pub fn start_over(&mut self) {
        self.completed.clear();
        self.created.clear();
        self.operations.clear();
    }

    fn expect(&mut self, holds: bool, request: &ClientRequest, what: impl FnOnce() -> String) {
        if !holds {
            self.violations.push(format!("{} {}: {}", request.name(), request.subject(), what()));
        }
    }

    /// Checks the answer to a client.
    pub fn answered(&mut self, request: &ClientRequest, reply: &Reply, ledger: &Ledger) {
        if let Reply::Query(_) = reply {
            self.counts.answers += 1;
        } else {
            self.counts.acknowledged += 1;
        }
        let job = |key: &i64| ledger.jobs.get(key).map(|job| job.state);
        match (request, reply) {
            (ClientRequest::Create { operation }, Reply::Event(event)) => {
                self.created(request, *operation, created_instance(event), ledger);
            }
            (ClientRequest::CreateWithResult { operation }, Reply::Event(event)) => {
                let response: ProcessInstanceResultValue<'_> = event.value().expect("the response is valid");
                let key = response.process_instance_key;
                self.created(request, *operation, key, ledger);
                let state = ledger.instances.get(&key).map(|instance| instance.state);
                self.expect(state == Some(InstanceState::Completed), request, || {
                    format!("its result came, but it is {state:?}")
                });
                let told =
                    number_in(&tidemill_dispatch::variables::document_text(response.variables.0), "\"op\":");
                self.expect(told == Some(*operation), request, || format!("its result is of {told:?}"));
            }
            (ClientRequest::CreateOnce { operation }, Reply::Event(event)) => {
                let (key, on_log) = (created_instance(event), ledger.created.get(operation));
                self.expect(on_log == Some(&key), request, || {
                    format!("answered with {key}, the log has {on_log:?}")
                });
            }
            (ClientRequest::Complete { job: key }, _) => {
                let once = self.completed.insert(*key);
                self.expect(once, request, || "acknowledged twice".to_owned());
                self.expect(job(key) == Some(JobState::Completed), request, || {
                    format!("the job is {:?}", job(key))
                });
            }
            (ClientRequest::Fail { job: key }, _) => {
                let failed = ledger.jobs.get(key).is_some_and(|job| job.failure_count > 0);
                self.expect(failed, request, || "no failure is on the log".to_owned());
            }
            (ClientRequest::Throw { job: key }, _) => {
                let thrown = job(key) == Some(JobState::ErrorThrown);
                // An uncaught error creates an incident.
                self.expect(thrown || job(key).is_some(), request, || format!("the job is {:?}", job(key)));
            }
            (ClientRequest::UpdateRetries { job: key }, _) => {
                let updated = ledger.jobs.get(key).is_some_and(|job| job.retries_update_count > 0);
                self.expect(updated, request, || "no update is on the log".to_owned());
            }
            (ClientRequest::Resolve { incident }, _) => {
                self.expect(ledger.resolved.contains(incident), request, || {
                    "it is open on the log".to_owned()
                });
            }
            (ClientRequest::SetVariables { .. }, Reply::Event(response)) => {
                self.expect(ledger.documents.contains(&response.key), request, || {
                    "it is not on the log".to_owned()
                });
            }
            (ClientRequest::Publish { operation, .. }, Reply::Event(response)) => {
                let found = ledger.messages.get(&response.key).copied();
                self.expect(found == Some(*operation), request, || format!("its key is that of {found:?}"));
            }
            (ClientRequest::Deploy, Reply::Event(event)) => {
                let deployment: DeploymentValue<'_> = event.value().expect("the response is valid");
                let process = |key| ledger.processes.iter().any(|(_, other)| *other == key);
                let all = deployment
                    .processes_metadata
                    .iter()
                    .all(|deployed| process(deployed.process_definition_key));
                self.expect(all, request, || "a process is not on the log".to_owned());
            }
            (ClientRequest::Query { instance, had_ended }, Reply::Query(reply)) => {
                let ended = ledger.has_ended(*instance);
                if let Some(json) = &reply.json {
                    self.expect(!had_ended, request, || "it had ended before, and is back".to_owned());
                    let key = number_in(json, "\"processInstanceKey\":");
                    self.expect(key == Some(*instance), request, || format!("the answer is of {key:?}"));
                } else {
                    self.expect(ended, request, || "it goes on, but was not found".to_owned());
                }
            }
            (ClientRequest::Cancel { .. } | ClientRequest::Administer | ClientRequest::Look, _) => {}
            (_, other) => self.expect(false, request, || format!("the answer is {other:?}")),
        }
    }

    /// Records an operation and its result for the linearizability check; `None` when no answer arrived.
    pub fn note(
        &mut self,
        request: &ClientRequest,
        heard: Option<Result<&Reply, &ApiError>>,
        called_ns: u64,
        returned_ns: Option<u64>,
    ) {
        let found = |heard: &Reply| match heard {
            Reply::Query(reply) if reply.json.is_none() => Observed::Absent,
            _ => Observed::Present,
        };
        let saw = match heard {
            None => Observed::Unknown,
            Some(Ok(reply)) => found(reply),
            Some(Err(error)) => match error.code {
                ErrorCode::NotFound => Observed::Absent,
                ErrorCode::DeadlineExceeded | ErrorCode::Aborted | ErrorCode::Internal => Observed::Unknown,
                // The operation was refused, or rejected for a reason outside the model: it had no effect.
                _ => return,
            },
        };
        let (of, did, key) = match (request, heard) {
            (ClientRequest::Create { .. }, Some(Ok(Reply::Event(event)))) => {
                (EntityKind::Instance, Action::Create, created_instance(event))
            }
            (ClientRequest::Cancel { .. }, _) if self.ends_in_steps && saw != Observed::Present => return,
            (ClientRequest::Cancel { instance }, _) if self.ends_in_steps => {
                (EntityKind::Instance, Action::Look, *instance)
            }
            (ClientRequest::Cancel { instance }, _) => (EntityKind::Instance, Action::Cancel, *instance),
            (ClientRequest::Query { instance, .. }, _) => (EntityKind::Instance, Action::Look, *instance),
            (ClientRequest::Complete { job }, _) => (EntityKind::Job, Action::Complete, *job),
            (ClientRequest::Fail { job }, _) => (EntityKind::Job, Action::Fail, *job),
            _ => return,
        };
        let is_failed_read = did == Action::Look && saw == Observed::Unknown;
        if !is_failed_read {
            self.operations.push(Operation { key, of, did, saw, called_ns, returned_ns });
        }
    }

    fn created(&mut self, request: &ClientRequest, operation: i64, key: i64, ledger: &Ledger) {
        let on_log = ledger.created.get(&operation).copied();
        self.expect(on_log == Some(key), request, || format!("answered with {key}, the log has {on_log:?}"));
        let before = self.created.insert(operation, key);
        self.expect(before.is_none(), request, || "acknowledged twice".to_owned());
    }

    /// Checks an error that a client received.
    pub fn failed(&mut self, request: &ClientRequest, error: &ApiError, ledger: &Ledger) {
        match error.code {
            ErrorCode::ResourceExhausted | ErrorCode::Unavailable => {
                self.counts.refused += 1;
                if let ClientRequest::Create { operation }
                | ClientRequest::CreateWithResult { operation }
                | ClientRequest::Publish { operation, .. } = request
                {
                    self.refused.insert(*operation);
                }
            }
            ErrorCode::DeadlineExceeded | ErrorCode::Aborted => self.counts.unknown += 1,
            ErrorCode::NotFound => {
                self.counts.rejected += 1;
                let wrong = match request {
                    ClientRequest::Complete { job }
                    | ClientRequest::Fail { job }
                    | ClientRequest::Throw { job }
                    | ClientRequest::UpdateRetries { job } => is_open(ledger, *job),
                    // An instance that is already being terminated cannot be cancelled again.
                    ClientRequest::Cancel { instance } => !self.ends_in_steps && !ledger.has_ended(*instance),
                    // The answer is the same for a job without retries.
                    ClientRequest::Resolve { incident } => {
                        ledger.incidents.contains_key(incident) && !error.message.contains("retries left")
                    }
                    _ => false,
                };
                self.expect(!wrong || ledger.is_deleted(request.subject()), request, || {
                    format!("it is there, but: {}", error.message)
                });
            }
            ErrorCode::FailedPrecondition | ErrorCode::AlreadyExists => {
                self.counts.rejected += 1;
                if let ClientRequest::Publish { operation, id } = request {
                    self.refused.insert(*operation);
                    let is_right = error.code != ErrorCode::AlreadyExists || ledger.correlations.has_id(*id);
                    self.expect(is_right, request, || {
                        format!("no message has the id {id}, but: {}", error.message)
                    });
                }
            }
            ErrorCode::InvalidArgument if *request == ClientRequest::Administer => self.counts.rejected += 1,
            ErrorCode::Internal if matches!(request, ClientRequest::Poison { .. }) => {
                self.counts.poisoned += 1
            }
            code => self.expect(false, request, || format!("{code:?}: {}", error.message)),
        }
    }

    /// Checks jobs that a client received.
    pub fn got_job(&mut self, key: i64, ledger: &Ledger) {
        self.counts.jobs += 1;
        let known = ledger.jobs.get(&key).is_some_and(|job| job.activation_count > 0);
        self.expect(known, &ClientRequest::Complete { job: key }, || {
            "handed out, but not so on the log".to_owned()
        });
    }
}

fn created_instance(event: &Event) -> i64 {
    event.value::<ProcessInstanceCreationValue<'_>>().expect("the response is valid").process_instance_key
}
