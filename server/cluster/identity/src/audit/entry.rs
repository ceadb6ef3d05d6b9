//! A change as it is kept: who, what, to which thing, for whom, and what became of it.

use serde::Deserialize;

use super::operation::{ActorType, BatchType, Category, EntityType, OperationType, Outcome};
use super::{AuditKind, Change};
use crate::CallerKind;
use crate::limits::{AUDIT_NAME_CHARS_MAX, AUDIT_REQUEST_CHARS_MAX};

/// Where a thing is, as its partition says before it is changed. 0 and empty text stand for "none".
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Location {
    /// The process.
    pub process_definition_id: String,
    /// Its version.
    pub process_definition_key: i64,
    /// The process instance.
    pub process_instance_key: i64,
    /// The element instance.
    pub element_instance_key: i64,
    /// The job.
    pub job_key: i64,
}

/// A change that was done or refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// When it was answered, epoch ms.
    pub time_ms: i64,
    /// Who.
    pub actor: String,
    /// What that is.
    pub actor_type: ActorType,
    /// What was changed.
    pub entity: EntityType,
    /// Its key, or its name where it has none.
    pub entity_key: String,
    /// How it was changed.
    pub operation: OperationType,
    /// For whom it is of interest.
    pub category: Category,
    /// Of a batch operation that was created.
    pub batch: Option<BatchType>,
    /// What was given to it or taken from it.
    pub related: Option<(EntityType, String)>,
    /// Where it is.
    pub location: Location,
    /// Whose it is; empty for what belongs to no tenant.
    pub tenant: String,
    /// What became of it.
    pub outcome: Outcome,
    /// The request: an RPC, or method and path.
    pub request: String,
    /// `done`, or why not, as the client heard it.
    pub reason: String,
}

impl Entry {
    pub(super) fn of(change: &Change<'_>, kind: AuditKind, time_ms: i64) -> Self {
        let Change { caller, path, request, name, key, tenant, outcome, .. } = *change;
        let AuditKind { entity, operation, category, batch, member } = kind;
        let parameters = parameters(path, request);
        let mut location = change.location.clone();
        let of_path = parameters.first().filter(|_| batch.is_none());
        let entity_key = match (of_path, key) {
            // A path can spell a key as `+7` or `007`, which a search for the key must still find.
            (Some(text), 1..) if text.parse() == Ok(key) => key.to_string(),
            (Some(key), _) => key.clone(),
            (None, 0) => name.unwrap_or_default().to_owned(),
            (None, key) => key.to_string(),
        };
        if location.process_instance_key == 0 {
            let is_instance = entity == EntityType::ProcessInstance || batch.is_some();
            let named = if batch.is_some() { parameters.first() } else { Some(&entity_key) };
            location.process_instance_key =
                named.filter(|_| is_instance).and_then(|key| key.parse().ok()).unwrap_or(0);
        }
        let related = member.zip(parameters.get(1)).or(change.related.map(|(kind, id)| (*kind, id)));
        let related = related.map(|(kind, id)| (kind, cut(id, AUDIT_NAME_CHARS_MAX)));
        let request = name.map_or_else(|| request.to_owned(), |name| format!("{request} {name}"));
        let is_client = caller.kind == CallerKind::TokenClient;
        Self {
            time_ms,
            actor: cut(&caller.name, AUDIT_NAME_CHARS_MAX),
            actor_type: if is_client { ActorType::Client } else { ActorType::User },
            entity,
            entity_key: cut(&entity_key, AUDIT_NAME_CHARS_MAX),
            operation,
            category,
            batch,
            related,
            location,
            tenant: tenant.to_owned(),
            outcome: if is_done(outcome) { Outcome::Success } else { Outcome::Fail },
            request: cut(&request, AUDIT_REQUEST_CHARS_MAX),
            reason: cut(outcome, AUDIT_REQUEST_CHARS_MAX),
        }
    }
}

/// Outcomes over HTTP are statuses.
fn is_done(outcome: &str) -> bool {
    outcome == "done" || (outcome.len() == 3 && outcome.starts_with('2'))
}

fn cut(text: &str, characters_max: usize) -> String {
    text.chars().take(characters_max).collect()
}

/// The decoded path parameters of a request, which is a method and a URI.
fn parameters(template: &str, request: &str) -> Vec<String> {
    let address = request.split_once(' ').map_or("", |(_, address)| address);
    let path = address.split('?').next().unwrap_or_default();
    let parts = template.split('/').zip(path.split('/'));
    let gaps = parts.filter(|(gap, _)| gap.starts_with('{'));
    gaps.map(|(_, part)| percent_encoding::percent_decode_str(part).decode_utf8_lossy().into_owned())
        .collect()
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::{Allowance, Caller, TenantScope};

    pub fn caller() -> Caller {
        Caller {
            name: "ann".into(),
            kind: CallerKind::User,
            roles: Vec::new(),
            groups: Vec::new(),
            allowance: Allowance::default(),
            tenants: TenantScope::default(),
        }
    }

    pub fn change<'a>(caller: &'a Caller, location: &'a Location, request: &'a str) -> Change<'a> {
        let (permission, kind) = (Some(crate::Permission::ProcessChange), None);
        let (path, name, tenant) = ("", None, "acme");
        Change {
            caller,
            permission,
            kind,
            path,
            request,
            name,
            related: None,
            key: 0,
            tenant,
            location,
            outcome: "done",
        }
    }

    #[test]
    fn an_entry_names_the_changed_entity() {
        let (caller, location) = (caller(), Location::default());
        let entry = |kind, path, request, key, outcome| {
            Entry::of(&Change { path, key, outcome, ..change(&caller, &location, request) }, kind, 7)
        };
        let kind = AuditKind::new(EntityType::ProcessInstance, OperationType::Cancel);
        let cancel =
            entry(kind, "/instances/{key}/cancellation", "POST /instances/42/cancellation?x=1", 0, "404");
        assert_eq!((cancel.entity_key.as_str(), cancel.location.process_instance_key), ("42", 42));
        assert_eq!((cancel.outcome, cancel.reason.as_str()), (Outcome::Fail, "404"));
        assert_eq!((cancel.actor.as_str(), cancel.tenant.as_str(), cancel.time_ms), ("ann", "acme", 7));
        let cancel = entry(kind, "/Gateway/Cancel", "/Gateway/Cancel", 42, "done");
        assert_eq!((cancel.entity_key.as_str(), cancel.location.process_instance_key), ("42", 42));
        assert_eq!(cancel.outcome, Outcome::Success);

        let kind = AuditKind::batch(BatchType::ResolveIncident);
        let batch = entry(kind, "/instances/{key}/resolution", "POST /instances/42/resolution", 99, "200");
        assert_eq!((batch.entity_key.as_str(), batch.location.process_instance_key), ("99", 42));
        let batch = entry(kind, "/instances/resolution", "POST /instances/resolution", 99, "200");
        assert_eq!((batch.entity_key.as_str(), batch.location.process_instance_key), ("99", 0));

        let kind = AuditKind::new(EntityType::Role, OperationType::Assign).with_member(EntityType::User);
        let assigned =
            entry(kind, "/roles/{id}/users/{name}", "PUT /roles/night%20shift/users/j%C3%B6rg", 0, "204");
        assert_eq!(assigned.entity_key, "night shift");
        assert_eq!(assigned.related, Some((EntityType::User, "jörg".to_owned())));
        let created =
            Entry::of(&Change { name: Some("bob"), ..change(&caller, &location, "POST /users") }, kind, 7);
        assert_eq!((created.entity_key.as_str(), created.request.as_str()), ("bob", "POST /users bob"));
    }
}
