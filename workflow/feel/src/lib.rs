//! A parser and evaluator for the FEEL expression language, over variables that are encoded in MessagePack.
//!
//! [`Expression::parse`] turns source text into an immutable syntax tree, and an [`Evaluator`] evaluates it against
//! [`Variables`]. [`UnaryTests`] represents the input entries of decision tables. The model, DMN and engine crates use
//! this crate for all expressions.
//!
//! Evaluation is deterministic, because the clock, the time zone and the random seed are inputs ([`Environment`]). This
//! crate does not access files, clocks or the network. No input can cause a panic, a stack overflow or an unbounded
//! evaluation (see [`limits`] and [`budget`]).
//!
//! ```
//! use tidemill_feel::{Environment, Evaluator, Expression, MessagePackMap};
//!
//! let expression = Expression::parse("price * 2 > 10").expect("it parses");
//! let variables = MessagePackMap(b"\x81\xa5price\x07");
//! let mut evaluator = Evaluator::new();
//! let value = evaluator.evaluate(&expression, &variables, &Environment::default());
//! assert_eq!(value.ok().and_then(|v| v.as_bool()), Some(true));
//! ```

mod ai_parameters;
pub mod budget;
mod builtins;
pub mod corpus;
pub mod decimal;
mod eval;
mod expression;
mod fast_path;
mod json;
pub mod limits;
mod message_pack;
mod outline;
mod overlap;
mod property;
mod simple_test;
mod syntax;
pub mod temporal;
mod usage;
mod value;

pub use ai_parameters::AiParameterError;
pub use eval::{
    Environment, EvaluationContext, Evaluator, Failure, Function, Host, HostError, MessagePackMap,
    NoVariables, Scope, Variables, Warning, WarningKind, with_warnings,
};
pub use expression::{Expression, UnaryTests};
pub use outline::Outline;
pub use overlap::{Gap, find_gap};
pub use property::{Property, StaticValue, unexpected_type_message};
pub use simple_test::{SimpleTest, TestInput};
pub use syntax::{ParseError, TypeName};
pub use temporal::Zone;
pub use usage::{FunctionCall, Usage};
pub use value::{Context, Entries, List, Range, ResultType, Text, Value};
