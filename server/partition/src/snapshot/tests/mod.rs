//! Snapshots against the simulated disk: crashes, damage, full disks, restarts, transfers.

mod compaction;
mod crash;
mod damage;
mod export;
mod life;
mod transfer;
#[path = "../../../../../workflow/engine/tests/common/mod.rs"]
mod workload;
