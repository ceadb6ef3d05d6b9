//! Sends inquiries to the peer ports of brokers, which respond even without a cluster or a quorum.

use std::io;
use std::net::ToSocketAddrs;
use std::path::PathBuf;

use clap::Args;
use tidemill_broker::config::PeerTlsFiles;
use tidemill_cluster::admission::AdmissionResponse;
use tidemill_net::PeerTls;
use tidemill_net::inquiry::{Inquiry, inquire};

use crate::CliError;

/// The options for a cluster with TLS between its brokers.
#[derive(Args, Debug)]
pub struct PeerTlsArguments {
    /// PEM certificate of any broker, if the brokers use TLS
    #[arg(long, env = "TIDEMILL_PEER_TLS_CERT", value_name = "FILE", requires_all = ["peer_tls_key", "peer_tls_ca"])]
    peer_tls_cert: Option<PathBuf>,
    /// PEM private key for --peer-tls-cert
    #[arg(long, env = "TIDEMILL_PEER_TLS_KEY", value_name = "FILE", requires = "peer_tls_cert")]
    peer_tls_key: Option<PathBuf>,
    /// PEM CA certificates for verifying the brokers
    #[arg(long, env = "TIDEMILL_PEER_TLS_CA", value_name = "FILE", requires = "peer_tls_cert")]
    peer_tls_ca: Option<PathBuf>,
}

impl PeerTlsArguments {
    pub(super) fn load(&self) -> Result<Option<PeerTls>, CliError> {
        let (Some(certificate), Some(key), Some(authority)) =
            (self.peer_tls_cert.clone(), self.peer_tls_key.clone(), self.peer_tls_ca.clone())
        else {
            return Ok(None);
        };
        PeerTlsFiles { certificate, key, authority }
            .read()
            .map(Some)
            .map_err(|fatal| CliError::Other(fatal.reason))
    }
}

/// Why there is no response.
#[derive(Debug, thiserror::Error)]
pub(super) enum InquiryError {
    /// Nothing listens at the address, or it cannot be reached.
    #[error("{0}")]
    Silent(io::Error),
    /// Something has sent bytes that are not a response.
    #[error(
        "its response cannot be read ({0}); if the brokers use TLS, pass --peer-tls-cert, --peer-tls-key and --peer-tls-ca"
    )]
    Unreadable(io::Error),
}

/// Tries each address of `host:port` until one responds.
pub(super) fn send(
    address: &str,
    tls: Option<&PeerTls>,
    inquiry: &Inquiry,
) -> Result<AdmissionResponse, InquiryError> {
    let mut failure = InquiryError::Silent(io::Error::other("the name has no address"));
    for resolved in address.to_socket_addrs().map_err(InquiryError::Silent)? {
        match inquire(resolved, tls, inquiry).and_then(|body| Ok(serde_json::from_slice(&body)?)) {
            Ok(response) => return Ok(response),
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                return Err(InquiryError::Unreadable(error));
            }
            Err(error) => failure = InquiryError::Silent(error),
        }
    }
    Err(failure)
}
