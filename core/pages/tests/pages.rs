//! Compares snapshots and files with a map, and lets an ordinary SQLite connection check the files.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use rusqlite::Connection;
use tidemill_core::random::Random;
use tidemill_pages::{Database, Mount, Snapshot, companion};

type Model = BTreeMap<i64, String>;

fn read(connection: &Connection) -> Model {
    assert_eq!(
        connection.query_row("PRAGMA integrity_check", [], |row| row.get::<_, String>(0)).unwrap(),
        "ok"
    );
    let mut statement = connection.prepare("SELECT * FROM t").unwrap();
    statement.query_map([], |row| Ok((row.get(0)?, row.get(1)?))).unwrap().map(Result::unwrap).collect()
}

fn open(path: &Path, memory_bytes: usize) -> Database {
    let database = Database::open(path, memory_bytes).unwrap();
    let sql = "PRAGMA cache_size = 5; CREATE TABLE IF NOT EXISTS t (key INTEGER PRIMARY KEY, text);
               CREATE INDEX IF NOT EXISTS i ON t (text)";
    database.execute_batch(sql).unwrap();
    database
}

fn change(database: &Database, model: &mut Model, random: &mut Random) {
    for _ in 0..random.below(12) {
        let (key, text) =
            (random.below(100) as i64, random.below(1000).to_string().repeat(random.below(2000) as usize));
        database.execute("REPLACE INTO t VALUES (?, ?)", (key, &text)).unwrap();
        model.insert(key, text);
    }
    if random.below(4) == 0 {
        let first = random.below(100) as i64;
        model.split_off(&first);
        database.execute("DELETE FROM t WHERE key >= ?", [first]).unwrap();
    }
    if random.below(3) == 0 {
        database.pragma_query(None, "incremental_vacuum", |_| Ok(())).unwrap();
    }
}

#[test]
fn snapshots_never_change_and_the_file_has_the_last_checkpoint() {
    for memory_bytes in [0, 64 << 10, 64 << 20] {
        let (folder, mut random) = (tempfile::tempdir().unwrap(), Random::new(memory_bytes as u64 + 1));
        let path = folder.path().join("t.db");
        let (mut database, mut model, mut snapshots) = (open(&path, memory_bytes), Model::new(), Vec::new());
        for _ in 0..40 {
            change(&database, &mut model, &mut random);
            snapshots.push((database.commit().unwrap(), model.clone()));
            let (checkpoint, durable) = (database.start_checkpoint().unwrap(), model.clone());
            let writer = std::thread::spawn(|| checkpoint.write().unwrap());
            change(&database, &mut model, &mut random);
            snapshots.push((database.commit().unwrap(), model.clone()));
            for _ in 0..4 {
                let (snapshot, expected) = &snapshots[random.below(snapshots.len() as u64) as usize];
                assert!(read(&Mount::new(snapshot.clone()).connect().unwrap()) == *expected);
            }
            database.finish_checkpoint(writer.join().unwrap());
            assert!(read(&Connection::open(&path).unwrap()) == durable);
            if random.below(6) == 0 {
                (database, model) = (open(&path, memory_bytes), durable);
            }
        }
    }
}

/// An old snapshot keeps the removed journal open, and the test puts it back.
#[test]
#[cfg(target_os = "linux")]
fn sqlite_rolls_back_an_interrupted_checkpoint() {
    let (folder, mut random, mut model) = (tempfile::tempdir().unwrap(), Random::new(7), Model::new());
    let [path, crashed, journal] =
        ["t.db", "crashed.db", "crashed.db-journal"].map(|name| folder.path().join(name));
    let database = open(&path, 1 << 20);
    for round in 0..30 {
        let (before, expected, _old) = (fs::read(&path).unwrap(), model.clone(), database.commit().unwrap());
        change(&database, &mut model, &mut random);
        database.pragma_update(None, "user_version", round).unwrap();
        database.finish_checkpoint(database.start_checkpoint().unwrap().write().unwrap());
        let removed = format!("{}-journal (deleted)", path.display());
        let mut files = fs::read_dir("/proc/self/fd").unwrap().map(|entry| entry.unwrap().path());
        fs::copy(
            files.find(|it| fs::read_link(it).is_ok_and(|it| it == Path::new(&removed))).unwrap(),
            &journal,
        )
        .unwrap();
        let mut torn = fs::read(&path).unwrap();
        torn.chunks_mut(512)
            .zip(before.chunks(512))
            .filter(|_| random.below(2) == 0)
            .for_each(|(new, old)| new.copy_from_slice(old));
        fs::write(&crashed, torn).unwrap();
        fs::copy(companion(&path, "-checksums"), companion(&crashed, "-checksums")).unwrap();
        assert!(
            read(&open(&crashed, 1 << 20)) == expected
                && fs::read(&crashed).unwrap() == before
                && !journal.exists()
        );
    }
}

#[test]
fn a_write_ahead_log_is_applied_and_a_missing_file_is_noticed() {
    let folder = tempfile::tempdir().unwrap();
    let (path, old) = (folder.path().join("t.db"), Connection::open(folder.path().join("old.db")).unwrap());
    old.execute_batch(
        "PRAGMA journal_mode = WAL; CREATE TABLE t (key INTEGER PRIMARY KEY, text);
         INSERT INTO t VALUES (1, 'a')",
    )
    .unwrap();
    for suffix in ["db", "db-wal"] {
        fs::copy(folder.path().join("old").with_extension(suffix), path.with_extension(suffix)).unwrap();
    }
    let database = open(&path, 1 << 20);
    assert!(read(&database) == read(&old) && !database.commit().unwrap().is_suspect());
    fs::remove_file(&path).unwrap();
    assert!(database.commit().unwrap().is_suspect() && database.start_checkpoint().unwrap().write().is_err());
}

fn filled(path: &Path) -> Model {
    let (database, mut random, mut model) = (open(path, 1 << 20), Random::new(3), Model::new());
    while model.len() < 20 {
        change(&database, &mut model, &mut random);
        database.finish_checkpoint(database.start_checkpoint().unwrap().write().unwrap());
    }
    model
}

fn assert_changed_bits_are_detected(path: &Path) {
    let mut bytes = fs::read(path).unwrap();
    for at in (0..100).chain((100..bytes.len()).step_by(4001)) {
        bytes[at] ^= 1;
        fs::write(path, &bytes).unwrap();
        if let Ok(snapshot) = Snapshot::open(path) {
            assert!(
                snapshot.verify().is_err() && snapshot.to_file().is_err() && snapshot.is_suspect(),
                "{at}"
            );
        }
        bytes[at] ^= 1;
    }
    fs::write(path, bytes).unwrap();
    Snapshot::open(path).unwrap().verify().unwrap();
}

#[test]
fn checksums_are_rebuilt_after_their_loss_and_after_another_writer() {
    let folder = tempfile::tempdir().unwrap();
    let (path, checksums) = (folder.path().join("t.db"), folder.path().join("t.db-checksums"));
    let mut model = filled(&path);
    assert_changed_bits_are_detected(&path);
    let bytes = fs::read(&checksums).unwrap();
    for corrupt in [&[][..], &bytes[..100], &bytes[16..], &[&bytes[..50], &[7; 500]].concat()] {
        fs::write(&checksums, corrupt).unwrap();
        assert!(read(&open(&path, 0)) == model);
        assert_changed_bits_are_detected(&path);
    }
    for mode in ["DELETE", "WAL"] {
        let sql = format!("PRAGMA journal_mode = {mode}; UPDATE t SET text = '{mode}'");
        Connection::open(&path).unwrap().execute_batch(&sql).unwrap();
        model.values_mut().for_each(|text| *text = mode.into());
        assert!(read(&open(&path, 0)) == model);
        assert_changed_bits_are_detected(&path);
    }
}
