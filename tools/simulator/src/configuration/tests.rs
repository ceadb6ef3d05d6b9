//! Tests of the metadata store on a simulated broker.

use tidemill_cluster::{MetadataError, MetadataUpdate};
use tidemill_record::limits::{METADATA_ENTRY_BYTES_MAX, METADATA_STORE_BYTES_MAX};

use super::broker::step_update;
use crate::swarm::{MS_NS, Swarm};
use crate::trace::Trace;
use crate::world::World;

fn put(world: &mut World, name: &str, length: usize) -> Result<(), MetadataError> {
    let process = world.hosts[0].process.as_ref().unwrap();
    let mut update = MetadataUpdate::new(process.view.clone(), process.clock.clone(), name);
    loop {
        let process = world.hosts[0].process.as_mut().unwrap();
        if let Some(outcome) = step_update(&mut update, (process, world.now_ns), |_| Ok("x".repeat(length))) {
            return outcome;
        }
        world.run_until(world.now_ns + 10 * MS_NS).unwrap();
    }
}

/// The writer receives no rejections, so it must refuse every change that the engine would reject.
#[test]
fn a_full_metadata_store_refuses_a_change_at_once() {
    let mut swarm = Swarm::of_seed(1, 1, Some(1)).calm();
    (swarm.client_count, swarm.segment_bytes_min, swarm.segment_bytes_max) = (0, 4 << 20, 4 << 20);
    let mut world = World::new(1, swarm, Trace::default());
    world.run_until(500 * MS_NS).unwrap();
    let large = METADATA_ENTRY_BYTES_MAX - 100;
    for name in ["a", "b", "c"] {
        put(&mut world, name, large).unwrap();
    }
    let mut length = METADATA_STORE_BYTES_MAX - 3 * large;
    while let Err(error) = put(&mut world, "d", length) {
        assert!(matches!(&error, MetadataError::Invalid(it) if it.contains("reached its limit")), "{error}");
        length -= 1;
    }
    assert!(length < METADATA_STORE_BYTES_MAX - 3 * large);
    assert_eq!((put(&mut world, "a", 0), put(&mut world, "e", 1_000)), (Ok(()), Ok(())));
}
