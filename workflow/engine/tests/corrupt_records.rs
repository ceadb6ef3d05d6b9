//! Records that the engine cannot apply.

use tidemill_engine::{ApplyError, Engine, EngineConfig};
use tidemill_record::{JobIntent, RecordHeader, RecordType, RejectionType, ValueType, put_record};

/// A valid record with an invalid value gives an error with its position instead of a panic.
#[test]
fn a_corrupt_value_is_an_error() {
    let header = RecordHeader {
        position: 1,
        key: (1 << 51) | 1,
        source_position: -1,
        timestamp: 0,
        operation_reference: -1,
        value_type: ValueType::Job,
        intent: JobIntent::Created.into(),
        record_type: RecordType::Event,
        rejection_type: RejectionType::NullVal,
        record_version: 1,
        flags: 0,
    };
    let mut bytes = Vec::new();
    put_record(&mut bytes, &header, "", |out| out.extend_from_slice(&[0xff; 40]));
    let error = Engine::new(EngineConfig::single()).apply(1, &bytes).unwrap_err();
    assert!(matches!(error, ApplyError::Value { position: 1, .. }), "{error}");
}
