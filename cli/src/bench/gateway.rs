//! `tidemill bench gateway`: calls that need neither engine nor disk, beside a bare gRPC server.

use prost::Message;
use tidemill_bench::report::{Load, Row};
use tidemill_grpc::proto::GatewayClient;
use tidemill_grpc::proto::gateway::TopologyRequest;
use tidemill_grpc::{Client, GRPC_PREFIX_BYTES};

use super::bare_server::Answer;
use super::beside_bare::Comparison;
use super::broker::Measured;
use super::calls::{connect, drive, run_local};
use crate::CliError;

async fn client(broker: &Measured) -> Result<Client, CliError> {
    let channel = connect(&broker.login, &broker.addresses[0]).await?;
    let topic = broker.login.in_topic(None, &broker.addresses[0]).map_err(CliError::Other)?;
    Ok(GatewayClient::with_interceptor(channel, topic))
}

/// Asks for the topology again and again.
fn ask(broker: &Measured, load: Load, seconds: f64) -> Result<Row, CliError> {
    let before = broker.used()?;
    let (driven, bytes) = run_local(async {
        let mut client = client(broker).await?;
        let refused = || CliError::refused("the broker refused a call");
        let answer = client.topology(TopologyRequest {}).await.map_err(refused())?;
        let bytes = 2 * GRPC_PREFIX_BYTES + answer.get_ref().encoded_len();
        let operation = move || {
            let mut client = client.clone();
            async move { client.topology(TopologyRequest {}).await.map(drop) }
        };
        Ok((drive(load, seconds, operation).await.map_err(refused())?, bytes))
    })?;
    let used = broker.used()?.since(&before, driven.count());
    Ok(Row { cpu_us: used.cpu_us, bytes: Some(bytes as f64), ..driven.row("Topology", None) })
}

/// A call that answers at once is the least.
pub const COMPARISON: Comparison = Comparison {
    subject: "gateway",
    about: |broker| format!("Calls to {broker} that involve neither the engine nor the disk."),
    limit: ("raw: a call of a bare gRPC server", Answer::AtOnce, 1),
    measure: |broker, load, seconds| Ok((ask(broker, load, seconds)?, None)),
};
