//! Tests of snapshots on the simulated disk: crashes, corruption, full disks, restarts and transfers.

mod compaction;
mod crash;
mod damage;
mod export;
mod node;
mod transfer;
#[path = "../../../../../workflow/engine/tests/common/mod.rs"]
mod workload;
