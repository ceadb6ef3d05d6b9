//! Looks whether the addresses of a broker are free, and who has those that are not.

use std::net::{SocketAddr, TcpListener};

use tidemill_broker::config::Config;
use tidemill_core::platform::listening_process;

use super::Finding;

/// What was found at each address.
pub fn examine(config: &Config) -> Vec<Finding> {
    let mut wanted =
        vec![("gRPC port", "--grpc-addr", config.grpc_addr), ("HTTP port", "--http-addr", config.http_addr)];
    wanted.extend(config.metrics_addr.map(|address| ("metrics port", "--metrics-addr", address)));
    if config.cluster.has_peers() {
        wanted.push(("peer port", "--peer-addr", config.cluster.peer_addr));
    }
    wanted.into_iter().map(|(subject, flag, address)| judge(subject, flag, address)).collect()
}

fn judge(subject: &'static str, flag: &str, address: SocketAddr) -> Finding {
    let Err(error) = TcpListener::bind(address) else {
        return Finding { subject, found: format!("{address} is free"), advice: None };
    };
    let owner =
        (error.kind() == std::io::ErrorKind::AddrInUse).then(|| listening_process(address.port())).flatten();
    let (found, is_broker) = match owner {
        Some((name, process)) => {
            (format!("{address} is in use by {name} (process {process})"), name.starts_with("tidemill"))
        }
        None => (format!("{address}: {error}"), false),
    };
    // A broker that runs here has its own ports.
    let advice = (!is_broker).then(|| format!("{found}; free the port, or choose another one with {flag}"));
    Finding { subject, found, advice }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whoever_has_a_port_is_named() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let taken = judge("HTTP port", "--http-addr", address);
        assert!(taken.found.contains("is in use by"), "{taken:?}");
        drop(listener);
        assert_eq!(judge("HTTP port", "--http-addr", address).advice, None);
    }
}
