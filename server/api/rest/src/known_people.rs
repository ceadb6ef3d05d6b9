//! Remembers the people who use task lists with a token, because only their identity provider could list them.
//!
//! The entries are suggestions for assignments, and grant nothing. They are spread over a fixed number of buckets in the
//! cluster's session store, whose contents no release interprets or exports.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use aws_lc_rs::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use tidemill_core::background::locked;
use tidemill_identity::replication::{Store, StoreError, StoredSession};
use tidemill_identity::{Caller, CallerKind, Identity, TenantScope};

use crate::state::RestState;

/// Stored data depends on this number.
const BUCKET_COUNT: u8 = 32;
/// Above this size, a bucket loses the people who were seen least recently. A session can have 64 KiB.
const BUCKET_BYTES_MAX: usize = 60 << 10;
/// A person with a larger entry is not remembered.
const ENTRY_BYTES_MAX: usize = 16 << 10;
/// An unchanged entry is written again after this time.
const RENEWAL_MS: i64 = 86_400_000;
const RETENTION_MS: i64 = 30 * RENEWAL_MS;
/// How often a broker compares a person's entry with their token.
const CHECK_INTERVAL_MS: i64 = 60_000;
/// The number of checks in that time. Further people are checked at a later request.
const CHECK_COUNT_MAX: usize = 10_000;
/// The number of attempts of a write that conflicts with others.
const ATTEMPT_COUNT_MAX: usize = 8;

/// A person's rights when they were last seen.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct KnownPerson {
    pub(crate) name: String,
    /// Their IDs and names.
    pub(crate) groups: Vec<String>,
    pub(crate) roles: Vec<String>,
    /// `None` for all.
    pub(crate) tenants: Option<Vec<String>>,
    seen_ms: i64,
}

/// The time at which this broker has last checked each person's entry.
#[derive(Default)]
pub(crate) struct RecentChecks(Mutex<HashMap<String, i64>>);

impl RecentChecks {
    fn start(&self, name: &str, now_ms: i64) -> bool {
        let (mut times, is_recent) = (locked(&self.0), |at: &i64| (now_ms - at).abs() < CHECK_INTERVAL_MS);
        if times.get(name).is_some_and(is_recent) {
            return false;
        }
        times.retain(|_, at| is_recent(at));
        times.len() < CHECK_COUNT_MAX && times.insert(name.to_owned(), now_ms).is_none()
    }
}

/// Stores the caller in the background, if it is a person with a token.
pub(crate) fn remember(state: &RestState, caller: Option<&Caller>) {
    let Some((caller, identity)) = caller.zip(state.config.identity.as_ref()) else { return };
    let seen_ms = state.config.clock.wall().ms();
    if caller.kind != CallerKind::TokenUser
        || identity.available_store().is_none()
        || !state.people_checks.start(&caller.name, seen_ms)
    {
        return;
    }
    let Caller { name, mut groups, group_names, roles, tenants, .. } = caller.clone();
    groups.extend(group_names.into_keys());
    let tenants = match tenants {
        TenantScope::All => None,
        TenantScope::Only(ids) => Some(Vec::from_iter(ids)),
    };
    let (person, identity) = (KnownPerson { name, groups, roles, tenants, seen_ms }, Arc::clone(identity));
    tokio::spawn(async move {
        if let Some(store) = identity.available_store()
            && let Err(error) = write(store, &person).await
        {
            tracing::info!(user = person.name, "cannot add a user to the suggested assignees: {error}");
        }
    });
}

/// All remembered people; none while the cluster's store is unavailable.
pub(crate) async fn all(identity: &Identity, now_ms: i64) -> Result<Vec<KnownPerson>, StoreError> {
    let mut people = Vec::new();
    if let Some(store) = identity.available_store() {
        for bucket in 0..BUCKET_COUNT {
            let stored = store.read_session(&bucket_id(bucket)).await?;
            people.extend(stored.iter().flat_map(|it| unexpired(&it.content, now_ms)));
        }
    }
    Ok(people)
}

/// No cookie leads to such an ID.
fn bucket_id(bucket: u8) -> String {
    format!("people:{bucket}")
}

fn unexpired(content: &str, now_ms: i64) -> Vec<KnownPerson> {
    let mut people: Vec<KnownPerson> = serde_json::from_str(content).unwrap_or_default();
    people.retain(|it| now_ms - it.seen_ms < RETENTION_MS);
    people
}

fn encode(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("entries are plain data")
}

/// The content of a bucket with this person first; `None` if their entry is current.
fn updated(content: &str, person: &KnownPerson) -> Option<String> {
    let (people, seen_ms) = (unexpired(content, person.seen_ms), person.seen_ms);
    let (own, others): (Vec<_>, Vec<_>) = people.into_iter().partition(|it| it.name == person.name);
    if own.into_iter().any(|it| seen_ms - it.seen_ms < RENEWAL_MS && KnownPerson { seen_ms, ..it } == *person)
    {
        return None;
    }
    let mut bytes = 1;
    let fitting = [person].into_iter().chain(&others).take_while(|it| {
        bytes += encode(it).len() + 1;
        bytes <= BUCKET_BYTES_MAX
    });
    Some(encode(&Vec::from_iter(fitting)))
}

async fn write(store: &dyn Store, person: &KnownPerson) -> Result<(), StoreError> {
    if encode(person).len() > ENTRY_BYTES_MAX {
        return Err(StoreError::Rejected(format!("its groups and roles exceed {ENTRY_BYTES_MAX} bytes")));
    }
    let id = bucket_id(digest(&SHA256, person.name.as_bytes()).as_ref()[0] % BUCKET_COUNT);
    for _ in 0..ATTEMPT_COUNT_MAX {
        let (revision, content) =
            store.read_session(&id).await?.map(|it| (it.revision, it.content)).unwrap_or_default();
        let Some(content) = updated(&content, person) else { return Ok(()) };
        let bucket = StoredSession { revision, content };
        match store.write_session(&id, bucket, person.seen_ms, person.seen_ms + RETENTION_MS).await {
            Err(StoreError::Conflict) => {}
            result => return result,
        }
    }
    Err(StoreError::Conflict)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_are_renewed_replaced_and_expire() {
        let ann = |seen_ms| KnownPerson { name: "ann".into(), seen_ms, ..KnownPerson::default() };
        let content = updated("", &ann(0)).unwrap();
        assert_eq!(updated(&content, &ann(RENEWAL_MS - 1)), None);
        for person in [ann(RENEWAL_MS), KnownPerson { groups: vec!["sales".into()], ..ann(1) }] {
            assert_eq!(unexpired(&updated(&content, &person).unwrap(), RENEWAL_MS), [person]);
        }
        assert!(unexpired(&content, RETENTION_MS).is_empty());
    }

    #[test]
    fn a_full_bucket_loses_its_oldest_entries() {
        let content = (0..20).fold(String::new(), |content, seen_ms| {
            let person = KnownPerson { name: format!("{seen_ms:10000}"), seen_ms, ..KnownPerson::default() };
            updated(&content, &person).unwrap()
        });
        assert_eq!(
            Vec::from_iter(unexpired(&content, 20).iter().map(|it| it.seen_ms)),
            [19, 18, 17, 16, 15, 14]
        );
    }
}
