//! Recovery of the hard state after crashes and corruption.

use super::*;
use tidemill_core::io::sim::SimDisk;

const IDENTITY: Identity = Identity { cluster: 7, partition: 3 };

#[test]
fn establishing_a_status_overwrites_corrupt_copies() {
    let path = Path::new("p/vote");
    for side in [0, 1] {
        let disk = SimDisk::new(1);
        let (mut file, _) = open(&disk);
        let mut io = disk.io(8);
        (1..4).for_each(|term| write(&mut file, &mut io, term, term, 9));
        disk.corrupt(path, side * SIDE_BYTES + 25, 1);
        disk.corrupt(path, side * SIDE_BYTES + COPY_BYTES + 33, 1);
        let (mut file, found) = open(&disk);
        assert_eq!(found, Found::Lost);
        let status = ReplicaStatus::new(ReplicaState::Amnesiac, 5);
        file.establish(&*disk.files(), status).unwrap();
        let (mut file, found) = open(&disk);
        assert!(matches!(found, Found::State(vote) if vote.status == status), "{found:?}");
        write(&mut file, &mut disk.io(8), 1, 8, 2);
        let (file, found) = open(&disk);
        assert!(term_of(found) == 8 && file.status() == status);
    }
}

/// Once other entries have replaced the lost ones, this file is the only record of the loss.
#[test]
fn a_suspect_tail_persists_until_it_is_cleared() {
    let disk = SimDisk::new(1);
    let suspect_tail = SuspectTail { last_term: Term::new(4), last_index: Index::new(77) };
    let stored_tail = || match open(&disk).1 {
        Found::State(vote) => vote.suspect_tail,
        found => panic!("{found:?}"),
    };
    let (mut file, _) = open(&disk);
    file.replace(&*disk.files(), StoredState { suspect_tail: Some(suspect_tail), ..StoredState::default() })
        .unwrap();
    assert_eq!(stored_tail(), Some(suspect_tail));
    write(&mut file, &mut disk.io(8), 1, 5, 2);
    assert_eq!(stored_tail(), Some(suspect_tail), "a vote preserves the suspect tail");
    file.clear_suspect_tail();
    write(&mut file, &mut disk.io(8), 2, 5, 2);
    assert_eq!(stored_tail(), None);
}

/// The first format has no status, because only members wrote it.
#[test]
fn the_first_format_is_readable() {
    let disk = SimDisk::new(1);
    let (mut file, _) = open(&disk);
    write(&mut file, &mut disk.io(8), 1, 4, 2);
    let mut copy = disk.content(Path::new("p/vote")).unwrap()[SIDE_BYTES..][..COPY_BYTES].to_vec();
    put(&mut copy, 0, MAGIC_V1);
    copy[USED_BYTES_V1..].fill(0);
    let sum = checksum(&copy[16..USED_BYTES_V1]);
    put(&mut copy, 8, sum);
    let Copy::Valid(vote) = decode(&copy, IDENTITY) else { panic!("the copy is valid") };
    assert_eq!((vote.state.term.get(), vote.status), (4, ReplicaStatus::new(ReplicaState::Member, 0)));
}

fn open(disk: &SimDisk) -> (HardStateFile, Found) {
    let token = Token::new(0, 1 << 16);
    HardStateFile::open(&*disk.files(), Path::new("p"), IDENTITY, DurableMethod::RwfDsync, token).unwrap()
}

fn hints(committed: u64, settled: u64) -> CommitHints {
    CommitHints { committed: Index::new(committed), settled: Index::new(settled) }
}

fn write(file: &mut HardStateFile, io: &mut dyn Io, version: u64, term: u64, vote: u64) {
    let state = HardState { term: Term::new(term), vote: NodeId::new(vote) };
    file.write(HardStateWrite { version, state }, hints(term * 10, term));
    while !file.is_idle() {
        file.submit(io);
        let mut completions = Vec::new();
        io.wait(None, &mut completions).unwrap();
        for completion in completions {
            assert!(file.owns(completion.token) && completion.result.is_ok());
            assert_eq!(file.on_written(), version);
        }
    }
}

fn term_of(found: Found) -> u64 {
    let Found::State(vote) = found else { panic!("{found:?}") };
    assert_eq!(vote.committed.get(), vote.state.term.get() * 10);
    vote.state.term.get()
}

#[test]
fn the_newest_vote_is_recovered() {
    let disk = SimDisk::new(1);
    let (mut file, found) = open(&disk);
    assert_eq!(found, Found::Absent);
    assert_eq!(open(&disk).1, Found::Nothing);
    let mut io = disk.io(8);
    for term in 1..5 {
        write(&mut file, &mut io, term, term, 9);
        assert_eq!(term_of(open(&disk).1), term);
    }
}

#[test]
fn the_vote_is_lost_only_if_both_copies_of_a_side_are_corrupt() {
    let path = Path::new("p/vote");
    for side in 0..2 {
        let disk = SimDisk::new(1);
        let (mut file, _) = open(&disk);
        let mut io = disk.io(8);
        (1..4).for_each(|term| write(&mut file, &mut io, term, term, 9));
        disk.corrupt(path, side * SIDE_BYTES + 25, 1);
        assert_eq!(term_of(open(&disk).1), 3);
        disk.corrupt(path, side * SIDE_BYTES + COPY_BYTES + 33, 1);
        assert_eq!(open(&disk).1, Found::Lost);
    }
}

/// After a crash during a write, either the previous vote or the new one is recovered.
#[test]
fn a_crash_leaves_one_vote_or_the_other() {
    for seed in 0..200 {
        let disk = SimDisk::new(seed);
        let (mut file, _) = open(&disk);
        let mut io = disk.io(8);
        (1..3).for_each(|term| write(&mut file, &mut io, term, term, 9));
        let state = HardState { term: Term::new(3), vote: NodeId::new(1) };
        file.write(HardStateWrite { version: 3, state }, hints(30, 3));
        file.submit(&mut io);
        disk.crash_at(disk.index());
        assert!(disk.files().sync_directory(Path::new("p")).is_err());
        disk.restart(seed);
        let term = term_of(open(&disk).1);
        assert!(term == 2 || term == 3, "seed {seed}: term {term}");
    }
}

/// A process is killed during a write, its successor relies on the vote in the page cache, and then the power fails. If
/// the vote were lost, the replica could vote twice in one term.
#[test]
fn a_recovered_vote_survives_a_power_loss() {
    let mut found_new = 0;
    for seed in 0..200 {
        let disk = SimDisk::new(seed);
        let (mut file, _) = open(&disk);
        let mut io = disk.io(8);
        (1..3).for_each(|term| write(&mut file, &mut io, term, term, 9));
        let state = HardState { term: Term::new(3), vote: NodeId::new(1) };
        file.write(HardStateWrite { version: 3, state }, hints(30, 3));
        file.submit(&mut io);
        disk.process_ended(seed);
        let (_, found) = open(&disk);
        disk.restart(seed);
        assert_eq!(open(&disk).1, found, "seed {seed}");
        found_new += u64::from(term_of(found) == 3);
    }
    assert!(found_new > 50, "only {found_new} kills left a vote in the page cache");
}
