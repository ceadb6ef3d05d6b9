//! Admits requests, before anything reads their body.

use std::sync::{Arc, Mutex};

use super::TrustedProxies;
use http::HeaderMap;
use http::header::AUTHORIZATION;
use tidemill_identity::audit::{self, Change};
use tidemill_identity::{Caller, Credentials, Identity, Permission, Refusal, Requirement};

use super::principal::Admitted;
use super::{AuditTarget, AuthRecheck, BuiltinCaller, Client, Operation, Principal};

/// Authenticates callers and checks their permissions.
#[derive(Clone, Debug)]
pub struct Guard {
    identity: Arc<Identity>,
    proxies: TrustedProxies,
}

/// A request that may be served. It is audited even if it is dropped, because its command may already be in the log when
/// the client disconnects or its deadline expires.
pub struct Admission<'a> {
    /// The argument for the handler.
    pub principal: Principal,
    /// Set for long-lived operations. A streaming response must keep checking it after [`Self::serve`] returns.
    pub recheck: Option<AuthRecheck>,
    operation: &'a Operation,
    /// The request as the audit log shows it; `None` once the entry is written.
    request: Option<&'a str>,
}

impl Guard {
    /// `proxies` may report the client's address in headers.
    pub fn new(identity: Arc<Identity>, proxies: TrustedProxies) -> Self {
        Self { identity, proxies }
    }

    /// Verifies the credentials of a request.
    ///
    /// # Errors
    /// They are missing or invalid, or cannot be checked now.
    pub async fn authenticate(&self, headers: &HeaderMap, client: &Client) -> Result<Arc<Caller>, Refusal> {
        let credentials = client.credentials(headers.get(AUTHORIZATION));
        if let Some(cached) = self.identity.try_authenticate(&credentials) {
            return cached;
        }
        // Wrong passwords are counted per address.
        let address = self.proxies.client_address(client.address, headers);
        self.identity.verify(&Credentials { address, ..credentials }).await
    }

    /// Authenticates and authorizes a request. `request` describes it in the audit log.
    ///
    /// # Errors
    /// As for [`Self::authenticate`], or the caller lacks the permission.
    pub async fn admit<'a>(
        &self,
        operation: &'a Operation,
        request: &'a str,
        headers: &HeaderMap,
        client: &Client,
    ) -> Result<Admission<'a>, Refusal> {
        let requirement = operation.requirement;
        let caller = match self.authenticate(headers, client).await {
            Err(_) if requirement == Requirement::Public => None,
            caller => Some(caller?),
        };
        let recheck = caller.as_ref().filter(|_| operation.is_long_lived).map(|caller| AuthRecheck {
            identity: self.identity.clone(),
            authorization: headers.get(AUTHORIZATION).cloned(),
            client: client.original(&self.proxies, headers),
            caller: caller.clone(),
            requirement,
        });
        self.authorize(operation, request, caller, recheck)
    }

    /// Authorizes a request of a part of the broker itself.
    ///
    /// # Errors
    /// The caller lacks the permission.
    pub fn admit_builtin<'a>(
        &self,
        operation: &'a Operation,
        request: &'a str,
        caller: BuiltinCaller,
    ) -> Result<Admission<'a>, Refusal> {
        self.authorize(operation, request, Some(caller.0), None)
    }

    fn authorize<'a>(
        &self,
        operation: &'a Operation,
        request: &'a str,
        caller: Option<Arc<Caller>>,
        recheck: Option<AuthRecheck>,
    ) -> Result<Admission<'a>, Refusal> {
        let requirement = operation.requirement;
        let authorized = caller.as_ref().map_or(Ok(()), |caller| caller.check(requirement));
        let (permission, is_audit_stored) = (requirement.permission(), operation.audit.is_some());
        let audit = (is_audit_stored || permission.is_some_and(audit::is_logged)).then(Mutex::default);
        let admitted =
            Admitted { identity: self.identity.clone(), caller, permission, audit, is_audit_stored };
        let principal = Principal(Some(Arc::new(admitted)));
        let mut admission = Admission { principal, recheck, operation, request: Some(request) };
        authorized.inspect_err(|refusal| admission.audit(|| refusal.to_string()))?;
        Ok(admission)
    }
}

impl Admission<'_> {
    /// Runs the handler and audits the request. `outcome` describes the handler's result for the audit log.
    ///
    /// # Errors
    /// The caller of a long-lived request is no longer authorized.
    pub async fn serve<F: Future>(
        mut self,
        handler: F,
        outcome: impl FnOnce(&F::Output) -> String,
    ) -> Result<F::Output, Refusal> {
        let result = match self.recheck.take() {
            None => Ok(handler.await),
            Some(recheck) => tokio::select! {
                biased;
                output = handler => Ok(output),
                refusal = recheck.revoked() => Err(refusal),
            },
        };
        self.audit(|| result.as_ref().map_or_else(ToString::to_string, outcome));
        result
    }

    fn audit(&mut self, outcome: impl FnOnce() -> String) {
        let Some((request, admitted)) = self.request.take().zip(self.principal.0.as_ref()) else { return };
        let Admitted { identity, caller: Some(caller), permission, .. } = &**admitted else { return };
        self.principal.audit(|AuditTarget { key, name, related, tenant, location }| {
            // A request that was refused before it reached a topic belongs to its caller's tenant, if there is only one.
            // Changes of the cluster and of users belong to no tenant.
            let is_administration =
                matches!(permission, Some(Permission::SystemChange | Permission::TopicCreate));
            let own = if tenant.is_empty() && !is_administration { caller.tenant_ids() } else { None };
            let change = Change {
                caller,
                permission: permission.map(Permission::root),
                kind: self.operation.audit,
                path: &self.operation.path,
                request,
                name: name.as_deref(),
                related: related.as_ref(),
                key: *key,
                tenant: if let Some([only]) = own.as_deref() { only } else { tenant },
                location,
                outcome: &outcome(),
            };
            audit::record(&change, identity.audit_writer());
        });
    }
}

impl Drop for Admission<'_> {
    fn drop(&mut self) {
        self.audit(|| "cancelled before the response; it may have taken effect".to_owned());
    }
}
