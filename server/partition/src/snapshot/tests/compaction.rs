//! Obsolete log segments are retained for as long as they are likely to be recycled.

use std::sync::LazyLock;

use tidemill_core::io::sim::{SimDisk, SimTime};
use tidemill_core::random::Random;

use super::node::{Node, Recording, Setup};

/// The size of the segments that recovery does not need.
fn spare_bytes(node: &Node<'_>) -> u64 {
    let (log, covered) = (node.journal.handle(), node.snapshots.covered());
    covered.map_or(0, |covered| log.segment_bytes() - log.bytes_from(covered.index + 1))
}

/// Runs until there are spare segments, and then checks that `end` causes their deletion.
fn check_spare_segments_are_deleted(end: impl FnOnce(&mut Node<'_>, &SimTime)) {
    static INPUT: LazyLock<Recording> = LazyLock::new(|| Recording::new(3, 3_000));
    let input = &*INPUT;
    let (mut random, time) = (Random::new(1), SimTime::new());
    let mut setup = Setup::new(&mut random);
    setup.settings.log_bytes = 8 * setup.options.segment_bytes_max;
    let disk = SimDisk::with_time(1, time.clone());
    let mut node = Node::open(&disk, &setup, input).expect("an empty disk");
    while spare_bytes(&node) == 0 {
        assert!(node.committed < input.len(), "no spare segments: {:?}", node.snapshots.status());
        assert!(node.run_until(&mut random, node.committed + 1));
    }
    let spare = spare_bytes(&node);
    assert!(spare <= 2 * node.snapshots.status().newest_bytes, "{spare} bytes");
    time.advance_to(time.now_ns() + 50_000_000_000);
    node.drive();
    assert_eq!(spare_bytes(&node), spare, "a short pause keeps them");
    end(&mut node, &time);
    node.drive();
    assert_eq!(spare_bytes(&node), 0);
}

#[test]
fn spare_segments_are_deleted_when_the_partition_is_idle() {
    check_spare_segments_are_deleted(|_, time| time.advance_to(time.now_ns() + 10_000_000_000));
}

#[test]
fn spare_segments_are_deleted_when_the_disk_is_full() {
    check_spare_segments_are_deleted(|node, _| node.snapshots.set_disk_full(true));
}
