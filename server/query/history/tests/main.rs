//! The history over the streams of real processes: what is kept, what is found, and that crashes change nothing.

mod audit;
mod crowd;
mod erasure;
mod sizes;
mod streams;

mod ages;
mod backfill;
mod crashes;
mod files;
mod filters;
mod migration;
mod parts;
mod recent;
mod replication;
mod retention;
mod scale;
mod searches;
mod stuck;
mod tasks;
mod ties;
