//! The scrubber finds missing and corrupt objects at a bounded rate, and the next backup replaces them.

use std::fs;
use std::path::PathBuf;

use tidemill_backup::{
    Findings, RestorePoint, RestoreTarget, ScrubRate, Scrubber, State, StoreContents, list, preview_retention,
};

use crate::archive::Site;
use crate::corruption::{corrupt, files, restore, two_backups};
use crate::log::{CLUSTER, back_up, verify};

fn round(scrubber: &mut Scrubber, site: &Site, reads_content: bool) -> Findings {
    let stored = StoreContents::read(&site.store, CLUSTER).unwrap();
    scrubber.run_round(&site.store, &stored, reads_content).unwrap()
}

fn objects(site: &Site, directory: &str) -> Vec<PathBuf> {
    files(&site.directory.0.join("store").join(directory))
}

fn is_complete(site: &Site) -> Vec<bool> {
    list(&site.store).unwrap().iter().map(|backup| backup.state == State::Complete).collect()
}

#[test]
fn a_missing_or_corrupt_chunk_is_reported_and_uploaded_again() {
    for fault in ["removed", "empty", "corrupt"] {
        let mut site = Site::new(&format!("scrub-{fault}"));
        let (cut, mut scrubber) = (site.write(5), Scrubber::default());
        back_up(&site.store, 1, &*site.io, &site.journal, (cut, 1)).unwrap();
        assert_eq!(round(&mut scrubber, &site, true), Findings::default());
        let chunk = objects(&site, "chunks").pop().unwrap();
        match fault {
            "removed" => fs::remove_file(chunk).unwrap(),
            "empty" => fs::write(chunk, "").unwrap(),
            _ => corrupt(&chunk),
        }
        assert!(round(&mut scrubber, &site, true).backup.unwrap().contains("chunks/"), "{fault}");
        assert!(round(&mut Scrubber::default(), &site, false).backup.is_some(), "other brokers see it");
        assert_eq!(is_complete(&site), [false]);

        assert!(back_up(&site.store, 2, &*site.io, &site.journal, (cut, 2)).unwrap() > 0);
        assert_eq!(round(&mut scrubber, &site, true), Findings::default());
        assert_eq!((is_complete(&site), objects(&site, "chunks").len()), (vec![true, true], 1));
        verify(&site.store, list(&site.store).unwrap()[0].id).unwrap();
    }
}

#[test]
fn each_corrupt_description_of_the_newest_backup_is_reported() {
    let (site, _) = two_backups("scrub-descriptions");
    for path in objects(&site, "backups/2") {
        let original = fs::read(&path).unwrap();
        corrupt(&path);
        assert!(round(&mut Scrubber::default(), &site, false).backup.is_some(), "{path:?}");
        assert_eq!(is_complete(&site), [true, false], "{path:?}");
        fs::write(path, original).unwrap();
    }
}

#[test]
fn a_missing_or_corrupt_piece_is_reported_and_ends_the_restorable_time() {
    for is_removed in [true, false] {
        let (mut site, _) = two_backups(&format!("scrub-piece-{is_removed}"));
        let (mut scrubber, piece) = (Scrubber::default(), site.pieces().remove(4));
        if is_removed {
            fs::remove_file(piece).unwrap()
        } else {
            corrupt(&piece)
        }
        let first = round(&mut scrubber, &site, true);
        assert!(first.needs_confirmation && first.log.is_none(), "{first:?}");
        round(&mut scrubber, &site, false);
        assert!(round(&mut scrubber, &site, false).log.unwrap().contains("entries 19 to 22"));
        assert_eq!(list(&site.store).unwrap()[1].log_to_ms, Some(17_999));
        assert_eq!(restore(&site, RestoreTarget::Latest), Ok(17));
        site.back_up(3);
        assert_eq!(round(&mut scrubber, &site, true), Findings::default());
    }
}

#[test]
fn a_round_reads_no_more_than_its_budget() {
    let (site, _) = two_backups("scrub-rate");
    let mut scrubber = Scrubber::new(ScrubRate {
        request_count: 1,
        bytes: 1 << 20,
        object_bytes_min: 1 << 20,
        repeat_factor: 1,
    });
    objects(&site, "chunks").iter().chain(&site.pieces()).for_each(|path| corrupt(path));
    let flag_count =
        || objects(&site, "").iter().filter(|it| it.extension().is_some_and(|it| it == "corrupt")).count();
    // The newest backup needs one chunk and three pieces.
    for expected in [1, 2, 3, 4, 4] {
        round(&mut scrubber, &site, true);
        assert_eq!(flag_count(), expected);
    }
}

#[test]
fn an_intact_older_backup_replaces_a_corrupt_one_in_restores_and_is_retained() {
    let (site, [first, _]) = two_backups("scrub-substitute");
    let expired = || preview_retention(&site.store, CLUSTER, 1, 30_000).unwrap().expired;
    assert_eq!(expired(), [first]);
    fs::remove_file(site.directory.0.join("store/backups/2/partition-1")).unwrap();
    assert_eq!(expired(), []);
    assert_eq!(restore(&site, RestoreTarget::Time(20_000, None)), Ok(20));
    assert_eq!(restore(&site, RestoreTarget::Latest), Ok(26));
    let warnings = RestorePoint::find(&site.store, RestoreTarget::Latest).unwrap().warnings;
    assert!(warnings.concat().contains("backup 2 is ignored"), "{warnings:?}");
}
