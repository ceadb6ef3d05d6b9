//! The wire protocol: messages, client and server stubs, generated from `proto/*.proto` when the crate is
//! built.
#![allow(missing_docs)]

/// `gateway_protocol`: the API of Zeebe clients.
#[allow(clippy::all, clippy::pedantic)]
pub mod gateway {
    tonic::include_proto!("gateway_protocol");
}

/// `grpc.health.v1`: the standard health check.
#[allow(clippy::all, clippy::pedantic)]
pub mod health {
    tonic::include_proto!("grpc.health.v1");
}

/// The protocol files as they were compiled: a `FileDescriptorSet`.
pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

pub use gateway::gateway_client::GatewayClient;
pub use health::health_client::HealthClient;
pub use health::health_server::{Health as HealthService, HealthServer};
