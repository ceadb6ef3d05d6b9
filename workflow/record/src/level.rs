//! Which releases understand a value.

use tidemill_core::level::Level;

use crate::ValueType;
use crate::print::with_value;
use crate::value::{self, Value};

/// The level whose releases know the type of an encoded value and all fields that are set in it. An unreadable value
/// counts by its type alone.
pub fn level_of_value(value_type: ValueType, body: &[u8]) -> Level {
    let of_fields = with_value!(
        value_type,
        View => View::take(body).map_or(Level::RELEASE_0_1, |value| value.level()),
        Level::RELEASE_0_1
    );
    let is_deletion =
        |value: value::BatchOperationCreationValue<'_>| value.batch_operation_type.deleted().is_some();
    if value_type == ValueType::BatchOperationCreation && Value::take(body).is_ok_and(is_deletion) {
        return Level::RELEASE_0_3;
    }
    of_fields.max(value_type.level())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ListBuffer;
    use crate::frame::encoded;
    use crate::value::{ClockValue, ProcessInstanceCreationValue};

    #[test]
    fn new_types_and_new_fields_need_their_release() {
        let creation = ProcessInstanceCreationValue { bpmn_process_id: "order", ..Default::default() };
        let level = |creation| level_of_value(ValueType::ProcessInstanceCreation, &encoded(&creation));
        assert_eq!(level(creation), Level::RELEASE_0_1);
        let mut tags = ListBuffer::default();
        tags.push(&"urgent");
        let tagged = ProcessInstanceCreationValue { tags: tags.as_list(), ..creation };
        assert_eq!(level(tagged), Level::RELEASE_0_2);
        let traced = ProcessInstanceCreationValue { traceparent: "t", ..tagged };
        assert_eq!(level(traced), Level::RELEASE_0_3);
        assert_eq!(
            encoded(&traced),
            [encoded(&tagged), vec![1, b't']].concat(),
            "an unset field takes no space"
        );
        let clock = encoded(&ClockValue::default());
        assert_eq!(level_of_value(ValueType::Clock, &clock), Level::RELEASE_0_2);
    }
}
