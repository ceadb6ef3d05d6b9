//! JOB_POLICY SET, REMOVE, RENEW and CONFIGURE.
//!
//! Partition 1 stores each policy in the metadata store. After a change, it distributes the complete list to the partitions of
//! the topic, and the client gets its response when all of them enforce it. A list has the key of its change, so a command that
//! arrives late or twice never replaces a newer list.

use tidemill_base::ids::PartitionId;
use tidemill_record::frame::encoded;
use tidemill_record::value::{JOB_POLICY_ENTRIES, JobPolicy, JobPolicyValue, JobSetting, Value};
use tidemill_record::{Intent, JobPolicyIntent, ListBuffer, RejectionType, ValueType, serde_json};

use super::cluster_change::catalog_error;
use super::{Processor, decode, metadata};
use crate::behavior::distribute;
use crate::context::{Context, Outcome, Rejected};
use crate::growth::coordinator::ranges_of;
use crate::job_limits::settings::{self, Settings};
use crate::job_limits::wake_workers;
use crate::limits::{
    JOB_POLICIES_BYTES_MAX, JOB_POLICIES_MAX, JOB_POLICY_TYPE_BYTES_MAX, SETTING_DISTRIBUTIONS_MAX,
    TOPIC_JOB_POLICIES_BYTES_MAX,
};
use crate::state::{Counter, LimitRow, State};
use crate::table::text_hash_wide;

const VALUE_TYPE: ValueType = ValueType::JobPolicy;
/// The approximate size of the name, the limit ids and the row of an entry.
const ENTRY_OVERHEAD_BYTES: usize = 128;

/// The processor for an intent.
pub fn processor(intent: Intent) -> Option<Processor> {
    match JobPolicyIntent::from_intent(intent)? {
        JobPolicyIntent::Set | JobPolicyIntent::Remove => Some(change),
        JobPolicyIntent::Renew => Some(renew),
        JobPolicyIntent::Configure => Some(configure),
        JobPolicyIntent::Updated | JobPolicyIntent::Configured => None,
    }
}

/// A policy as the metadata store has it.
#[derive(Clone, Default)]
struct StoredPolicy {
    first_partition: i32,
    job_type: String,
    settings: Vec<(String, String)>,
    /// The ids of the limits for the type and for each key; 0 for none.
    limit_ids: [i64; 2],
}

impl StoredPolicy {
    fn parse(name: &str, content: &str) -> Option<Self> {
        let (first_partition, _) = name.strip_prefix(JOB_POLICY_ENTRIES)?.split_once('/')?;
        let (job_type, settings, limit_ids) = serde_json::from_str(content).ok()?;
        Some(Self { first_partition: first_partition.parse().ok()?, job_type, settings, limit_ids })
    }

    fn settings(&self) -> Settings<'_> {
        self.settings.iter().map(|(name, text)| (name.as_str(), text.as_str())).collect()
    }

    /// The size that counts towards the limits. A pause is free, so that it is always possible for an existing policy.
    fn byte_count(&self) -> usize {
        let settings = self.settings.iter().filter(|(name, _)| name != "paused");
        let json = serde_json::to_string(&(&self.job_type, settings.collect::<Vec<_>>()));
        ENTRY_OVERHEAD_BYTES + json.expect("texts are JSON").len()
    }

    fn setting_list(&self) -> ListBuffer {
        let mut list = ListBuffer::default();
        list.extend(self.settings.iter().map(|(name, value)| JobSetting { name, value }));
        list
    }

    /// Writes the metadata entry. A policy without settings has none. Its name is printed, so it does not reveal the job type.
    fn store(&self, context: &mut Context<'_, '_, '_>) -> Result<(), &'static str> {
        let content = serde_json::to_string(&(&self.job_type, &self.settings, self.limit_ids))
            .expect("texts and numbers are JSON");
        let name =
            format!("{JOB_POLICY_ENTRIES}{}/{:032x}", self.first_partition, text_hash_wide(&self.job_type));
        metadata::replace(context, &name, if self.settings.is_empty() { "" } else { &content })
    }

    fn push_to(&self, list: &mut ListBuffer) {
        let (settings, mut limits) = (self.settings(), ListBuffer::default());
        let rows = settings::validate(&settings).expect("only valid policies are stored");
        for (limit, id) in rows.into_iter().zip(self.limit_ids).filter_map(|(limit, id)| Some((limit?, id))) {
            limits.push(&&encoded(&LimitRow { id, job_type: text_hash_wide(&self.job_type), ..limit })[..]);
        }
        list.push(&JobPolicy {
            is_paused: settings.contains_key("paused"),
            limit_id: self.limit_ids[0],
            key_limit_id: self.limit_ids[1],
            job_type: &self.job_type,
            settings: self.setting_list().as_list(),
            limits: limits.as_list(),
        });
    }
}

/// The policies of one topic, or of all topics.
fn stored(state: &State, first_partition: Option<i32>) -> Vec<StoredPolicy> {
    let prefix = first_partition
        .map_or(JOB_POLICY_ENTRIES.to_owned(), |first| format!("{JOB_POLICY_ENTRIES}{first}/"));
    let entries = state.metadata_entries().filter(|entry| entry.name.starts_with(&prefix));
    entries.filter_map(|entry| StoredPolicy::parse(entry.name, entry.content)).collect()
}

/// Processes SET and REMOVE.
fn change(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let command: JobPolicyValue<'_> = decode(context, body)?;
    if let Some((rejection, reason)) = catalog_error(context) {
        return context.reject(rejection, &reason, &[]);
    }
    let JobPolicyValue { first_partition, job_type, .. } = command;
    let policy = match changed(context, &command) {
        Ok(policy) => policy,
        Err((rejection, but)) => {
            let details = format!("Expected to change the policy of job type '{job_type:.100}', but {but}");
            return context.reject_with_details(
                (rejection, "Expected to change a job policy, but could not"),
                &details,
                &[],
            );
        }
    };
    policy.store(context).map_err(|but| {
        Rejected::RollBack(RejectionType::InvalidState, format!("Expected to change a job policy, but {but}"))
    })?;
    let (key, settings) = (context.next_key(), policy.setting_list());
    let updated = JobPolicyValue {
        first_partition,
        job_type,
        settings: settings.as_list(),
        ..JobPolicyValue::default()
    };
    let written = context.event(key, VALUE_TYPE, JobPolicyIntent::Updated, &updated);
    let key = distribute_list(context, first_partition);
    context.await_distribution(key, written);
    Ok(())
}

/// The policy after the current command.
fn changed(
    context: &mut Context<'_, '_, '_>,
    command: &JobPolicyValue<'_>,
) -> Result<StoredPolicy, (RejectionType, String)> {
    let JobPolicyValue { first_partition, job_type, .. } = *command;
    let invalid = |but: String| (RejectionType::InvalidArgument, but);
    if job_type.trim().is_empty() || job_type.len() > JOB_POLICY_TYPE_BYTES_MAX {
        return Err(invalid(format!("a job type must have 1 to {JOB_POLICY_TYPE_BYTES_MAX} bytes")));
    }
    if ranges_of(context, first_partition).first().is_none_or(|range| range.start as i32 != first_partition) {
        return Err((RejectionType::NotFound, "the topic does not exist".to_owned()));
    }
    if context.state.distributions.len() >= SETTING_DISTRIBUTIONS_MAX {
        let but = format!("{SETTING_DISTRIBUTIONS_MAX} earlier commands have not reached all partitions yet");
        return Err((RejectionType::InvalidState, but));
    }
    let all = stored(context.state, Some(first_partition));
    let old = all.iter().find(|policy| policy.job_type == job_type);
    let old_settings = old.map(StoredPolicy::settings).unwrap_or_default();
    let is_removal = context.header.intent == JobPolicyIntent::Remove.into();
    let mut new = old_settings.clone();
    new.retain(|name, _| !is_removal && (!command.replaces || *name == "paused"));
    for JobSetting { name, value } in command.settings.iter() {
        if settings::names().all(|known| known != name) {
            let names = settings::names().collect::<Vec<_>>().join(", ");
            return Err(invalid(format!("'{name:.100}' is not a setting; the settings are {names}")));
        }
        match (name, value.trim()) {
            (_, "") | ("paused", "false") => new.remove(name),
            (_, value) => new.insert(name, value),
        };
    }
    if old.is_none() && new.is_empty() {
        return Err((RejectionType::NotFound, "it has no policy".to_owned()));
    }
    if old.is_none() && all.len() >= JOB_POLICIES_MAX {
        return Err((
            RejectionType::InvalidState,
            format!("the topic already has the maximum of {JOB_POLICIES_MAX} policies"),
        ));
    }
    let (limits, old_limits) =
        (settings::validate(&new).map_err(invalid)?, settings::validate(&old_settings).unwrap_or_default());
    let is_same =
        [limits[0] == old_limits[0], limits[1] == old_limits[1] && new.get("key") == old_settings.get("key")];
    let limit_ids = [0, 1].map(|index| match old {
        _ if limits[index].is_none() => 0,
        Some(old) if is_same[index] => old.limit_ids[index],
        _ => context.next_key(),
    });
    let settings = new.into_iter().map(|(name, text)| (name.to_owned(), text.to_owned())).collect();
    let policy = StoredPolicy { first_partition, job_type: job_type.to_owned(), settings, limit_ids };
    let growth = policy.byte_count().saturating_sub(old.map_or(0, StoredPolicy::byte_count));
    let scopes = [
        ("topic", all, TOPIC_JOB_POLICIES_BYTES_MAX),
        ("cluster", stored(context.state, None), JOB_POLICIES_BYTES_MAX),
    ];
    for (scope, policies, bytes_max) in scopes {
        if growth > 0 && policies.iter().map(StoredPolicy::byte_count).sum::<usize>() + growth > bytes_max {
            let but = format!("the policies of the {scope} would exceed {bytes_max} bytes");
            return Err((RejectionType::InvalidState, but));
        }
    }
    Ok(policy)
}

/// The encoded value of a CONFIGURE command with the policies of a topic, and its key.
fn list_of(context: &mut Context<'_, '_, '_>, first_partition: i32) -> (i64, Vec<u8>) {
    let (change_key, mut policies) = (context.next_key(), ListBuffer::default());
    stored(context.state, Some(first_partition)).iter().for_each(|policy| policy.push_to(&mut policies));
    let list = JobPolicyValue {
        first_partition,
        change_key,
        policies: policies.as_list(),
        ..JobPolicyValue::default()
    };
    (change_key, encoded(&list))
}

/// The encoded list for the partitions that are added to a topic, unless it has no policies.
pub fn list_for_growth(context: &mut Context<'_, '_, '_>, first_partition: i32) -> Option<Vec<u8>> {
    (!stored(context.state, Some(first_partition)).is_empty()).then(|| list_of(context, first_partition).1)
}

fn distribute_list(context: &mut Context<'_, '_, '_>, first_partition: i32) -> i64 {
    let (key, list) = list_of(context, first_partition);
    let (partitions, list) =
        (ranges_of(context, first_partition), JobPolicyValue::take(&list).expect("it was just encoded"));
    let kind = (VALUE_TYPE, JobPolicyIntent::Configure.into());
    distribute::send_until_acknowledged(context, key, partitions.into_iter().flatten(), kind, &list);
    key
}

/// Processes CONFIGURE.
fn configure(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let list: JobPolicyValue<'_> = decode(context, body)?;
    distribute::acknowledge(context, context.header.key);
    if store_list(context, &list) {
        return Ok(());
    }
    let reason = "Expected to replace the job policies, but the partition has these or newer ones";
    context.reject(RejectionType::AlreadyExists, reason, &[])
}

/// Replaces the policies of this partition. Returns false if the list is outdated.
pub fn store_list(context: &mut Context<'_, '_, '_>, list: &JobPolicyValue<'_>) -> bool {
    if list.change_key <= context.state.counter(Counter::JobPolicies) {
        return false;
    }
    let before: Vec<String> =
        context.state.all_job_policies().map(|policy| policy.job_type.to_owned()).collect();
    context.event(context.header.key, VALUE_TYPE, JobPolicyIntent::Configured, list);
    before.iter().for_each(|job_type| wake_workers(context, job_type));
    true
}

/// Starts the accounting of all limits again, because a purge or a recovery has removed some of this partition's records.
pub fn restart_limits(context: &mut Context<'_, '_, '_>) {
    if context.config.partition_id == PartitionId::CATALOG {
        // Its unacknowledged lists for other topics may be lost too.
        renew_limits(context, None);
    } else if !context.state.job_policies.is_empty() {
        let command = JobPolicyValue {
            first_partition: i32::from(context.config.first_partition),
            ..JobPolicyValue::default()
        };
        distribute::to_partition(
            context,
            PartitionId::CATALOG.into(),
            (VALUE_TYPE, JobPolicyIntent::Renew.into()),
            &command,
        );
    }
}

/// Processes RENEW.
fn renew(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let JobPolicyValue { first_partition, .. } = decode(context, body)?;
    distribute::acknowledge(context, context.header.key);
    if !renew_limits(context, Some(first_partition)) {
        return context.reject(
            RejectionType::NotFound,
            "Expected to renew job limits, but the topic has no policies",
            &[],
        );
    }
    Ok(())
}

/// Gives new ids to the limits of one topic, or of all topics. Returns false if there are no policies.
fn renew_limits(context: &mut Context<'_, '_, '_>, first_partition: Option<i32>) -> bool {
    let mut topics = std::collections::BTreeSet::new();
    for mut policy in stored(context.state, first_partition) {
        policy.limit_ids = policy.limit_ids.map(|id| if id == 0 { 0 } else { context.next_key() });
        policy.store(context).expect("all keys of partition 1 have the same length");
        topics.insert(policy.first_partition);
    }
    topics.iter().for_each(|first_partition| _ = distribute_list(context, *first_partition));
    !topics.is_empty()
}

/// Removes the policies of a topic that is being deleted.
pub(super) fn remove_all(context: &mut Context<'_, '_, '_>, first_partition: i32) {
    for policy in stored(context.state, Some(first_partition)) {
        StoredPolicy { settings: Vec::new(), ..policy }
            .store(context)
            .expect("an entry can always be deleted");
    }
}
