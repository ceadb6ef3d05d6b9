//! Clock, timestamps and timers.

mod clock;
mod steady;
mod timers;
mod timestamp;

pub use clock::{Clock, Now, SimulatedTime, TrustedRange};
pub use steady::SteadyClock;
pub use timers::{TimerId, Timers, TimersFull};
pub use timestamp::Timestamp;
