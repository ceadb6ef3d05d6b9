//! Searches the audit log. A broker fetches the latest entries of all others, and then searches its own copy. Until the
//! upgrade to release 0.3 is finished, each broker has only its own entries, and all of them are searched.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tidemill_cluster::peer_rpc::{PeerRequest, ServiceId};
use tidemill_core::ids::BrokerId;

use super::{AuditReplication, broker_of};
use tidemill_search::entity::AUDIT_LOGS;
use tidemill_search::{
    Condition, Coverage, Lookup, Part, Query, Request, Response, Scope, Search, SearchError, Searcher, Test,
    Value,
};

/// A search in a peer's audit log.
#[derive(Serialize, Deserialize)]
struct AuditRequest {
    method: String,
    path: String,
    body: String,
    tenants: Option<Vec<String>>,
    processes: Option<Vec<String>>,
}

impl PeerRequest for AuditRequest {
    const SERVICE: ServiceId = ServiceId::Audit;
    type Response = Part;
}

/// Searches the audit logs of all brokers.
pub struct AuditSearch(Arc<AuditReplication>);

/// The query of a request, limited to some tenants and processes. An entry without a tenant is hidden from a limited
/// caller, because it can name users and topics of any tenant.
fn scoped_query(request: &Request, limits: &AuditRequest) -> Result<Query, SearchError> {
    let mut query = match &request.search {
        Search::All(query, None) if query.entity.name == AUDIT_LOGS.name => query.clone(),
        Search::One(Lookup::Item(entity, key)) if entity.name == AUDIT_LOGS.name => {
            Query::one(entity, entity.key.name, key.clone())
        }
        _ => return Err(SearchError::Invalid("The request is not a search of the audit log".into())),
    };
    if let Some(tenants) = &limits.tenants {
        query = query.and("tenantId", Test::In(true, tenants.iter().cloned().map(Value::Text).collect()));
    }
    if let Some(patterns) = &limits.processes {
        let field = AUDIT_LOGS.field("processDefinitionId").expect("entries have it");
        let any = patterns.iter().map(|pattern| Condition::Is(field, Test::Like(pattern.clone())));
        query.filter = Condition::All(vec![query.filter, Condition::Any(any.collect())]);
    }
    Ok(query)
}

impl AuditSearch {
    /// Also starts to serve the requests of peers.
    ///
    /// # Errors
    /// A thread cannot be started.
    pub fn start(replication: Arc<AuditReplication>) -> std::io::Result<Arc<Self>> {
        if let Some(rpc) = &replication.peers.rpc {
            let local = replication.local.clone();
            // After a refusal, the requester reports this broker as missing.
            rpc.serve(1, move |message: AuditRequest| {
                let request = Request::parse(&message.method, &message.path, "", message.body.as_bytes());
                let found = request.and_then(|request| local.find(&scoped_query(&request, &message)?));
                let found =
                    found.inspect_err(|error| tracing::warn!("audit log search for a peer failed: {error}"));
                let mut part = Part::Found(found.ok()?);
                part.truncate_for_peer();
                Some(part)
            })?;
        }
        Ok(Arc::new(Self(replication)))
    }
}

impl Searcher for AuditSearch {
    fn search(&self, request: &Request, scope: &Scope) -> Result<Response, SearchError> {
        let message = AuditRequest {
            method: request.method.to_owned(),
            path: request.path.clone(),
            body: String::from_utf8_lossy(&request.body).into_owned(),
            tenants: scope.tenants.clone(),
            processes: scope.visibility.as_ref().map(|visibility| visibility.patterns().to_vec()),
        };
        let query = scoped_query(request, &message)?;
        let key = if let Search::One(Lookup::Item(_, Value::Integer(key))) = request.search {
            Some(key)
        } else {
            None
        };
        let (view, deadline_ns) = (&self.0.peers.view, self.0.peers.deadline_ns());
        let mut brokers: Vec<BrokerId> = view.map().placement().brokers().to_vec();
        let is_needed = |broker: &BrokerId| key.is_none_or(|key| broker_of(key) == *broker);
        let mut coverage = Coverage::default();
        match self.0.catch_up() {
            Some(failed) => (brokers, coverage.missing_brokers) = (vec![view.broker_id()], failed),
            None => brokers.retain(is_needed),
        }
        coverage.missing_brokers.retain(is_needed);
        // Peers search while this broker does.
        let peers = brokers.iter().filter(|broker| **broker != view.broker_id());
        let calls: Vec<_> =
            peers.map(|broker| (*broker, self.0.peers.send(*broker, &message, deadline_ns))).collect();
        let mut parts = Vec::new();
        if brokers.contains(&view.broker_id()) {
            parts.push(Part::Found(self.0.local.find(&query)?));
        }
        for (broker, wait) in calls {
            match wait() {
                Some(part) => parts.push(part),
                None => coverage.missing_brokers.push(broker),
            }
        }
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
