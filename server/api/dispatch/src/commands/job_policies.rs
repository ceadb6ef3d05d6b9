//! The command that changes a job policy.

use tidemill_core::ids::PartitionId;
use tidemill_record::value::{JobPolicyValue, JobSetting};
use tidemill_record::{JobPolicyIntent, ValueType};

use super::{Command, Header, Scratch, check_name, put_value};
use crate::ApiError;
use crate::route::Route;

/// Settings are names and texts. An empty text removes a setting.
#[derive(Debug)]
pub enum PolicyChange {
    /// Changes these settings, and keeps the others.
    Update(Vec<(String, String)>),
    /// Removes all other settings, except for a pause.
    Replace(Vec<(String, String)>),
    Remove,
}

/// The caller must have access to the topic that starts at `first_partition`.
#[derive(Debug)]
pub struct ChangeJobPolicy {
    pub first_partition: PartitionId,
    pub job_type: String,
    pub change: PolicyChange,
}

impl Command for ChangeJobPolicy {
    fn encode(&self, scratch: &mut Scratch) -> Result<Header, ApiError> {
        check_name("type", &self.job_type)?;
        let (intent, settings) = match &self.change {
            PolicyChange::Update(settings) | PolicyChange::Replace(settings) => {
                (JobPolicyIntent::Set, &settings[..])
            }
            PolicyChange::Remove => (JobPolicyIntent::Remove, &[][..]),
        };
        scratch.list.extend(settings.iter().map(|(name, value)| JobSetting { name, value }));
        let value = JobPolicyValue {
            first_partition: self.first_partition.into(),
            job_type: &self.job_type,
            settings: scratch.list.as_list(),
            replaces: matches!(self.change, PolicyChange::Replace(_)),
            ..JobPolicyValue::default()
        };
        put_value(&value, &mut scratch.value);
        Ok(Header::without_key(ValueType::JobPolicy, intent, Route::Catalog))
    }
}
