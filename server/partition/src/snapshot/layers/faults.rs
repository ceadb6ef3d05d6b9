//! A fault at each operation of an assembly: the older snapshot stays whole until the new one is.

use std::path::{Path, PathBuf};

use tidemill_core::io::sim::{Fault, SimDisk};
use tidemill_core::io::{Files, OpenOptions, Token};
use tidemill_journal::Identity;

use crate::snapshot::assembly::{Assembly, Order, Stepped};
use crate::snapshot::checkpoint::{Checkpoint, LogBehind};
use crate::snapshot::listing::{Listed, Listing, Rows};
use crate::snapshot::read::{Blocks, prove};
use crate::snapshot::store::list;
use crate::snapshot::taking::Ended;
use crate::snapshot::{CheckpointSettings, Kept, LoadAhead, SnapshotSettings};

const IDENTITY: Identity = Identity { cluster: 7, partition: 1 };
const DIRECTORY: &str = "partition-1/snapshots";
const EIO: i32 = 5;
const ENOSPC: i32 = 28;

fn write(disk: &SimDisk, path: &Path, offset: u64, bytes: &[u8]) {
    let file = disk.open(path, OpenOptions { write: true, create: true, ..OpenOptions::default() }).unwrap();
    disk.write_at_durable(&file, offset, bytes).unwrap();
}

/// The older of two kept snapshots, and the checkpoint and the rows that the newer one was made of.
fn prepared() -> (SimDisk, Kept, Checkpoint) {
    let (disk, directory) = (SimDisk::new(1), Path::new(DIRECTORY));
    disk.create_directories(directory).unwrap();
    let packed = include_bytes!("../../../tests/kept/layers.tar.gz");
    for entry in tar::Archive::new(flate2::read::GzDecoder::new(&packed[..])).entries().unwrap() {
        let (mut entry, mut content) = (entry.unwrap(), Vec::new());
        if entry.path().unwrap().extension().is_some_and(|suffix| suffix == "snapshot") {
            std::io::copy(&mut entry, &mut content).unwrap();
            write(&disk, &entry.path().unwrap(), 0, &content);
        }
    }
    let [newer, older] = list(&disk, directory).unwrap().try_into().unwrap();
    let blocks = Blocks::open(&disk, &newer.path, IDENTITY, newer.index, false).unwrap();
    let (layer, content) = (blocks.layer.clone().unwrap(), disk.content(&newer.path).unwrap());
    let (path, rows) = (directory.join("a.checkpoint"), directory.join("a.rows"));
    write(&disk, &path, 0, &content[layer.checkpoint.start as usize..layer.checkpoint.end as usize]);
    let (mut listing, mut places) =
        (Listing::begin(&disk, blocks, Rows::Skipped).unwrap(), layer.places.iter());
    loop {
        match listing.next(&disk).unwrap() {
            Listed::Rows(_) => {}
            Listed::Segment(segment) => {
                let place = *places.next().unwrap() as usize;
                write(&disk, &rows, segment.start(), &content[place..][..segment.span().end]);
            }
            Listed::End => break,
        }
    }
    disk.unlink(&newer.path).unwrap();
    disk.sync_directory(directory).unwrap();
    let meta = prove(&disk, &older.path, IDENTITY, older.index, false).unwrap();
    let source =
        Checkpoint { index: newer.index, bytes: 0, behind: LogBehind::default(), log_mark: 0, path, rows };
    (disk, Kept { meta, origin: older.origin, path: older.path }, source)
}

fn assemble(disk: &SimDisk, base: &Kept, source: &Checkpoint, layers_max: u64) -> Ended {
    let settings = SnapshotSettings {
        directory: PathBuf::from(DIRECTORY),
        identity: IDENTITY,
        token_base: Token(0),
        direct: false,
        slice_bytes: 4_096,
        log_bytes: 1,
        retention_bytes: 0,
        ahead: LoadAhead::default(),
        hot_bytes_max: 0,
        checkpoints: CheckpointSettings::USUAL,
    };
    let order = Order { source: source.clone(), base: Some(base.clone()), layers_max };
    let mut assembly = Assembly::new(disk.files(), order, &settings, 1);
    loop {
        match assembly.step() {
            Stepped::More(next) => assembly = next,
            Stepped::Ended(ended) => return ended,
        }
    }
}

/// The entry of the newest snapshot, once all were read.
fn newest_whole(disk: &SimDisk) -> u64 {
    let found = list(disk, Path::new(DIRECTORY)).unwrap();
    found.iter().for_each(|found| drop(prove(disk, &found.path, IDENTITY, found.index, false).unwrap()));
    found.first().expect("one is left").index
}

/// With these limits a layer is appended, a new file with layers begins, and one without.
const LAYER_LIMITS: [u64; 3] = [128, 1, 0];

/// Calls `attempt` with the number of each operation of an assembly and each of `cases`, always on the disk of before it.
fn at_each_operation<T: Copy>(
    layers_max: u64,
    cases: &[T],
    mut attempt: impl FnMut(&SimDisk, &Kept, &Checkpoint, u64, T),
) {
    let (disk, base, source) = prepared();
    let (content, first) = (disk.content(&base.path).unwrap(), disk.index());
    let ended = assemble(&disk, &base, &source, layers_max);
    let layer_count = layers_max.min(base.meta.layer_count + 1);
    assert!(matches!(ended, Ended::Proven(meta, _) if meta.layer_count == layer_count));
    for (at, case) in (0..=disk.index() - first).flat_map(|at| cases.iter().map(move |case| (at, *case))) {
        disk.restart(0);
        let written = disk.paths().into_iter().filter(|path| ![&source.path, &source.rows].contains(&path));
        written.for_each(|path| disk.unlink(&path).unwrap());
        write(&disk, &base.path, 0, &content);
        disk.sync_directory(Path::new(DIRECTORY)).unwrap();
        attempt(&disk, &base, &source, at, case);
    }
}

#[test]
fn the_power_fails_at_each_operation() {
    LAYER_LIMITS.into_iter().for_each(with_power_losses);
}

fn with_power_losses(layers_max: u64) {
    at_each_operation(layers_max, &[1, 2, 3], |disk, base, source, at, seed| {
        disk.crash_at(disk.index() + at);
        let is_proven = matches!(assemble(disk, base, source, layers_max), Ended::Proven(..));
        disk.restart(at * 10 + seed);
        if newest_whole(disk) != source.index {
            assert!(!is_proven, "operation {at}: a proven snapshot is lost");
            let layer_count = layers_max.min(base.meta.layer_count + 1);
            assert!(
                matches!(assemble(disk, base, source, layers_max), Ended::Proven(meta, _) if meta.layer_count == layer_count)
            );
            assert_eq!(newest_whole(disk), source.index, "operation {at}");
        }
    });
}

#[test]
fn each_operation_fails() {
    LAYER_LIMITS.into_iter().for_each(with_failing_operations);
}

fn with_failing_operations(layers_max: u64) {
    let faults = [Fault::Error(EIO), Fault::Error(ENOSPC), Fault::ShortWrite, Fault::Lost, Fault::BitRot];
    let mut failed_count = 0;
    at_each_operation(layers_max, &faults, |disk, base, source, at, fault| {
        disk.inject(disk.index() + at, fault);
        let ended = assemble(disk, base, source, layers_max);
        assert!(!matches!(ended, Ended::Wrong(_)), "{fault:?} at {at} is blamed on the tables");
        if disk.inspect(|| newest_whole(disk)) != source.index {
            assert!(!matches!(ended, Ended::Proven(..)), "{fault:?} at {at}");
            let length = disk.content(&base.path).unwrap().len() as u64;
            assert_eq!(length, base.meta.bytes, "{fault:?} at {at}: the disk has its room back");
            failed_count += 1;
        }
    });
    assert!(failed_count > 20, "{failed_count} layers have failed");
}
