//! Searches the audit logs of all brokers. Each broker stores the changes that it served, so all of them are queried.

use std::sync::Arc;

use tidemill_cluster::BrokerId;

use super::PeerClient;
use super::messages::AuditRequest;
use crate::entity::AUDIT_LOGS;
use crate::{
    Condition, Coverage, Found, Lookup, Part, Query, Request, Response, Scope, Search, SearchError, Searcher,
    Test, Value,
};

/// The audit log of this broker.
pub trait LocalAuditLog: Send + Sync + 'static {
    /// Searches the entries.
    ///
    /// # Errors
    /// The search timed out, or the store failed.
    fn find(&self, query: &Query) -> Result<Found, SearchError>;

    /// The broker that stores the entry with this key.
    fn broker_of(&self, key: i64) -> BrokerId;
}

/// Searches the audit logs of all brokers.
pub struct AuditSearch<L> {
    local: Arc<L>,
    peers: Arc<PeerClient>,
}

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

impl<L: LocalAuditLog> AuditSearch<L> {
    /// Also starts to serve the requests of peers.
    ///
    /// # Errors
    /// A thread cannot be started.
    pub fn start(local: Arc<L>, peers: Arc<PeerClient>) -> std::io::Result<Arc<Self>> {
        if let Some(rpc) = &peers.rpc {
            let local = local.clone();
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
        Ok(Arc::new(Self { local, peers }))
    }
}

impl<L: LocalAuditLog> Searcher for AuditSearch<L> {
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
        let (view, deadline_ns) = (&self.peers.view, self.peers.deadline_ns());
        let mut brokers: Vec<BrokerId> =
            view.map().placement().brokers().iter().copied().map(BrokerId).collect();
        brokers.retain(|broker| key.is_none_or(|key| self.local.broker_of(key) == *broker));
        // Peers search while this broker does.
        let peers = brokers.iter().filter(|broker| **broker != view.broker_id());
        let calls: Vec<_> =
            peers.map(|broker| (*broker, self.peers.send(*broker, &message, deadline_ns))).collect();
        let (mut parts, mut coverage) = (Vec::new(), Coverage::default());
        if brokers.contains(&view.broker_id()) {
            parts.push(Part::Found(self.local.find(&query)?));
        }
        for (broker, wait) in calls {
            match wait() {
                Some(part) => parts.push(part),
                None => coverage.missing_brokers.push(broker),
            }
        }
        match (Response::merge(&query, None, parts, coverage)?, key) {
            (Response::Page(mut page), Some(key)) => match page.page.coverage.missing_brokers.first() {
                Some(broker) => Err(SearchError::Unavailable(format!(
                    "Broker {broker}, which has this entry, does not answer"
                ))),
                None => page
                    .items
                    .pop()
                    .map(Response::Json)
                    .ok_or_else(|| SearchError::not_found(&AUDIT_LOGS, key)),
            },
            (response, _) => Ok(response),
        }
    }
}
