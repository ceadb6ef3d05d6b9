//! A checkpoint that is exported as a full snapshot.

use std::path::Path;

use tidemill_core::io::sim::SimDisk;
use tidemill_core::io::{Files, OpenOptions};
use tidemill_core::random::Random;

use super::node::{IDENTITY, Node, Recording, Setup, directory};
use crate::snapshot::export::Export;
use crate::snapshot::open_up_to;
use crate::snapshot::read::verify;
use crate::spill::{BlockingSpill, SpillFiles, SpillSettings};

#[test]
fn an_export_is_a_full_snapshot_in_whatever_order_it_is_read() {
    let (input, mut random, disk) = (Recording::new(5, 300), Random::new(1), SimDisk::new(1));
    let mut setup = Setup::new(&mut random);
    (setup.settings.log_bytes, setup.settings.slice_bytes) = (u64::MAX, 2_000);
    let mut node = Node::open(&disk, &setup, &input).unwrap();
    assert!(node.run_until(&mut random, input.len()));
    let settings = SpillSettings { hot_bytes_max: 0, ..setup.settings.spill_settings() };
    let mut spill = BlockingSpill::new(&disk, &settings, SpillFiles::default());
    spill.shrink(node.engine.spilling());
    node.spill_files = spill.into_files();
    node.snapshots.request();
    assert!(node.run_until(&mut random, input.len()));
    assert_eq!(node.snapshots.status().checkpoint_count, 1);

    let source = open_up_to(&disk, &directory(), IDENTITY, u64::MAX).unwrap().remove(0);
    let mut export = Export::new(&disk, source).unwrap();
    let mut whole = vec![0; export.length as usize];
    for (number, chunk) in whole.chunks_mut(700).enumerate() {
        export.read(&disk, number as u64 * 700, chunk).unwrap();
    }
    for _ in 0..200 {
        let offset = random.below(export.length);
        let mut chunk = vec![0; (export.length - offset).min(1 + random.below(9_000)) as usize];
        export.read(&disk, offset, &mut chunk).unwrap();
        assert!(whole[offset as usize..].starts_with(&chunk), "at byte {offset}");
    }
    let path = Path::new("/data/exported");
    let file = disk.open(path, OpenOptions { write: true, create: true, ..OpenOptions::default() }).unwrap();
    disk.write_at(&file, 0, &whole).unwrap();
    let meta = verify(&disk, path, IDENTITY, input.len(), false).unwrap();
    assert!(whole.starts_with(b"TMSN\x01") && meta.block_count > 8, "{meta:?}");
    assert_eq!(meta.tables, node.engine.table_digests());
}
