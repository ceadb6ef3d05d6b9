//! TLS between hubs and listeners over loopback, on both real backends. Only a certificate of the cluster's authority
//! with the right name is accepted.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::common::{Broker, CLUSTER, drive, introduce, on_each};
use rcgen::{
    BasicConstraints, CertificateParams, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, date_time_ymd,
};
use tidemill_core::ids::BrokerId;
use tidemill_core::io::BackendChoice;
use tidemill_core::time::Clock;
use tidemill_net::limits::CONTACT_NODE_FIRST;
use tidemill_net::tls::certificate_name;
use tidemill_net::{Hello, PeerTls, TlsError};

/// A directory that is deleted after the test.
struct Folder(PathBuf);

impl Folder {
    fn new(name: &str) -> Self {
        let path = std::env::temp_dir().join(format!("tidemill-tls-{}-{name}", std::process::id()));
        std::fs::create_dir_all(&path).expect("a folder");
        Self(path)
    }

    fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.0.join(name);
        std::fs::write(&path, text).expect("a file");
        path
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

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

    /// Creates a certificate and key for a name.
    fn sign(&self, name: &str) -> (String, String) {
        let key = KeyPair::generate().expect("a key");
        let params = CertificateParams::new(vec![name.to_owned()]).expect("a name");
        (params.signed_by(&key, &self.issuer).expect("a certificate").pem(), key.serialize_pem())
    }

    /// The TLS configuration of a broker with a certificate for `name` that trusts the authority `trusted`.
    fn tls(&self, name: &str, trusted: &Self) -> PeerTls {
        self.load(name, self.sign(name), trusted)
    }

    /// A configuration with a modified certificate.
    fn tls_of(&self, name: &str, change: impl FnOnce(&mut CertificateParams)) -> PeerTls {
        let key = KeyPair::generate().expect("a key");
        let mut params = CertificateParams::new(vec![name.to_owned()]).expect("a name");
        change(&mut params);
        let certificate = params.signed_by(&key, &self.issuer).expect("a certificate").pem();
        self.load(name, (certificate, key.serialize_pem()), self)
    }

    fn load(&self, name: &str, (certificate, key): (String, String), trusted: &Self) -> PeerTls {
        let folder = Folder::new(&format!("{}-{:x}", name.replace('*', "any"), self as *const Self as usize));
        let certificate = folder.write("certificate.pem", &certificate);
        let key = folder.write("key.pem", &key);
        let trusted = folder.write("authority.pem", &trusted.pem);
        PeerTls::load(&certificate, &key, &trusted).expect("files that fit")
    }
}

fn start(choice: BackendChoice, node: u32, shard_count: u16, tls: Option<PeerTls>) -> Broker {
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
    Broker::start_with(choice, node, shard_count, address, |settings| settings, tls)
}

fn untrusted_by_listener(broker: &Broker) -> u64 {
    broker.peer_listener.counters().untrusted.load(Ordering::Relaxed)
}

fn untrusted_by_hubs(broker: &Broker) -> u64 {
    broker.shards.iter().map(|shard| shard.hub.counters().untrusted).sum()
}

#[test]
fn frames_of_any_size_go_both_ways_between_brokers_of_one_authority() {
    let authority = Authority::new();
    on_each(|choice| {
        let clock = Clock::system();
        let tls = |broker| Some(authority.tls(&certificate_name(BrokerId(broker)), &authority));
        let mut brokers = vec![start(choice, 1, 1, tls(0)), start(choice, 2, 2, tls(1))];
        introduce(&mut brokers);
        let sizes = [0, 1, 100, 16 * 1024, 70_000, 3 << 20];
        for (number, bytes) in sizes.into_iter().enumerate() {
            let body = vec![number as u8; bytes];
            brokers[0].shards[0].hub.send(2, 1, 3, &[&body]).expect("room");
            brokers[1].shards[0].hub.send(1, 1, 3, &[&body]).expect("room");
        }
        drive(&mut brokers, &clock, "all frames", |brokers| {
            brokers.iter().all(|broker| broker.inboxes().count() == sizes.len())
        });
        for broker in &brokers {
            let seen: Vec<usize> = broker.inboxes().map(|frame| frame.body.len()).collect();
            assert_eq!(seen, sizes, "in the order they were sent");
            let is_whole = |(number, body): (usize, &Vec<u8>)| body.iter().all(|byte| *byte == number as u8);
            assert!(broker.inboxes().map(|frame| &frame.body).enumerate().all(is_whole));
            assert_eq!(untrusted_by_listener(broker) + untrusted_by_hubs(broker), 0);
        }
    });
}

#[test]
fn an_idle_connection_stays() {
    let authority = Authority::new();
    on_each(|choice| {
        let clock = Clock::system();
        let tls = authority.tls("*.peers.tidemill", &authority);
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let fast = |settings| tidemill_net::HubSettings { keep_alive_ns: 20_000_000, ..settings };
        let mut brokers: Vec<Broker> =
            [1, 2].map(|node| Broker::start_with(choice, node, 1, address, fast, Some(tls.clone()))).into();
        introduce(&mut brokers);
        brokers[0].shards[0].hub.send(2, 1, 3, &[b"first"]).expect("room");
        drive(&mut brokers, &clock, "ten keep-alives", |brokers| {
            brokers[0].shards[0].hub.counters().sends > 10
        });
        let counters = brokers[0].shards[0].hub.counters();
        assert_eq!((counters.connected, counters.lost), (1, 0), "{counters:?}");
    });
}

/// Broker 2 is configured correctly, and broker 1 has `other`. Both reject the connection, and no frame arrives.
fn refused(choice: BackendChoice, good: PeerTls, other: PeerTls) {
    let clock = Clock::system();
    let mut brokers = vec![start(choice, 1, 1, Some(other)), start(choice, 2, 1, Some(good))];
    introduce(&mut brokers);
    brokers[0].shards[0].hub.send(2, 1, 3, &[b"let me in"]).expect("room");
    drive(&mut brokers, &clock, "a refusal of the one who connects", |brokers| {
        untrusted_by_listener(&brokers[1]) + untrusted_by_hubs(&brokers[0]) > 0
    });
    brokers[1].shards[0].hub.send(1, 1, 3, &[b"hello"]).expect("room");
    drive(&mut brokers, &clock, "a refusal of the one who answers", |brokers| {
        untrusted_by_listener(&brokers[0]) + untrusted_by_hubs(&brokers[1]) > 0
    });
    assert!(brokers.iter().all(|broker| broker.inboxes().count() == 0), "a frame came through");
    let adopted: u64 = brokers.iter().map(|broker| broker.shards[0].hub.counters().adopted).sum();
    assert_eq!(adopted, 0, "a connection was accepted");
}

#[test]
fn another_authority_is_refused_at_both_ends() {
    let (authority, stranger) = (Authority::new(), Authority::new());
    on_each(|choice| {
        let good = authority.tls(&certificate_name(BrokerId(1)), &authority);
        // It trusts our authority, but we do not trust its own.
        refused(choice, good, stranger.tls(&certificate_name(BrokerId(0)), &authority));
    });
}

#[test]
fn a_certificate_of_another_broker_is_refused() {
    let authority = Authority::new();
    on_each(|choice| {
        let clock = Clock::system();
        let good = authority.tls(&certificate_name(BrokerId(1)), &authority);
        let third = authority.tls(&certificate_name(BrokerId(2)), &authority);
        let mut brokers = vec![start(choice, 1, 1, Some(third)), start(choice, 2, 1, Some(good))];
        introduce(&mut brokers);
        brokers[0].shards[0].hub.send(2, 1, 3, &[b"I am 1"]).expect("room");
        drive(&mut brokers, &clock, "a refusal at the listener", |brokers| {
            untrusted_by_listener(&brokers[1]) > 0
        });
        brokers[1].shards[0].hub.send(1, 1, 3, &[b"are you 1?"]).expect("room");
        drive(&mut brokers, &clock, "a refusal of the welcome", |brokers| untrusted_by_hubs(&brokers[1]) > 0);
        assert!(brokers.iter().all(|broker| broker.inboxes().count() == 0), "a frame came through");
    });
}

#[test]
fn contact_points_are_verified_after_their_welcome() {
    let authority = Authority::new();
    on_each(|choice| {
        let clock = Clock::system();
        for (name, is_good) in [(BrokerId(1), true), (BrokerId(2), false)] {
            let first = authority.tls(&certificate_name(BrokerId(0)), &authority);
            let second = authority.tls(&certificate_name(name), &authority);
            let mut brokers = vec![start(choice, 1, 1, Some(first)), start(choice, 2, 1, Some(second))];
            let address = brokers[1].peer_listener.address();
            let hub = &mut brokers[0].shards[0].hub;
            assert!(hub.set_peer(CONTACT_NODE_FIRST, &[address]));
            hub.send(CONTACT_NODE_FIRST, 0, 3, &[b"who is there?"]).expect("room");
            drive(&mut brokers, &clock, "an answer", |brokers| {
                let known = brokers[0].shards[0].hub.contact(CONTACT_NODE_FIRST) == Some(2);
                known && brokers[1].inboxes().count() == 1 || untrusted_by_hubs(&brokers[0]) > 0
            });
            assert_eq!(untrusted_by_hubs(&brokers[0]) == 0, is_good);
            assert_eq!(brokers[1].inboxes().count() == 1, is_good);
        }
    });
}

#[test]
fn plain_frames_and_nonsense_are_refused() {
    let authority = Authority::new();
    on_each(|choice| {
        let clock = Clock::system();
        let tls = authority.tls("*.peers.tidemill", &authority);
        let mut brokers = vec![start(choice, 2, 1, Some(tls))];
        let hello = Hello {
            cluster_id: CLUSTER,
            node: 1,
            receiver: 2,
            partition: 1,
            incarnation: 1,
            shard: 0,
            level: tidemill_core::level::Level::LATEST.number().into(),
            link: 1,
            name_id: 0,
        };
        for (number, bytes) in
            [hello.encode().to_vec(), vec![0xFF; 70_000], vec![22, 3, 1, 0, 0]].iter().enumerate()
        {
            let mut stream =
                TcpStream::connect(brokers[0].peer_listener.address()).expect("the port is open");
            let _ = stream.write_all(bytes);
            drive(&mut brokers, &clock, "a refusal", |brokers| {
                untrusted_by_listener(&brokers[0]) == number as u64 + 1
            });
            stream.set_read_timeout(Some(Duration::from_secs(60))).expect("a time");
            let mut rest = Vec::new();
            // The TLS alert and the end of the stream, or a reset when not everything was read.
            if let Err(error) = stream.read_to_end(&mut rest) {
                assert_eq!(error.kind(), std::io::ErrorKind::ConnectionReset, "the connection stays open");
            }
        }
        assert_eq!(brokers[0].shards[0].hub.counters().adopted, 0);
    });
}

#[test]
fn unusable_files_are_reported_by_name() {
    let (authority, folder) = (Authority::new(), Folder::new("files"));
    let (certificate, key) = authority.sign(&certificate_name(BrokerId(0)));
    let (_, other_key) = authority.sign(&certificate_name(BrokerId(0)));
    let certificate = folder.write("certificate.pem", &certificate);
    let key = folder.write("key.pem", &key);
    let other_key = folder.write("other.pem", &other_key);
    let trusted = folder.write("authority.pem", &authority.pem);
    let (empty, missing) = (folder.write("empty.pem", ""), folder.0.join("missing.pem"));
    let check = |certificate: &Path, key: &Path, trusted: &Path, named: &Path| {
        let error = PeerTls::load(certificate, key, trusted).expect_err("it cannot be used");
        let (TlsError::File { path, .. } | TlsError::Unfit { path, .. } | TlsError::Refused { path, .. }) =
            &error;
        assert_eq!(path, named, "{error}");
    };
    check(&missing, &key, &trusted, &missing);
    check(&empty, &key, &trusted, &empty);
    check(&certificate, &empty, &trusted, &empty);
    check(&certificate, &certificate, &trusted, &certificate);
    check(&certificate, &other_key, &trusted, &certificate);
    check(&certificate, &key, &missing, &missing);
    check(&certificate, &key, &key, &key);
}

/// A certificate with only `serverAuth` would allow inbound connections but no outbound ones.
#[test]
fn an_unsuitable_certificate_is_reported_at_the_start() {
    use ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
    let authority = Authority::new();
    let name = certificate_name(BrokerId(1));
    let check = |usages: &[ExtendedKeyUsagePurpose], expected: Option<&str>| {
        let tls = authority.tls_of(&name, |params| params.extended_key_usages = usages.to_vec());
        match (tls.check(BrokerId(1)), expected) {
            (Ok(accepted), None) => assert!(accepted.is_believed_here),
            (Err(error), Some(expected)) => assert!(error.to_string().contains(expected), "{error}"),
            (checked, expected) => panic!("{usages:?}: {checked:?}, not {expected:?}"),
        }
    };
    check(&[], None);
    check(&[ServerAuth, ClientAuth], None);
    check(&[ServerAuth], Some("not valid for clientAuth"));
    check(&[ClientAuth], Some("not valid for serverAuth"));
}

#[test]
fn expiry_and_name_are_checked_at_the_start() {
    let authority = Authority::new();
    let name = certificate_name(BrokerId(1));
    let until = |year: i32| authority.tls_of(&name, |params| params.not_after = date_time_ymd(year, 1, 1));
    until(2100).check(BrokerId(1)).expect("it is good");
    let error = until(2020).check(BrokerId(1)).expect_err("it has expired").to_string();
    assert!(error.contains("expired"), "{error}");
    let error = until(2100).check(BrokerId(2)).expect_err("it is another broker's").to_string();
    assert!(error.contains("is not valid for broker-2.peers.tidemill"), "{error}");
    assert!(authority.tls("*.peers.tidemill", &authority).check(BrokerId(2)).is_ok(), "one for all");
    let foreign =
        authority.tls(&name, &Authority::new()).check(BrokerId(1)).expect("others may believe its authority");
    assert!(!foreign.is_believed_here);
}

#[test]
fn cluster_ids_are_discovered_over_tls() {
    let authority = Authority::new();
    let tls = |broker| Some(authority.tls(&certificate_name(BrokerId(broker)), &authority));
    on_each(|choice| crate::discovery::check_both_learn(choice, [tls(0), tls(1)]));
}
