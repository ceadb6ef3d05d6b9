//! The queries with which gateways copy identity data. The results contain password hashes, so no route returns them.

use tidemill_record::escape_json;
use tidemill_record::value::{IdentityRowValue, Value};

use super::{Engine, QueryResult};

/// No further row is added to a page of this size.
const PAGE_BYTES: usize = 256 << 10;

impl Engine {
    /// `{"revision": N, "digest": TEXT, "rows": [[NAME, CONTENT]]}`, with the rows written at revision `from` or later.
    pub(super) fn query_identity(&self, from: i64) -> QueryResult {
        let summary = self.state.identity_summary();
        let (mut json, mut next) = (format!("{{\"revision\":{},\"digest\":", summary.revision), -1);
        escape_json(summary.digest, &mut json);
        json.push_str(",\"rows\":[");
        for (index, (revision, bytes)) in self.state.identity_rows.range_from(from.max(0)).enumerate() {
            if index > 0 && json.len() >= PAGE_BYTES {
                next = revision;
                break;
            }
            let row = IdentityRowValue::take(bytes).expect("rows contain valid values");
            json.push_str(if index == 0 { "[" } else { ",[" });
            escape_json(row.name, &mut json);
            json.push(',');
            escape_json(row.content, &mut json);
            json.push(']');
        }
        json.push_str("]}");
        QueryResult { found: true, json, next }
    }

    /// `{"revision": N, "content": TEXT}`.
    pub(super) fn query_session(&self, id: &str) -> QueryResult {
        let Some(session) = self.state.session(id) else { return QueryResult::not_found() };
        let mut json = format!("{{\"revision\":{},\"content\":", session.revision);
        escape_json(session.session, &mut json);
        json.push('}');
        QueryResult::complete(json)
    }
}
