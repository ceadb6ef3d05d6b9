//! Searches the audit log. A broker fetches the latest entries of all others, and then searches its own copy.

use std::sync::Arc;

use super::{AuditReplication, broker_of};
use tidemill_search::entity::AUDIT_LOGS;
use tidemill_search::{
    Condition, Coverage, Lookup, Part, Query, Request, Response, Scope, Search, SearchError, Searcher, Test,
    Value,
};

/// Searches the audit logs of all brokers.
pub struct AuditSearch(pub Arc<AuditReplication>);

/// The query of a request, limited to some tenants and processes. An entry without a tenant is hidden from a limited
/// caller, because it can name users and topics of any tenant.
fn scoped_query(request: &Request, scope: &Scope) -> Result<Query, SearchError> {
    let mut query = match &request.search {
        Search::All(query, None) if query.entity.name == AUDIT_LOGS.name => query.clone(),
        Search::One(Lookup::Item(entity, key)) if entity.name == AUDIT_LOGS.name => {
            Query::one(entity, entity.key.name, key.clone())
        }
        _ => return Err(SearchError::Invalid("The request is not a search of the audit log".into())),
    };
    if let Some(tenants) = &scope.tenants {
        query = query.and("tenantId", Test::In(true, tenants.iter().cloned().map(Value::Text).collect()));
    }
    if let Some(visibility) = &scope.visibility {
        let field = AUDIT_LOGS.field("processDefinitionId").expect("entries have it");
        let any =
            visibility.patterns().iter().map(|pattern| Condition::Is(field, Test::Like(pattern.clone())));
        query.filter = Condition::All(vec![query.filter, Condition::Any(any.collect())]);
    }
    Ok(query)
}

impl Searcher for AuditSearch {
    fn search(&self, request: &Request, scope: &Scope) -> Result<Response, SearchError> {
        let query = scoped_query(request, scope)?;
        let key = if let Search::One(Lookup::Item(_, Value::Integer(key))) = request.search {
            Some(key)
        } else {
            None
        };
        let mut coverage = Coverage { missing_brokers: self.0.catch_up(), ..Coverage::default() };
        coverage.missing_brokers.retain(|broker| key.is_none_or(|key| broker_of(key) == *broker));
        let parts = vec![Part::Found(self.0.local.find(&query)?)];
        match (Response::merge(&query, None, parts, coverage)?, key) {
            (Response::Page(mut page), Some(key)) => match page.page.coverage.missing_brokers.first() {
                Some(broker) if page.items.is_empty() => Err(SearchError::Unavailable(format!(
                    "Broker {broker}, which stores this entry, is not responding"
                ))),
                _ => page
                    .items
                    .pop()
                    .map(Response::Json)
                    .ok_or_else(|| SearchError::not_found(&AUDIT_LOGS, key)),
            },
            (response, _) => Ok(response),
        }
    }
}
