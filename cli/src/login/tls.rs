//! TLS settings of the gRPC and HTTP clients.

use std::path::Path;

use rustls::pki_types::CertificateDer;
use tidemill_core::address::BrokerAddress;
use tidemill_outbound::{ClientTls, Trust};
use tonic::transport::{ClientTlsConfig, Endpoint, Identity};

use super::Login;

fn read(path: &Path) -> Result<String, String> {
    tidemill_net::tls::read_pem(path).map_err(|error| error.to_string())
}

fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    tidemill_net::tls::read_certificates(path).map_err(|error| error.to_string())
}

impl Login {
    /// The gRPC endpoint, with TLS for `https://`.
    ///
    /// # Errors
    /// A certificate or key cannot be read, or is invalid.
    pub fn endpoint(&self, broker: &BrokerAddress) -> Result<Endpoint, String> {
        let endpoint = Endpoint::from_shared(broker.url()).map_err(|error| format!("{broker}: {error}"))?;
        if !broker.is_tls() {
            return Ok(endpoint.tcp_nodelay(true));
        }
        let (verifier, mut tls) = (self.tls()?.verifier(), ClientTlsConfig::new());
        if let (Some(certificate), Some(key)) = (&self.client_cert, &self.client_key) {
            tls = tls.identity(Identity::from_pem(read(certificate)?, read(key)?));
        }
        let endpoint = endpoint.tls_config_with_verifier(tls, verifier);
        Ok(endpoint.map_err(|error| format!("TLS with {broker}: {error}"))?.tcp_nodelay(true))
    }

    /// The trusted certificates and the client certificate.
    ///
    /// # Errors
    /// A certificate or key cannot be read, or is invalid.
    pub fn tls(&self) -> Result<ClientTls, String> {
        let tls = ClientTls::trusting(Trust::also(
            self.ca.as_deref().map(certificates).transpose()?.unwrap_or_default(),
        ));
        let (Some(certificate), Some(key)) = (&self.client_cert, &self.client_key) else { return Ok(tls) };
        let chain = certificates(certificate)?;
        let secret = tidemill_net::tls::read_private_key(key).map_err(|error| error.to_string())?;
        tls.with_identity(Some((chain, secret))).map_err(|error| {
            format!(
                "{}: the certificate cannot be used as a client certificate: {error}",
                certificate.display()
            )
        })
    }
}
