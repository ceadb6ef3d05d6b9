//! Keeps copies of this broker's dead letters on the other replicas of their partition.
//!
//! The broker that has the files is their *owner*. The others store them as those of a sink with the name `SINK@OWNER`, so that
//! erasures and masks apply to them too. They neither count nor replay them.
//!
//! The owner makes each copy equal to its files. Its disk may be new or old, so after a start it first takes the letters that
//! only a copy has. The copies of a broker that has left the cluster become the letters of a remaining one.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::fs;
use std::sync::Mutex;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use tidemill_core::background::locked;
use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_core::level::Level;
use tidemill_journal::checksum;
use tidemill_sinks::Failure;

use super::counts::{FileId, file_id};
use super::{DeadLetterStore, ignore_missing, lines_of, unusable};
use crate::definition::check_name;
use crate::leader::Broker;
use crate::limits::DEAD_LETTER_BYTES_MAX;

/// The bytes in one request or response.
const CHUNK_BYTES: usize = 1 << 20;
/// Brokers adopt copies one after another with this delay, so that the first one's own copies show the others that it has.
const ADOPTION_NS: u64 = 5_000_000_000;
/// The size of a transfer. Replays, handovers and the last letter let the files exceed their own limit.
const TRANSFER_BYTES_MAX: usize = 16 * DEAD_LETTER_BYTES_MAX as usize;

/// A sink and a partition.
type Subject = (String, PartitionId);
/// The length and the checksum of the letters of a subject.
type Digest = (usize, u64);
/// Changes whenever the files of a subject do.
type Version = Vec<(FileId, u64, Option<u64>)>;

fn digest_of(content: &[u8]) -> Digest {
    (content.len(), checksum(content))
}

fn copy_name(sink: &str, owner: BrokerId) -> String {
    format!("{sink}@{owner}")
}

/// The sink and the owner, if this is the name of a copy.
pub(super) fn parse_name(name: &str) -> Option<(&str, BrokerId)> {
    let (sink, owner) = name.split_once('@')?;
    Some((sink, BrokerId(owner.parse().ok()?)))
}

/// A request of an owner.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Request {
    List,
    Read {
        subject: Subject,
        offset: usize,
    },
    /// A chunk of the bytes that follow the first `kept` ones. The last chunk has the digest of the result.
    Write {
        subject: Subject,
        kept: usize,
        offset: usize,
        base64: String,
        result: Option<Digest>,
    },
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Response {
    Copies(Vec<(Subject, Digest)>),
    Chunk(String),
    Written,
}

/// The replication state of this broker's dead letters.
#[derive(Default)]
struct Sending {
    /// The copies from which it has taken the letters that it lacked.
    recovered: HashSet<(BrokerId, Subject)>,
    /// The peers that had no copies when it last asked.
    without_copies: HashSet<BrokerId>,
    /// Since when the owner of a local copy has been gone, monotonic ns.
    gone_since_ns: HashMap<BrokerId, u64>,
}

#[derive(Default)]
pub struct Copies {
    /// It is locked during requests.
    sending: Mutex<Sending>,
    /// The unfinished transfer of each owner.
    incoming: Mutex<HashMap<BrokerId, (Subject, Vec<u8>)>>,
    digests: Mutex<HashMap<Subject, (Version, Digest)>>,
}

impl DeadLetterStore {
    /// The letters that have not been replayed, each with its line break.
    fn content(&self, (name, partition): &Subject) -> std::io::Result<Vec<u8>> {
        let mut content = Vec::new();
        for file in self.files(name)?.iter().filter(|it| it.partition == *partition) {
            for line in file.lines()? {
                let line = line?;
                let end = (!line.is_empty()).then_some(b'\n');
                content.extend(line.into_iter().chain(end));
            }
        }
        Ok(content)
    }

    /// The digest of each subject that has letters, including copies. Only changed files are read.
    fn digests(&self) -> Result<BTreeMap<Subject, Digest>, Failure> {
        let mut versions = HashMap::<Subject, Version>::new();
        for (name, file) in self.all_files().map_err(unusable)? {
            let version = fs::metadata(&file.path).map(|it| Some((file_id(&it), it.len(), file.offset)));
            versions
                .entry((name, file.partition))
                .or_default()
                .extend(ignore_missing(version).map_err(unusable)?);
        }
        let mut cache = locked(&self.copies.digests);
        cache.retain(|subject, (version, _)| versions.get(subject) == Some(version));
        for (subject, version) in versions {
            if let Entry::Vacant(entry) = cache.entry(subject) {
                let digest = digest_of(&ignore_missing(self.content(entry.key())).map_err(unusable)?);
                entry.insert((version, digest));
            }
        }
        Ok(cache
            .iter()
            .filter(|(_, (_, digest))| digest.0 > 0)
            .map(|(subject, it)| (subject.clone(), it.1))
            .collect())
    }

    /// Adds the letters in `text` to a sink's own, except for those in `known`.
    fn adopt(&self, (sink, partition): &Subject, text: &[u8], known: &[u8]) -> Result<(), Failure> {
        let mut known = HashSet::<&[u8]>::from_iter(lines_of(known));
        let new = Vec::from_iter(lines_of(text).filter(|line| known.insert(line)));
        self.writer(sink, *partition, None).add_lines(&new)
    }
}

/// The other brokers that need a copy. Release 0.5 stores none.
fn holders(broker: &Broker, partition: PartitionId) -> Vec<BrokerId> {
    let is_needed = broker.view.level().get() >= Level::V0_6 && broker.topic(partition).is_some();
    let members = if is_needed { broker.view.map().members(partition) } else { Vec::new() };
    members.into_iter().filter(|it| *it != broker.view.broker_id()).collect()
}

fn invalid(peer: BrokerId) -> Failure {
    Failure::from(format!("the response of broker {peer} is invalid"))
}

fn list(broker: &Broker, peer: BrokerId) -> Result<BTreeMap<Subject, Digest>, Failure> {
    match broker.peers.copies(peer, Request::List)? {
        Response::Copies(copies) => {
            Ok(copies.into_iter().filter(|((sink, _), _)| check_name(sink).is_ok()).collect())
        }
        _ => Err(invalid(peer)),
    }
}

fn download(broker: &Broker, peer: BrokerId, subject: &Subject, digest: Digest) -> Result<Vec<u8>, Failure> {
    let mut bytes = Vec::new();
    for offset in (0..digest.0.min(TRANSFER_BYTES_MAX)).step_by(CHUNK_BYTES) {
        let Response::Chunk(base64) =
            broker.peers.copies(peer, Request::Read { subject: subject.clone(), offset })?
        else {
            return Err(invalid(peer));
        };
        STANDARD.decode_vec(base64, &mut bytes).map_err(Failure::of)?;
    }
    (digest_of(&bytes) == digest)
        .then_some(bytes)
        .ok_or_else(|| Failure::from(format!("the copy on broker {peer} has changed")))
}

impl Sending {
    /// Makes a peer's copy equal to the own letters, or removes it if the peer needs none.
    fn synchronize(
        &mut self,
        broker: &Broker,
        peer: BrokerId,
        subject: &Subject,
        copy: Option<&Digest>,
    ) -> Result<(), Failure> {
        let (store, copy) = (&broker.dead_letters, copy.copied().unwrap_or_else(|| digest_of(&[])));
        let read = || {
            // A replay moves letters between files.
            let _exclusive = store.cleaner.exclude();
            store.content(subject).map_err(unusable)
        };
        let is_start = |content: &[u8]| content.get(..copy.0).is_some_and(|start| digest_of(start) == copy);
        let mut content = read()?;
        if !self.recovered.contains(&(peer, subject.clone()))
            && !is_start(&content)
            && broker.topic(subject.1).is_some()
        {
            store.adopt(subject, &download(broker, peer, subject, copy)?, &content)?;
            content = read()?;
        }
        self.recovered.insert((peer, subject.clone()));
        self.without_copies.remove(&peer);
        if !holders(broker, subject.1).contains(&peer) {
            content.clear();
        }
        let (kept, digest) = (if is_start(&content) { copy.0 } else { 0 }, digest_of(&content));
        if digest == copy {
            return Ok(());
        }
        let mut offset = 0;
        loop {
            let rest = &content[kept + offset..];
            let (chunk, is_last) = (&rest[..rest.len().min(CHUNK_BYTES)], rest.len() <= CHUNK_BYTES);
            let (subject, base64, result) =
                (subject.clone(), STANDARD.encode(chunk), is_last.then_some(digest));
            broker.peers.copies(peer, Request::Write { subject, kept, offset, base64, result })?;
            offset += chunk.len();
            if is_last {
                return Ok(());
            }
        }
    }

    /// Adopts the local copies whose owner has left the cluster.
    fn adopt_orphans(&mut self, broker: &Broker, all: &BTreeMap<Subject, Digest>) -> Result<(), Failure> {
        let (view, store, now_ns) = (&broker.view, &broker.dead_letters, broker.clock.monotonic_ns());
        let placement = view.catalog().placement();
        let is_gone =
            |owner: &BrokerId| !placement.brokers().contains(owner) && !view.is_reachable_broker(*owner);
        self.gone_since_ns.retain(|owner, _| is_gone(owner));
        for copy @ (name, partition) in all.keys() {
            let Some((sink, owner)) = parse_name(name).filter(|(_, owner)| is_gone(owner)) else { continue };
            let turn =
                1 + holders(broker, *partition).iter().filter(|it| **it < view.broker_id()).count() as u64;
            if now_ns - *self.gone_since_ns.entry(owner).or_insert(now_ns) < turn * ADOPTION_NS {
                continue;
            }
            let _exclusive = store.cleaner.exclude();
            let has_owner = |name: &str| {
                name == sink || parse_name(name).is_some_and(|(of, it)| of == sink && !is_gone(&it))
            };
            let others = all.keys().filter(|(name, of)| of == partition && has_owner(name));
            let known =
                others.map(|it| store.content(it)).collect::<Result<Vec<_>, _>>().map_err(unusable)?.concat();
            store.adopt(&(sink.to_owned(), *partition), &store.content(copy).map_err(unusable)?, &known)?;
            store.replace(name, *partition, &[]).map_err(unusable)?;
        }
        Ok(())
    }
}

impl Copies {
    /// Returns when a majority of the partition's replicas has the letters that this broker has of a sink.
    pub fn replicate(&self, broker: &Broker, sink: &str, partition: PartitionId) -> Result<(), Failure> {
        let (mut sending, subject, holders) =
            (locked(&self.sending), (sink.to_owned(), partition), holders(broker, partition));
        let mut send = |peer: &BrokerId| {
            sending.synchronize(broker, *peer, &subject, list(broker, *peer)?.get(&subject))
        };
        let mut failures = Vec::from_iter(holders.iter().filter_map(|peer| send(peer).err()));
        match failures.len() <= holders.len() / 2 {
            true => Ok(()),
            false => Err(Failure::new("cannot copy the dead letters to other replicas", failures.remove(0))),
        }
    }

    /// Brings the copies on all reachable members up to date, and adopts those without an owner.
    pub fn step(&self, broker: &Broker) -> Result<(), Failure> {
        let view = &broker.view;
        let members = view.catalog().placement().brokers().to_vec();
        if view.level().get() < Level::V0_6 || !view.catalog().is_confirmed() || view.map().is_isolated() {
            return Ok(());
        }
        let (mut sending, all) = (locked(&self.sending), broker.dead_letters.digests()?);
        sending.adopt_orphans(broker, &all)?;
        let own = BTreeMap::from_iter(all.iter().filter(|((name, _), _)| check_name(name).is_ok()));
        let mut changes = Vec::new();
        for peer in members.into_iter().filter(|it| *it != view.broker_id() && view.is_reachable_broker(*it))
        {
            if own.is_empty() && sending.without_copies.contains(&peer) {
                continue;
            }
            // A broker that is starting or stopping is asked again in the next step.
            let Ok(copies) = list(broker, peer) else { continue };
            sending.without_copies.extend(copies.is_empty().then_some(peer));
            for subject in BTreeSet::from_iter(copies.keys().chain(own.keys().copied())) {
                let is_holder = holders(broker, subject.1).contains(&peer);
                if own.get(subject).copied().filter(|_| is_holder) == copies.get(subject) {
                    sending.recovered.insert((peer, subject.clone()));
                } else {
                    changes.push((!is_holder, peer, subject.clone(), copies.get(subject).copied()));
                }
            }
        }
        // Former replicas lose their copies only after the current ones have theirs.
        changes.sort();
        changes.iter().try_for_each(|(_, peer, subject, copy)| {
            sending.synchronize(broker, *peer, subject, copy.as_ref())
        })
    }

    /// Handles a request of an owner.
    pub fn respond(
        &self,
        store: &DeadLetterStore,
        owner: BrokerId,
        request: Request,
    ) -> Result<Response, Failure> {
        let stored =
            |(sink, partition): &Subject| check_name(sink).map(|()| (copy_name(sink, owner), *partition));
        match request {
            Request::List => {
                let of_owner = |((name, partition), digest): (Subject, Digest)| {
                    Some((
                        (parse_name(&name).filter(|(_, it)| *it == owner)?.0.to_owned(), partition),
                        digest,
                    ))
                };
                Ok(Response::Copies(store.digests()?.into_iter().filter_map(of_owner).collect()))
            }
            Request::Read { subject, offset } => {
                let content = store.content(&stored(&subject)?).map_err(unusable)?;
                let rest = content.get(offset..).unwrap_or_default();
                Ok(Response::Chunk(STANDARD.encode(&rest[..rest.len().min(CHUNK_BYTES)])))
            }
            Request::Write { subject, kept, offset, base64, result } => {
                let (copy, mut incoming) = (stored(&subject)?, locked(&self.incoming));
                let earlier = incoming.remove(&owner).filter(|(of, _)| offset > 0 && *of == subject);
                let mut bytes = earlier.map(|(_, bytes)| bytes).unwrap_or_default();
                if bytes.len() != offset || offset > TRANSFER_BYTES_MAX {
                    return Err(Failure::from("the transfer was interrupted, or is too large"));
                }
                STANDARD.decode_vec(base64, &mut bytes).map_err(Failure::of)?;
                let Some(result) = result else {
                    incoming.insert(owner, (subject, bytes));
                    return Ok(Response::Written);
                };
                let start = if kept > 0 { store.content(&copy).map_err(unusable)? } else { Vec::new() };
                if digest_of(&[&start[..], &bytes].concat()) != result {
                    return Err(Failure::from("the copy has changed"));
                }
                match kept {
                    0 => store.replace(&copy.0, copy.1, &bytes).map_err(unusable)?,
                    _ => store.writer(&copy.0, copy.1, None).add_lines(&Vec::from_iter(lines_of(&bytes)))?,
                }
                Ok(Response::Written)
            }
        }
    }
}
