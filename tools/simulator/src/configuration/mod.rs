//! Administrators change sinks, users and settings through all brokers at once. The compare-and-swap, the commands for
//! sinks, the replication of users and the brokers' local copies are the production code.
//!
//! Checks, against a model that knows only the responses (`model.rs`):
//! - The committed log has the effect of every acknowledged command, and of no refused one.
//! - A broker reads its own writes, and never goes back to an earlier state.
//! - After a start, it uses no state that was replaced before, so a removed sink or user does not come back.
//! - All brokers reach the committed state.

mod broker;
mod model;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::Value;

use crate::host::Host;
use crate::world::World;
use broker::{Broker, Request};
use model::{Command, Item, Register, Response, State};

/// A leader that has lost its majority confirms its catalog until it notices that.
const CONFIRMATION_LAG_MS: i64 = 1_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Sink,
    User,
    Setting,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    kind: Kind,
    name: &'static str,
}

const KEYS: [Key; 7] = [
    Key { kind: Kind::Sink, name: "a" },
    Key { kind: Kind::Sink, name: "b" },
    Key { kind: Kind::Sink, name: "c" },
    Key { kind: Kind::User, name: "ann" },
    Key { kind: Kind::User, name: "bob" },
    Key { kind: Kind::Setting, name: "settings/x" },
    Key { kind: Kind::Setting, name: "settings/y" },
];

/// A running member of the cluster.
struct Member {
    broker: Broker,
    requests: Vec<(Key, Request)>,
    /// The oldest version of each item that it may show.
    oldest: BTreeMap<Key, usize>,
}

/// The model, and the members by machine.
pub struct Configuration {
    registers: BTreeMap<Key, Register>,
    members: BTreeMap<usize, Member>,
    last_id: u64,
}

/// The state of an item according to the committed log.
fn committed(world: &World, Key { kind, name }: Key) -> State {
    let state = world.oracle.catalog_engine().state();
    let parse = |text: &str| serde_json::from_str::<Value>(text).expect("the content is JSON");
    let (id, is_paused) = match kind {
        Kind::Sink => {
            let sink = &parse(state.metadata_entry("sinks")?.content)[name];
            (sink["definition"]["id"].as_u64()?, sink["pausedUntilMs"] != 0)
        }
        Kind::User => {
            let user = &parse(state.identity_row(&format!("users/{name}"))?.1.content)["current"];
            (user["email"].as_str()?.parse().ok()?, !user["name"].is_null())
        }
        Kind::Setting => (state.metadata_entry(name)?.content.parse().ok()?, false),
    };
    Some(Item { id, is_paused })
}

fn finish(register: &mut Register, world: &mut World, (host, key): (usize, Key), response: Response) {
    let numbers = [host as i64, response as i64];
    world.trace.event(world.now_ns, "configured", &numbers, || {
        format!("{key:?} {:?} {response:?}", register.pending)
    });
    world.counts.add_named(format!("{:?} changes {response:?}", key.kind).to_lowercase(), 1);
    register.finish(response, world.agreed_wall_ms());
}

impl Configuration {
    pub fn new() -> Self {
        Self {
            registers: KEYS.map(|key| (key, Register::new(None))).into(),
            members: BTreeMap::new(),
            last_id: 0,
        }
    }

    /// Starts commands for some of the items that have none in progress, each on a random member.
    pub fn start_commands(&mut self, world: &mut World) {
        for (key, register) in self.registers.iter_mut().filter(|(_, it)| it.pending.is_none()) {
            let host = world.rng.below(world.hosts.len());
            let member = self.members.get_mut(&host).filter(|_| world.rng.permille(400));
            let Some((member, process)) = member.zip(world.hosts[host].process.as_ref()) else { continue };
            self.last_id += 1;
            let shown = member.broker.state(*key).flatten();
            let command = match (key.kind, world.rng.below(5)) {
                (Kind::Setting, 0) => Command::Set(None),
                // On an outdated broker, this only appears to change nothing.
                (Kind::Setting, 1 | 2) => Command::Set(shown.map(|item| item.id)),
                (Kind::Setting, _) => Command::Set(Some(self.last_id)),
                (_, choice) if shown.is_none() == (choice > 0) => Command::Add(self.last_id),
                (_, 0..=2) => Command::Remove,
                _ => Command::Pause(!shown.is_some_and(|item| item.is_paused)),
            };
            register.pending = Some(command);
            member.requests.push((*key, member.broker.start_request(process, *key, command)));
        }
    }

    /// Lets the members work, and checks their states and the committed one.
    ///
    /// # Errors
    /// A violation.
    pub fn step(&mut self, world: &mut World) -> Result<(), String> {
        self.update_members(world)?;
        for (&host, member) in &mut self.members {
            let (now_ns, Host { process, disk, .. }) = (world.now_ns, &mut world.hosts[host]);
            let Some(process) = process else { continue };
            let mut responses = Vec::new();
            disk.inspect(|| {
                member.requests.retain_mut(|(key, request)| {
                    // A slow thread may find its change overwritten by the next one.
                    let is_due = world.rng.permille(600);
                    let response = is_due.then(|| member.broker.advance(request, process, now_ns)).flatten();
                    responses.extend(response.map(|response| (*key, response)));
                    response.is_none()
                });
                member.broker.synchronize()
            })?;
            process.wake_readers(now_ns, &mut world.rng);
            for (key, response) in responses {
                let register = self.registers.get_mut(&key).expect("every key has a register");
                finish(register, world, (host, key), response);
                if response == Response::Acknowledged {
                    member.oldest.insert(key, register.latest());
                }
            }
            for (key, oldest) in &mut member.oldest {
                let Some(state) = member.broker.state(*key) else { continue };
                let found = self.registers[key].find(state, *oldest);
                *oldest = found.map_err(|what| format!("on machine {host}, {key:?} {what}"))?;
            }
        }
        for (key, register) in &self.registers {
            let found = register.find(committed(world, *key), register.latest());
            found.map_err(|what| format!("in the committed log, {key:?} {what}"))?;
        }
        Ok(())
    }

    /// Drops the members whose processes have ended, and adds the new ones.
    fn update_members(&mut self, world: &mut World) -> Result<(), String> {
        for host in 0..world.hosts.len() {
            let view = world.hosts[host].process.as_ref().map(|process| Arc::clone(&process.view));
            let view = view.filter(|view| view.member_of() == Some(world.cluster_id));
            let known = self.members.get(&host).map(|member| &member.broker.view);
            if known.map(Arc::as_ptr) == view.as_ref().map(Arc::as_ptr) {
                continue;
            }
            for (key, _) in self.members.remove(&host).into_iter().flat_map(|member| member.requests) {
                let register = self.registers.get_mut(&key).expect("every key has a register");
                finish(register, world, (host, key), Response::Unknown);
            }
            let Host { process, disk, .. } = &world.hosts[host];
            let Some(process) = process.as_ref().filter(|_| view.is_some()) else { continue };
            let broker = disk.inspect(|| Broker::start(process, disk.files()))?;
            let time_ms =
                process.wall_ms() - (process.monotonic_ns() / 1_000_000) as i64 - CONFIRMATION_LAG_MS;
            let oldest = self.registers.iter().map(|(key, it)| (*key, it.version_at(time_ms))).collect();
            self.members.insert(host, Member { broker, requests: Vec::new(), oldest });
        }
        Ok(())
    }

    /// Checks that no command is in progress, and that every machine shows the committed state.
    ///
    /// # Errors
    /// The first difference.
    pub fn compare(&self, world: &World) -> Result<(), String> {
        for host in 0..world.hosts.len() {
            let member = self.members.get(&host).ok_or_else(|| format!("machine {host} is no member"))?;
            for (key, register) in &self.registers {
                let (shown, committed) = (member.broker.state(*key), committed(world, *key));
                if register.pending.is_some() || shown != Some(committed) {
                    return Err(format!(
                        "machine {host} has {shown:?} for {key:?}, and the log has {committed:?}"
                    ));
                }
            }
        }
        Ok(())
    }

    /// Continues from a restored log, which must have every change that was acknowledged before `time_ms`.
    ///
    /// # Errors
    /// A violation.
    pub fn restore(&mut self, world: &mut World, time_ms: i64) -> Result<(), String> {
        self.update_members(world)?;
        for (key, register) in &mut self.registers {
            let state = committed(world, *key);
            let found = register.find(state, register.version_at(time_ms));
            found.map_err(|what| format!("after a restore to {time_ms}, {key:?} {what}"))?;
            *register = Register::new(state);
        }
        Ok(())
    }
}
