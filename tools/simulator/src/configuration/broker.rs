//! The sinks, users and settings of one process. It does the work of the broker's threads with the production code.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use serde_json::json;
use tidemill_cluster::{ClusterView, MetadataError, MetadataUpdate, UpdateStep};
use tidemill_core::ids::PartitionId;
use tidemill_core::io::Files;
use tidemill_exporters::{Author, SINKS_ENTRY, SharedState, SinkChange, SinkCommand};
use tidemill_identity::access::Entry;
use tidemill_identity::replication::{SimulatedReplication, StoreError};
use tidemill_identity::{AccessError, AccessFile};
use tidemill_shard::ShardOrder;

use super::model::{Command, Item, Response, State};
use super::{Key, Kind};
use crate::host::Process;

type Task<T> = Pin<Box<dyn Future<Output = T>>>;

/// A command in progress.
pub enum Request {
    Sink(MetadataUpdate, SinkChange),
    Setting(MetadataUpdate, String),
    User(Task<Result<(), AccessError>>),
}

pub struct Broker {
    /// Identifies the process.
    pub view: Arc<ClusterView>,
    sinks: SharedState,
    users: SimulatedReplication,
    polling: Task<()>,
}

fn poll<T>(task: &mut Task<T>) -> Poll<T> {
    task.as_mut().poll(&mut Context::from_waker(Waker::noop()))
}

fn edit_user(file: &mut AccessFile, user: Entry<'_>, command: Command) -> Result<(), AccessError> {
    match command {
        Command::Add(id) => file.create(user).and_then(|()| file.set(user, "email", Some(&id.to_string()))),
        Command::Remove => file.delete(user),
        Command::Pause(is_paused) => file.set(user, "name", is_paused.then_some("paused")),
        Command::Set(_) => unreachable!("only settings are set"),
    }
}

/// Runs a step of an update of the metadata store, and passes its command to the shard.
pub fn step_update(
    update: &mut MetadataUpdate,
    (process, now_ns): (&mut Process, u64),
    change: impl FnOnce(&tidemill_cluster::Metadata) -> Result<String, MetadataError>,
) -> Option<Result<(), MetadataError>> {
    match update.step(change) {
        Ok(UpdateStep::Submit(command)) => {
            let run = &mut process.shards[process.view.map().shard_of(PartitionId::FIRST)];
            run.next_ns = run.next_ns.min(now_ns);
            run.orders.send(ShardOrder::PutMetadata(command)).expect("a shard keeps its receiver");
            None
        }
        Ok(UpdateStep::Wait) => None,
        Ok(UpdateStep::Done) => Some(Ok(())),
        Err(error) => Some(Err(error)),
    }
}

impl Broker {
    /// Reads the local copies from the disk.
    pub fn start(process: &Process, files: Arc<dyn Files>) -> Result<Self, String> {
        let sinks = SharedState::open(Arc::clone(&files), "/data/sinks/state.json".into())
            .map_err(|error| error.to_string())?;
        files.create_directories("/data".as_ref()).map_err(|error| error.to_string())?;
        let (store, clock) = (process.gateway.identity_store(), process.clock.clone());
        let users = SimulatedReplication::new(store, files, "/data/identity.json".into(), clock);
        Ok(Self { view: Arc::clone(&process.view), sinks, polling: Box::pin(users.run()), users })
    }

    /// Follows the cluster's sinks and users.
    pub fn synchronize(&mut self) -> Result<(), String> {
        let _ = poll(&mut self.polling);
        self.sinks.follow(&self.view);
        self.sinks.save().map_err(|error| error.to_string())
    }

    /// The state that is in effect, unless the broker knows that it may be outdated.
    pub fn state(&self, Key { kind, name }: Key) -> Option<State> {
        let item = |id: Option<u64>, is_paused| id.map(|id| Item { id, is_paused });
        match kind {
            Kind::Sink => self.sinks.is_current().then(|| {
                let entry = self.sinks.entry(name)?;
                item(entry.definition?["id"].as_u64(), entry.paused_until_ms > 0)
            }),
            Kind::User => self.users.current_directory().map(|directory| {
                let user = directory.file().users.get(name)?;
                item(user.email.as_ref()?.parse().ok(), user.name.is_some())
            }),
            Kind::Setting => {
                let catalog = self.view.catalog();
                catalog.is_confirmed().then(|| item(catalog.metadata().get(name)?.parse().ok(), false))
            }
        }
    }

    pub fn start_request(&self, process: &Process, Key { kind, name }: Key, command: Command) -> Request {
        let update = |entry| MetadataUpdate::new(Arc::clone(&self.view), process.clock.clone(), entry);
        let sink = |command| Request::Sink(update(SINKS_ENTRY), SinkChange::new(name, command));
        match (kind, command) {
            (Kind::User, _) => Request::User(Box::pin(
                self.users.change(move |file| edit_user(file, Entry::User(name), command)),
            )),
            (_, Command::Set(id)) => {
                Request::Setting(update(name), id.map(|id| id.to_string()).unwrap_or_default())
            }
            (_, Command::Add(id)) => sink(SinkCommand::Add(json!({"id": id}))),
            (_, Command::Remove) => sink(SinkCommand::Remove),
            (_, Command::Pause(true)) => sink(SinkCommand::Pause(Duration::from_secs(3600))),
            (_, Command::Pause(false)) => sink(SinkCommand::Resume),
        }
    }

    /// Advances a request, and returns its response when it has one.
    pub fn advance(&self, request: &mut Request, process: &mut Process, now_ns: u64) -> Option<Response> {
        let outcome = match request {
            Request::Sink(update, change) => {
                let (broker, cluster_id, now_ms) =
                    (self.view.broker_id(), self.view.cluster_id(), process.wall_ms());
                let author = Author { broker, cluster_id, now_ms, configured: &BTreeMap::new() };
                // The cluster was never one of release 0.3.
                step_update(update, (process, now_ns), |it| {
                    change.content(it, author, || Ok(BTreeMap::new()))
                })?
            }
            Request::Setting(update, value) => step_update(update, (process, now_ns), |_| Ok(value.clone()))?,
            Request::User(task) => {
                return match poll(task) {
                    Poll::Pending => None,
                    Poll::Ready(Ok(())) => Some(Response::Acknowledged),
                    Poll::Ready(Err(AccessError::Store(StoreError::OutcomeUnknown(_)))) => {
                        Some(Response::Unknown)
                    }
                    Poll::Ready(Err(_)) => Some(Response::Refused),
                };
            }
        };
        Some(match outcome {
            Ok(()) => Response::Acknowledged,
            Err(MetadataError::OutcomeUnknown) => Response::Unknown,
            Err(_) => Response::Refused,
        })
    }
}
