//! All tests of this crate are one program. `cargo test -p tidemill-engine allocations::` runs the tests of one file.

mod ad_hoc;
mod allocations;
mod basics;
mod batch_operations;
mod bindings;
mod business_ids;
mod camunda_context;
mod clock;
mod cluster;
mod cold_rows;
mod common;
mod compensation;
mod compensation_migration;
mod conditional_events;
mod corrupt_records;
mod decisions;
mod draining;
mod endless_timers;
mod execution_listeners;
mod expensive_expressions;
mod golden;
mod growth;
mod identity;
mod incident_retries;
mod inclusive_join_interruptions;
mod inclusive_joins;
mod job_leases;
mod job_priority;
mod large_documents;
mod large_models;
mod limits;
mod linked_resources;
mod listeners;
mod memory_limits;
mod message_correlations;
mod messages;
mod migrations;
mod modifications;
mod moves;
mod multi_instance;
mod multi_instance_costs;
mod outcomes;
mod partitions;
mod permitted_jobs;
mod properties;
mod purge;
mod queries;
mod random_processes;
mod release_0_1;
mod repairs;
mod resumption;
mod runtime_instructions;
mod signals;
mod snapshots;
mod suspension;
mod table_allocations;
mod task_listeners;
mod time_zones;
mod topics;
mod trace_contexts;
mod variables;

use tidemill_core::alloc_counter::CountingAllocator;

/// Counts allocations by thread, so that parallel tests do not affect each other.
#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;
