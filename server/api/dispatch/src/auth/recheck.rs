//! Re-authorizes long-lived requests. A job stream, long poll or awaited result ends within seconds after its user is
//! removed or loses the permission, or its token expires.

use std::sync::Arc;
use std::time::Duration;

use http::HeaderValue;
use tidemill_identity::{Caller, Identity, Refusal, Requirement};

use super::Client;

/// The credentials with which a long-lived request started.
#[derive(Clone, Debug)]
pub struct AuthRecheck {
    pub(crate) identity: Arc<Identity>,
    pub(crate) authorization: Option<HeaderValue>,
    pub(crate) client: Client,
    pub(crate) caller: Arc<Caller>,
    pub(crate) requirement: Requirement,
}

impl AuthRecheck {
    /// Time between two checks. Credentials that were verified before cost one cache lookup.
    pub const INTERVAL: Duration = Duration::from_secs(1);

    /// Completes when the caller is no longer authorized.
    pub async fn revoked(self) -> Refusal {
        loop {
            tokio::time::sleep(Self::INTERVAL).await;
            match self.check().await {
                Err(refusal) if !refusal.is_transient() => return refusal,
                _ => {}
            }
        }
    }

    async fn check(&self) -> Result<(), Refusal> {
        let caller = self.identity.verify(&self.client.credentials(self.authorization.as_ref())).await?;
        if Arc::ptr_eq(&caller, &self.caller) {
            Ok(())
        } else {
            caller.check_again(self.requirement, &self.caller)
        }
    }
}
