//! Encodes record values that are given as JSON, as tests and tools write commands.

use crate::print::with_value;
use crate::value::{self, Value};
use crate::{InvalidValue, ValueType};

/// Appends the encoding of a JSON value of `value_type`.
///
/// # Errors
/// An unsupported value type, or a field of another type than expected.
pub fn put_json_value(
    value_type: ValueType,
    json: &serde_json::Value,
    out: &mut Vec<u8>,
) -> Result<(), InvalidValue> {
    with_value!(
        value_type,
        View => <View<'_> as Value>::put_json(json, out),
        Err(InvalidValue(format!("records of type {} are not supported yet", value_type.name())))
    )
}
