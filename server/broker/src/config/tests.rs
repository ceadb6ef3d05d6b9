//! Flags, environment and file: which one counts, and what is refused.

use tidemill_core::ids::BrokerId;

use super::*;

fn file(text: &str) -> (tempdir::Folder, PathBuf) {
    let folder = tempdir::Folder::new();
    let path = folder.path().join("tidemill.toml");
    std::fs::write(&path, text).unwrap();
    (folder, path)
}

/// An empty folder.
pub(super) fn folder() -> tempdir::Folder {
    tempdir::Folder::new()
}

pub(super) mod tempdir {
    //! A folder that goes with its owner.
    pub struct Folder(std::path::PathBuf);
    impl Folder {
        pub fn new() -> Self {
            use std::sync::atomic::{AtomicU32, Ordering};
            static COUNT: AtomicU32 = AtomicU32::new(0);
            let number = COUNT.fetch_add(1, Ordering::Relaxed);
            let path = std::env::temp_dir().join(format!("tidemill-config-{}-{number}", std::process::id()));
            std::fs::create_dir_all(&path).unwrap();
            Self(path)
        }
        pub fn path(&self) -> &std::path::Path {
            &self.0
        }
    }
    impl Drop for Folder {
        fn drop(&mut self) {
            let _ = std::fs::remove_dir_all(&self.0);
        }
    }
}

#[test]
fn flags_win_over_the_file_and_the_file_over_defaults() {
    let (_folder, path) = file("partitions = 3\ndata-dir = \"/elsewhere\"\nio = \"portable\"\n");
    let settings = Settings { config: Some(path), partitions: Some(2), ..Settings::default() };
    let config = settings.resolve().unwrap();
    assert_eq!(config.settings.partitions, Some(2));
    assert_eq!(config.data_dir, PathBuf::from("/elsewhere"));
    assert_eq!(config.settings.io(), IoChoice::Portable);
    assert_eq!(config.grpc_addr.port(), 26_500);
}

#[test]
fn unusable_settings_are_named() {
    let (_folder, path) = file("partitoins = 3\n");
    let error = Settings { config: Some(path), ..Settings::default() }.resolve().unwrap_err();
    assert!(error.to_string().contains("partitoins"), "{error}");
    let error = Settings { partitions: Some(0), ..Settings::default() }.resolve().unwrap_err();
    assert_eq!(error.to_string(), "partitions is 0, but has to be between 1 and 4095");
    let error = Settings { checkpoint_log_factor: Some(0), ..Settings::default() }.resolve().unwrap_err();
    assert_eq!(error.to_string(), "checkpoint-log-factor is 0, but has to be 1 to 100");
}

/// What people's editors and habits make of the file.
#[test]
fn files_are_read_as_they_are_saved() {
    let text =
        "\u{feff}grpc-addr = \"http://localhost:7\"\r\nhttp-addr = \"localhost:8\"\r\nlog = \"warning\"\r\n";
    for bytes in [text.as_bytes().to_vec(), text.encode_utf16().flat_map(u16::to_le_bytes).collect()] {
        let (_folder, path) = file("");
        std::fs::write(&path, bytes).unwrap();
        let config = Settings { config: Some(path), ..Settings::default() }.resolve().unwrap();
        let addresses = (config.grpc_addr.to_string(), config.http_addr.to_string());
        assert_eq!(addresses, ("127.0.0.1:7".to_owned(), "127.0.0.1:8".to_owned()));
        assert_eq!(config.log.as_str(), "warn");
    }
}

#[test]
fn what_the_file_has_in_vain_is_named_with_what_may_be_meant() {
    for (text, expected) in [
        (
            "partitions = 1\ndata_dir = 'x'\n",
            "line 2: there is no setting 'data_dir'; did you mean 'data-dir'?",
        ),
        ("colour = 1\n", "there is no setting 'colour'; `tidemill start --help` has them all"),
        ("config = 'other.toml'\n", "there is no setting 'config'"),
        ("grpc-addr = ':7'\n", "the host is missing"),
        (
            "log = 'verbose'\n",
            "--log is 'verbose', but has to be a level (off, error, warn, info, debug, trace)",
        ),
        ("io = 'urng'\n", "did you mean 'uring'?"),
    ] {
        let (_folder, path) = file(text);
        let error = Settings { config: Some(path), ..Settings::default() }.resolve().unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

fn cluster(change: impl FnOnce(&mut Settings)) -> Result<ClusterConfig, String> {
    let mut settings = Settings::default();
    change(&mut settings);
    settings.resolve().map(|config| config.cluster).map_err(|error| error.to_string())
}

#[test]
fn advertised_addresses_are_the_bound_ones_unless_said() {
    let config = cluster(|_| {}).unwrap();
    assert_eq!(config.advertised_peer_addr, "127.0.0.1:26502");
    assert_eq!(config.advertised_grpc_addr, "127.0.0.1:26500");
    assert_eq!((config.election_timeout_ms, config.heartbeat_ms), (1_000, 50));
    let config = cluster(|settings| {
        settings.advertised_peer_addr = Some("broker-1.tidemill:9999".into());
        settings.contact_points = Some(vec!["a:1".into(), " b:2".into()]);
        settings.election_timeout_ms = Some(60);
    });
    let config = config.unwrap();
    assert_eq!(config.advertised_peer_addr, "broker-1.tidemill:9999");
    assert_eq!(config.contact_points, ["a:1", "b:2"]);
    assert_eq!(config.heartbeat_ms, 15);
}

#[test]
fn cluster_settings_that_cannot_be_are_named() {
    let check = |change: fn(&mut Settings), expected: &str| {
        let error = cluster(change).unwrap_err();
        assert!(error.contains(expected), "{error}");
    };
    check(|settings| settings.contact_points = Some(vec!["nowhere".into()]), "contact-points is nowhere");
    check(|settings| settings.advertised_peer_addr = Some("a:0".into()), "advertised-peer-addr is a:0");
    check(|settings| settings.election_timeout_ms = Some(1), "election-timeout-ms is 1");
    check(|settings| settings.heartbeat_ms = Some(400), "heartbeat-ms is 400");
    check(|settings| settings.cluster_name = Some(String::new()), "cluster-name");
    check(|settings| settings.peer_tls_cert = Some("a.pem".into()), "peer-tls-key is missing");
    check(|settings| settings.peer_tls_ca = Some("a.pem".into()), "peer-tls-cert is missing");
    let without_authority = |settings: &mut Settings| {
        settings.peer_tls_cert = Some("a.pem".into());
        settings.peer_tls_key = Some("b.pem".into());
    };
    check(without_authority, "peer-tls-ca is missing");
}

#[test]
fn a_file_holds_cluster_settings_too() {
    let text = "node-id = 2\ncluster-size = 3\nreplication-factor = 3\ncontact-points = [\"a:1\", \"b:2\"]\n";
    let (_folder, path) = file(text);
    let settings = Settings { config: Some(path), node_id: Some(1), ..Settings::default() };
    let cluster = settings.resolve().unwrap().cluster;
    assert_eq!(
        (
            cluster.requested.node_id.map(BrokerId::get),
            cluster.requested.cluster_size,
            cluster.requested.replication_factor
        ),
        (Some(1), Some(3), Some(3))
    );
    assert_eq!(cluster.contact_points.len(), 2);
}

#[test]
fn only_a_broker_alone_may_lose_what_it_acknowledged() {
    let resolve = |time_ms, kib, cluster_size, join| {
        let (flush_may_lose_ms, flush_may_lose_kib) = (time_ms, Option::map(kib, Size));
        let settings =
            Settings { flush_may_lose_ms, flush_may_lose_kib, cluster_size, join, ..Settings::default() };
        settings.resolve().map(|config| config.may_lose).map_err(|error| error.to_string())
    };
    assert_eq!(resolve(None, None, Some(3), None), Ok(FlushDelay::default()));
    assert_eq!(resolve(Some(0), Some(8), Some(3), None), Ok(FlushDelay::default()), "0 switches it off");
    assert_eq!(resolve(Some(5), None, Some(1), None), Ok(FlushDelay { time_ms: 5, kib: 16_384 }));
    assert_eq!(resolve(Some(5), Some(8), None, None), Ok(FlushDelay { time_ms: 5, kib: 8 }));
    for (cluster_size, join) in [(Some(2), None), (None, Some(true))] {
        let error = resolve(Some(5), None, cluster_size, join).unwrap_err();
        assert!(error.contains("--flush-may-lose-ms is for a broker alone"), "{error}");
    }
    assert!(resolve(None, Some(8), None, None).unwrap_err().contains("give both or neither"));
    assert!(resolve(Some(5), Some(0), None, None).unwrap_err().contains("flush-may-lose-kib is 0"));
}

#[test]
fn the_rest_api_has_its_usual_address_unless_told_otherwise() {
    let check = |text: &str, expected: RestAddress| {
        let (_folder, path) = file(text);
        let config = Settings { config: Some(path), ..Settings::default() }.resolve().unwrap();
        assert_eq!(config.rest_addr, expected, "{text}");
    };
    let address = |text: &str| text.parse().unwrap();
    check("", RestAddress::IfFree(address("127.0.0.1:8080")));
    check("rest-addr = 'localhost:7'", RestAddress::Chosen(address("127.0.0.1:7")));
    check("http-addr = '127.0.0.1:8080'", RestAddress::Nowhere);
    check("http-addr = '127.0.0.1:7'\nrest-addr = '127.0.0.1:7'", RestAddress::Nowhere);
}

#[test]
fn every_size_setting_accepts_units_as_a_flag_and_in_the_file() {
    let command = <Settings as clap::Args>::augment_args(clap::Command::new("start"));
    let sizes = command.get_arguments().filter(|flag| {
        flag.get_value_names().is_some_and(|names| ["BYTES", "KIB", "MIB"].contains(&names[0].as_str()))
    });
    let names: Vec<&str> = sizes.filter_map(|flag| flag.get_long()).collect();
    assert!(names.len() >= 5, "{names:?}");
    for name in names {
        command.clone().try_get_matches_from(["start", &format!("--{name}=2GiB")]).expect(name);
        for value in ["'2GiB'", "1024"] {
            toml::from_str::<Settings>(&format!("{name} = {value}")).expect(name);
        }
        let error = toml::from_str::<Settings>(&format!("{name} = -1")).unwrap_err();
        assert!(error.message().contains("a whole number of"), "{error}");
    }
}
