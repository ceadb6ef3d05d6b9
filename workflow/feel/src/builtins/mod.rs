//! The built-in functions.
//!
//! Each file has one group of functions and a table of their names, costs and signatures. A call uses the first signature
//! that fits the number or the names of its arguments.

mod boolean;
mod context;
mod conversion;
mod convert_temporal;
mod cost;
mod engine;
mod list;
mod list_edit;
mod list_numbers;
mod list_order;
mod numeric;
mod range;
mod range_literal;
mod regex;
mod string;
mod string_pattern;
mod temporal;
mod value_set;

pub(crate) use cost::Cost;
pub(crate) use regex::RegexCache;

use crate::eval::{EvalError, Interpreter, shown};
use crate::value::Value;
use std::collections::HashMap;
use std::sync::OnceLock;

/// The error of a built-in function.
#[derive(Debug)]
pub(crate) enum BuiltinError {
    /// The types of the arguments are not supported.
    IllegalArguments,
    /// A description of the error.
    Message(String),
    /// A failed `assert` with its cause.
    Assertion(String),
    /// A function that was passed as argument failed.
    Evaluation(Box<EvalError>),
}

impl From<Box<EvalError>> for BuiltinError {
    fn from(error: Box<EvalError>) -> BuiltinError {
        BuiltinError::Evaluation(error)
    }
}

pub(crate) type BuiltinResult<'a> = Result<Value<'a>, BuiltinError>;
pub(crate) type Builtin =
    for<'a, 'e, 'r, 'v> fn(&'r mut Interpreter<'a, 'e>, &'v [Value<'a>]) -> BuiltinResult<'a>;

/// One signature of a function.
pub(crate) struct Signature {
    pub parameters: &'static [&'static str],
    /// Whether the last parameter is a list of all remaining arguments.
    pub variadic: bool,
    pub function: Builtin,
}

type Table = &'static [(&'static str, Cost, &'static [Signature])];

const fn fixed(parameters: &'static [&'static str], function: Builtin) -> Signature {
    Signature { parameters, variadic: false, function }
}

const fn variadic(parameters: &'static [&'static str], function: Builtin) -> Signature {
    Signature { parameters, variadic: true, function }
}

const TABLES: [Table; 13] = [
    boolean::TABLE,
    context::TABLE,
    conversion::TABLE,
    convert_temporal::TABLE,
    engine::TABLE,
    list::TABLE,
    list_edit::TABLE,
    list_numbers::TABLE,
    list_order::TABLE,
    numeric::TABLE,
    range::TABLE,
    string::TABLE,
    temporal::TABLE,
];

/// The cost and the signatures of a built-in function.
pub(crate) struct Overloads {
    pub cost: Cost,
    pub signatures: &'static [Signature],
}

/// A resolved name of a built-in function.
#[derive(Clone, Copy)]
pub(crate) struct BuiltinName(pub &'static Overloads);

impl std::fmt::Debug for BuiltinName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "BuiltinName({} signatures)", self.0.signatures.len())
    }
}

impl BuiltinName {
    pub fn find(name: &str) -> Option<BuiltinName> {
        static INDEX: OnceLock<HashMap<&str, Overloads>> = OnceLock::new();
        let index = INDEX.get_or_init(|| {
            let rows = TABLES.iter().flat_map(|table| table.iter());
            let mut index = HashMap::new();
            for &(name, cost, signatures) in rows {
                assert!(
                    index.insert(name, Overloads { cost, signatures }).is_none(),
                    "{name} is in one table only"
                );
            }
            index
        });
        index.get(name).map(BuiltinName)
    }
}

/// The message for arguments of unsupported types.
pub(crate) fn illegal_arguments(arguments: &[Value<'_>]) -> String {
    let shown: Vec<String> = arguments.iter().map(|value| format!("'{}'", shown(value))).collect();
    format!("Illegal arguments: {}", shown.join(", "))
}

fn fail<'a>(message: impl Into<String>) -> BuiltinResult<'a> {
    Err(BuiltinError::Message(message.into()))
}
