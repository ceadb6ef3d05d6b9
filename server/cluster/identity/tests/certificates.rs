//! TLS for the client endpoints: client certificates, and reloading without a restart.

use std::path::Path;
use std::sync::Arc;

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use tidemill_identity::tls::client_name;
use tidemill_identity::{ClientCertificates, EndpointTls, EndpointTlsFiles};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsConnector;

use crate::common::{TempDir, until};

struct Authority {
    issuer: Issuer<'static, KeyPair>,
    pem: String,
}

impl Authority {
    fn new() -> Self {
        let key = KeyPair::generate().expect("a key");
        let mut params = CertificateParams::new(Vec::new()).expect("parameters");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let pem = params.self_signed(&key).expect("a certificate").pem();
        Self { issuer: Issuer::new(params, key), pem }
    }

    /// Issues a certificate, and returns it with its key.
    fn sign(&self, name: &str, common_name: Option<&str>) -> (String, String) {
        let key = KeyPair::generate().expect("a key");
        let mut params = CertificateParams::new(vec![name.to_owned()]).expect("a name");
        params.distinguished_name.remove(DnType::CommonName);
        if let Some(name) = common_name {
            params.distinguished_name.push(DnType::CommonName, name);
        }
        (params.signed_by(&key, &self.issuer).expect("a certificate").pem(), key.serialize_pem())
    }
}

/// Connects as a client that trusts `authority`. Returns the server's certificate and the client's verified name.
async fn connect(
    tls: &EndpointTls,
    authority: &Authority,
    client_cert: Option<&(String, String)>,
) -> Result<(CertificateDer<'static>, Option<Arc<str>>), String> {
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_slice(authority.pem.as_bytes()).unwrap()).unwrap();
    let config = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
    let config = config.with_root_certificates(roots);
    let config = match client_cert {
        None => config.with_no_client_auth(),
        Some((certificate, key)) => {
            let certificate = CertificateDer::from_pem_slice(certificate.as_bytes()).unwrap();
            let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).unwrap();
            config.with_client_auth_cert(vec![certificate], key).unwrap()
        }
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let client = async {
        let stream = TcpStream::connect(address).await.unwrap();
        let name = ServerName::try_from("localhost").unwrap();
        let connected = TlsConnector::from(Arc::new(config)).connect(name, stream).await;
        connected.map_err(|error| error.to_string())
    };
    let server = async {
        let (stream, _) = listener.accept().await.unwrap();
        tls.http().accept(stream).await.map_err(|error| error.to_string())
    };
    let (client, server) = tokio::join!(client, server);
    let (client, server) = (client?, server?);
    let served = client.get_ref().1.peer_certificates().unwrap()[0].clone().into_owned();
    Ok((served, client_name(server.get_ref().1)))
}

fn files(dir: &TempDir, (certificate, key): &(String, String)) -> EndpointTlsFiles {
    EndpointTlsFiles {
        certificate: dir.write("certificate.pem", certificate),
        key: dir.write("key.pem", key),
        clients: None,
    }
}

#[tokio::test]
async fn a_new_certificate_is_served_without_a_restart() {
    let dir = TempDir::new("renewal");
    let authority = &Authority::new();
    let (old, new) = (authority.sign("localhost", None), authority.sign("localhost", None));
    let tls = &EndpointTls::start(files(&dir, &old)).unwrap();
    let der = |pem: &str| CertificateDer::from_pem_slice(pem.as_bytes()).unwrap();
    assert_eq!(connect(tls, authority, None).await.unwrap(), (der(&old.0), None));
    // While the certificate and the key do not match, the old pair stays in use.
    dir.write("certificate.pem", &new.0);
    tokio::time::sleep(std::time::Duration::from_millis(600)).await;
    assert_eq!(connect(tls, authority, None).await.unwrap().0, der(&old.0));
    dir.write("key.pem", &new.1);
    until("the new one is used", || async { connect(tls, authority, None).await.unwrap().0 == der(&new.0) })
        .await;
}

#[tokio::test]
async fn clients_are_identified_by_their_certificate() {
    let dir = TempDir::new("clients");
    let (authority, untrusted) = (Authority::new(), Authority::new());
    let plain = files(&dir, &authority.sign("localhost", None));
    let start = |clients| {
        let clients = Some((dir.write("authority.pem", &authority.pem), clients));
        EndpointTls::start(EndpointTlsFiles { clients, ..plain.clone() }).unwrap()
    };
    let ann = authority.sign("a.example", Some("ann"));
    let app = authority.sign("app.example", None);
    let eve = untrusted.sign("a.example", Some("ann"));
    for mode in [ClientCertificates::Optional, ClientCertificates::Required] {
        let tls = start(mode);
        let connect_as = |client_cert| connect(&tls, &authority, client_cert);
        assert_eq!(connect_as(Some(&ann)).await.unwrap().1.as_deref(), Some("ann"));
        assert_eq!(connect_as(Some(&app)).await.unwrap().1.as_deref(), Some("app.example"));
        assert!(connect_as(Some(&eve)).await.is_err(), "another CA issued it");
        let without = connect_as(None).await.map(|(_, name)| name);
        assert_eq!(without.is_ok(), mode == ClientCertificates::Optional, "{without:?}");
    }
}

#[test]
fn errors_name_the_invalid_file() {
    let dir = TempDir::new("unusable");
    let authority = Authority::new();
    let (one, other) = (authority.sign("localhost", None), authority.sign("localhost", None));
    let good = files(&dir, &one);
    let check = |files: EndpointTlsFiles, path: &Path| {
        let error = EndpointTls::start(files).expect_err("unusable files");
        assert!(error.to_string().starts_with(&format!("{}: ", path.display())), "{error}");
    };
    let none = dir.path("none.pem");
    check(EndpointTlsFiles { certificate: none.clone(), ..good.clone() }, &none);
    check(EndpointTlsFiles { key: good.certificate.clone(), ..good.clone() }, &good.certificate);
    let key = dir.write("other.pem", &other.1);
    check(EndpointTlsFiles { key, ..good.clone() }, &good.certificate);
    let empty = dir.write("empty.pem", "");
    let clients = Some((empty.clone(), ClientCertificates::Required));
    check(EndpointTlsFiles { clients, ..good }, &empty);
}
