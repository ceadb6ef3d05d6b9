//! Functions that Zeebe adds to FEEL.

use super::{BuiltinError, BuiltinResult, Cost, Table, fixed};
use crate::eval::Interpreter;
use crate::temporal::Temporal;
use crate::value::Value;

pub(super) const TABLE: Table = &[
    ("cycle", Cost::CONVERT, &[fixed(&["interval"], cycle), fixed(&["repetitions", "interval"], cycle)]),
    (
        "fromAi",
        Cost::CONSTANT,
        &[
            fixed(&["value"], from_ai),
            fixed(&["value", "description"], from_ai),
            fixed(&["value", "description", "type"], from_ai),
            fixed(&["value", "description", "type", "schema"], from_ai),
            fixed(&["value", "description", "type", "schema", "options"], from_ai),
        ],
    ),
];

/// The ISO 8601 text of a repeating interval: `R/PT1H`, `R3/PT1H`.
fn cycle<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    let (repetitions, interval) = match arguments {
        [Value::Temporal(interval)] | [Value::Null, Value::Temporal(interval)] => (String::new(), interval),
        [Value::Number(repetitions), Value::Temporal(interval)] => {
            (repetitions.to_i32_saturating().to_string(), interval)
        }
        _ => return Err(BuiltinError::IllegalArguments),
    };
    match interval {
        // The usual text has days, which a timer counts on the calendar.
        Temporal::DaysTime(_) => {
            Ok(Value::string(format!("R{repetitions}/{}", crate::temporal::JavaText(*interval))))
        }
        Temporal::YearsMonths(_) => Ok(Value::string(format!("R{repetitions}/{interval}"))),
        _ => Err(BuiltinError::IllegalArguments),
    }
}

/// Returns its first argument. The other arguments are metadata for tools that read the model.
fn from_ai<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    arguments.first().cloned().ok_or(BuiltinError::IllegalArguments)
}
