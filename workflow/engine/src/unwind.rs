//! The only place where the engine catches unwinding.
//!
//! Any read of a table or a model can find that the work cannot go on. It then unwinds, so that the processors need not pass
//! that on, and the caller of [`catch`] rolls the work back.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use tidemill_feel::budget::Preempted;

use crate::definition::MissingModel;
use crate::table::{MissingRows, RowTooLarge};

/// Why work has ended early.
pub enum Unwound {
    /// It needs spilled rows.
    Rows(MissingRows),
    /// It needs a model that is not compiled.
    Model(MissingModel),
    /// It has exceeded the limit of its cost.
    Preempted,
    /// It has tried to store a row that is too large.
    RowTooLarge,
    /// It has a bug.
    Panic(Box<dyn Any + Send>),
}

/// Runs work that may unwind.
#[inline]
pub fn catch<R>(work: impl FnOnce() -> R) -> Result<R, Unwound> {
    catch_unwind(AssertUnwindSafe(work)).map_err(Unwound::of)
}

impl Unwound {
    #[cold]
    fn of(payload: Box<dyn Any + Send>) -> Self {
        if let Some(rows) = payload.downcast_ref::<MissingRows>() {
            Self::Rows(*rows)
        } else if let Some(model) = payload.downcast_ref::<MissingModel>() {
            Self::Model(model.clone())
        } else if payload.is::<Preempted>() {
            Self::Preempted
        } else if payload.is::<RowTooLarge>() {
            Self::RowTooLarge
        } else {
            Self::Panic(payload)
        }
    }

    /// Continues to unwind, up to the next [`catch`].
    pub fn resume(self) -> ! {
        resume_unwind(match self {
            Self::Rows(rows) => Box::new(rows),
            Self::Model(model) => Box::new(model),
            Self::Preempted => Box::new(Preempted),
            Self::RowTooLarge => Box::new(RowTooLarge),
            Self::Panic(payload) => payload,
        })
    }

    /// The message of a panic.
    pub fn message(&self) -> String {
        let text = match self {
            Self::Panic(it) => {
                it.downcast_ref::<&str>().copied().or_else(|| Some(it.downcast_ref::<String>()?.as_str()))
            }
            _ => None,
        };
        text.unwrap_or("processing failed without a message").to_owned()
    }
}
