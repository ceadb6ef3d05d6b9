//! Tools that access a broker from outside, and checks of the project itself.

pub mod linear;
pub mod load;
