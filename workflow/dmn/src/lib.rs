//! Evaluates DMN decisions, including decision tables, boxed expressions, knowledge models and decision services.
//!
//! A [`Program`] is a decision requirements graph from `tidemill-model` that has been prepared for evaluation. A
//! [`DecisionEvaluator`] evaluates its decisions against [`tidemill_feel::Variables`]. The engine uses this crate for
//! business rule tasks and standalone evaluations.
//!
//! Evaluation is deterministic, because the clock, the time zone and the random seed are inputs. No input can cause a
//! panic, a stack overflow or an unbounded evaluation (see [`limits`]).
//!
//! Decisions that Zeebe can evaluate produce the same results as in Zeebe, with the exceptions listed in `MISSES.md`.
//! Features that Zeebe rejects follow the DMN standard (see [`TypeRules`]). These are names with spaces, decision
//! services, and boxed conditionals, filters and iterations.

mod audit;
mod boxed;
mod callable;
pub mod corpus;
mod evaluation;
mod evaluator;
mod hit_policy;
pub mod limits;
mod program;
mod report;
mod service;
mod table;
mod types;

pub use audit::{
    DecisionKind, EvaluatedElement, EvaluatedInput, EvaluatedOutput, EvaluationFailure, MatchedRule, Outcome,
};
pub use evaluator::{DecisionEvaluator, Invocable};
pub use program::{Program, TypeRules};
pub use report::{json, report};
