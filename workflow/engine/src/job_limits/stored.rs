//! The policies and the named limits in the metadata store of partition 1.

use tidemill_record::frame::encoded;
use tidemill_record::value::{JOB_POLICY_ENTRIES, JobPolicy, JobSetting};
use tidemill_record::{ListBuffer, serde_json};

use super::lenders;
use super::settings::{self, Settings};
use crate::context::Context;
use crate::processor::metadata;
use crate::state::{LimitRow, State};
use crate::table::text_hash_wide;

/// The approximate size of the name, the limit ids and the row of an entry.
const ENTRY_OVERHEAD_BYTES: usize = 128;

/// A policy or a named limit as the metadata store has it.
#[derive(Clone, Default)]
pub struct StoredPolicy {
    /// The first partition of its topic, or `NAMED_LIMITS`.
    pub first_partition: i32,
    /// The job type, or the name of the limit.
    pub job_type: String,
    /// The names and texts of the settings.
    pub settings: Vec<(String, String)>,
    /// The ids of the limits for the type and for each key; 0 for none.
    pub limit_ids: [i64; 2],
}

impl StoredPolicy {
    fn parse(name: &str, content: &str) -> Option<Self> {
        let (first_partition, _) = name.strip_prefix(JOB_POLICY_ENTRIES)?.split_once('/')?;
        let (job_type, settings, limit_ids) = serde_json::from_str(content).ok()?;
        Some(Self { first_partition: first_partition.parse().ok()?, job_type, settings, limit_ids })
    }

    /// The settings by name.
    pub fn settings(&self) -> Settings<'_> {
        self.settings.iter().map(|(name, text)| (name.as_str(), text.as_str())).collect()
    }

    /// The size that counts towards the limits. A pause is free, so that it is always possible for an existing policy.
    pub fn byte_count(&self) -> usize {
        let settings = self.settings.iter().filter(|(name, _)| name != "paused");
        let json = serde_json::to_string(&(&self.job_type, settings.collect::<Vec<_>>()));
        ENTRY_OVERHEAD_BYTES + json.expect("texts are JSON").len()
    }

    /// The settings for a record.
    pub fn setting_list(&self) -> ListBuffer {
        let mut list = ListBuffer::default();
        list.extend(self.settings.iter().map(|(name, value)| JobSetting { name, value }));
        list
    }

    /// Writes the metadata entry. A policy without settings has none. Its name is printed, so it does not reveal the job type.
    pub fn store(&self, context: &mut Context<'_, '_, '_>) -> Result<(), &'static str> {
        let content = serde_json::to_string(&(&self.job_type, &self.settings, self.limit_ids))
            .expect("texts and numbers are JSON");
        let name =
            format!("{JOB_POLICY_ENTRIES}{}/{:032x}", self.first_partition, text_hash_wide(&self.job_type));
        metadata::replace(context, &name, if self.settings.is_empty() { "" } else { &content })
    }

    /// Adds the policy to the list for its partitions.
    pub fn push_to(&self, state: &State, list: &mut ListBuffer) {
        let (settings, mut limits) = (self.settings(), ListBuffer::default());
        let scheduled = lenders::limit_row(state, self.limit_ids[0].max(self.limit_ids[1]));
        let rows = settings::validate(&settings).expect("only valid policies are stored");
        for (limit, id) in rows.into_iter().zip(self.limit_ids).filter(|(_, id)| *id != 0) {
            let limit = scheduled.or(limit).expect("a limit with an id has settings");
            limits.push(&&encoded(&LimitRow { id, job_type: text_hash_wide(&self.job_type), ..limit })[..]);
        }
        list.push(&JobPolicy {
            is_paused: settings.contains_key("paused"),
            limit_id: self.limit_ids[0],
            key_limit_id: self.limit_ids[1],
            job_type: &self.job_type,
            settings: self.setting_list().as_list(),
            limits: limits.as_list(),
            epoch: scheduled.map_or(0, |limit| limit.epoch),
        });
    }
}

/// Whether one of these metadata entries is a named limit with hosts.
pub fn has_host_limits<'a>(entries: impl Iterator<Item = (&'a str, &'a str)>) -> bool {
    let mut policies = entries.filter_map(|(name, content)| StoredPolicy::parse(name, content));
    policies.any(|policy| policy.settings().contains_key(settings::HOSTS))
}

/// The policies of one topic, or of all topics.
pub fn stored(state: &State, first_partition: Option<i32>) -> Vec<StoredPolicy> {
    let prefix = first_partition
        .map_or(JOB_POLICY_ENTRIES.to_owned(), |first| format!("{JOB_POLICY_ENTRIES}{first}/"));
    let entries = state.metadata_entries().filter(|entry| entry.name.starts_with(&prefix));
    entries.filter_map(|entry| StoredPolicy::parse(entry.name, entry.content)).collect()
}
