//! Topology, status, license and the current user.

use crate::openapi::JSON;
use axum::Json;
use axum::extract::State;
use http::header::CONTENT_TYPE;
use serde::Serialize;
use tidemill_api::users::{MeResponse, TenantResponse};
use tidemill_api::workflow::{BrokerResponse, PartitionResponse, TopologyResponse};
use tidemill_cluster::topology::{Broker, Health, Role, Topology};
use tidemill_core::limits::{MESSAGE_BYTES_MAX, NAME_BYTES_MAX};
use tidemill_dispatch::auth::declare::*;
use tidemill_dispatch::tenant::Tenants;
use tidemill_dispatch::topics;
use tidemill_identity::{LoginMethod, TenantScope};
use tidemill_record::COMPATIBLE_VERSION;
use utoipa::ToSchema;

use super::{Done, non_empty};
use crate::Routes;
use crate::extract::{Caller, Context};
use crate::problem::{ApiResult, Problem};
use crate::state::AppState;

#[rustfmt::skip]
pub(super) fn routes(routes: &mut Routes) {
    routes.tag = "Cluster";
    routes.add("GET /v2/topology", Authenticated, topology, "Get the cluster topology");
    routes.add("GET /v2/status", Public, status, "Check whether any partition has a healthy leader")
        .description().response(503, None);
    routes.add("GET /v2/license", Public, license, "Get the license");
    routes.tag = "System";
    routes.add("GET /v2/system/configuration", Authenticated, configuration, "Get the system configuration");
    routes.tag = "Identity";
    routes.add("GET /v2/authentication/me", Authenticated, me, "Get the current user");
    let document = async |State(state): AppState| ([(CONTENT_TYPE, JSON)], state.openapi.clone());
    routes.add_undocumented("GET /v2/openapi.json", Authenticated, document, "Get the OpenAPI document");
}

fn describe_broker(broker: Broker) -> BrokerResponse {
    let partitions = broker.partitions.iter().map(|replica| PartitionResponse {
        partition_id: replica.partition_id as i32,
        role: format!("{:?}", replica.role).to_ascii_lowercase(),
        health: format!("{:?}", replica.health).to_ascii_lowercase(),
        state: "active".to_owned(),
    });
    BrokerResponse {
        node_id: broker.node_id.get() as i32,
        broker_id: broker.node_id.to_string(),
        partitions: partitions.collect(),
        host: broker.host,
        port: broker.port.into(),
        version: COMPATIBLE_VERSION.to_owned(),
    }
}

/// Versions are those of the compatible Zeebe release, because clients branch on them.
async fn topology(State(state): AppState, Context(context): Context) -> ApiResult<Json<TopologyResponse>> {
    let topology = state.config.topology.topology().of_topic(&topics::choose(&context, Tenants::None, 0)?);
    Ok(Json(TopologyResponse {
        brokers: topology.brokers.into_iter().map(describe_broker).collect(),
        cluster_id: non_empty(&topology.cluster_id),
        cluster_size: topology.cluster_size as i32,
        partitions_count: topology.partition_count as i32,
        replication_factor: topology.replication_factor as i32,
        gateway_version: COMPATIBLE_VERSION.to_owned(),
        // The topology is most useful while partitions are unavailable, so that must not make it fail.
        last_completed_change_id: crate::admin::purge::last_change_id(&state, &context)
            .await
            .unwrap_or(0)
            .to_string(),
    }))
}

async fn status(State(state): AppState) -> ApiResult<Done> {
    let has_leader = |topology: Topology| {
        let mut replicas = topology.brokers.into_iter().flat_map(|broker| broker.partitions);
        replicas.any(|replica| replica.role == Role::Leader && replica.health == Health::Healthy)
    };
    if has_leader(state.config.topology.topology()) {
        Ok(Done)
    } else {
        Err(Problem::new(503, "UNAVAILABLE", "No partition has a healthy leader"))
    }
}

/// The license. No commercial license is needed.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct LicenseResponse {
    valid_license: bool,
    license_type: &'static str,
    is_commercial: bool,
    expires_at: Option<String>,
}

async fn license() -> Json<LicenseResponse> {
    Json(LicenseResponse {
        valid_license: true,
        license_type: "Apache-2.0",
        is_commercial: false,
        expires_at: None,
    })
}

/// Settings for user interfaces.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct ConfigurationResponse {
    job_metrics: JobMetricsResponse,
    components: ComponentsResponse,
    deployment: DeploymentLimitsResponse,
    authentication: AuthenticationResponse,
    cloud: CloudResponse,
}

/// Job statistics, which are computed on demand.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct JobMetricsResponse {
    enabled: bool,
    export_interval: &'static str,
    max_worker_name_length: usize,
    max_job_type_length: usize,
    max_tenant_id_length: usize,
    max_unique_keys: i32,
}

#[derive(Serialize, ToSchema)]
struct ComponentsResponse {
    active: Vec<String>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct DeploymentLimitsResponse {
    is_multi_tenancy_enabled: bool,
    max_request_size: usize,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct AuthenticationResponse {
    can_logout: bool,
    is_login_delegated: bool,
}

#[derive(Serialize, ToSchema)]
struct CloudResponse {
    stage: Option<String>,
}

async fn configuration(State(state): AppState) -> Json<ConfigurationResponse> {
    Json(ConfigurationResponse {
        job_metrics: JobMetricsResponse {
            enabled: state.history().is_some(),
            export_interval: "PT0S",
            max_worker_name_length: NAME_BYTES_MAX,
            max_job_type_length: NAME_BYTES_MAX,
            max_tenant_id_length: NAME_BYTES_MAX,
            max_unique_keys: i32::MAX,
        },
        components: ComponentsResponse { active: Vec::new() },
        deployment: DeploymentLimitsResponse {
            is_multi_tenancy_enabled: state.config.identity.is_some(),
            max_request_size: MESSAGE_BYTES_MAX,
        },
        authentication: AuthenticationResponse {
            can_logout: false,
            is_login_delegated: state
                .config
                .identity
                .as_ref()
                .is_some_and(|it| it.method() == LoginMethod::Oidc),
        },
        cloud: CloudResponse { stage: None },
    })
}

async fn me(Caller(principal): Caller) -> Json<MeResponse> {
    let Some(caller) = principal.caller() else {
        return Json(MeResponse {
            anonymous: true,
            username: "anonymous".to_owned(),
            ..MeResponse::default()
        });
    };
    let tenant = |id: &String| TenantResponse { tenant_id: id.clone(), name: id.clone(), description: None };
    let tenants = match &caller.tenants {
        TenantScope::All => Vec::new(),
        TenantScope::Only(ids) => ids.iter().map(tenant).collect(),
    };
    Json(MeResponse {
        username: caller.name.clone(),
        tenants,
        groups: caller.groups.clone(),
        roles: caller.roles.clone(),
        ..MeResponse::default()
    })
}
