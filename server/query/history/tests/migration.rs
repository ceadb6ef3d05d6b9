//! The histories in `tests/released` are converted completely, whatever interrupts that.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use rusqlite::Connection;
use tidemill_core::ids::PartitionId;
use tidemill_core::time::{Clock, Timestamp};
use tidemill_history::{Contents, History};
use tidemill_sinks::OpenSink;

use crate::files::paths;
use crate::streams::{Folder, START_MS, settings};

/// Set for the process that is interrupted: the folder that it converts.
const VICTIM: &str = "TIDEMILL_MIGRATION_VICTIM";
/// Day files, segments without a manifest, a redo log, and segments of both formats in a manifest.
const ARCHIVES: [&str; 5] = ["0.2", "0.3.0", "0.4-analytics", "0.4-redo", "0.5-kept-segments"];

fn unpack(archive: &str, name: &str) -> Folder {
    let folder = Folder::new(&format!("{name}-{archive}"));
    fs::create_dir(folder.0.join("1")).unwrap();
    // The first partition of these has no finished instance.
    let partition = if ["0.2", "0.3.0"].contains(&archive) { "./data/history/2" } else { "data/history/1" };
    let depth = format!("--strip-components={}", partition.split('/').count());
    let path =
        Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../../../tests/released/{archive}.tar.xz"));
    let mut tar = Command::new("tar");
    tar.arg("-xf").arg(path).args([&depth, partition]).current_dir(folder.0.join("1"));
    assert!(tar.status().unwrap().success());
    folder
}

fn history(folder: &Path) -> History {
    let mut settings = settings(folder);
    settings.is_inline = true;
    History::new(settings, Clock::simulated(Timestamp(START_MS)).0)
}

/// The rows, and the time from which they are complete.
fn converted(folder: &Folder) -> (Contents, i64) {
    let history = history(&folder.0);
    drop(history.open(PartitionId::FIRST).unwrap());
    assert_eq!(paths(folder, "db"), [] as [PathBuf; 0]);
    let mut contents = history.contents(PartitionId::FIRST).unwrap();
    contents.remove("open.db/mark");
    (contents, history.completeness().since_ms)
}

#[test]
fn each_instance_of_a_segment_is_converted() {
    for archive in &ARCHIVES[1..] {
        let (folder, mut keys) = (unpack(archive, "converted"), Vec::<i64>::new());
        // The conversion does not read this table.
        for file in paths(&folder, "db").iter().map(|path| Connection::open(path).unwrap()) {
            let mut statement = file.prepare("SELECT key FROM instance").unwrap();
            keys.extend(statement.query_map([], |row| row.get::<_, i64>(0)).unwrap().map(Result::unwrap));
        }
        let (contents, _) = converted(&folder);
        assert!(
            !keys.is_empty()
                && keys.iter().all(|key| contents["ended/instance"].iter().any(|row| row.0 == *key)),
            "{archive}"
        );
    }
}

#[test]
fn a_corrupt_segment_is_kept_and_reported_as_lost() {
    let damages: [fn(&Path); 3] = [
        |path| {
            fs::File::options()
                .write(true)
                .open(path)
                .unwrap()
                .set_len(path.metadata().unwrap().len() - 1)
                .unwrap()
        },
        // SQLite's own check does not notice these.
        |path| {
            Connection::open(path)
                .unwrap()
                .execute_batch("UPDATE chunk SET data = substr(data, 1, length(data) - 5)")
                .unwrap()
        },
        |path| {
            Connection::open(path)
                .unwrap()
                .execute_batch("DELETE FROM chunk WHERE key = (SELECT max(key) FROM chunk)")
                .unwrap()
        },
    ];
    for archive in ["0.4-analytics", "0.5-kept-segments"] {
        let (whole, since_ms) = converted(&unpack(archive, "sound"));
        for (damage, at) in damages.iter().flat_map(|damage| [(damage, 0), (damage, 3)]) {
            let folder = unpack(archive, "corrupt");
            damage(&paths(&folder, "db")[at]);
            let (rest, later_ms) = converted(&folder);
            assert!(later_ms > since_ms && paths(&folder, "damaged").len() == 1, "{archive} {at}");
            assert!((1..whole["ended/instance"].len()).contains(&rest["ended/instance"].len()));
        }
    }
}

#[test]
fn a_copy_waits_for_the_conversion() {
    let folder = unpack("0.5-kept-segments", "unconverted");
    assert!(history(&folder.0).export(PartitionId::FIRST).is_err());
    converted(&folder);
    assert!(history(&folder.0).export(PartitionId::FIRST).unwrap().unwrap().files().unwrap().len() > 6);
}

/// The process that [`each_call_can_be_the_last`] interrupts.
#[test]
fn victim() {
    let Some(folder) = std::env::var_os(VICTIM) else { return };
    history(Path::new(&folder)).open(PartitionId::FIRST).map(drop).unwrap();
}

#[test]
#[ignore = "it needs strace"]
fn each_call_can_be_the_last() {
    for archive in ARCHIVES {
        let (expected, mut count) = (converted(&unpack(archive, "undisturbed")), 0);
        for (calls, fault) in [
            ("/^rename", "signal=KILL"),
            ("/^unlink", "signal=KILL"),
            ("fsync", "signal=KILL"),
            ("fdatasync", "signal=KILL"),
            ("pwrite64", "signal=KILL"),
            ("pwrite64", "error=ENOSPC"),
        ] {
            // There are thousands of writes, so only the first ones are all tried.
            let step = |number: &u32| Some(number + 1 + if calls == "pwrite64" { number / 8 } else { 0 });
            for number in std::iter::successors(Some(1), step) {
                let folder = unpack(archive, "interrupted");
                let mut strace = Command::new("strace");
                strace.args([
                    "-f",
                    "-e",
                    &format!("trace={calls}"),
                    "-e",
                    &format!("inject={calls}:{fault}:when={number}+"),
                ]);
                strace
                    .arg(std::env::current_exe().unwrap())
                    .args(["--exact", "migration::victim"])
                    .env(VICTIM, &folder.0);
                let is_done = strace.stdout(Stdio::null()).stderr(Stdio::null()).status().unwrap().success();
                assert!(converted(&folder) == expected, "{archive}: {fault} at {calls} {number}");
                if is_done {
                    break;
                }
                count += 1;
                assert!(number < 100_000, "the victim never succeeds");
            }
        }
        assert!(count > 20, "{archive} was interrupted {count} times");
    }
}
