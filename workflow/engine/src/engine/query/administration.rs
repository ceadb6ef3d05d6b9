//! Queries of the state that administrators manage: cluster variables, global listeners, identity data and the clock.

use tidemill_record::query::response::{
    Clock, ClusterVariable, GlobalListeners, IdentityRows, Session, printed,
};
use tidemill_record::value::{IdentityRowValue, Value};
use tidemill_record::{ClusterVariableScope, Field, json_size};

use super::to_json;
use crate::behavior::global_listeners;
use crate::engine::Engine;
use crate::state::ShownTime;

/// No further identity row is added to a page of this size.
const PAGE_BYTES: usize = 256 << 10;

impl Engine {
    /// The limits of a scope ensure that its variables fit into one response.
    pub(super) fn query_cluster_variables(
        &self,
        scope: ClusterVariableScope,
        name: &str,
    ) -> Vec<ClusterVariable> {
        let rows: Vec<_> = match name {
            "" => self.state.cluster_variables_of(scope).collect(),
            name => self.state.cluster_variable(scope, name).into_iter().collect(),
        };
        let variables = rows.iter().map(|row| row.decoded());
        variables
            .map(|it| ClusterVariable {
                name: it.name.into(),
                value: to_json(it.value.0),
                metadata: to_json(it.metadata.0),
            })
            .collect()
    }

    pub(super) fn query_global_listeners(&self) -> GlobalListeners {
        GlobalListeners {
            configured: printed(|out| global_listeners::configured(&self.config).print(out)),
            stored: printed(|out| self.state.stored_global_listeners().print(out)),
        }
    }

    pub(super) fn query_identity(&self, from: i64) -> (IdentityRows, Option<i64>) {
        let summary = self.state.identity_summary();
        let mut page =
            IdentityRows { revision: summary.revision, digest: summary.digest.into(), rows: Vec::new() };
        let mut page_bytes = 0;
        for (revision, bytes) in self.state.identity_rows.range_from(from.max(0)) {
            if page_bytes >= PAGE_BYTES {
                return (page, Some(revision));
            }
            let IdentityRowValue { name, content } =
                <IdentityRowValue<'_> as Value>::take(bytes).expect("rows contain valid values");
            page_bytes += json_size(&(name, content));
            page.rows.push((name.into(), content.into()));
        }
        (page, None)
    }

    pub(super) fn query_session(&self, id: &str) -> Option<Session> {
        self.state.session(id).map(|row| Session { revision: row.revision, content: row.session.into() })
    }

    pub(super) fn query_clock(&self) -> Clock {
        match self.state.shown_time() {
            ShownTime::Machine => Clock::default(),
            ShownTime::Ahead(offset_ms) => Clock { offset: Some(offset_ms), pinned: None },
            ShownTime::Pinned(time_ms) => Clock { offset: None, pinned: Some(time_ms) },
        }
    }
}
