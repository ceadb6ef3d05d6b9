//! Partition directories in `tests/kept/`, each written by the first commit with its snapshot format.

use tidemill_core::io::{Files, OpenOptions};

use super::checkpoints::{QUICK, check_instances, next_snapshot, paths, read_all, restart, settle, status};
use super::cold_rows::jobs;
use super::world::World;

fn check_directory(packed: &[u8], format: u8, instance_count: usize) {
    let mut world = World::idle(119, 1);
    let disk = world.replicas[0].disk.clone();
    for entry in tar::Archive::new(flate2::read::GzDecoder::new(packed)).entries().unwrap() {
        let (mut entry, mut content) = (entry.unwrap(), Vec::new());
        let path = entry.path().unwrap().into_owned();
        std::io::copy(&mut entry, &mut content).unwrap();
        disk.create_directories(path.parent().unwrap()).unwrap();
        let file =
            disk.open(&path, OpenOptions { write: true, create: true, ..OpenOptions::default() }).unwrap();
        disk.write_at_durable(&file, 0, &content).unwrap();
        disk.sync_directory(path.parent().unwrap()).unwrap();
    }
    assert!(paths(&world, ".snapshot").iter().map(|path| disk.content(path).unwrap()[4]).eq([format; 2]));
    assert_eq!(read_all(&world, 0).len(), 2);
    (world.profile, world.now_ns) = (QUICK, 1_000_000_000_000);
    world.start(0);
    settle(&mut world);
    let waiting = jobs(&world);
    assert_eq!(waiting.len(), instance_count);
    next_snapshot(&mut world);
    restart(&mut world);
    assert!(status(&world).has_loaded_checkpoint);
    check_instances(&mut world, &waiting);
}

#[test]
fn a_directory_with_layers_opens() {
    check_directory(include_bytes!("../kept/layers.tar.gz"), 2, 600);
}

#[test]
fn a_directory_with_checkpoints_opens() {
    check_directory(include_bytes!("../kept/checkpoints.tar.gz"), 3, 200);
}
