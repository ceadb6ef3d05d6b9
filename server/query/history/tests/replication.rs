//! A history with a gap is replaced by that of another replica, and then equals one that has seen the whole log.

use std::io::{self, Write};
use std::sync::{Arc, Mutex};

use tidemill_core::ids::PartitionId;
use tidemill_history::{Cluster, Export, History, HistoryFile, Replica, Status};
use tidemill_sinks::{Gap, OpenSink, Sink, SinkPosition};

use crate::crashes::{assert_same, log};
use crate::streams::{Folder, Log, history};

type Hook = Arc<Mutex<dyn FnMut(&str) -> io::Result<()> + Send>>;

/// Another history in this process. The hook runs before each file is read, and with "status". It may report an outdated status.
struct Peer(History, Hook, Mutex<Option<Export>>, Option<Status>);

impl std::fmt::Display for Peer {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("the peer")
    }
}

impl Replica for Peer {
    fn status(&self) -> io::Result<Option<Status>> {
        self.1.lock().unwrap()("status")?;
        Ok(self.3.clone().or(self.0.export(PartitionId::FIRST)?.map(|export| export.status)))
    }

    fn open(&mut self) -> io::Result<Vec<HistoryFile>> {
        self.2.get_mut().unwrap().insert(self.0.export(PartitionId::FIRST)?.unwrap()).files()
    }

    fn read(&mut self, name: &str, out: &mut dyn Write) -> io::Result<()> {
        self.1.lock().unwrap()(name)?;
        io::copy(&mut self.2.get_mut().unwrap().as_mut().unwrap().read(name)?, out).map(drop)
    }
}

impl Cluster for Peer {
    fn tenant(&self, _: PartitionId) -> Option<String> {
        None
    }

    fn replicas(&self, _: PartitionId) -> Vec<Box<dyn Replica>> {
        vec![Box::new(Self(self.0.clone(), self.1.clone(), Mutex::default(), self.3.clone()))]
    }
}

fn feed_up_to(log: &Log, store: &mut Box<dyn Sink>, index: u64) {
    let from = store.acknowledged();
    log.batches(from, (index - from.index) as usize).take(1).for_each(|batch| store.deliver(&batch).unwrap());
    store.flush().unwrap();
}

/// An empty history whose log starts after `next`.
fn with_gap(folder: &Folder, peer: Peer, next: SinkPosition) -> (History, Box<dyn Sink>) {
    let history = history(&folder.0).with_cluster(Arc::new(peer));
    let mut store = history.open(PartitionId::FIRST).unwrap();
    store.skip(Gap { first_position: 1, last_position: next.next_position - 1 }, next).unwrap();
    assert!(store.needs_repair() && history.copying() == [PartitionId::FIRST]);
    (history, store)
}

#[test]
fn a_copy_of_a_history_that_is_being_written_continues_from_its_own_place() {
    let (source, target, log) = (Folder::new("copy-source"), Folder::new("copy-target"), Arc::new(log()));
    let (peer, count) = (history(&source.0), log.entries.len() as u64);
    let mut writer = peer.open(PartitionId::FIRST).unwrap();
    feed_up_to(&log, &mut writer, count / 2);
    let (shared, mut index) = (log.clone(), count / 2);
    let writes = move |name: &str| {
        if name != "status" {
            index += count / 8;
            feed_up_to(&shared, &mut writer, index);
        }
        Ok(())
    };
    let next = log.entries[count as usize / 3].1;
    let (copy, mut store) =
        with_gap(&target, Peer(peer.clone(), Arc::new(Mutex::new(writes)), Mutex::default(), None), next);
    assert!(store.repair(next.index + 1));
    drop(store);
    let mut store = copy.open(PartitionId::FIRST).unwrap();
    assert_eq!((store.acknowledged().index, copy.completeness().since_ms), (count / 2, 0));
    let at_start = Folder::new("copy-start");
    feed_up_to(&log, &mut history(&at_start.0).open(PartitionId::FIRST).unwrap(), count / 2);
    assert_same(&target.0, &at_start.0);
    assert!(copy.copying().is_empty() && copy.incomplete().is_empty() && !store.needs_repair());
    log.feed(&mut store);
    log.feed(&mut peer.open(PartitionId::FIRST).unwrap());
    assert_same(&target.0, &source.0);
}

#[test]
fn a_failed_or_useless_copy_changes_nothing() {
    let (source, log) = (Folder::new("failing-source"), log());
    let peer = history(&source.0);
    feed_up_to(&log, &mut peer.open(PartitionId::FIRST).unwrap(), 1_000);
    let fails = |name: &str| if name.starts_with("ended") { Err(io::Error::other("lost")) } else { Ok(()) };
    // In the second case, the peer has not reached the end of the gap.
    for (entry, is_retried) in [(500, true), (2_000, false)] {
        let (target, next) = (Folder::new("failing-target"), log.entries[entry].1);
        let (copy, mut store) =
            with_gap(&target, Peer(peer.clone(), Arc::new(Mutex::new(fails)), Mutex::default(), None), next);
        assert!(!store.repair(next.index + 1));
        assert_eq!(store.is_recovering(), is_retried);
        drop(store);
        assert_eq!(copy.open(PartitionId::FIRST).unwrap().acknowledged(), next);
        assert!(copy.incomplete() == [PartitionId::FIRST]);
    }
}

fn peer_of(history: &History, hook: impl FnMut(&str) -> io::Result<()> + Send + 'static) -> Peer {
    Peer(history.clone(), Arc::new(Mutex::new(hook)), Mutex::default(), None)
}

#[test]
fn a_peer_that_does_not_respond_is_waited_for_unless_gaps_are_accepted() {
    let (source, target, next) =
        (Folder::new("silent-source"), Folder::new("silent-target"), log().entries[500].1);
    let (copy, mut store) =
        with_gap(&target, peer_of(&history(&source.0), |_| Err(io::Error::other("timeout"))), next);
    assert!(!store.repair(next.index + 1) && store.is_recovering());
    store.accept_gaps(true);
    assert!(!store.is_recovering() && !store.needs_repair() && copy.copying().is_empty());
}

#[test]
fn a_long_history_with_a_recent_gap_is_not_replaced_by_a_short_one() {
    let (source, target, log) = (Folder::new("short-source"), Folder::new("long-target"), log());
    let skip = |store: &mut Box<dyn Sink>, entry: usize| {
        let (first_position, next) = (store.acknowledged().next_position, log.entries[entry].1);
        store.skip(Gap { first_position, last_position: next.next_position - 1 }, next).unwrap();
        log.feed(store);
    };
    let short = history(&source.0);
    skip(&mut short.open(PartitionId::FIRST).unwrap(), 1_500);
    let mut store = history(&target.0)
        .with_cluster(Arc::new(peer_of(&short, |_| Ok(()))))
        .open(PartitionId::FIRST)
        .unwrap();
    feed_up_to(&log, &mut store, 2_000);
    skip(&mut store, 2_010);
    assert!(store.needs_repair() && !store.repair(2_012) && !store.is_recovering());
}

#[test]
fn a_corrupt_segment_that_the_log_cannot_restore_is_reported_and_then_copied() {
    let (source, target, log) = (Folder::new("repair-source"), Folder::new("repair-target"), log());
    let peer = history(&source.0);
    log.feed(&mut peer.open(PartitionId::FIRST).unwrap());
    let damaged = history(&target.0).with_cluster(Arc::new(peer_of(&peer, |_| Ok(()))));
    log.feed(&mut damaged.open(PartitionId::FIRST).unwrap());
    std::fs::write(target.0.join("1/ended/000000.seg"), [0x5a; 8192]).unwrap();
    let (mut store, end) = (damaged.open(PartitionId::FIRST).unwrap(), log.entries.last().unwrap().1);
    assert_eq!(store.acknowledged(), end, "running instances and counters stay");
    assert!(damaged.completeness().since_ms > 0 && store.repair(end.index));
    drop(store);
    drop(damaged.open(PartitionId::FIRST).unwrap());
    assert_eq!(damaged.completeness().since_ms, 0);
    assert_same(&target.0, &source.0);
}

/// A backup directly after the first start failed.
#[test]
fn a_history_that_is_being_created_has_nothing_to_copy() {
    let folder = Folder::new("being-created");
    std::fs::create_dir(folder.0.join("1")).unwrap();
    std::fs::write(folder.0.join("1/open.db"), "").unwrap();
    assert!(history(&folder.0).export(PartitionId::FIRST).unwrap().is_none());
}

#[test]
fn a_copy_has_the_published_state_and_no_segment_is_sent_twice() {
    let (source, target, log) = (Folder::new("resumed-source"), Folder::new("resumed-target"), log());
    let (peer, sent) = (crate::streams::tiny(&source.0), Arc::new(Mutex::new(Vec::<String>::new())));
    let mut writer = peer.open(PartitionId::FIRST).unwrap();
    log.batches(writer.acknowledged(), 50)
        .for_each(|batch| writer.deliver(&batch).and_then(|()| writer.publish()).unwrap());
    let (names, mut count) = (sent.clone(), 0);
    let hook = move |name: &str| {
        count += 1;
        if count % 6 == 0 {
            return Err(io::Error::other("lost"));
        }
        names.lock().unwrap().extend(name.starts_with("ended").then(|| name.to_owned()));
        Ok(())
    };
    // This replica has the first half already, in other blocks.
    let copy = crate::streams::tiny(&target.0).with_cluster(Arc::new(peer_of(&peer, hook)));
    let (mut store, next) = (copy.open(PartitionId::FIRST).unwrap(), log.entries[log.entries.len() / 2].1);
    (100..next.index).step_by(333).for_each(|index| feed_up_to(&log, &mut store, index));
    store
        .skip(
            Gap { first_position: store.acknowledged().next_position, last_position: next.next_position - 1 },
            next,
        )
        .unwrap();
    drop(store);
    let failure_count =
        (0..100).take_while(|_| !copy.open(PartitionId::FIRST).unwrap().repair(next.index + 1)).count();
    let sent = sent.lock().unwrap();
    assert!(
        failure_count > 1 && sent.is_sorted_by(|one, next| one < next) && sent[0].as_str() > "ended/000005",
        "{sent:?}"
    );
    assert!(
        copy.open(PartitionId::FIRST).unwrap().acknowledged() == writer.acknowledged()
            && writer.needs_flush()
    );
    writer.flush().unwrap();
    assert_same(&target.0, &source.0);
}

/// A history of tiny segments that has lost one of them, after its log was compacted.
fn with_loss(folder: &Folder, log: &Log, segment: u32, peer: Option<Peer>) -> (History, Box<dyn Sink>) {
    let history =
        peer.into_iter().fold(crate::streams::tiny(&folder.0), |it, peer| it.with_cluster(Arc::new(peer)));
    log.feed(&mut history.open(PartitionId::FIRST).unwrap());
    std::fs::remove_file(folder.0.join(format!("1/ended/{segment:06}.seg"))).unwrap();
    let store = history.open(PartitionId::FIRST).unwrap();
    (history, store)
}

#[test]
fn a_new_replica_copies_the_remaining_segments_of_a_history_with_a_loss() {
    let (source, target, log) = (Folder::new("loss-source"), Folder::new("loss-target"), log());
    let (peer, _writer) = with_loss(&source, &log, 1, None);
    let next = log.entries[log.entries.len() / 2].1;
    let (copy, mut store) = with_gap(&target, peer_of(&peer, |_| Ok(())), next);
    log.feed(&mut store);
    assert!(!status(&copy).covers(&status(&peer)), "the source must keep its files");
    assert!(store.repair(next.index + 1));
    drop(store);
    let _store = copy.open(PartitionId::FIRST).unwrap();
    assert!(status(&copy).covers(&status(&peer)) && target.0.join("1/ended/000000.seg").exists());
    assert_eq!(copy.completeness().since_ms, peer.completeness().since_ms);
}

#[test]
fn a_segment_is_not_taken_from_a_replica_that_has_not_executed_a_deletion() {
    let (source, target, mut log) = (Folder::new("undeleted-source"), Folder::new("undeleted-target"), log());
    let (peer, mut writer) = with_loss(&source, &log, 1, None);
    let instances = &peer.contents(PartitionId::FIRST).unwrap()["ended/instance"];
    log.append_deletion("PROCESS_INSTANCE", instances[0].0);
    let (history, store) = with_loss(&target, &log, 3, Some(peer_of(&peer, |_| Ok(()))));
    drop(store);
    let repair = || history.open(PartitionId::FIRST).unwrap().repair(2);
    assert!(!repair());
    log.batches(writer.acknowledged(), 1)
        .for_each(|batch| writer.deliver(&batch).and_then(|()| writer.publish()).unwrap());
    assert!(!repair(), "the erasure is pending");
    crate::streams::settle(&mut writer);
    assert!(repair() && history.completeness().since_ms == 0);
}

fn status(history: &History) -> Status {
    history.export(PartitionId::FIRST).unwrap().unwrap().status
}

/// Each pair of losses, found at the same position or at different ones.
#[test]
fn a_replica_gets_each_segment_that_the_other_one_has_and_loses_none() {
    let (whole, mut log) = (Folder::new("subsets-whole"), log());
    let last = log.entries.pop().unwrap();
    log.feed(&mut crate::streams::tiny(&whole.0).open(PartitionId::FIRST).unwrap());
    log.entries.push(last);
    let intact = Folder::new("subsets-intact");
    log.feed(&mut crate::streams::tiny(&intact.0).open(PartitionId::FIRST).unwrap());
    let losses: [&[u32]; 5] = [&[], &[0], &[1], &[3], &[1, 3]];
    for (own, other) in losses.into_iter().flat_map(|own| losses.map(|other| (own, other))) {
        let (source, target) = (Folder::new("subsets-source"), Folder::new("subsets-target"));
        let path = |folder: &Folder, segment: &u32| folder.0.join(format!("1/ended/{segment:06}.seg"));
        let open = |folder: &Folder, lost: &[u32], history: &History| {
            assert!(
                std::process::Command::new("cp")
                    .arg("-r")
                    .args([&whole.0.join("1"), &folder.0])
                    .status()
                    .unwrap()
                    .success()
            );
            for segment in lost {
                std::fs::remove_file(path(folder, segment)).unwrap();
                log.feed(&mut history.open(PartitionId::FIRST).unwrap());
            }
            let mut store = history.open(PartitionId::FIRST).unwrap();
            log.feed(&mut store);
            store
        };
        let peer = crate::streams::tiny(&source.0);
        let history = crate::streams::tiny(&target.0).with_cluster(Arc::new(peer_of(&peer, |_| Ok(()))));
        let (_writer, store) = (open(&source, other, &peer), open(&target, own, &history));
        let has_all = other.iter().all(|it| own.contains(it));
        assert_eq!(status(&peer).covers(&status(&history)), has_all, "{own:?} {other:?}");
        drop(store);
        drop(crate::files::repaired(&history, 2));
        let missing = Vec::from_iter((0..5).filter(|segment| !path(&target, segment).exists()));
        assert_eq!(
            missing,
            Vec::from_iter(own.iter().copied().filter(|it| other.contains(it))),
            "{own:?} {other:?}"
        );
        assert_eq!(history.completeness().since_ms == 0, missing.is_empty(), "{own:?} {other:?}");
        if missing.is_empty() {
            assert_same(&target.0, &intact.0);
        }
    }
}

#[test]
fn a_replica_that_began_with_a_gap_keeps_what_neither_its_log_nor_the_source_has() {
    let (source, target, log) = (Folder::new("late-loss-source"), Folder::new("late-loss-target"), log());
    let ((peer, _writer), next) = (with_loss(&source, &log, 3, None), log.entries[10].1);
    let (_copy, mut store) = with_gap(&target, peer_of(&peer, |_| Ok(())), next);
    log.feed(&mut store);
    assert!(!store.repair(next.index + 100));
    drop(store);
    let copy = history(&target.0).with_cluster(Arc::new(peer_of(&peer, |_| Ok(()))));
    assert!(copy.open(PartitionId::FIRST).unwrap().repair(next.index + 1), "its log has all that it has");
}

#[test]
fn a_source_that_loses_a_segment_after_it_was_chosen_is_not_used() {
    let (source, target, log) = (Folder::new("race-source"), Folder::new("race-target"), log());
    let peer = crate::streams::tiny(&source.0);
    log.feed(&mut peer.open(PartitionId::FIRST).unwrap());
    let (intact, lost) = (status(&peer), source.0.join("1/ended/000001.seg"));
    std::fs::remove_file(lost).unwrap();
    let _writer = peer.open(PartitionId::FIRST).unwrap();
    let (_history, mut store) =
        with_loss(&target, &log, 3, Some(Peer { 3: Some(intact), ..peer_of(&peer, |_| Ok(())) }));
    assert!(!store.repair(2) && target.0.join("1/ended/000001.seg").exists());
}
