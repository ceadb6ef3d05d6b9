//! `grpc.health.v1`: whether this broker accepts work.

use std::time::Duration;

use futures_util::Stream;
use futures_util::stream::unfold;
use tidemill_cluster::topology::TopologySource;
use tidemill_dispatch::error::excerpt;
use tidemill_dispatch::{ApiError, ErrorCode, thread_local};
use tonic::{Response, Status};

use crate::handler::{Call, Reply};
use crate::proto::health::health_check_response::ServingStatus;
use crate::proto::health::{HealthCheckRequest, HealthCheckResponse};

/// Shorter than the grace period of a shutdown, so that watchers learn of it.
const WATCH_INTERVAL: Duration = Duration::from_millis(100);

fn is_draining() -> bool {
    thread_local::with(|requests| requests.is_draining())
}

fn serving_status(service: &str, topology: &dyn TopologySource) -> ServingStatus {
    match service {
        "" | "gateway_protocol.Gateway" | "grpc.health.v1.Health" => {
            if !is_draining() && topology.is_healthy() {
                ServingStatus::Serving
            } else {
                ServingStatus::NotServing
            }
        }
        _ => ServingStatus::ServiceUnknown,
    }
}

pub(crate) async fn check(
    HealthCheckRequest { service }: HealthCheckRequest,
    call: Call,
) -> Reply<HealthCheckResponse> {
    match serving_status(&service, &*call.shared.topology) {
        ServingStatus::ServiceUnknown => {
            Err(ApiError::new(ErrorCode::NotFound, format!("unknown service '{}'", excerpt(&service))))
        }
        status => Ok(Response::new(HealthCheckResponse { status: status.into() })),
    }
}

pub(crate) async fn list((): (), _: Call) -> Reply<()> {
    Err(ApiError::new(ErrorCode::Unimplemented, "unknown RPC /grpc.health.v1.Health/List"))
}

/// Sends the current status, and then every change.
pub(crate) async fn watch(
    HealthCheckRequest { service }: HealthCheckRequest,
    call: Call,
) -> Reply<impl Stream<Item = Result<HealthCheckResponse, Status>>> {
    let changes = unfold((service, call.shared.topology.clone(), None), async |(service, topology, last)| {
        while !(last == Some(ServingStatus::NotServing) && is_draining()) {
            let status = serving_status(&service, &*topology);
            if last != Some(status) {
                return Some((
                    Ok(HealthCheckResponse { status: status.into() }),
                    (service, topology, Some(status)),
                ));
            }
            tokio::time::sleep(WATCH_INTERVAL).await;
        }
        None
    });
    Ok(Response::new(changes))
}
