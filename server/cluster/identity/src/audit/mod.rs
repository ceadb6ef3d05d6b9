//! The audit log: every change and every denied change, with its caller, target and outcome.
//!
//! ```text
//! request ─▶ Change ─┬─▶ a line in the broker's log, with the target `tidemill_audit`
//!                    ├─▶ the most recent changes, in memory
//!                    └─▶ Entry ─▶ AuditWriter: searchable storage
//! ```
//!
//! Changes by people and administrators are always logged. Routine requests of applications, such as starting instances
//! and completing jobs, already appear in the records and are logged only with `--log info,tidemill_audit=debug`.

mod entry;
mod operation;

use std::collections::VecDeque;
use std::sync::Mutex;

use serde_json::{Value, json};
use tidemill_core::background::locked;
use tidemill_core::time::Clock;

use crate::limits::RECENT_CHANGE_COUNT_MAX;
use crate::{Caller, CallerKind, Permission};

pub use entry::{Entry, Location};
pub use operation::{ActorType, AuditKind, BatchType, Category, EntityType, OperationType, Outcome};

/// The latest changes by people and administrators since the broker started, the oldest first.
static RECENT: Mutex<VecDeque<Recent>> = Mutex::new(VecDeque::new());

struct Recent {
    tenant: String,
    process: String,
    json: Value,
}

/// Stores audit entries. It is called on gateway threads and must not block.
pub trait AuditWriter: Send + Sync {
    /// Stores an entry.
    fn append(&self, entry: Entry);
}

/// A change that was made or denied.
#[derive(Clone, Copy, Debug)]
pub struct Change<'a> {
    /// The caller.
    pub caller: &'a Caller,
    /// The permission that the operation requires.
    pub permission: Option<Permission>,
    /// `None` for a change that is logged but not stored.
    pub kind: Option<AuditKind>,
    /// The operation's path template.
    pub path: &'a str,
    /// The RPC, or the method and URI.
    pub request: &'a str,
    /// The name of the created entity, if it has no key.
    pub name: Option<&'a str>,
    /// A related entity that the path does not name.
    pub related: Option<&'a (EntityType, String)>,
    /// The key of the changed or created entity; 0 for none.
    pub key: i64,
    /// The entity's tenant; empty if it has none.
    pub tenant: &'a str,
    /// The process, instance and job that the entity belongs to.
    pub location: &'a Location,
    /// `done`, or the status or error that the client received.
    pub outcome: &'a str,
}

/// Whether requests that need this permission are logged.
pub fn is_logged(permission: Permission) -> bool {
    if permission.is_read() {
        return false;
    }
    if permission.is_routine() {
        tracing::enabled!(target: "tidemill_audit", tracing::Level::DEBUG)
    } else {
        tracing::enabled!(target: "tidemill_audit", tracing::Level::INFO)
    }
}

/// Logs a change, and stores it if it has an audit kind.
pub fn record(change: &Change<'_>, writer: Option<&dyn AuditWriter>) {
    let Change { caller: Caller { name: who, kind, .. }, request, key, outcome, .. } = change;
    let what = change.name.map_or_else(|| (*request).to_owned(), |name| format!("{request} {name}"));
    if change.permission.is_some_and(Permission::is_routine) {
        tracing::debug!(target: "tidemill_audit", %who, ?kind, what, key, outcome, "change");
    } else {
        tracing::info!(target: "tidemill_audit", %who, ?kind, what, key, outcome, "change");
        remember(change, &what);
    }
    if let Some((writer, kind)) = writer.zip(change.kind) {
        writer.append(Entry::of(change, kind, Clock::system().wall().ms()));
    }
}

fn remember(change: &Change<'_>, what: &str) {
    let Change { caller: Caller { name, kind, .. }, key, outcome, tenant, .. } = change;
    let kind = if *kind == CallerKind::TokenClient { "CLIENT" } else { "USER" };
    let time_ms = Clock::system().wall().ms();
    let json = json!({"timestamp": time_ms, "who": name, "kind": kind, "what": what, "key": key.to_string(),
                      "outcome": outcome});
    let process = change.location.process_definition_id.clone();
    let mut recent = locked(&RECENT);
    if recent.len() == RECENT_CHANGE_COUNT_MAX {
        recent.pop_front();
    }
    recent.push_back(Recent { tenant: (*tenant).to_owned(), process, json });
}

/// The latest changes, excluding routine ones, newest first. `is_visible` receives the tenant and the process id of
/// each; either is empty if the change has none.
pub fn recent(is_visible: impl Fn(&str, &str) -> bool) -> Vec<Value> {
    let recent = locked(&RECENT);
    let visible = recent.iter().rev().filter(|change| is_visible(&change.tenant, &change.process));
    visible.map(|change| change.json.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recent_changes_exclude_routine_ones() {
        let (caller, location) = (entry::tests::caller(), Location::default());
        let (cancel, complete) = (Some(Permission::ProcessChange), Some(Permission::ProcessWork));
        let log = |permission, request, tenant| {
            record(
                &Change { permission, tenant, key: 7, ..entry::tests::change(&caller, &location, request) },
                None,
            );
        };
        for _ in 0..RECENT_CHANGE_COUNT_MAX {
            log(cancel, "cancel", "<default>");
        }
        log(cancel, "resolve", "acme");
        log(complete, "complete", "<default>");
        let all = recent(|_, _| true);
        assert_eq!(all.len(), RECENT_CHANGE_COUNT_MAX);
        assert_eq!((&all[0]["what"], &all[0]["who"]), (&json!("resolve"), &json!("ann")));
        assert_eq!((&all[0]["key"], &all[1]["what"]), (&json!("7"), &json!("cancel")));
        let others = recent(|tenant, _| tenant != "acme");
        assert_eq!((others.len(), &others[0]["what"]), (RECENT_CHANGE_COUNT_MAX - 1, &json!("cancel")));
    }
}
