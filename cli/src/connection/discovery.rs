//! Derives a broker's gRPC and HTTP addresses from the one address that the user has specified.
//!
//! - Given the HTTP address, the gRPC port is taken from the topology.
//! - Given the gRPC address, the HTTP endpoint is expected on its default port, because the gRPC API does not report it.
//!
//! A derived address always has the same host and scheme as the given one, so credentials never go to another host. Another
//! broker could be listening on the derived port, so both endpoints must report the same brokers. That check is skipped for
//! the two default ports, which need no extra request.

use std::time::Duration;

use clap::ArgMatches;
use http::Method;
use tidemill_api::workflow::TopologyResponse as RestTopology;
use tidemill_core::address::{BrokerAddress, GRPC_PORT, HTTP_PORT};
use tidemill_grpc::proto::gateway::TopologyRequest;
use tonic::Code;

use super::{Connection, block_on, grpc_client, json_of, request};
use crate::{CliError, output};

/// Timeout of each request that identifies an endpoint.
pub const PROBE_TIMEOUT: Duration = Duration::from_secs(15);
/// Maximum number of different gRPC ports that are tried.
const PORT_COUNT_MAX: usize = 8;

/// The hosts and ports under which the brokers of a cluster advertise their gRPC endpoints.
type Brokers = Vec<(String, u16)>;

/// Splits an address into `scheme://host` and the port.
fn split(address: &BrokerAddress) -> (String, u16) {
    let url = address.url();
    let (origin, port) = url.rsplit_once(':').expect("an address has a port");
    (origin.to_owned(), port.parse().expect("a port is a number"))
}

fn default_address() -> BrokerAddress {
    BrokerAddress::parse_grpc("127.0.0.1").expect("it is an address")
}

fn is_same_cluster(one: &Brokers, other: &Brokers) -> bool {
    one.iter().any(|broker| other.contains(broker))
}

impl Connection {
    /// The addresses that the user has specified, or else the default address.
    pub fn given_addresses(&self) -> Vec<BrokerAddress> {
        let given: Vec<BrokerAddress> = self.address.iter().chain(&self.http_address).cloned().collect();
        if given.is_empty() { vec![default_address()] } else { given }
    }

    /// The address of the gRPC endpoint.
    ///
    /// # Errors
    /// Only the HTTP address is known, and no gRPC endpoint of that cluster can be reached on the same host.
    pub async fn grpc_address(&self) -> Result<BrokerAddress, CliError> {
        let http = match (&self.address, &self.http_address) {
            (None, None) => return Ok(default_address()),
            (Some(address), Some(_)) => return Ok(address.clone()),
            // A proxy may serve both protocols on one port, so gRPC is tried first.
            (Some(address), None) if self.is_grpc(address).await || !self.is_http(address, PROBE_TIMEOUT) => {
                return Ok(address.clone());
            }
            (Some(http), None) | (None, Some(http)) => http,
        };
        let brokers = self.brokers_over_http(http, PROBE_TIMEOUT)?;
        let mut ports: Vec<u16> = brokers.iter().map(|(_, port)| *port).filter(|port| *port != 0).collect();
        ports.sort_unstable();
        ports.dedup();
        ports.truncate(PORT_COUNT_MAX);
        for port in &ports {
            let candidate = http.with_port(*port);
            let found = self.brokers_over_grpc(&candidate, PROBE_TIMEOUT).await;
            if found.is_ok_and(|found| is_same_cluster(&found, &brokers)) {
                return Ok(candidate);
            }
        }
        let ports = ports.iter().map(u16::to_string).collect::<Vec<_>>().join(", ");
        let message = format!(
            "cannot find the gRPC endpoint of the broker at {http} (tried port {ports}); specify it with --address, and \
             the HTTP address with --http-address"
        );
        Err(CliError::Coded(Code::Unavailable, message))
    }

    /// The address of the HTTP endpoint.
    pub(super) fn http_address(&self, timeout: Duration) -> Result<BrokerAddress, CliError> {
        if let Some(known) = self.http_address.as_ref().or(self.discovered_http.get()) {
            return Ok(known.clone());
        }
        let address = self.address.clone().unwrap_or_else(default_address);
        let candidate = address.with_port(HTTP_PORT);
        if split(&address).1 == GRPC_PORT {
            return Ok(candidate);
        }
        if self.is_http(&address, timeout) {
            return Ok(self.discovered_http.get_or_init(|| address).clone());
        }
        let brokers = block_on(self.brokers_over_grpc(&address, timeout))?;
        if self.brokers_over_http(&candidate, timeout).is_ok_and(|found| is_same_cluster(&found, &brokers)) {
            return Ok(self.discovered_http.get_or_init(|| candidate).clone());
        }
        let message = format!(
            "this command needs the HTTP endpoint of the broker at {address}, which is not on the default port \
             {HTTP_PORT}; set --address to the broker's HTTP address, which works for all commands"
        );
        Err(CliError::Coded(Code::Unavailable, message))
    }

    async fn is_grpc(&self, address: &BrokerAddress) -> bool {
        let is_from_broker =
            |code| matches!(code, Code::Unauthenticated | Code::PermissionDenied | Code::NotFound);
        split(address).1 == GRPC_PORT
            || self
                .brokers_over_grpc(address, PROBE_TIMEOUT)
                .await
                .err()
                .is_none_or(|it| is_from_broker(it.code()))
    }

    /// Whether the REST API is served at an address. The route needs no credentials.
    fn is_http(&self, address: &BrokerAddress, timeout: Duration) -> bool {
        let response =
            self.exchange(address, request(Method::GET, address, "/v2/status"), Vec::new(), Some(timeout));
        response.is_ok_and(|(response, _)| response.headers.contains_key("camunda-version"))
    }

    fn brokers_over_http(&self, address: &BrokerAddress, timeout: Duration) -> Result<Brokers, CliError> {
        let request = self.with_topic(request(Method::GET, address, "/v2/topology"));
        let topology: RestTopology = json_of(self.send(address, request, None, Some(timeout))?)?;
        let brokers =
            topology.brokers.into_iter().filter_map(|it| Some((it.host, u16::try_from(it.port).ok()?)));
        Ok(brokers.collect())
    }

    async fn brokers_over_grpc(
        &self,
        address: &BrokerAddress,
        timeout: Duration,
    ) -> Result<Brokers, CliError> {
        let failure = format!("cannot get the topology from {address}");
        let topology = tokio::time::timeout(timeout, async {
            let mut client = grpc_client(address, self.topic.as_deref(), &self.login).await?;
            client.topology(TopologyRequest {}).await.map_err(CliError::refused(&failure))
        });
        let timed_out = |_| CliError::Coded(Code::Unavailable, format!("{failure}: the request timed out"));
        let brokers = topology.await.map_err(timed_out)??.into_inner().brokers.into_iter();
        Ok(brokers.filter_map(|broker| Some((broker.host, u16::try_from(broker.port).ok()?))).collect())
    }
}

/// Warns if `--address` selects one host while the environment or the profile still sends HTTP requests to another.
pub fn warn_of_mixed_addresses(matches: &ArgMatches) {
    let given = |id: &str| Some((matches.try_get_one::<BrokerAddress>(id).ok()??, matches.value_source(id)?));
    let (Some((address, source)), Some((http, http_source))) = (given("address"), given("http_address"))
    else {
        return;
    };
    if source > http_source && split(address).0 != split(http).0 {
        output::note(&format!(
            "warning: the address is {address}, but HTTP requests go to {http}, as set in TIDEMILL_HTTP_ADDRESS or the \
             profile"
        ));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_derived_address_keeps_the_host_and_the_scheme() {
        for (given, expected) in
            [("https://a.example", "https://a.example:9600"), ("[::1]:7", "http://[::1]:9600")]
        {
            assert_eq!(BrokerAddress::parse_grpc(given).unwrap().with_port(HTTP_PORT).url(), expected);
        }
    }
}
