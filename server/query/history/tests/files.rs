//! A missing, short or corrupt file is repaired or reported. It never gives a wrong result.

use std::fs;
use std::path::{Path, PathBuf};

use tidemill_core::ids::PartitionId;
use tidemill_core::time::{Clock, Timestamp};
use tidemill_history::{History, Mode};
use tidemill_search::SearchError;
use tidemill_sinks::{OpenSink, Sink};

use crate::streams::{Folder, Log, START_MS, all_streams, json_of, respond, settings, settle};

/// The files of the archive with a suffix.
pub fn paths(folder: &Folder, suffix: &str) -> Vec<PathBuf> {
    let all = fs::read_dir(folder.0.join("1/ended")).unwrap().map(|entry| entry.unwrap().path());
    let mut paths = Vec::from_iter(all.filter(|path| path.extension().is_some_and(|it| it == suffix)));
    paths.sort();
    paths
}

/// Opens a store as its runner does, with a log that starts at `first_index`.
pub fn repaired(history: &History, first_index: u64) -> Box<dyn Sink> {
    loop {
        let mut store = history.open(PartitionId::FIRST).unwrap();
        if !(store.needs_repair() && store.repair(first_index)) {
            return store;
        }
    }
}

fn filled(folder: &Folder, clock: Clock) -> (History, Log) {
    let (mut settings, mut log) = (settings(&folder.0), Log::new(PartitionId::FIRST));
    (settings.is_tiny, settings.is_inline) = (true, true);
    all_streams().iter().step_by(12).for_each(|name| log.append(name));
    let history = History::new(settings, clock);
    log.feed(&mut repaired(&history, 1));
    (history, log)
}

fn everything(history: &History) -> Result<Vec<serde_json::Value>, SearchError> {
    let body = r#"{"page": {"limit": 10000}}"#;
    let lists = ["process-instances", "element-instances", "variables", "jobs"]
        .map(|it| ("POST", format!("{it}/search"), body));
    let others = [
        ("GET", "jobs/statistics/global?from=2000-01-01T00%3A00%3A00Z".to_owned(), ""),
        ("POST", "element-instances/search".to_owned(), r#"{"filter": {"elementId": "start"}}"#),
    ];
    lists
        .iter()
        .chain(&others)
        .map(|(method, path, body)| respond(history, method, path, body).map(json_of))
        .collect()
}

fn truncate(path: &Path, length: u64) {
    fs::File::options().write(true).open(path).unwrap().set_len(length).unwrap();
}

#[test]
fn the_log_restores_any_missing_or_short_file() {
    let (folder, (clock, time)) = (Folder::new("lost-files"), Clock::simulated(Timestamp(START_MS)));
    let (history, log) = filled(&folder, clock);
    let (expected, segments) = (everything(&history).unwrap(), paths(&folder, "seg"));
    for path in [
        &segments[0],
        &segments[segments.len() - 1],
        &folder.0.join("1/open.db"),
        &folder.0.join("1/definitions.db"),
    ] {
        for (is_running, percent) in
            [(false, None), (true, None), (false, Some(0)), (false, Some(30)), (true, Some(30))]
        {
            let store = is_running.then(|| repaired(&history, 1));
            match percent {
                None => fs::remove_file(path).unwrap(),
                Some(percent) => truncate(path, path.metadata().unwrap().len() * percent / 100),
            }
            if let Some(mut store) = store {
                time.advance_ns(60_000_000_000);
                assert!(
                    (0..50).any(|_| store.maintain().is_err() || store.needs_repair()),
                    "{path:?} {percent:?}"
                );
            }
            log.feed(&mut repaired(&history, 1));
            assert!(
                everything(&history).unwrap() == expected && history.completeness().since_ms == 0,
                "{path:?} {percent:?}"
            );
        }
    }
}

#[test]
fn without_the_log_a_footer_is_rebuilt_and_the_newest_segment_is_reported_as_lost() {
    let folder = Folder::new("lost-without-log");
    let (history, _) = filled(&folder, Clock::system());
    let (expected, mut segments) = (everything(&history).unwrap(), paths(&folder, "seg"));
    truncate(&segments[0], segments[0].metadata().unwrap().len() - 100);
    paths(&folder, "group").iter().for_each(|path| truncate(path, 100));
    settle(&mut repaired(&history, 2));
    assert!(everything(&history).unwrap() == expected && history.completeness().since_ms == 0);
    fs::remove_file(segments.pop().unwrap()).unwrap();
    assert!(repaired(&history, 2).acknowledged().index > 0 && history.completeness().since_ms > START_MS);
    assert_eq!(history.incomplete(), []);
}

#[test]
fn a_changed_byte_never_changes_a_result() {
    let folder = Folder::new("changed-bytes");
    let (history, _) = filled(&folder, Clock::system());
    let (expected, mut detected_count) = (everything(&history).unwrap(), 0);
    for path in ["seg", "group"].map(|suffix| paths(&folder, suffix).remove(0)) {
        let mut bytes = fs::read(&path).unwrap();
        for at in (0..bytes.len()).rev().step_by(bytes.len() / 60) {
            bytes[at] ^= 0x44;
            fs::write(&path, &bytes).unwrap();
            match everything(&history) {
                Err(SearchError::Corrupt(_)) => detected_count += 1,
                result => assert!(result.unwrap() == expected, "byte {at} of {path:?}"),
            }
            bytes[at] ^= 0x44;
        }
        fs::write(&path, &bytes).unwrap();
    }
    assert!(detected_count > 10, "{detected_count}");
}

#[test]
fn a_segment_with_other_rows_is_repaired() {
    let folder = Folder::new("replaced-segment");
    let (history, log) = filled(&folder, Clock::system());
    let (expected, segments) = (everything(&history).unwrap(), paths(&folder, "seg"));
    fs::copy(&segments[0], &segments[1]).unwrap();
    log.feed(&mut repaired(&history, 1));
    assert!(everything(&history).unwrap() == expected);
}

#[test]
fn a_copy_tells_a_lost_segment_from_an_expired_one() {
    let (folder, (clock, time)) = (Folder::new("lost-or-expired"), Clock::simulated(Timestamp(START_MS)));
    let (history, _) = filled(&folder, clock);
    let (mut store, name) = (repaired(&history, 1), "ended/000000.seg");
    let mut export = history.export(PartitionId::FIRST).unwrap().unwrap();
    let (path, moved) = (paths(&folder, "seg").remove(0), folder.0.join("moved"));
    fs::rename(&path, &moved).unwrap();
    assert!(export.read(name).is_err() && !export.has_expired(name));
    fs::rename(&moved, &path).unwrap();
    time.advance_ns((u64::from(settings(&folder.0).days) + 2) * 86_400_000_000_000);
    settle(&mut store);
    assert!(export.read(name).is_err() && export.has_expired(name));
}

#[test]
fn a_changed_value_in_a_database_is_detected_and_repaired() {
    let (folder, (clock, time)) = (Folder::new("changed-values"), Clock::simulated(Timestamp(START_MS)));
    let (history, log) = filled(&folder, clock);
    let expected = everything(&history).unwrap();
    for name in ["open.db", "definitions.db"] {
        let (mut store, path) = (repaired(&history, 1), folder.0.join("1").join(name));
        time.advance_ns(60_000_000_000);
        settle(&mut store);
        settle(&mut store);
        // Only the last byte of each leaf of a table changes, so the structure stays valid.
        let mut bytes = fs::read(&path).unwrap();
        bytes.chunks_mut(4096).filter(|page| page[0] == 13).for_each(|page| page[4095] ^= 1);
        fs::write(&path, bytes).unwrap();
        assert!(matches!(everything(&history), Err(SearchError::Corrupt(_))) && store.needs_repair());
        assert!(history.export(PartitionId::FIRST).unwrap().unwrap().read(name).is_err());
        drop(store);
        log.feed(&mut repaired(&history, 1));
        assert!(everything(&history).unwrap() == expected);
    }
}

#[test]
fn any_changed_byte_of_a_header_is_repaired() {
    let folder = Folder::new("changed-headers");
    let (history, log) = crate::streams::history_of(&folder, &["one_task"]);
    let expected = everything(&history).unwrap();
    for at in (15..24).chain((27..100).step_by(4)) {
        let path = folder.0.join("1").join(["open.db", "definitions.db"][at / 4 % 2]);
        let mut bytes = fs::read(&path).unwrap();
        bytes[at] ^= 1;
        fs::write(&path, bytes).unwrap();
        log.feed(&mut repaired(&history, 1));
        assert!(everything(&history).unwrap() == expected, "byte {at} of {path:?}");
    }
}

#[test]
fn corrupt_definitions_that_a_rollup_finds_are_repaired() {
    let (folder, (clock, _)) = (Folder::new("rollup-of-corrupt"), Clock::simulated(Timestamp(START_MS)));
    let (history, mut log) = filled(&folder, clock);
    let (mut store, path) = (repaired(&history, 1), folder.0.join("1/definitions.db"));
    let definition = everything(&history).unwrap()[0]["items"][0]["processDefinitionKey"].take();
    let definition: i64 = definition.as_str().unwrap().parse().unwrap();
    let mut bytes = fs::read(&path).unwrap();
    bytes.chunks_mut(4096).skip(1).for_each(|page| page[4095] ^= 1);
    fs::write(&path, bytes).unwrap();
    for key in (100_000..100_300).map(|number| tidemill_record::compose_key(1, number)) {
        let process = serde_json::json!({"processInstanceKey": key, "processDefinitionKey": definition,
            "bpmnElementType": "PROCESS"});
        log.append_event("PROCESS_INSTANCE", "ELEMENT_COMPLETED", key, process);
    }
    let batch = log.batches(store.acknowledged(), usize::MAX).next().unwrap();
    assert!(store.deliver(&batch).and_then(|()| store.flush()).is_err());
    drop(store);
    log.feed(&mut repaired(&history, 1));
    assert!(everything(&history).is_ok() && path.with_extension("db.damaged").exists());
}

#[test]
fn a_partition_is_incomplete_at_every_step_of_a_rebuild() {
    let folder = Folder::new("rebuilding");
    let (history, log) = filled(&folder, Clock::system());
    for path in [paths(&folder, "seg").remove(0), folder.0.join("1/open.db")] {
        fs::remove_file(path).unwrap();
        drop(history.open(PartitionId::FIRST).unwrap());
        assert_eq!(history.incomplete(), [PartitionId::FIRST]);
        let mut store = repaired(&history, 1);
        let unknown = tidemill_search::Lookup::SequenceFlows(i64::MAX);
        for batch in log.batches(store.acknowledged(), 100) {
            assert_eq!(history.incomplete(), [PartitionId::FIRST]);
            assert!(history.lookup(&unknown).is_err(), "an empty list would be a guess");
            store.deliver(&batch).and_then(|()| store.flush()).unwrap();
        }
        assert_eq!(history.incomplete(), []);
        assert!(history.lookup(&unknown).is_ok());
    }
}

#[test]
fn the_log_restores_a_segment_that_was_lost_together_with_the_manifest() {
    let folder = Folder::new("lost-with-manifest");
    let (history, log) = filled(&folder, Clock::system());
    let expected = everything(&history).unwrap();
    [paths(&folder, "seg").remove(1), folder.0.join("1/open.db")]
        .iter()
        .for_each(|path| fs::remove_file(path).unwrap());
    log.feed(&mut repaired(&history, 1));
    assert!(everything(&history).unwrap() == expected && history.completeness().since_ms == 0);
}

#[test]
fn a_rebuild_does_not_apply_a_stricter_policy_to_intact_segments() {
    for (mode, left_out) in [(Mode::Counts, Vec::new()), (Mode::Full, vec!["*".to_owned()])] {
        let folder = Folder::new("stricter-policy");
        let (_, log) = filled(&folder, Clock::system());
        let (mut segments, mut stricter) = (paths(&folder, "seg"), settings(&folder.0));
        fs::remove_file(segments.remove(1)).unwrap();
        let before = Vec::from_iter(segments.iter().map(|path| fs::read(path).unwrap()));
        (stricter.mode, stricter.masks.left_out) = (mode, left_out);
        let history = History::new(stricter, Clock::system());
        log.feed(&mut repaired(&history, 1));
        assert!(
            segments.iter().map(|path| fs::read(path).unwrap()).eq(before)
                && history.completeness().since_ms > 0
        );
    }
}

#[test]
fn a_rebuild_keeps_the_segments_of_a_policy_that_was_reverted() {
    let (folder, mut log) = (Folder::new("reverted-policy"), Log::new(PartitionId::FIRST));
    let history = |mode| {
        let mut settings = settings(&folder.0);
        (settings.is_tiny, settings.is_inline, settings.mode) = (true, true, mode);
        History::new(settings, Clock::system())
    };
    for mode in [Mode::Counts, Mode::Full, Mode::Counts] {
        all_streams().iter().step_by(12).for_each(|name| log.append(name));
        log.feed(&mut repaired(&history(mode), 1));
    }
    let mut segments = paths(&folder, "seg");
    fs::remove_file(segments.remove(1)).unwrap();
    let contents = || Vec::from_iter(segments.iter().map(|path| fs::read(path).ok()));
    let before = contents();
    log.feed(&mut repaired(&history(Mode::Counts), 1));
    assert!(contents() == before);
}
