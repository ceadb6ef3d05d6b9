//! Runs the connectors inside the broker.

use std::sync::Arc;

use bytes::Bytes;
use http::Request;
use tidemill_cluster::ClusterView;
use tidemill_connectors::{Broker, BrokerError, Connectors, Host, Transport, TransportFuture};
use tidemill_core::descriptors;
use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::metrics::Registry;
use tidemill_core::time::Clock;
use tidemill_gateway::{GatewayHandle, LocalClient};
use tidemill_identity::{Caller, CallerKind, Permission, Permissions, TenantScope};

use crate::config::Config;

/// The name of the built-in connectors in the audit log.
const CALLER_NAME: &str = "tidemill-connectors";
/// A job can account for an active and an idle connection. Together they get a sixteenth of the file descriptors, so
/// that journals and snapshots never run out.
const FILES_PER_JOB: u64 = 32;
const PERMISSIONS: [Permission; 6] = [
    Permission::ProcessRead,
    Permission::ProcessStart,
    Permission::JobWork,
    Permission::DocumentRead,
    Permission::DocumentCreate,
    Permission::TopicRead,
];

struct LocalTransport {
    client: LocalClient,
    caller: Arc<Caller>,
}

impl Transport for LocalTransport {
    fn send(&self, request: Request<Bytes>) -> TransportFuture<'_> {
        Box::pin(async {
            self.client.send(&self.caller, request).await.map_err(BrokerError::without_response)
        })
    }
}

/// Starts the enabled connectors. Returns `None` if there are none.
pub(super) fn start(
    config: &Config,
    gateway: &GatewayHandle,
    view: &ClusterView,
    (clock, registry): (&Clock, &Registry),
) -> Result<Option<Connectors>, Fatal> {
    let Some(client) = gateway.local_client().filter(|_| config.connectors.is_enabled()) else {
        return Ok(None);
    };
    let caller = Arc::new(Caller {
        name: CALLER_NAME.to_owned(),
        kind: CallerKind::TokenClient,
        roles: Vec::new(),
        groups: Vec::new(),
        group_names: Default::default(),
        permissions: Permissions::of(&PERMISSIONS).into(),
        tenants: TenantScope::All,
    });
    let settings = Arc::clone(view.catalog().settings());
    let host = Host {
        broker: Broker::new(Arc::new(LocalTransport { client, caller }), None),
        secrets: config.secrets.clone(),
        registry: registry.clone(),
        clock: clock.clone(),
        zone: Arc::new(move || settings.current().time_zone),
    };
    let mut settings = config.connectors.clone();
    let count_max = (descriptors::raise_limit() / FILES_PER_JOB).clamp(1, u64::from(u32::MAX)) as usize;
    if settings.limit_concurrency(count_max) {
        tracing::info!(
            "the open file limit lowers --connector-concurrency to {count_max}; raise `ulimit -n` for more"
        );
    }
    Connectors::start(settings, host).map(Some).map_err(|error| Fatal::new(ExitCode::Port, error))
}
