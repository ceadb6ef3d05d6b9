//! One execution of a process on one or several partitions. Actions name their targets by path, so that they fit two runs.

use serde_json::{Value, json};
use tidemill_engine::EngineConfig;
use tidemill_record::value::{MessageSubscriptionValue, ProcessValue, Value as _};
use tidemill_record::{RejectionType, ValueType, records};

use super::super::cancellation;
use super::super::graph::Graph;
use super::super::observer::Observer;
use super::super::xml::Xml;
use crate::common::cluster::Cluster;
use crate::common::harness::{Cause, Harness};

pub type Checked = Result<(), String>;

/// Longer than any run.
const BUFFERED_MS: i64 = 1_000 * 3_600_000;
/// Limits the entries of an action, and its records on the first partition.
const WORK_PER_ACTION_MAX: i64 = 20_000;

#[derive(Clone, Debug)]
pub enum Action {
    Create,
    /// A command for the job, user task, incident or ad-hoc sub-process at a path.
    Command {
        path: String,
        value_type: &'static str,
        intent: &'static str,
        value: Value,
    },
    SetVariables(Value),
    Cancel,
    Publish {
        name: String,
        key: String,
        is_buffered: bool,
        variables: Value,
    },
    Broadcast(String),
    AdvanceTo(i64),
    /// Makes exactly these expressions fail.
    Break(Vec<usize>),
}

pub struct Definition {
    pub key: i64,
    pub process: usize,
    pub is_renamed: bool,
}

pub struct Run<'g> {
    pub graph: &'g Graph,
    pub cluster: Cluster,
    /// Observes the first partition, which has the instances.
    pub observer: Observer,
    pub definitions: Vec<Definition>,
    /// The expressions that fail; `None` until the cluster variable exists.
    broken: Option<Vec<usize>>,
    /// The numbers of all expressions.
    pub expressions: Vec<usize>,
    /// Whether an action has not come to an end.
    pub is_endless: bool,
    pub throws_signals: bool,
    /// The number of commands that partitions have received from each other.
    pub delivered_count: usize,
}

impl<'g> Run<'g> {
    pub fn configured(
        graph: &'g Graph,
        partition_count: u32,
        change: impl Fn(EngineConfig) -> EngineConfig,
    ) -> Self {
        let mut cluster = Cluster::configured(partition_count, 1, change);
        cluster.partitions.iter_mut().for_each(|partition| partition.keeps_records = false);
        Self {
            graph,
            cluster,
            observer: Observer::default(),
            definitions: Vec::new(),
            broken: None,
            is_endless: false,
            throws_signals: false,
            delivered_count: 0,
            expressions: Xml::breakable(graph).expressions(),
        }
    }

    pub fn home(&mut self) -> &mut Harness {
        &mut self.cluster.partitions[0]
    }

    pub fn partitions(&self) -> &[Harness] {
        &self.cluster.partitions
    }

    pub fn check_cancellation(&mut self) -> Checked {
        cancellation::check(&mut self.cluster.partitions[0], &self.observer)
    }

    pub fn deploy(&mut self, is_renamed: bool) -> Checked {
        let xml = Xml::breakable(self.graph).throwing_signals(self.throws_signals);
        let home = &mut self.cluster.partitions[0];
        let first = home.log.len();
        home.deploy_bytes(&if is_renamed { xml.renamed() } else { xml }.resources());
        self.expect_accepted("the deployment")?;
        for record in
            self.cluster.partitions[0].log[first..].iter().flat_map(|entry| records(&entry.bytes)).flatten()
        {
            if record.header.value_type == ValueType::Process {
                let process = ProcessValue::take(record.body).unwrap().bpmn_process_id[1..].parse().unwrap();
                self.definitions.push(Definition { key: record.header.key, process, is_renamed });
            }
        }
        self.settle(&mut |_| Ok(()))
    }

    /// The definition of an element instance.
    pub fn definition_of(&self, key: i64) -> &Definition {
        let definition = self.observer.elements[&key].definition;
        self.definitions.iter().find(|other| other.key == definition).expect("it was deployed")
    }

    /// The reason for which the first partition has rejected its last request; empty if it has not.
    pub fn rejection(&self) -> &str {
        let home = &self.cluster.partitions[0];
        let answer = home.answers.iter().rfind(|answer| answer.request_id == home.last_request());
        answer
            .filter(|answer| answer.rejection_type != RejectionType::NullVal)
            .map_or("", |answer| &answer.reason)
    }

    pub fn expect_accepted(&self, request: &str) -> Checked {
        match self.rejection() {
            "" => Ok(()),
            reason => Err(format!("{request} was rejected: {reason}")),
        }
    }

    /// The key of the work or the ad-hoc sub-process at a path, and the key of its element instance.
    pub fn find(&self, path: &str) -> Option<(i64, i64)> {
        let work = self.observer.work_by_path().into_iter().find(|(other, _)| other == path);
        let element = || {
            self.observer
                .elements
                .iter()
                .find(|(_, element)| element.path == path)
                .map(|(key, _)| (*key, *key))
        };
        work.map(|(_, key)| (key, self.observer.work[&key].owner)).or_else(element)
    }

    /// Processes a command on the first partition, without its leftover commands.
    pub fn command(&mut self, value_type: &str, intent: &str, key: i64, value: &Value) -> Checked {
        self.home().command_only(value_type, intent, key, value);
        self.observer.update(&self.cluster.partitions[0])
    }

    /// Sends a command, and processes the steps that it has to wait for.
    pub fn request(&mut self, value_type: &str, intent: &str, key: i64, value: &Value) -> Checked {
        self.home().command_only(value_type, intent, key, value);
        self.home().finish_request();
        self.observer.update(&self.cluster.partitions[0])
    }

    pub fn set_broken(&mut self, expressions: &[usize]) -> Checked {
        if self.broken.as_deref().unwrap_or_default() == expressions {
            return Ok(());
        }
        let intent = if self.broken.replace(expressions.to_vec()).is_some() { "UPDATE" } else { "CREATE" };
        self.command(
            "CLUSTER_VARIABLE",
            intent,
            -1,
            &json!({"name": "broken", "scope": "TENANT", "value": format!("{expressions:?}")}),
        )?;
        self.expect_accepted("the cluster variable")
    }

    pub fn begin(&mut self, action: &Action) -> Checked {
        let root = self.observer.root().unwrap_or(-1);
        match action {
            Action::Create => {
                let creation = json!({"bpmnProcessId": "n0", "variables": {"x": 0, "y": 0, "sum": 0}});
                self.command("PROCESS_INSTANCE_CREATION", "CREATE", -1, &creation)
            }
            Action::Command { path, value_type, intent, value } => {
                let (key, owner) =
                    self.find(path).ok_or_else(|| format!("only the undisturbed run has {path}"))?;
                let prefix = if self.definition_of(owner).is_renamed {
                    r#""elementId":"m"#
                } else {
                    r#""elementId":"n"#
                };
                let value =
                    serde_json::from_str(&value.to_string().replace(r#""elementId":"n"#, prefix)).unwrap();
                self.command(value_type, intent, key, &value)
            }
            Action::SetVariables(variables) => {
                let update = json!({"scopeKey": root, "updateSemantics": "LOCAL", "variables": variables});
                self.command("VARIABLE_DOCUMENT", "UPDATE", -1, &update)
            }
            Action::Cancel => {
                self.command("PROCESS_INSTANCE", "CANCEL", root, &json!({"processInstanceKey": root}))
            }
            Action::Publish { name, key, is_buffered, variables } => {
                let ttl_ms = if *is_buffered { BUFFERED_MS } else { 0 };
                let message = json!({"name": name, "correlationKey": key, "timeToLive": ttl_ms, "variables": variables});
                self.cluster.of_correlation_key(key).command_only("MESSAGE", "PUBLISH", -1, &message);
                Ok(())
            }
            Action::Broadcast(name) => self.command("SIGNAL", "BROADCAST", -1, &json!({"signalName": name})),
            Action::AdvanceTo(now_ms) => {
                self.cluster.partitions.iter_mut().for_each(|partition| partition.now_ms = *now_ms);
                Ok(())
            }
            Action::Break(expressions) => self.set_broken(expressions),
        }
    }

    /// Performs an action with all that follows from it. `between` can interfere before each further log entry.
    pub fn perform_with(
        &mut self,
        action: &Action,
        between: &mut dyn FnMut(&mut Self) -> Checked,
    ) -> Checked {
        self.begin(action)?;
        self.settle(between)
    }

    pub fn perform(&mut self, action: &Action) -> Checked {
        self.perform_with(action, &mut |_| Ok(()))
    }

    /// Independent instances run in any order, and the network may reorder their commands too. If their messages lead to signals,
    /// that order is visible, so both runs use the same one.
    pub fn deliver_next(&mut self) -> bool {
        let home = &mut self.cluster.partitions[0];
        if self.throws_signals {
            home.sent.sort_by_cached_key(|(_, bytes)| {
                let record = records(bytes)
                    .flatten()
                    .find(|it| it.header.value_type == ValueType::MessageSubscription)?;
                let instance = MessageSubscriptionValue::take(record.body).unwrap().process_instance_key;
                self.observer.elements.get(&instance)?.path.split('/').next()
            });
        }
        self.cluster.deliver_next()
    }

    /// Processes entries until all partitions are idle. As in a busy cluster, due timers come first and the network last.
    pub fn settle(&mut self, between: &mut dyn FnMut(&mut Self) -> Checked) -> Checked {
        let end_position = self.home().engine.next_position() + WORK_PER_ACTION_MAX;
        for _ in 0..WORK_PER_ACTION_MAX {
            if self.home().engine.next_position() > end_position {
                break;
            }
            self.observer.update(&self.cluster.partitions[0])?;
            between(self)?;
            let cause_of = |partition: &Harness| match partition.engine.next_due_ms() {
                Some(due_ms) if due_ms <= partition.now_ms => Some(Cause::Due),
                _ => partition.engine.next_pending(false).map(|_| Cause::Pending),
            };
            if let Some((cause, partition)) =
                self.cluster.partitions.iter_mut().find_map(|it| Some((cause_of(it)?, it)))
            {
                partition.run(cause);
            } else if self.deliver_next() {
                self.delivered_count += 1;
            } else {
                return Ok(());
            }
        }
        self.is_endless = true;
        Err("the partitions never become idle".to_owned())
    }
}
