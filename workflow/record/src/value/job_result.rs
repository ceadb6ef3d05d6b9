//! The result that a worker gives when it completes the job of a task listener or an ad-hoc sub-process.

use super::{Value, nested_value, record_value};
use crate::{Document, Field, Input, JobResultType, List, Malformed, Out};

record_value! {
    /// What a worker decided, in addition to the variables of a completion.
    JobResultValue {
        /// Which of the other fields apply.
        shown result_type: JobResultType = JobResultType::UserTask, "type";
        /// Whether a task listener denies the event.
        shown denied: bool = false, "denied";
        /// Why it denies the event.
        shown denied_reason: &'a str = "", "deniedReason";
        /// The JSON names of the fields of `corrections` that apply.
        shown corrected_attributes: List<'a, &'a str> = List::EMPTY, "correctedAttributes";
        /// The new attributes of the user task.
        shown corrections: JobResultCorrections<'a> = JobResultCorrections::default(), "corrections";
        /// The elements to activate in an ad-hoc sub-process.
        shown activate_elements: List<'a, JobResultActivateElement<'a>> = List::EMPTY, "activateElements";
        /// Whether the ad-hoc sub-process should complete.
        shown is_completion_condition_fulfilled: bool = false, "isCompletionConditionFulfilled";
        /// Whether the active elements of the ad-hoc sub-process should be terminated.
        shown is_cancel_remaining_instances: bool = false, "isCancelRemainingInstances";
    }
}
record_value! {
    /// The attributes of a user task that a task listener can correct. An empty value clears the attribute.
    JobResultCorrections {
        /// The assignee.
        shown assignee: &'a str = "", "assignee";
        /// The due date, ISO 8601.
        shown due_date: &'a str = "", "dueDate";
        /// The follow-up date, ISO 8601.
        shown follow_up_date: &'a str = "", "followUpDate";
        /// The candidate groups.
        shown candidate_groups: List<'a, &'a str> = List::EMPTY, "candidateGroupsList";
        /// The candidate users.
        shown candidate_users: List<'a, &'a str> = List::EMPTY, "candidateUsersList";
        /// The priority, 0 to 100.
        shown priority: i32 = -1, "priority";
    }
}
nested_value!(JobResultCorrections);
record_value! {
    /// An element to activate in an ad-hoc sub-process.
    JobResultActivateElement {
        /// BPMN id of the element.
        shown element_id: &'a str = "", "elementId";
        /// The local variables of this activation.
        shown variables: Document<'a> = Document::EMPTY, "variables";
    }
}
nested_value!(JobResultActivateElement);

impl JobResultValue<'_> {
    /// Whether it sets a field that is meant for a user task.
    pub fn affects_user_task(&self) -> bool {
        self.denied || !self.denied_reason.is_empty() || !self.corrected_attributes.is_empty()
    }

    /// Whether it sets a field that is meant for an ad-hoc sub-process.
    pub fn affects_ad_hoc_sub_process(&self) -> bool {
        !self.activate_elements.is_empty()
            || self.is_completion_condition_fulfilled
            || self.is_cancel_remaining_instances
    }
}

/// An encoded [`JobResultValue`]. Few jobs have a result, so it is decoded on demand to keep the job value small.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EncodedJobResult<'a>(&'a [u8]);

impl<'a> EncodedJobResult<'a> {
    /// No result. It decodes to the default, which has no effect.
    pub const NONE: Self = Self(&[]);

    /// Encodes a result, replacing the contents of `buffer`.
    pub fn new(result: &JobResultValue<'_>, buffer: &'a mut Vec<u8>) -> Self {
        buffer.clear();
        result.put(buffer);
        Self(buffer)
    }

    /// Whether there is no result.
    pub fn is_none(self) -> bool {
        self.0.is_empty()
    }

    /// Decodes the result.
    pub fn decode(self) -> JobResultValue<'a> {
        JobResultValue::take(self.0).expect("the result was validated when it was read")
    }
}

impl<'a> Field<'a> for EncodedJobResult<'a> {
    const EXPECTED: &'static str = "a job result";
    const SHAPE: crate::Shape = <JobResultValue<'a> as crate::value::Value<'a>>::SHAPE;

    fn put<O: Out>(&self, out: &mut O) {
        out.put_bytes(self.0);
    }

    fn take(input: &mut Input<'a>) -> Result<Self, Malformed> {
        let bytes = input.take_bytes()?;
        JobResultValue::take(bytes).map(|_| Self(bytes))
    }

    fn print(&self, out: &mut String) {
        self.decode().print(out);
    }

    fn put_json(json: &serde_json::Value, out: &mut Vec<u8>) -> bool {
        let mut bytes = Vec::new();
        JobResultValue::put_json(json, &mut bytes).map(|()| out.put_bytes(&bytes)).is_ok()
    }
}
