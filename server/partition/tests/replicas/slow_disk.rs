//! Replicas with slow or failing disks, and leaders that hand over because of them.

use tidemill_core::exit::ExitCode;
use tidemill_core::io::sim::FaultRates;
use tidemill_record::frame::encoded;
use tidemill_record::value::MessageValue;
use tidemill_record::{Document, MessageIntent, ValueType};

use super::world::{TICK_NS, World};
use super::{assert_exits, check_acknowledged, seeds};

/// Returns the world and a former leader that has just restarted. Its log ends with entries that it appended while
/// isolated, and the new leader has committed other entries at those indices.
fn replaced(seed: u64) -> (World, usize) {
    let mut world = World::new(seed, 3);
    world.heal();
    let old = world.leader().expect("healed");
    world.isolated = Some(old);
    (0..3).for_each(|_| assert!(world.publish(old, None), "it still considers itself leader"));
    (0..6).for_each(|_| world.turn(old));
    while world.leader().is_none_or(|leader| leader == old) {
        world.reliable_round();
    }
    let new = world.leader().expect("checked above");
    for _ in 0..6 {
        world.publish(new, None);
        world.reliable_round();
    }
    world.crash(old);
    world.start(old);
    (world, old)
}

/// After reconnecting, the replica learns the commit index long before the new entries are on its disk. If the power
/// fails then, the next startup finds the old entries and must not treat them as committed.
#[test]
fn entries_that_were_replaced_are_not_taken_for_committed_at_the_next_start() {
    seeds(1, 60, |seed| {
        let (mut world, old) = replaced(seed);
        // Vary the latency so that hard state writes sometimes overtake log writes.
        world.replicas[old].disk.set_latency_ns(1_000, 10_000_000);
        world.isolated = None;
        for _ in 0..seed {
            world.reliable_round();
        }
        world.crash(old);
        world.replicas[old].disk.set_latency_ns(20_000, 200_000);
        world.start(old);
        check_acknowledged(&mut world);
    });
}

/// A leader with a stalled disk commits with its followers' disks, and writes enough to evict committed entries from
/// its cache. Under the next leader, its log must be truncated right after entries that are not yet durable.
#[test]
fn a_log_is_cut_behind_entries_that_are_not_durable_yet() {
    let mut world = World::new(11, 3);
    world.heal();
    let old = world.leader().expect("healed");
    world.replicas[old].disk.set_latency_ns(1 << 50, 1 << 51);
    let committed = |world: &World, node: usize| {
        world.replicas[node].partition.as_ref().map_or(0, |it| it.committed_index())
    };
    let before = committed(&world, old);
    assert!(world.publish(old, None));
    // This is too short to trigger a leadership transfer.
    (0..40).for_each(|_| world.reliable_round());
    assert!(committed(&world, old) > before, "the followers are a quorum");
    world.isolated = Some(old);
    let document = tidemill_record::message_pack::EMPTY_DOCUMENT;
    let text = "x".repeat(100_000);
    for _ in 0..3 {
        let request = world.next_request();
        let value = MessageValue {
            name: &text,
            correlation_key: "k",
            variables: Document(document),
            ..MessageValue::default()
        };
        let intent = MessageIntent::Publish.into();
        assert!(
            world.command(old, ValueType::Message, intent, -1, &encoded(&value), request),
            "it still considers itself leader"
        );
        world.turn(old);
    }
    let durable = |world: &World| {
        world.replicas[old].partition.as_ref().map_or(0, |it| it.journal().durable_index().get())
    };
    assert!(durable(&world) < committed(&world, old), "its disk hangs");
    while world.leader().is_none_or(|leader| leader == old) {
        world.reliable_round();
    }
    world.isolated = None;
    let new = world.leader().expect("checked above");
    assert!(world.publish(new, None));
    (0..100).for_each(|_| world.reliable_round());
    world.crash(old);
    world.replicas[old].disk.set_latency_ns(20_000, 200_000);
    world.start(old);
    check_acknowledged(&mut world);
}

const ROUNDS_PER_SECOND: usize = (1_000_000_000 / TICK_NS) as usize;

/// Publishes one message per round for `seconds`. Returns the sequence of leaders.
fn leaders_under_load(world: &mut World, seconds: usize) -> Vec<usize> {
    let mut leaders = Vec::new();
    for _ in 0..seconds * ROUNDS_PER_SECOND {
        if let Some(leader) = world.leader() {
            if leaders.last() != Some(&leader) {
                leaders.push(leader);
            }
            world.publish(leader, None);
        }
        world.reliable_round();
    }
    leaders
}

/// The group commits without the leader's disk until unwritten entries fill its memory. It hands over before that.
#[test]
fn a_leader_whose_disk_hangs_hands_over() {
    seeds(40_000, 10, |seed| {
        let mut world = World::new(seed, 3);
        world.heal();
        let old = world.leader().expect("healed");
        world.replicas[old].disk.set_latency_ns(1 << 50, 1 << 51);
        let leaders = leaders_under_load(&mut world, 4);
        assert!(leaders.len() == 2 && leaders[0] == old, "one hand-over: {leaders:?}");
        let is_slow =
            |node: usize| world.replicas[node].partition.as_ref().is_some_and(|it| it.is_disk_slow());
        assert!(is_slow(old) && !is_slow(leaders[1]));
        let done = world.clients.done.len();
        assert_eq!(leaders_under_load(&mut world, 4), leaders[1..], "and it stays there");
        assert!(world.clients.done.len() >= done + 3 * ROUNDS_PER_SECOND, "commands succeed");
        world.crash(old);
        world.replicas[old].disk.set_latency_ns(20_000, 200_000);
        check_acknowledged(&mut world);
    });
}

/// All replicas share one disk, or no follower is up to date: handing over would not help.
#[test]
fn leadership_stays_when_all_disks_are_slow() {
    seeds(41_000, 4, |seed| {
        let mut world = World::new(seed, 3);
        world.heal();
        // A round is 25 ms for the replicas, and about 0.2 ms for their disks: 2 to 5 s.
        let (shortest, longest) = if seed % 2 == 0 { (16_000_000, 40_000_000) } else { (1 << 50, 1 << 51) };
        world.replicas.iter().for_each(|replica| replica.disk.set_latency_ns(shortest, longest));
        let leaders = leaders_under_load(&mut world, 15);
        assert!(leaders.len() <= 2, "one hand-over at most: {leaders:?}");
        (0..3).for_each(|node| world.crash(node));
        world.replicas.iter().for_each(|replica| replica.disk.set_latency_ns(20_000, 200_000));
        check_acknowledged(&mut world);
    });
}

/// A read fails while a replica truncates its log. The process exits, and none of its stale entries are treated as
/// committed, although the leader's commit index covers their indices.
#[test]
fn a_disk_that_fails_under_a_truncation_commits_nothing() {
    let (mut world, old) = replaced(1);
    world.replicas[old].disk.set_rates(FaultRates { read_error: 1_000_000, ..FaultRates::default() });
    assert_exits(&mut world, old, ExitCode::IoFailure);
    world.replicas[old].disk.set_rates(FaultRates::default());
    world.start(old);
    check_acknowledged(&mut world);
}

/// A leader that cannot read an uncommitted entry can neither replicate it nor replace it with a snapshot. It must
/// exit, or else nothing could be committed anymore.
#[test]
fn a_leader_that_cannot_read_what_is_not_committed_ends() {
    let mut world = World::new(3, 3);
    world.heal();
    let leader = world.leader().expect("healed");
    world.isolated = Some(leader);
    (0..3).for_each(|_| assert!(world.publish(leader, None), "it still considers itself leader"));
    let log_of = |world: &World| {
        let partition = world.replicas[leader].partition.as_ref().expect("it runs");
        (partition.committed_index(), partition.journal().durable_index().get())
    };
    while log_of(&world).1 < log_of(&world).0 + 3 {
        world.reliable_round();
    }
    (0..3).for_each(|node| world.crash(node));
    // With two replicas running, only the one with the longer log can be elected.
    let other = (leader + 1) % 3;
    [leader, other].into_iter().for_each(|node| world.start(node));
    assert!(world.corrupt_last_block(leader), "it has just written one");
    assert_exits(&mut world, leader, ExitCode::Damage);
    [leader, 3 - leader - other].into_iter().for_each(|node| world.start(node));
    // The corrupt entries are resolved once a new leader has written other entries at their indices.
    for _ in 0..80 {
        if let Some(leader) = world.leader() {
            world.publish(leader, None);
        }
        world.reliable_round();
    }
    check_acknowledged(&mut world);
}
