//! Tests of the settings that the first start stores, and of their validation at later starts.

use super::*;
use tidemill_cluster::ClusterRow;
use tidemill_core::ids::{BrokerId, PartitionId};

fn open(
    path: &Path,
    partitions: Option<u32>,
    fallback: u32,
    cluster_id: u64,
) -> Result<DataDirectory, DataDirectoryError> {
    DataDirectory::open(
        path,
        &DirectorySettings { partitions, ..DirectorySettings::default() },
        fallback,
        cluster_id,
    )
}

fn identity(cluster_id: u64, partitions: u32) -> Identity {
    Identity {
        level: Level::LATEST,
        cluster_id: storable(cluster_id),
        partitions,
        node_id: BrokerId(0),
        cluster_size: 1,
        replication_factor: 1,
        cluster_name: String::new(),
        joined: false,
        restored: false,
        promoted: false,
        isolated: false,
        epochs: None,
        bootstrap: Some(BootstrapRecord::of_initial_member()),
    }
}

fn temp_dir_path(name: &str) -> PathBuf {
    let path = std::env::temp_dir().join(format!("tidemill-data-{name}-{}", std::process::id()));
    let _ = fs::remove_dir_all(&path);
    path
}

#[test]
fn the_partition_count_is_fixed_at_the_first_start() {
    let path = temp_dir_path("count");
    let first = open(&path, None, 2, 7).unwrap();
    assert_eq!(first.identity(), &identity(7, 2));
    drop(first);
    let error = open(&path, Some(3), 1, 8).unwrap_err();
    assert!(error.to_string().contains("created with --partitions 2"), "{error}");
    let again = open(&path, Some(2), 1, 8).unwrap();
    assert_eq!(again.identity().cluster_id, storable(7));
    fs::remove_dir_all(&path).unwrap();
}

#[test]
fn a_directory_has_one_owner() {
    let path = temp_dir_path("owner");
    let first = open(&path, None, 1, 7).unwrap();
    let error = open(&path, None, 1, 7).unwrap_err();
    assert!(matches!(error, DataDirectoryError::InUse(_)), "{error}");
    drop(first);
    assert!(open(&path, None, 1, 7).is_ok());
    fs::remove_dir_all(&path).unwrap();
}

#[test]
fn a_corrupt_identity_file_is_refused() {
    let path = temp_dir_path("damaged");
    fs::create_dir_all(&path).unwrap();
    for text in
        ["", "format = 9\ncluster-id = 1\npartitions = 1\n", "format = 1\ncluster-id = 1\npartitions = 0\n"]
    {
        fs::write(path.join("tidemill.toml"), text).unwrap();
        let error = open(&path, None, 1, 7).unwrap_err();
        assert!(matches!(error, DataDirectoryError::Corrupt { .. }), "{text}: {error}");
    }
    fs::remove_dir_all(&path).unwrap();
}

fn of_cluster(node_id: u32, cluster_size: u32, factor: u32, name: &str) -> DirectorySettings {
    DirectorySettings {
        partitions: Some(5),
        node_id: Some(BrokerId(node_id)),
        cluster_size: Some(cluster_size),
        replication_factor: Some(factor),
        cluster_name: Some(name.to_owned()),
        ..DirectorySettings::default()
    }
}

#[test]
fn a_broker_joins_with_a_node_id_beyond_the_initial_cluster_size() {
    let path = temp_dir_path("joins");
    let joining = |size| DirectorySettings { joins: true, ..of_cluster(3, size, 1, "a") };
    let text = |wanted: DirectorySettings| DataDirectory::open(&path, &wanted, 1, 7).unwrap_err().to_string();
    assert!(text(of_cluster(3, 3, 1, "a")).contains("start it with --join"));
    assert!(
        text(DirectorySettings { cluster_size: None, ..joining(1) })
            .contains("requires the --contact-points")
    );
    let joined = DataDirectory::open(&path, &joining(3), 1, 7).unwrap();
    assert!(joined.identity().joined && joined.hosted().is_empty());
    let roster = ClusterRow {
        change: 1,
        brokers: BrokerId::list(&[0, 1, 2, 3]),
        first_partition: 6,
        ..ClusterRow::default()
    };
    let moved = |change, brokers: &[u32], former: &[u32]| {
        let (brokers, former) = (BrokerId::list(brokers), BrokerId::list(former));
        ClusterRow { change, partition: 4, brokers, former, ..ClusterRow::default() }
    };
    let mut placement = joined.placement().clone();
    placement.learn([roster, moved(2, &[3], &[0])]);
    cluster_file::save(&path, &placement).unwrap();
    drop(joined);
    // The stored cluster size applies, whether the flag has the initial size or the current one.
    for size in [3, 4] {
        let again = DataDirectory::open(&path, &of_cluster(3, size, 1, "a"), 1, 7).unwrap();
        assert_eq!((again.hosted(), again.identity().cluster_size), (vec![PartitionId::of(4)], 3));
        assert!(again.partition_path(PartitionId::of(4)).join("journal").is_dir());
    }
    placement.learn([moved(3, &[0], &[3]), moved(4, &[0], &[])]);
    cluster_file::save(&path, &placement).unwrap();
    let left = DataDirectory::open(&path, &of_cluster(3, 3, 1, "a"), 1, 7).unwrap();
    assert!(
        left.hosted().is_empty() && !left.partition_path(PartitionId::of(4)).exists(),
        "a moved replica is removed"
    );
    fs::remove_dir_all(&path).unwrap();
}

#[test]
fn cluster_settings_are_fixed_at_the_first_start() {
    let path = temp_dir_path("place");
    let first = DataDirectory::open(&path, &of_cluster(2, 3, 2, "blue"), 1, 7).unwrap();
    let fixed = first.identity().clone();
    assert_eq!((fixed.node_id.get(), fixed.cluster_size, fixed.replication_factor), (2, 3, 2));
    assert_eq!(fixed.cluster_id, cluster_id_of("blue"), "all brokers derive the same ID");
    let hosted = |id: u32| first.partition_path(PartitionId::of(id)).exists();
    assert_eq!([1, 2, 3, 4, 5].map(hosted), [false, true, true, false, true], "only its own partitions");
    drop(first);
    let check = |wanted: DirectorySettings, flag: &str| {
        let error = DataDirectory::open(&path, &wanted, 1, 7).unwrap_err().to_string();
        assert!(error.contains(flag), "{error}");
    };
    check(of_cluster(1, 3, 2, "blue"), "created with --node-id 2, but --node-id is now 1");
    check(of_cluster(2, 4, 2, "blue"), "created with --cluster-size 3");
    check(of_cluster(2, 3, 3, "blue"), "created with --replication-factor 2");
    check(of_cluster(2, 3, 2, "green"), "created with --cluster-name blue");
    // Omitted settings keep their stored values.
    let again = DataDirectory::open(&path, &DirectorySettings::default(), 1, 9).unwrap();
    assert_eq!(again.identity(), &fixed);
    fs::remove_dir_all(&path).unwrap();
}

#[test]
fn invalid_cluster_settings_are_refused_before_anything_is_written() {
    let check = |wanted: DirectorySettings, expected: &str| {
        let path = temp_dir_path("impossible");
        let error = DataDirectory::open(&path, &wanted, 1, 7).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
        assert!(!path.join("tidemill.toml").exists());
        fs::remove_dir_all(&path).unwrap();
    };
    check(of_cluster(3, 3, 1, "a"), "--node-id is 3, but it must be less than the cluster size of 3");
    check(of_cluster(0, 3, 4, "a"), "the replication factor must be between 1 and 3");
    check(DirectorySettings { partitions: None, ..of_cluster(0, 3, 1, "a") }, "--partitions");
}

#[test]
fn a_directory_without_cluster_settings_is_a_single_broker() {
    let path = temp_dir_path("before");
    fs::create_dir_all(&path).unwrap();
    fs::write(path.join("tidemill.toml"), "format = 1\ncluster-id = 7\npartitions = 2\n").unwrap();
    let expected =
        Identity { level: Level::of_release("0.1.0"), cluster_id: 7, bootstrap: None, ..identity(7, 2) };
    assert_eq!(open(&path, None, 1, 8).unwrap().identity(), &expected);
    fs::remove_dir_all(&path).unwrap();
}

/// Release 0.1 expects a number, and puts the text into its error.
#[test]
fn a_directory_names_the_release_that_it_needs() {
    let path = temp_dir_path("level");
    fs::create_dir_all(&path).unwrap();
    let identity_file = path.join("tidemill.toml");
    fs::write(&identity_file, "format = 1\ncluster-id = 7\npartitions = 2\n").unwrap();
    open(&path, None, 1, 8).unwrap().update(|_| {}).unwrap();
    let text = fs::read_to_string(&identity_file).unwrap();
    assert!(text.contains("\"needs Tidemill 0.6.0 or later to finish its upgrade from 0.1.0\"\n"), "{text}");
    assert_eq!(open(&path, None, 1, 8).unwrap().placement().level(), Level::FIRST);
    open(&path, None, 1, 8).unwrap().update(|it| it.level = Level::LATEST).unwrap();
    let text = fs::read_to_string(&identity_file).unwrap();
    assert!(text.contains("format = \"needs Tidemill 0.6.0 or later\"\n"), "{text}");
    let again = open(&path, None, 1, 8).unwrap();
    assert_eq!((again.identity().level, again.placement().level()), (Level::LATEST, Level::LATEST));
    drop(again);
    fs::write(&identity_file, text.replace("0.6.0", "9.0.0")).unwrap();
    let error = open(&path, None, 1, 8).unwrap_err().to_string();
    assert!(error.contains("it needs Tidemill 9.0.0 or later, but this is version"), "{error}");
    fs::remove_dir_all(&path).unwrap();
}

#[test]
fn stored_topics_are_loaded_with_the_directory() {
    let path = temp_dir_path("topics");
    assert_eq!(open(&path, None, 2, 7).unwrap().hosted(), [1, 2].map(PartitionId::of));
    let topic = Topic {
        name: "orders".to_owned(),
        first_partition: 3,
        partition_count: 2,
        replication_factor: 1,
        ..Topic::default()
    };
    topics_file::save(&path, std::slice::from_ref(&topic)).unwrap();
    let again = open(&path, None, 2, 7).unwrap();
    assert_eq!((again.hosted(), again.topics()), (PartitionId::up_to(4).collect(), &[topic][..]));
    assert!(partition_path(&path, PartitionId::of(4)).join("journal").is_dir());
    fs::remove_dir_all(&path).unwrap();
}
