//! Sinks on a real journal and a simulated disk: ordering, crashes, retention limits and isolation.

mod log;
mod states;
mod target;

mod duties;
mod faults;
mod following;
