//! TLS of the endpoints: who may connect, and that new files count without a restart.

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

use crate::common::{Folder, until};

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

    /// Certificate and key, with a common name or without.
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

/// What a client that believes `authority` gets to see, and as whom it is seen.
async fn connect(
    tls: &EndpointTls,
    authority: &Authority,
    shows: Option<&(String, String)>,
) -> Result<(CertificateDer<'static>, Option<Arc<str>>), String> {
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_slice(authority.pem.as_bytes()).unwrap()).unwrap();
    let config = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
    let config = config.with_root_certificates(roots);
    let config = match shows {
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
    let shown = client.get_ref().1.peer_certificates().unwrap()[0].clone().into_owned();
    Ok((shown, client_name(server.get_ref().1)))
}

fn files(folder: &Folder, (certificate, key): &(String, String)) -> EndpointTlsFiles {
    EndpointTlsFiles {
        certificate: folder.write("certificate.pem", certificate),
        key: folder.write("key.pem", key),
        clients: None,
    }
}

#[tokio::test]
async fn a_new_certificate_counts_without_a_restart() {
    let folder = Folder::new("renewal");
    let authority = &Authority::new();
    let (old, new) = (authority.sign("localhost", None), authority.sign("localhost", None));
    let tls = &EndpointTls::start(files(&folder, &old)).unwrap();
    let der = |pem: &str| CertificateDer::from_pem_slice(pem.as_bytes()).unwrap();
    assert_eq!(connect(tls, authority, None).await.unwrap(), (der(&old.0), None));
    // For a moment certificate and key do not fit: the old ones stay.
    folder.write("certificate.pem", &new.0);
    tokio::time::sleep(std::time::Duration::from_millis(600)).await;
    assert_eq!(connect(tls, authority, None).await.unwrap().0, der(&old.0));
    folder.write("key.pem", &new.1);
    until("the new one is shown", || async { connect(tls, authority, None).await.unwrap().0 == der(&new.0) })
        .await;
}

#[tokio::test]
async fn clients_are_known_by_their_certificate() {
    let folder = Folder::new("clients");
    let (authority, stranger) = (Authority::new(), Authority::new());
    let plain = files(&folder, &authority.sign("localhost", None));
    let start = |clients| {
        let clients = Some((folder.write("authority.pem", &authority.pem), clients));
        EndpointTls::start(EndpointTlsFiles { clients, ..plain.clone() }).unwrap()
    };
    let ann = authority.sign("a.example", Some("ann"));
    let app = authority.sign("app.example", None);
    let eve = stranger.sign("a.example", Some("ann"));
    for asked in [ClientCertificates::Optional, ClientCertificates::Required] {
        let tls = start(asked);
        let seen = |shows| connect(&tls, &authority, shows);
        assert_eq!(seen(Some(&ann)).await.unwrap().1.as_deref(), Some("ann"));
        assert_eq!(seen(Some(&app)).await.unwrap().1.as_deref(), Some("app.example"));
        assert!(seen(Some(&eve)).await.is_err(), "of another authority");
        let without = seen(None).await.map(|(_, name)| name);
        assert_eq!(without.is_ok(), asked == ClientCertificates::Optional, "{without:?}");
    }
}

#[test]
fn unusable_files_are_named() {
    let folder = Folder::new("unusable");
    let authority = Authority::new();
    let (one, other) = (authority.sign("localhost", None), authority.sign("localhost", None));
    let good = files(&folder, &one);
    let check = |files: EndpointTlsFiles, path: &Path| {
        let error = EndpointTls::start(files).expect_err("unusable files");
        assert_eq!(error.path, path, "{error}");
    };
    let none = folder.path("none.pem");
    check(EndpointTlsFiles { certificate: none.clone(), ..good.clone() }, &none);
    check(EndpointTlsFiles { key: good.certificate.clone(), ..good.clone() }, &good.certificate);
    let key = folder.write("other.pem", &other.1);
    check(EndpointTlsFiles { key, ..good.clone() }, &good.certificate);
    let empty = folder.write("empty.pem", "");
    let clients = Some((empty.clone(), ClientCertificates::Required));
    check(EndpointTlsFiles { clients, ..good }, &empty);
}
