//! All integration tests in one binary. `cargo test -p tidemill-raft borrowing::` runs those of one file.

mod batching;
mod borrowing;
mod changes;
mod codec;
mod common;
mod corruption;
mod divergence;
mod etcd_data;
mod interaction;
mod no_allocation;
mod scenarios;
mod sim;
mod simulation;

use tidemill_core::alloc_counter::CountingAllocator;

/// Counts allocations per thread, so that concurrent tests do not interfere.
#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;
