//! JOB_POLICY SET, REMOVE, RENEW and CONFIGURE.
//!
//! Partition 1 stores each policy and each named limit in the metadata store. After a change, it distributes the complete list
//! to the partitions of each affected topic. A list has the key of its change, so a command that arrives late or twice never
//! replaces a newer list.

use std::collections::BTreeSet;

use tidemill_base::ids::PartitionId;
use tidemill_record::frame::encoded;
use tidemill_record::value::{JobPolicyValue, JobSetting, NAMED_LIMITS, Value};
use tidemill_record::{Intent, JobPolicyIntent, ListBuffer, RejectionType, ValueType};

use super::cluster_change::catalog_error;
use super::{Processor, decode};
use crate::behavior::distribute;
use crate::context::{Context, Outcome, Rejected, Rejection};
use crate::growth::coordinator::ranges_of;
use crate::job_limits::lenders::{self, Plan};
use crate::job_limits::migration::has_earlier_limits;
use crate::job_limits::settings::{self, HOST_CONCURRENCY, LIMIT, Settings};
use crate::job_limits::stored::{StoredPolicy, stored};
use crate::job_limits::wake_workers;
use crate::limits::{
    JOB_POLICIES_BYTES_MAX, JOB_POLICIES_MAX, JOB_POLICY_TYPE_BYTES_MAX, LIMITED_HOSTS_MAX,
    SETTING_DISTRIBUTIONS_MAX, TOPIC_JOB_POLICIES_BYTES_MAX,
};
use crate::state::{Counter, LimitRow};

/// The type of a rejection, and its reason after "but".
type Refusal = (RejectionType, String);

const VALUE_TYPE: ValueType = ValueType::JobPolicy;

/// The processor for an intent.
pub fn processor(intent: Intent) -> Option<Processor> {
    match JobPolicyIntent::from_intent(intent)? {
        JobPolicyIntent::Set | JobPolicyIntent::Remove => Some(change),
        JobPolicyIntent::Renew => Some(renew),
        JobPolicyIntent::Configure => Some(configure),
        JobPolicyIntent::Updated | JobPolicyIntent::Configured => None,
    }
}

/// Processes SET and REMOVE.
fn change(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let command: JobPolicyValue<'_> = decode(context, body)?;
    if let Some((rejection, reason)) = catalog_error(context) {
        return context.reject(rejection, &reason, &[]);
    }
    let JobPolicyValue { first_partition, job_type, unavailable, .. } = command;
    let is_named = first_partition == NAMED_LIMITS;
    let policy = match changed(context, &command) {
        Ok(policy) => policy,
        Err((rejection, but)) => {
            let subject = if is_named { "job limit" } else { "policy of job type" };
            let details = format!("Expected to change the {subject} '{job_type:.100}', but {but}");
            let recorded = (rejection, "Expected to change a job policy, but could not");
            return context.reject_as(recorded, Rejection::new(rejection, &*details).frame(), &[]);
        }
    };
    let roll_back = |but: &str| {
        Rejected::RollBack(RejectionType::InvalidState, format!("Expected to change a job policy, but {but}"))
    };
    policy.store(context).map_err(roll_back)?;
    let all = BTreeSet::from_iter(
        stored(context.state, None).iter().map(|it| it.first_partition).chain([first_partition]),
    );
    let (mut topics, mut is_unconfirmed) = (Vec::new(), is_named);
    for topic in all.into_iter().filter(|it| *it != NAMED_LIMITS && (is_named || *it == first_partition)) {
        let ranges = ranges_of(context, topic);
        let missing = unavailable.iter().find(|id| ranges.iter().any(|range| range.contains(&(*id as u32))));
        let impact = update_lenders(context, topic, Renewal::Changed).map_err(roll_back)?;
        if let Some(id) = missing.filter(|_| impact == Impact::Stricter) {
            return Err(roll_back(&format!(
                "partition {id} is unavailable, and a new or stricter limit needs the jobs of all partitions. Nothing was changed"
            )));
        }
        if impact != Impact::None || !is_named {
            topics.push(topic);
            is_unconfirmed |= missing.is_some();
        }
    }
    let (key, settings, mut affected) = (context.next_key(), policy.setting_list(), ListBuffer::default());
    affected.extend(topics.iter().copied().filter(|_| is_unconfirmed));
    let (settings, affected) = (settings.as_list(), affected.as_list());
    let updated = JobPolicyValue {
        first_partition,
        job_type,
        settings,
        topics: affected,
        is_unconfirmed,
        ..JobPolicyValue::default()
    };
    let written = context.event(key, VALUE_TYPE, JobPolicyIntent::Updated, &updated);
    for topic in topics {
        let key = distribute_list(context, topic);
        if !is_unconfirmed {
            context.await_distribution(key, written);
        }
    }
    if is_unconfirmed {
        context.respond(written);
    }
    Ok(())
}

/// The settings after the current command.
fn changed_settings<'a>(
    context: &Context<'_, '_, '_>,
    command: &JobPolicyValue<'a>,
    old: &Settings<'a>,
) -> Result<Settings<'a>, Refusal> {
    let is_removal = context.header.intent == JobPolicyIntent::Remove.into();
    let (mut new, names) = (old.clone(), settings::names(command.first_partition == NAMED_LIMITS));
    new.retain(|name, _| !is_removal && (!command.replaces || ["paused", HOST_CONCURRENCY].contains(name)));
    for JobSetting { name, value } in command.settings.iter() {
        if name == HOST_CONCURRENCY && !command.is_from_connector && old.get(name) != Some(&value) {
            let but = format!("'{name}' is set by the connector's option --connector-host-concurrency");
            return Err((RejectionType::InvalidArgument, but));
        }
        if name != HOST_CONCURRENCY && !names.contains(&name) {
            return Err((
                RejectionType::InvalidArgument,
                format!("'{name:.100}' is not a setting; the settings are {}", names.join(", ")),
            ));
        }
        match (name, value.trim()) {
            (_, "") | ("paused", "false") => new.remove(name),
            (_, value) => new.insert(name, value),
        };
    }
    Ok(new)
}

/// Checks the references between policies, named limits and hosts.
fn check_sharing(
    context: &Context<'_, '_, '_>,
    command: &JobPolicyValue<'_>,
    new: &Settings<'_>,
) -> Result<(), Refusal> {
    let (name, is_named) = (command.job_type, command.first_partition == NAMED_LIMITS);
    let named = stored(context.state, Some(NAMED_LIMITS));
    if let Some(limit) = new.get(LIMIT).filter(|limit| named.iter().all(|it| it.job_type != **limit)) {
        return Err((RejectionType::InvalidArgument, format!("the job limit '{limit:.100}' does not exist")));
    }
    if !is_named {
        return Ok(());
    }
    let users = stored(context.state, None);
    if let Some(user) = users.iter().find(|it| new.is_empty() && it.settings().get(LIMIT) == Some(&name)) {
        return Err((
            RejectionType::InvalidState,
            format!("the policy of job type '{}' uses it and it would have no settings", user.job_type),
        ));
    }
    let own = settings::hosts(new).map_err(|but| (RejectionType::InvalidArgument, but))?;
    let mut count = own.len();
    for other in named.iter().filter(|it| it.job_type != name) {
        let hosts = settings::hosts(&other.settings()).unwrap_or_default();
        if hosts.iter().any(|host| own.contains(host)) {
            return Err((
                RejectionType::InvalidArgument,
                format!("the job limit '{}' has one of its hosts", other.job_type),
            ));
        }
        count += hosts.len();
    }
    if count > LIMITED_HOSTS_MAX {
        return Err((
            RejectionType::InvalidState,
            format!("all job limits together can have {LIMITED_HOSTS_MAX} hosts"),
        ));
    }
    Ok(())
}

/// The policy after the current command.
fn changed(context: &mut Context<'_, '_, '_>, command: &JobPolicyValue<'_>) -> Result<StoredPolicy, Refusal> {
    let JobPolicyValue { first_partition, job_type, .. } = *command;
    let (is_named, invalid) =
        (first_partition == NAMED_LIMITS, |but: String| (RejectionType::InvalidArgument, but));
    if job_type.trim().is_empty() || job_type.len() > JOB_POLICY_TYPE_BYTES_MAX {
        let subject = if is_named { "name" } else { "job type" };
        return Err(invalid(format!("a {subject} must have 1 to {JOB_POLICY_TYPE_BYTES_MAX} bytes")));
    }
    if !is_named
        && ranges_of(context, first_partition)
            .first()
            .is_none_or(|range| range.start as i32 != first_partition)
    {
        return Err((RejectionType::NotFound, "the topic does not exist".to_owned()));
    }
    if context.state.distributions.len() >= SETTING_DISTRIBUTIONS_MAX {
        let but = format!("{SETTING_DISTRIBUTIONS_MAX} earlier commands have not reached all partitions yet");
        return Err((RejectionType::InvalidState, but));
    }
    let all = stored(context.state, Some(first_partition));
    let old = all.iter().find(|policy| policy.job_type == job_type);
    let old_settings = old.map(StoredPolicy::settings).unwrap_or_default();
    let new = changed_settings(context, command, &old_settings)?;
    // A pause must not create a named limit, because a misspelled name would then pause nothing.
    if old.is_none() && new.keys().all(|name| is_named && *name == "paused") {
        return Err((
            RejectionType::NotFound,
            if is_named { "it does not exist" } else { "it has no policy" }.to_owned(),
        ));
    }
    if old.is_none() && all.len() >= JOB_POLICIES_MAX {
        let owner = if is_named { "cluster" } else { "topic" };
        return Err((
            RejectionType::InvalidState,
            format!("the {owner} already has the maximum of {JOB_POLICIES_MAX} policies"),
        ));
    }
    let limits = settings::validate(&new).map_err(invalid)?;
    check_sharing(context, command, &new)?;
    let old_limits = settings::validate(&old_settings).unwrap_or_default();
    let is_same =
        [limits[0] == old_limits[0], limits[1] == old_limits[1] && new.get("key") == old_settings.get("key")];
    let old_ids = old.map_or([0; 2], |old| old.limit_ids);
    let is_shared = new.contains_key(LIMIT) || new.contains_key(HOST_CONCURRENCY);
    let is_scheduled = is_shared || limits.iter().flatten().any(LimitRow::needs_permits);
    let had_lender = lenders::limit_row(context.state, old_ids[0].max(old_ids[1])).is_some();
    let limit_ids = [0, 1].map(|index| match limits[index] {
        _ if is_named => 0,
        // `update_lenders` replaces them if necessary.
        _ if is_scheduled => old_ids[index],
        None => 0,
        Some(_) if is_same[index] && !had_lender => old_ids[index],
        Some(_) => context.next_key(),
    });
    let settings = new.into_iter().map(|(name, text)| (name.to_owned(), text.to_owned())).collect();
    let policy = StoredPolicy { first_partition, job_type: job_type.to_owned(), settings, limit_ids };
    let growth = policy.byte_count().saturating_sub(old.map_or(0, StoredPolicy::byte_count));
    let scopes = [
        (if is_named { "job limits" } else { "policies of the topic" }, all, TOPIC_JOB_POLICIES_BYTES_MAX),
        ("policies of the cluster", stored(context.state, None), JOB_POLICIES_BYTES_MAX),
    ];
    for (scope, policies, bytes_max) in scopes {
        if growth > 0 && policies.iter().map(StoredPolicy::byte_count).sum::<usize>() + growth > bytes_max {
            return Err((RejectionType::InvalidState, format!("the {scope} would exceed {bytes_max} bytes")));
        }
    }
    Ok(policy)
}

/// Which limits of a topic get new ids.
#[derive(Clone, Copy, PartialEq)]
enum Renewal {
    All,
    /// Those whose jobs must be counted again.
    Changed,
}

/// The effect of a policy change on the partitions of a topic.
#[derive(Clone, Copy, PartialEq, PartialOrd, Eq, Ord)]
enum Impact {
    None,
    /// A partition that gets it late exceeds no limit.
    Looser,
    Stricter,
}

/// Gives each policy of a topic the lender that its settings and the named limits require.
fn update_lenders(
    context: &mut Context<'_, '_, '_>,
    first_partition: i32,
    renewal: Renewal,
) -> Result<Impact, &'static str> {
    let named = stored(context.state, Some(NAMED_LIMITS));
    let named = named.iter().map(|it| (it.job_type.as_str(), it.settings())).collect();
    let (mut impact, mut current) = (Impact::None, Vec::new());
    for mut policy in stored(context.state, Some(first_partition)) {
        let plan = Plan::new(first_partition, &policy.job_type, &policy.settings(), &named);
        let (old_ids, mut id) = (policy.limit_ids, policy.limit_ids[0].max(policy.limit_ids[1]));
        match plan {
            None if renewal == Renewal::All => {
                policy.limit_ids = old_ids.map(|id| if id == 0 { 0 } else { context.next_key() })
            }
            None => {}
            Some(plan) => {
                if renewal == Renewal::All || !plan.continues(context.state, id) {
                    plan.inherit(context, old_ids);
                    (id, impact) = (context.next_key(), Impact::Stricter);
                    policy.limit_ids = if plan.is_per_key() { [0, id] } else { [id, 0] };
                } else if plan.is_stricter(context.state, id) {
                    impact = Impact::Stricter;
                }
                if plan.store(context, id) {
                    impact = impact.max(Impact::Looser);
                }
                current.push(id);
            }
        }
        if policy.limit_ids != old_ids {
            policy.store(context)?;
        }
    }
    lenders::retire_others(context, first_partition, &current);
    Ok(impact)
}

/// The encoded value of a CONFIGURE command with the policies of a topic, and its key.
fn list_of(context: &mut Context<'_, '_, '_>, first_partition: i32) -> (i64, Vec<u8>) {
    let (change_key, mut policies) = (context.next_key(), ListBuffer::default());
    stored(context.state, Some(first_partition))
        .iter()
        .for_each(|policy| policy.push_to(context.state, &mut policies));
    let list = JobPolicyValue {
        first_partition,
        change_key,
        policies: policies.as_list(),
        closes_limits: true,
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
    if has_earlier_limits(context.state, context.config) {
        request_renewal(context);
    }
    true
}

/// Starts the accounting of all limits again, because a purge or a recovery has removed some of this partition's records.
pub fn restart_limits(context: &mut Context<'_, '_, '_>) {
    if context.config.partition_id == PartitionId::CATALOG {
        // Its unacknowledged lists for other topics may be lost too.
        renew_limits(context, None);
    } else if !context.state.job_policies.is_empty() {
        request_renewal(context);
    }
}

/// Asks partition 1 to give new ids to the limits of this topic.
fn request_renewal(context: &mut Context<'_, '_, '_>) {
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

/// Processes RENEW. Other partitions pass it on to partition 1.
fn renew(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    if context.config.partition_id != PartitionId::CATALOG {
        request_renewal(context);
        return Ok(());
    }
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
    let mut topics =
        BTreeSet::from_iter(stored(context.state, first_partition).iter().map(|it| it.first_partition));
    topics.remove(&NAMED_LIMITS);
    for topic in &topics {
        update_lenders(context, *topic, Renewal::All)
            .expect("an entry does not grow, because all keys of partition 1 are as long");
        distribute_list(context, *topic);
    }
    !topics.is_empty()
}

/// Removes the policies of a topic that is being deleted.
pub(super) fn remove_all(context: &mut Context<'_, '_, '_>, first_partition: i32) {
    for policy in stored(context.state, Some(first_partition)) {
        StoredPolicy { settings: Vec::new(), ..policy }
            .store(context)
            .expect("an entry can always be deleted");
    }
    lenders::retire_others(context, first_partition, &[]);
}
