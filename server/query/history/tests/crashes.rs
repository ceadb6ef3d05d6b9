//! Whatever happens to a store, it ends up as one that saw the log undisturbed.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use rusqlite::Connection;
use tidemill_core::ids::PartitionId;
use tidemill_sinks::{Gap, OpenSink};

use crate::crowd::{Crowd, Size};
use crate::streams::{Folder, Log, START_MS, all_streams, history};

/// Set for the process that is to be killed: the folder that it writes to.
const VICTIM: &str = "TIDEMILL_HISTORY_VICTIM";

pub fn log() -> Log {
    let mut log = Log::new(PartitionId::FIRST);
    all_streams().iter().step_by(2).for_each(|name| log.append(name));
    log
}

pub fn assert_same(one: &Path, other: &Path) {
    let [one, other] = [one, other].map(|folder| history(folder).contents(PartitionId::FIRST).unwrap());
    assert_eq!(one.keys().collect::<Vec<_>>(), other.keys().collect::<Vec<_>>());
    // The marks say how the files came about.
    for (table, rows) in one.iter().filter(|(table, _)| *table != "open.db/mark") {
        let differing = rows.iter().zip(&other[table]).find(|(one, other)| one != other);
        assert_eq!(rows.len(), other[table].len(), "{table}: {differing:?}");
        assert!(differing.is_none(), "{table}: {differing:?}");
    }
    assert!(one.values().map(Vec::len).sum::<usize>() > 1_000, "there is something to compare");
}

#[test]
fn existing_files_gain_appended_columns() {
    let (older, whole) = (Folder::new("fewer-columns"), Folder::new("all-columns"));
    let mut log = log();
    let rest = log.entries.split_off(log.entries.len() / 2);
    for folder in [&older, &whole] {
        log.feed(&mut history(&folder.0).open(PartitionId::FIRST).unwrap());
    }
    // One history loses the last column of some tables, and the other one only its values.
    for (file, table) in [("open.db", "instance"), ("open.db", "user_task"), ("definitions.db", "process")] {
        let [older, whole] = [&older, &whole].map(|it| Connection::open(it.0.join("1").join(file)).unwrap());
        let last =
            "SELECT name, iif(type = 'TEXT', quote(''), '0') FROM pragma_table_info(?) ORDER BY cid DESC";
        let (column, empty): (String, String) =
            older.query_row(last, [table], |row| Ok((row.get(0)?, row.get(1)?))).unwrap();
        let mut indexes =
            older.prepare("SELECT name FROM sqlite_schema WHERE type = 'index' AND tbl_name = ?").unwrap();
        let indexes: Vec<String> =
            indexes.query_map([table], |row| row.get(0)).unwrap().map(Result::unwrap).collect();
        let drops: String = indexes.iter().map(|index| format!("DROP INDEX {index};")).collect();
        older.execute_batch(&format!("{drops} ALTER TABLE {table} DROP COLUMN {column}")).unwrap();
        whole.execute(&format!("UPDATE {table} SET {column} = {empty}"), []).unwrap();
    }
    log.entries.extend(rest);
    for folder in [&older, &whole] {
        log.feed(&mut history(&folder.0).open(PartitionId::FIRST).unwrap());
    }
    assert_same(&older.0, &whole.0);
}

/// No test of its own: the process that others kill.
#[test]
fn victim() {
    let Some(folder) = std::env::var_os(VICTIM) else { return };
    let (log, history) = (log(), crate::streams::tiny(Path::new(&folder)));
    let mut store = history.open(PartitionId::FIRST).expect("the store opens after any crash");
    for (at, batch) in log.batches(store.acknowledged(), 40).enumerate() {
        store.deliver(&batch).unwrap();
        store.maintain().unwrap();
        if at % 25 == 4 {
            store.flush().unwrap();
        } else if at % 2 == 0 {
            store.publish().unwrap();
        }
    }
    store.flush().unwrap();
}

#[test]
fn killed_at_any_moment_it_equals_one_built_anew() {
    let (killed, whole) = (Folder::new("killed"), Folder::new("whole"));
    log().feed(&mut history(&whole.0).open(PartitionId::FIRST).unwrap());
    let mut kills = 0;
    for round in 0.. {
        let mut victim = Command::new(std::env::current_exe().unwrap())
            .args(["crashes::victim", "--exact"])
            .env(VICTIM, &killed.0)
            .stdout(Stdio::null())
            .spawn()
            .unwrap();
        // Half as late again each time, so that some get far and one comes to the end, however fast the machine is.
        let moments = 5 * 3_u64.pow(round) / 2_u64.pow(round);
        let is_done = (0..moments).any(|_| {
            std::thread::sleep(Duration::from_millis(2));
            victim.try_wait().unwrap().is_some()
        });
        if is_done {
            assert!(victim.wait().unwrap().success());
            break;
        }
        victim.kill().unwrap();
        victim.wait().unwrap();
        kills += 1;
    }
    assert!(kills > 2, "it was killed {kills} times");
    assert_same(&killed.0, &whole.0);
}

#[test]
fn a_damaged_file_is_put_aside_and_built_anew() {
    let (damaged, whole) = (Folder::new("damaged"), Folder::new("sound"));
    let log = log();
    log.feed(&mut history(&whole.0).open(PartitionId::FIRST).unwrap());
    for file in ["open.db", "definitions.db"] {
        log.feed(&mut history(&damaged.0).open(PartitionId::FIRST).unwrap());
        let path = damaged.0.join("1").join(file);
        let length = path.metadata().unwrap().len() as usize;
        std::fs::write(&path, vec![0x5a; length]).unwrap();
        let mut store = history(&damaged.0).open(PartitionId::FIRST).expect("it begins anew");
        assert_eq!(store.acknowledged().index, 0);
        log.feed(&mut store);
        assert!(damaged.0.join("1").join(format!("{file}.damaged")).exists());
        drop(store);
        assert_same(&damaged.0, &whole.0);
    }
}

/// An instance that ends between two writes takes another way than one that is written in between.
#[test]
fn rows_do_not_depend_on_when_they_are_written() {
    let (often, once) = (Folder::new("often"), Folder::new("once"));
    let mut log = Log::new(PartitionId::FIRST);
    all_streams().iter().for_each(|name| log.append(name));
    log.feed(&mut crate::recent::rows_only(&once).open(PartitionId::FIRST).unwrap());
    let mut store = history(&often.0).open(PartitionId::FIRST).unwrap();
    for batch in log.batches(store.acknowledged(), 7) {
        store.deliver(&batch).unwrap();
        store.flush().unwrap();
    }
    drop(store);
    assert_same(&often.0, &once.0);
    // What runs is counted by its changes; that equals what is there.
    let running = Connection::open(once.0.join("1").join("open.db")).unwrap();
    let differing = "SELECT count(*) FROM (
        SELECT definition, element_id, count(*) c, sum(incidents > 0) s FROM element
        WHERE state = 0 AND (element_type <> 19 OR incidents > 0) GROUP BY 1, 2
        UNION ALL SELECT definition, '', count(*), sum(incidents > 0) FROM instance WHERE state = 0 GROUP BY 1
      ) e FULL JOIN now n ON n.definition = e.definition AND n.element_id = e.element_id
      WHERE (n.running, n.stopped) IS NOT (e.c, e.s)";
    let count: i64 = running.query_row(differing, [], |row| row.get(0)).unwrap();
    assert_eq!(count, 0);
    assert!(running.query_row("SELECT count(*) FROM now", [], |row| row.get::<_, i64>(0)).unwrap() > 10);
}

/// With a million of them that made the history five seconds late.
#[test]
fn what_runs_is_not_counted_anew_when_a_day_begins() {
    let folder = Folder::new("days");
    drop(history(&folder.0).open(PartitionId::FIRST).unwrap());
    let running = Connection::open(folder.0.join("1").join("open.db")).unwrap();
    running.execute("INSERT INTO now VALUES (-1, 'of no instance', 1, 0)", []).unwrap();
    let mut store = history(&folder.0).open(PartitionId::FIRST).unwrap();
    let (size, mut write_count) =
        (Size { ended: 3_000, span_ms: 3 * 24 * 3600 * 1000, running: 5, incidents: 0 }, 0);
    Crowd::write(size, START_MS, &mut |batch| {
        store.deliver(&batch).unwrap();
        store.flush().unwrap();
        write_count += 1;
    });
    assert!(write_count >= 3, "each day has a write");
    let sql = "SELECT count(*) FROM now WHERE definition = -1";
    assert_eq!(running.query_row(sql, [], |row| row.get::<_, i64>(0)), Ok(1));
}

/// A history that begins later than its log.
#[test]
fn what_the_log_has_lost_is_told() {
    let folder = Folder::new("gap");
    let log = log();
    let history = history(&folder.0);
    let mut store = history.open(PartitionId::FIRST).unwrap();
    let next = log.entries[499].1;
    let gap = Gap { first_position: 1, last_position: next.next_position - 1 };
    store.skip(gap, next).unwrap();
    assert_eq!(history.incomplete(), [PartitionId::FIRST]);
    drop(store);
    let mut store = history.open(PartitionId::FIRST).expect("it remembers");
    log.feed(&mut store);
    let since = history.completeness().since_ms;
    assert!(since > START_MS, "{since}");
    drop(store);
    let again = crate::streams::history(&folder.0);
    drop(again.open(PartitionId::FIRST).unwrap());
    assert_eq!(again.completeness().since_ms, since);
}
