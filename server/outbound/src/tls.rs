//! The certificates that a client trusts and presents. Kafka, PostgreSQL and gRPC clients use these settings too.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, aws_lc_rs, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

/// A client's certificate chain and its key.
pub type Identity = (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>);

/// The verification level for a server's certificate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Verification {
    /// It is trusted, and is for the server's name.
    #[default]
    Full,
    /// It is trusted.
    Issuer,
    /// Nothing. The connection is encrypted, but the server is not authenticated.
    None,
}

/// The servers that a client accepts. The default is those that the system trusts.
#[derive(Debug, Default)]
pub struct Trust {
    /// Certificates of authorities, or of the servers themselves.
    pub certificates: Vec<CertificateDer<'static>>,
    /// Whether they replace the system's, which `SSL_CERT_FILE` and `SSL_CERT_DIR` can select.
    pub is_exclusive: bool,
    /// The verification level.
    pub verification: Verification,
}

impl Trust {
    /// Trusts these certificates instead of the system's.
    pub fn only(certificates: Vec<CertificateDer<'static>>) -> Self {
        Self { certificates, is_exclusive: true, ..Self::default() }
    }

    /// Trusts these certificates and the system's.
    pub fn also(certificates: Vec<CertificateDer<'static>>) -> Self {
        Self { certificates, ..Self::default() }
    }
}

#[derive(Debug)]
struct Verifier {
    trust: Trust,
    /// Loading the system's certificates takes time, so it waits for the first handshake.
    trusted: OnceLock<(Vec<CertificateDer<'static>>, RootCertStore)>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Verifier {
    fn load(&self) -> (Vec<CertificateDer<'static>>, RootCertStore) {
        let (mut certificates, mut roots) = (self.trust.certificates.clone(), RootCertStore::empty());
        if !self.trust.is_exclusive {
            certificates.extend(rustls_native_certs::load_native_certs().certs);
        }
        roots.add_parsable_certificates(certificates.iter().cloned());
        (certificates, roots)
    }
}

/// Whether a certificate without alternative names has this common name.
fn has_only_common_name(certificate: &[u8], name: &ServerName<'_>) -> bool {
    x509_parser::parse_x509_certificate(certificate).is_ok_and(|(_, parsed)| {
        let mut names = parsed.subject().iter_common_name().filter_map(|it| it.as_str().ok());
        matches!(parsed.subject_alternative_name(), Ok(None))
            && names.any(|it| it.eq_ignore_ascii_case(&name.to_str()))
    })
}

impl ServerCertVerifier for Verifier {
    /// As with curl, a server may also present a trusted certificate itself, such as one from `openssl req -x509`.
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.trust.verification == Verification::None {
            return Ok(ServerCertVerified::assertion());
        }
        let (trusted, roots) = self.trusted.get_or_init(|| self.load());
        let (parsed, is_pinned) = (ParsedCertificate::try_from(certificate)?, trusted.contains(certificate));
        match verify_server_cert_signed_by_trust_anchor(
            &parsed,
            roots,
            intermediates,
            now,
            self.algorithms.all,
        ) {
            // The library checks the validity period first. `Other` means here that the certificate is marked as a CA.
            Err(Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::Other(_)))
                if is_pinned => {}
            Err(Error::InvalidCertificate(CertificateError::Other(cause)))
                if cause.to_string().contains("CaUsedAs") =>
            {
                return Err(CertificateError::UnknownIssuer.into());
            }
            result => result?,
        }
        if self.trust.verification == Verification::Full
            && !(is_pinned && has_only_common_name(certificate, name))
        {
            verify_server_name(&parsed, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// The TLS settings of a client. They are cheap to create and to clone.
#[derive(Clone, Debug)]
pub struct ClientTls {
    config: Arc<ClientConfig>,
    verifier: Arc<Verifier>,
    id: u64,
}

impl Default for ClientTls {
    fn default() -> Self {
        Self::trusting(Trust::default())
    }
}

impl ClientTls {
    /// Settings without a client certificate.
    pub fn trusting(trust: Trust) -> Self {
        let algorithms = aws_lc_rs::default_provider().signature_verification_algorithms;
        let verifier = Arc::new(Verifier { trust, trusted: OnceLock::new(), algorithms });
        Self::build(verifier, None).expect("only a client certificate can be invalid")
    }

    /// Trusts the same servers, and presents this client certificate or none.
    ///
    /// # Errors
    /// The key is not supported, or does not belong to the certificate.
    pub fn with_identity(&self, identity: Option<Identity>) -> Result<Self, Error> {
        Self::build(Arc::clone(&self.verifier), identity)
    }

    fn build(verifier: Arc<Verifier>, identity: Option<Identity>) -> Result<Self, Error> {
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        let builder = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
        let builder = builder.with_safe_default_protocol_versions()?.dangerous();
        let builder = builder.with_custom_certificate_verifier(Arc::<Verifier>::clone(&verifier));
        let config = match identity {
            Some((chain, key)) => builder.with_client_auth_cert(chain, key)?,
            None => builder.with_no_client_auth(),
        };
        Ok(Self { config: Arc::new(config), verifier, id: NEXT_ID.fetch_add(1, Ordering::Relaxed) })
    }

    /// Equal only for clones. Requests share connections only if it is equal.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// The configuration, for other protocols.
    pub fn config(&self) -> Arc<ClientConfig> {
        Arc::clone(&self.config)
    }

    /// The verifier, for a library that builds its own configuration.
    pub fn verifier(&self) -> Arc<dyn ServerCertVerifier> {
        Arc::<Verifier>::clone(&self.verifier)
    }
}
