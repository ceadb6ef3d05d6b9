//! Running instances are read from a snapshot as events, using a fraction of the memory that the state needs.

use std::path::Path;

use tidemill_journal::Identity;
use tidemill_partition::SpillSettings;
use tidemill_partition::snapshot::StoredState;
use tidemill_record::frame::encoded;
use tidemill_record::value::ProcessInstanceCreationValue;
use tidemill_record::{Document, ProcessInstanceCreationIntent, ValueType, records};

use super::cold_rows::partition;
use super::jobs::deploy;
use super::world::World;

const COUNT: usize = 1_000;
const NOTE_BYTES: u16 = 20_000;

/// A world with a snapshot of instances that have a long variable each.
fn filled() -> World {
    let mut world = World::new(81, 1);
    (0..60).for_each(|_| world.reliable_round());
    deploy(&mut world);
    for number in 0..COUNT {
        let mut variables = [&b"\x81\xa4note\xda"[..], &NOTE_BYTES.to_be_bytes()].concat();
        variables.resize(variables.len() + usize::from(NOTE_BYTES), b'a' + (number % 20) as u8);
        let variables = Document(&variables);
        let value =
            encoded(&ProcessInstanceCreationValue { bpmn_process_id: "p", variables, ..Default::default() });
        let (request, intent) = (world.next_request(), ProcessInstanceCreationIntent::Create.into());
        assert!(world.command(0, ValueType::ProcessInstanceCreation, intent, -1, &value, request));
        world.heal();
    }
    world.replicas[0].partition.as_mut().expect("it runs").snapshots_mut().request();
    while partition(&world, 0).snapshot_status().taken_count == 0 {
        world.reliable_round();
    }
    world
}

/// The events of all instances, and the peak memory use of their rows.
fn read_events(world: &World, hot_bytes_max: usize) -> (Vec<u8>, usize) {
    let (files, directory) = (world.replicas[0].disk.files(), Path::new("partition-1/snapshots"));
    let cold = SpillSettings::for_readers(directory, hot_bytes_max);
    let (identity, index) =
        (Identity { cluster: 7, partition: 1 }, partition(world, 0).snapshot_status().newest_index);
    let mut state =
        StoredState::load(&*files, (directory, identity), index, &cold).unwrap().expect("it is there");
    let (mut events, mut bytes_max) = (Vec::new(), state.spillable_bytes());
    for key in state.instances().to_vec() {
        state.instance_events(key, &mut |record| events.extend_from_slice(record)).unwrap();
        bytes_max = bytes_max.max(state.spillable_bytes());
    }
    (events, bytes_max)
}

#[test]
fn the_events_are_the_same_with_most_rows_spilled() {
    let world = filled();
    let paths = world.replicas[0].disk.paths();
    let (all, all_bytes) = read_events(&world, usize::MAX);
    let count =
        |wanted| records(&all).filter(|record| record.as_ref().unwrap().header.value_type == wanted).count();
    assert_eq!(
        [ValueType::ProcessInstance, ValueType::Variable, ValueType::Job].map(count),
        [2 * COUNT, COUNT, COUNT]
    );
    let (same, bytes) = read_events(&world, 1 << 20);
    assert!(same == all, "the events differ");
    assert!(bytes < all_bytes / 3, "{bytes} of {all_bytes} bytes were in memory");
    assert_eq!(world.replicas[0].disk.paths(), paths, "no file is left");
}
