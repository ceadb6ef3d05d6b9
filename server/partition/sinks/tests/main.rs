//! Sinks over a real journal on a simulated disk: order, crashes, bounds, and that none disturbs another.

mod log;
mod states;
mod target;

mod duties;
mod faults;
mod following;
