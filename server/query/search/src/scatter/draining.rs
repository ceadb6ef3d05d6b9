//! Process definitions that drain. Each partition deletes such a definition after its own last instance, so the partitions
//! disagree about its state. It is `DRAINING` while any of them says so.

use serde_json::{Value, json};
use tidemill_record::compose_key;

use super::history::{HistorySearch, LocalHistory};
use crate::entity::PROCESS_DEFINITIONS;
use crate::{Entity, Lookup, Page, Query, Request, Response, Scope, Search, SearchError};

/// The most draining definitions that a search takes into account.
const DRAINING_MAX: usize = 1_000;

impl<H: LocalHistory> HistorySearch<H> {
    fn definitions(&self, body: &Value, scope: &Scope) -> Result<Page, SearchError> {
        let request = Request::parse("POST", "process-definitions/search", "", body.to_string().as_bytes())?;
        let Search::All(query, None) = &request.search else {
            unreachable!("the path is that of a list search")
        };
        self.list(&request, query, scope)
    }

    fn draining_keys(&self, mut filter: Value, scope: &Scope) -> Result<Vec<Value>, SearchError> {
        filter["state"] = "DRAINING".into();
        let page = self.definitions(&json!({"filter": filter, "page": {"limit": DRAINING_MAX}}), scope)?;
        let items = page.items.iter().filter_map(|item| serde_json::from_str::<Value>(item.get()).ok());
        Ok(items.map(|item| item["processDefinitionKey"].clone()).collect())
    }

    /// Searches definitions. A draining one must not match just because some partitions have already deleted it.
    pub(super) fn list_definitions(
        &self,
        request: &Request,
        query: &Query,
        scope: &Scope,
    ) -> Result<Page, SearchError> {
        let mut body: Value = serde_json::from_slice(&request.body).unwrap_or_default();
        let has_state = body["filter"].to_string().contains(r#""state":"#);
        let mut excluded = if has_state { self.draining_keys(json!({}), scope)? } else { Vec::new() };
        if !excluded.is_empty() {
            let matching = self.draining_keys(json!({"$or": [body["filter"]]}), scope)?;
            excluded.retain(|key| !matching.contains(key));
        }
        if excluded.is_empty() {
            return self.list(request, query, scope);
        }
        body["filter"] = json!({"processDefinitionKey": {"$notIn": excluded}, "$or": [body["filter"]]});
        self.definitions(&body, scope)
    }

    /// Looks for a definition that is gone from the partition of its key, but still drains on another one.
    pub(super) fn lookup_draining(
        &self,
        request: &Request,
        lookup: &Lookup,
        result: &Result<Response, SearchError>,
        scope: &Scope,
    ) -> Option<Response> {
        let is_definition = |entity: &Entity| entity.name == PROCESS_DEFINITIONS.name;
        let is_gone = match (lookup, result) {
            (Lookup::Item(entity, _), Ok(Response::Json(item))) => {
                is_definition(entity) && item.get().contains(r#""state":"DELETED""#)
            }
            (Lookup::Item(entity, _) | Lookup::Resource(entity, _), Err(SearchError::NotFound(_))) => {
                is_definition(entity)
            }
            _ => false,
        };
        let key = request.key.filter(|_| is_gone)?;
        let body = json!({"filter": {"processDefinitionKey": key.to_string(), "state": "DRAINING"}});
        let item = self.definitions(&body, scope).ok()?.items.pop()?;
        if matches!(lookup, Lookup::Item(..)) {
            return Some(Response::Json(item));
        }
        scope.partitions.iter().find_map(|partition| {
            // The key only selects the partition.
            let request = Request { key: Some(compose_key(partition.get(), 1)), ..request.clone() };
            self.lookup(&request, lookup, scope).ok()
        })
    }
}
