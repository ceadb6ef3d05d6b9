//! The values of records: one struct for each value type, with the fields that Zeebe's exporters print.
//!
//! All of them implement [`Value`]. Fields marked `hidden` are encoded and read from JSON, but exporters do not print
//! them. Fields marked `since_0_2` stand at the end and are those that Zeebe 8.6 does not have: they are encoded and printed only
//! where one of them is set. Fields marked `since_0_3` were added in release 0.3 and come last. They are encoded up to the
//! last one that is set, so that all other values keep the encoding of release 0.2. Fields marked `since_0_4` follow them,
//! and are encoded in the same way. Fields marked `hidden_0_4` and `hidden_0_5` are like those, but are not printed.

mod ad_hoc;
mod batch_operation;
mod business_id;
mod clock;
mod cluster;
mod cluster_variable;
mod compensation;
mod conditional;
mod dead_end;
mod decision;
mod decision_evaluation;
mod deferral;
mod deployment;
mod distribution;
mod escalation;
mod form;
mod global_listener;
mod growth;
mod idempotency;
mod identity;
mod incident;
mod job;
mod job_policy;
mod job_result;
mod message;
mod metadata;
mod multi_instance;
mod plan;
mod process_instance;
mod process_instance_migration;
mod process_instance_modification;
mod purge;
mod resource;
mod resource_deletion;
mod runtime_instruction;
mod signal;
mod timer;
mod topic;
mod user_task;
mod variable;

pub use ad_hoc::AdHocSubProcessInstructionValue;
pub use batch_operation::{
    BatchOperationChunkValue, BatchOperationCreationValue, BatchOperationExecutionValue,
    BatchOperationLifecycleValue,
};
pub use business_id::BusinessIdValue;
pub use clock::ClockValue;
pub use cluster::{ClusterValue, FactorRange, is_recovery, is_zone_name};
pub use cluster_variable::ClusterVariableValue;
pub use compensation::CompensationSubscriptionValue;
pub use conditional::{
    ConditionCause, ConditionalEvaluationValue, ConditionalSubscriptionValue, StartedProcessInstance,
};
pub use dead_end::DeadEndValue;
pub use decision::{DecisionRequirementsMetadata, DecisionRequirementsValue, DecisionValue};
pub use decision_evaluation::{
    DecisionEvaluationValue, EvaluatedDecisionValue, EvaluatedInputValue, EvaluatedOutputValue,
    MatchedRuleValue,
};
pub use deferral::DeferralValue;
pub use deployment::{DeploymentResource, DeploymentValue, ProcessMetadata, ProcessValue};
pub use distribution::{CommandDistributionValue, DeploymentDistributionValue, ErrorValue};
pub use escalation::EscalationValue;
pub use form::{FormMetadata, FormValue};
pub use global_listener::{GlobalListenerBatchValue, GlobalListenerValue};
pub use growth::{GrowthItem, GrowthValue};
pub use idempotency::{IdempotencyValue, IdempotentRequest};
pub use identity::{IdentityRowValue, IdentityValue};
pub use incident::IncidentValue;
pub use job::{CONNECTOR_WORKER, JobBatchValue, JobCompletion, JobKey, JobPlace, JobValue};
pub use job_policy::{
    JOB_POLICY_ENTRIES, JobPermitValue, JobPolicy, JobPolicyValue, JobSetting, NAMED_LIMITS, PermitItem,
};
pub use job_result::{EncodedJobResult, JobResultActivateElement, JobResultCorrections, JobResultValue};
pub use message::{
    MessageBatchValue, MessageCorrelationValue, MessageStartEventSubscriptionValue, MessageSubscriptionValue,
    MessageValue, ProcessMessageSubscriptionValue,
};
pub use metadata::{MetadataValue, RECOVERY_ENTRY, claims_entry};
pub use multi_instance::MultiInstanceValue;
pub use plan::{ElementCount, MigrationRequestValue, PlanValue, PlanWarning};
pub use process_instance::{
    ElementKind, ElementTemplate, ProcessEventValue, ProcessInstanceBatchValue, ProcessInstanceCreationValue,
    ProcessInstanceResultValue, ProcessInstanceValue, StartInstruction,
};
pub use process_instance_migration::{MappingInstruction, ProcessInstanceMigrationValue};
pub use process_instance_modification::{
    ActivateInstruction, MoveInstruction, ProcessInstanceModificationValue, TerminateInstruction,
    VariableInstruction,
};
pub use purge::PurgeValue;
pub use resource::ResourceValue;
pub use resource_deletion::{HistoryDeletionValue, ResourceDeletionValue};
pub use runtime_instruction::{RuntimeInstruction, RuntimeInstructionValue};
pub use signal::{SignalSubscriptionValue, SignalValue};
pub use timer::TimerValue;
pub use topic::TopicValue;
pub use user_task::UserTaskValue;
pub use variable::{VariableDocumentValue, VariableItemValue, VariableValue};

use crate::{Input, KeyForm, Malformed, Out, is_key_name, key_text};

/// The value of a record, which borrows from its encoding.
pub trait Value<'a>: Copy + Default {
    /// The names and types of the printed fields.
    const SHAPE: crate::Shape = crate::Shape::Hidden;
    /// Appends the encoding.
    fn put<O: Out>(&self, out: &mut O);
    /// Decodes a value without copying.
    ///
    /// # Errors
    /// [`Malformed`] for an invalid encoding. Fields that are missing at the end get their defaults.
    fn take(bytes: &'a [u8]) -> Result<Self, Malformed>;
    /// Appends the JSON object that exporters print.
    fn print(&self, out: &mut String);
    /// Like [`Self::print`], with keys in the given form. Rows of tables always print keys as numbers.
    fn print_keys(&self, _form: KeyForm, out: &mut String) {
        self.print(out);
    }
    /// Appends the encoding of a JSON object. Missing fields get their defaults and unknown fields are ignored.
    ///
    /// # Errors
    /// The name of the invalid field and its expected type.
    fn put_json(json: &serde_json::Value, out: &mut Vec<u8>) -> Result<(), crate::InvalidValue>;
}

/// Decodes a field, or returns its default where an older encoding ends before it.
#[inline(always)]
pub fn take_or<'a, T: crate::Field<'a>>(input: &mut Input<'a>, default: T) -> Result<T, Malformed> {
    if input.is_empty() { Ok(default) } else { T::take(input) }
}

/// Determines which of the fields marked `since_0_2` or `since_0_3` are encoded, while the fields are visited in order.
#[doc(hidden)]
#[derive(Clone, Copy, Debug)]
pub struct OptionalFields {
    /// The number of fields that remain, up to the last optional one that is set.
    remaining: usize,
    /// Whether any optional field is set.
    pub is_any_set: bool,
    /// Whether the current field or a later one is an optional field that is set.
    pub is_before_end: bool,
}

impl OptionalFields {
    /// `is_set` has an item for each field, which is true for optional fields that differ from their default.
    #[inline]
    pub fn new<const FIELD_COUNT: usize>(is_set: [bool; FIELD_COUNT]) -> Self {
        let mut remaining = FIELD_COUNT;
        while remaining > 0 && !is_set[remaining - 1] {
            remaining -= 1;
        }
        Self { remaining, is_any_set: remaining > 0, is_before_end: false }
    }

    /// Advances to the next field.
    #[inline]
    pub fn next_field(&mut self) -> Self {
        self.is_before_end = self.remaining > 0;
        self.remaining = self.remaining.saturating_sub(1);
        *self
    }
}

/// Appends the value of a JSON member whose name was already printed. A key is also appended as a string if `form` says
/// so.
pub fn print_field<'a, T: crate::Field<'a>>(name: &str, field: &T, form: KeyForm, out: &mut String) {
    let start = out.len();
    field.print_keys(form, out);
    if form == KeyForm::NumbersAndTexts && is_key_name(name) && key_text::is_numeric(&out[start..]) {
        key_text::put_texts(name, start, out);
    }
}

/// Declares a struct that implements [`Value`](crate::value::Value). Rows of the engine's tables use it as well, so
/// that the log, the tables and queries share one encoding.
#[macro_export]
macro_rules! record_value {
    ($(#[$doc:meta])* $name:ident {
        $($(#[$field_doc:meta])* $mark:ident $field:ident: $type:ty = $default:expr, $json:literal;)+
    }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq)]
        pub struct $name<'a> { $($(#[$field_doc])* pub $field: $type),+ }

        impl<'a> Default for $name<'a> {
            fn default() -> Self {
                Self { $($field: $default),+ }
            }
        }

        impl<'a> $crate::value::Value<'a> for $name<'a> {
            const SHAPE: $crate::Shape = $crate::Shape::Object(&[$(($json, $crate::record_value!(@shape $mark $type))),+]);

            fn put<O: $crate::Out>(&self, out: &mut O) {
                let mut optional = $crate::value::OptionalFields::new([$($crate::record_value!(@set $mark self $field)),+]);
                $(if $crate::record_value!(@put $mark optional) {
                    $crate::Field::put(&self.$field, out);
                })+
            }

            fn take(bytes: &'a [u8]) -> Result<Self, $crate::Malformed> {
                let mut input = $crate::Input::new(bytes);
                Ok(Self { $($field: $crate::value::take_or::<$type>(&mut input, $default)?),+ })
            }

            fn print(&self, out: &mut String) {
                $crate::value::Value::print_keys(self, $crate::KeyForm::Numbers, out);
            }

            fn print_keys(&self, form: $crate::KeyForm, out: &mut String) {
                let start = out.len();
                $($crate::record_value!(@print $mark self $field $json form out);)+
                if out.len() == start { out.push('{'); }
                out.replace_range(start..=start, "{");
                out.push('}');
            }

            fn put_json(json: &$crate::serde_json::Value, out: &mut Vec<u8>) -> Result<(), $crate::InvalidValue> {
                let object = json.as_object().ok_or_else(|| $crate::InvalidValue("the value should be an object".to_owned()))?;
                let mut optional = $crate::value::OptionalFields::new([$($crate::record_value!(@named $mark object $json)),+]);
                $(if $crate::record_value!(@put $mark optional) {
                    match object.get($json) {
                        None | Some($crate::serde_json::Value::Null) => {
                            let default: $type = $default;
                            $crate::Field::put(&default, out);
                        }
                        Some(json) => if !<$type as $crate::Field<'a>>::put_json(json, out) {
                            let expected = <$type as $crate::Field<'a>>::EXPECTED;
                            return Err($crate::InvalidValue(format!("'{}' should be {expected}", $json)));
                        },
                    }
                })+
                Ok(())
            }
        }
    };
    (@print shown $self:ident $field:ident $json:literal $form:ident $out:ident) => {
        $out.push_str(concat!(",\"", $json, "\":"));
        $crate::value::print_field($json, &$self.$field, $form, $out);
    };
    (@print hidden $self:ident $field:ident $json:literal $form:ident $out:ident) => { let _ = $form; };
    (@print hidden_0_4 $self:ident $field:ident $json:literal $form:ident $out:ident) => {};
    (@print hidden_0_5 $self:ident $field:ident $json:literal $form:ident $out:ident) => {};
    (@print $mark:ident $self:ident $field:ident $json:literal $form:ident $out:ident) => {
        if $self.$field != Self::default().$field {
            $crate::record_value!(@print shown $self $field $json $form $out);
        }
    };
    (@shape hidden $type:ty) => { $crate::Shape::Hidden };
    (@shape hidden_0_4 $type:ty) => { $crate::Shape::Hidden };
    (@shape hidden_0_5 $type:ty) => { $crate::Shape::Hidden };
    (@shape $mark:ident $type:ty) => { <$type as $crate::Field<'a>>::SHAPE };
    (@set since_0_2 $self:ident $field:ident) => { $self.$field != Self::default().$field };
    (@set since_0_3 $self:ident $field:ident) => { $crate::record_value!(@set since_0_2 $self $field) };
    (@set since_0_4 $self:ident $field:ident) => { $crate::record_value!(@set since_0_2 $self $field) };
    (@set hidden_0_4 $self:ident $field:ident) => { $crate::record_value!(@set since_0_2 $self $field) };
    (@set hidden_0_5 $self:ident $field:ident) => { $crate::record_value!(@set since_0_2 $self $field) };
    (@set $mark:ident $self:ident $field:ident) => { false };
    (@named since_0_2 $object:ident $json:literal) => { $object.get($json).is_some_and(|json| !json.is_null()) };
    (@named since_0_3 $object:ident $json:literal) => { $crate::record_value!(@named since_0_2 $object $json) };
    (@named since_0_4 $object:ident $json:literal) => { $crate::record_value!(@named since_0_2 $object $json) };
    (@named hidden_0_4 $object:ident $json:literal) => { $crate::record_value!(@named since_0_2 $object $json) };
    (@named hidden_0_5 $object:ident $json:literal) => { $crate::record_value!(@named since_0_2 $object $json) };
    (@named $mark:ident $object:ident $json:literal) => { false };
    (@put since_0_2 $optional:ident) => { $optional.next_field().is_any_set };
    (@put since_0_3 $optional:ident) => { $optional.next_field().is_before_end };
    (@put since_0_4 $optional:ident) => { $crate::record_value!(@put since_0_3 $optional) };
    (@put hidden_0_4 $optional:ident) => { $crate::record_value!(@put since_0_3 $optional) };
    (@put hidden_0_5 $optional:ident) => { $crate::record_value!(@put since_0_3 $optional) };
    (@put $mark:ident $optional:ident) => {{ $optional.next_field(); true }};
}
pub use record_value;

/// Implements `Field` for a value, so that it can be an item of a list in another value.
macro_rules! nested_value {
    ($name:ident) => {
        impl<'a> crate::Field<'a> for $name<'a> {
            const EXPECTED: &'static str = "an object";
            const SHAPE: crate::Shape = <Self as crate::value::Value<'a>>::SHAPE;
            fn put<O: crate::Out>(&self, out: &mut O) {
                // The length is written after the value.
                let start = out.position();
                out.put(&[0; 4]);
                crate::value::Value::put(self, out);
                let length = (out.position().saturating_sub(start + 4)) as u32;
                out.patch(start, &length.to_le_bytes());
            }
            fn take(input: &mut crate::Input<'a>) -> Result<Self, crate::Malformed> {
                let length = input.take(4)?.try_into().expect("four bytes were taken");
                let bytes = input.take(u32::from_le_bytes(length) as usize)?;
                <Self as crate::value::Value>::take(bytes)
            }
            fn print(&self, out: &mut String) {
                crate::value::Value::print(self, out);
            }
            fn print_keys(&self, form: crate::KeyForm, out: &mut String) {
                crate::value::Value::print_keys(self, form, out);
            }
            fn put_json(json: &serde_json::Value, out: &mut Vec<u8>) -> bool {
                let start = out.len();
                out.extend_from_slice(&[0; 4]);
                let done = <Self as crate::value::Value>::put_json(json, out).is_ok();
                let length = (out.len() - start - 4) as u32;
                out[start..start + 4].copy_from_slice(&length.to_le_bytes());
                done
            }
        }
    };
}
pub(crate) use nested_value;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Document, ListBuffer};

    fn check<'a, V: Value<'a> + PartialEq + std::fmt::Debug>(value: V, bytes: &'a mut Vec<u8>) {
        value.put(bytes);
        let bytes = &*bytes;
        assert_eq!(V::take(bytes).unwrap(), value);
        let mut json = String::new();
        value.print(&mut json);
        let parsed: serde_json::Value =
            serde_json::from_str(&json).unwrap_or_else(|error| panic!("{json}: {error}"));
        let mut again = Vec::new();
        V::put_json(&parsed, &mut again).unwrap();
        assert_eq!(&again, bytes, "{json}");
        for length in 0..bytes.len() {
            let _ = V::take(&bytes[..length]);
        }
    }

    #[test]
    fn newest_fields_are_encoded_up_to_the_last_one_that_is_set() {
        record_value! {
            Sample {
                shown name: &'a str = "", "name";
                since_0_2 tag: &'a str = "", "tag";
                since_0_3 first: &'a str = "", "first";
                since_0_3 second: &'a str = "", "second";
            }
        }
        let plain = Sample { name: "n", ..Sample::default() };
        for (value, expected) in [
            (plain, &b"\x01n"[..]),
            (Sample { tag: "t", ..plain }, b"\x01n\x01t"),
            (Sample { first: "f", ..plain }, b"\x01n\x00\x01f"),
            (Sample { second: "s", ..plain }, b"\x01n\x00\x00\x01s"),
        ] {
            assert_eq!(crate::frame::encoded(&value), expected);
            check(value, &mut Vec::new());
        }
    }

    #[test]
    fn decoded_values_equal_the_encoded_ones() {
        let job = JobValue {
            job_type: "bench",
            retries: 3,
            variables: Document(&[0x81, 0xa1, b'a', 1]),
            ..JobValue::default()
        };
        check(job, &mut Vec::new());
        check(ProcessInstanceValue { element_id: "task", version: 2, ..Default::default() }, &mut Vec::new());
        let mut inputs = ListBuffer::default();
        inputs.push(&EvaluatedInputValue { input_id: "i", ..Default::default() });
        let mut decisions = ListBuffer::default();
        decisions.push(&EvaluatedDecisionValue {
            decision_output: crate::PackedValue(&[0x92, 1, 0xc3]),
            evaluated_inputs: inputs.as_list(),
            ..Default::default()
        });
        check(
            DecisionEvaluationValue { evaluated_decisions: decisions.as_list(), ..Default::default() },
            &mut Vec::new(),
        );
        let mut metadata = ListBuffer::default();
        metadata.push(&DecisionValue { decision_id: "d", version: 3, ..Default::default() });
        check(
            DeploymentValue { decisions_metadata: metadata.as_list(), ..Default::default() },
            &mut Vec::new(),
        );
        let mut jobs = ListBuffer::default();
        let mut keys = ListBuffer::default();
        jobs.push(&job);
        jobs.push(&job);
        keys.push(&5i64);
        check(
            JobBatchValue { jobs: jobs.as_list(), job_keys: keys.as_list(), ..Default::default() },
            &mut Vec::new(),
        );
        check(IncidentValue { error_message: "a \"quoted\" one", ..Default::default() }, &mut Vec::new());
        check(
            VariableValue { name: "x", value: crate::PackedValue(&[0x93, 1, 2, 3]), ..Default::default() },
            &mut Vec::new(),
        );
    }

    #[test]
    fn the_error_for_invalid_json_names_the_field() {
        let json = serde_json::json!({"retries": "three"});
        let error = JobValue::put_json(&json, &mut Vec::new()).unwrap_err().to_string();
        assert_eq!(error, "'retries' should be a 32-bit integer");
    }
}
