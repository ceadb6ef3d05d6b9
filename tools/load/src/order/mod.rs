//! The order workload: ten jobs, a decision, a message with a timeout, a multi-instance task and a call activity, with
//! 11 KB of variables.
//!
//! Every step contributes to the variable `receipt`. The generator computes the expected receipt without the engine, so
//! a skipped step or a changed variable is detected. `bench/engines` runs the same orders on other engines.

mod data;
mod tasks;

pub use data::{Order, orders};
pub(super) use tasks::{Payment, perform};

pub(super) const RESOURCES: [(&str, &str); 2] =
    [("order.bpmn", include_str!("order.bpmn")), ("discount.dmn", include_str!("discount.dmn"))];
pub(super) const PROCESS_ID: &str = "load_order";
pub(super) const JOB_TYPE: &str = "bench-order";
pub(super) const MESSAGE_NAME: &str = "bench-payment";
pub(super) const LAST_TASK: &str = "notify";
pub(super) const RESULT_VARIABLE: &str = "receipt";

const WAREHOUSES: [&str; 3] = ["north", "south", "west"];

/// The sum of all bytes of some JSON documents. It does not depend on the order of an object's fields.
fn checksum<'a>(documents: impl IntoIterator<Item = &'a str>) -> u32 {
    let sum = |text: &str| text.bytes().fold(0_u32, |sum, byte| sum.wrapping_add(byte.into()));
    documents.into_iter().map(sum).fold(0, u32::wrapping_add)
}
