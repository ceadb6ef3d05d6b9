//! The identity directory and console sessions: compare-and-swap, paging, limits and secrecy.

use std::collections::BTreeMap;

use crate::common::harness::Harness;
use serde_json::{Value, json};
use tidemill_engine::limits::{IDENTITY_ROW_BYTES_MAX, SESSIONS_BYTES_MAX};
use tidemill_record::frame::QueryFrame;

/// Returns the rejection type, or the intent of the last event.
fn send(harness: &mut Harness, intent: &str, value: &Value) -> String {
    let last = harness.command("IDENTITY", intent, -1, value).pop().expect("a record");
    let field = if last["recordType"] == "EVENT" { "intent" } else { "rejectionType" };
    last[field].as_str().expect("a name").to_owned()
}

fn change(harness: &mut Harness, revision: i64, rows: &[(&str, &str)]) -> String {
    let rows: Value = rows.iter().map(|(name, content)| json!({"name": name, "content": content})).collect();
    send(harness, "CHANGE", &json!({"revision": revision, "rows": rows}))
}

fn store(harness: &mut Harness, id: &str, revision: i64, session: &str, (now, expiry): (i64, i64)) -> String {
    let value = json!({"sessionId": id, "revision": revision, "session": session, "sentAt": now, "expiresAt": expiry});
    send(harness, "STORE_SESSION", &value)
}

fn read(harness: &Harness, mut from: i64) -> Value {
    let mut rows = BTreeMap::new();
    while from >= 0 {
        let page =
            harness.engine.query(&QueryFrame { question: "identity", from, ..Default::default() }).unwrap();
        let mut json: Value = serde_json::from_str(&page.json).unwrap();
        rows.extend(serde_json::from_value::<Vec<(String, String)>>(json["rows"].take()).unwrap());
        from = page.next;
    }
    json!(rows)
}

#[test]
fn a_change_of_an_outdated_version_is_rejected() {
    let mut harness = Harness::new();
    assert_eq!(change(&mut harness, 0, &[("a", "1"), ("b", "2"), ("c", "3")]), "CHANGED");
    assert_eq!(change(&mut harness, 0, &[("a", "lost")]), "INVALID_STATE");
    assert_eq!(send(&mut harness, "CHANGE", &json!({"revision": 3, "expectedDigest": "x"})), "INVALID_STATE");
    assert_eq!(change(&mut harness, 3, &[("a", "4"), ("a", "5")]), "INVALID_ARGUMENT");
    assert_eq!(change(&mut harness, 3, &[("a", "\"4"), ("b", "")]), "CHANGED");
    assert_eq!(read(&harness, 0), json!({"a": "\"4", "c": "3"}));
    assert_eq!(read(&harness, 4), json!({"a": "\"4"}));
    assert_eq!(harness.engine.state().identity_summary().row_bytes, 5);
    harness.check_replay();
}

#[test]
fn large_rows_are_read_in_pages() {
    let (mut harness, large) = (Harness::new(), "x".repeat(IDENTITY_ROW_BYTES_MAX as usize - 1));
    assert_eq!(change(&mut harness, 0, &[("too long", &large)]), "INVALID_ARGUMENT");
    assert_eq!(change(&mut harness, 0, &[("a", &large), ("b", &large), ("c", "3")]), "CHANGED");
    assert!(read(&harness, 0) == json!({"a": large, "b": large, "c": "3"}));
}

#[test]
fn contents_are_never_printed_and_survive_a_purge() {
    let mut harness = Harness::new();
    for _accepted_then_rejected in 0..2 {
        change(&mut harness, 0, &[("planted name", "planted hash")]);
        store(&mut harness, "planted id", 0, "planted session", (0, 10));
    }
    assert!(!json!(harness.records).to_string().contains("planted"));
    let before = harness.row_counts();
    harness.command("PURGE", "PURGE", -1, &json!({}));
    assert_eq!(harness.row_counts(), before);
    assert_eq!(read(&harness, 0), json!({"planted name": "planted hash"}));
}

#[test]
fn an_ended_session_cannot_be_updated() {
    let mut harness = Harness::new();
    assert_eq!(store(&mut harness, "a", 0, "first", (0, 10)), "SESSION_STORED");
    assert_eq!(store(&mut harness, "a", 1, "second", (0, 20)), "SESSION_STORED");
    assert_eq!(store(&mut harness, "a", 1, "lost", (0, 20)), "INVALID_STATE");
    assert_eq!(send(&mut harness, "END_SESSION", &json!({"sessionId": "a"})), "SESSION_ENDED");
    assert_eq!(store(&mut harness, "a", 2, "late", (0, 30)), "INVALID_STATE");
    assert_eq!(harness.engine.state().identity_summary().session_bytes, 0);
    harness.check_replay();
}

#[test]
fn sessions_are_evicted_in_the_order_of_their_expiry() {
    let (mut harness, large) = (Harness::new(), "x".repeat(59_996));
    let exists = |harness: &Harness, id| harness.engine.state().session(id).is_some();
    store(&mut harness, "expired", 0, "x", (0, 10));
    store(&mut harness, "0000", 0, &large, (10, 100));
    assert!(!exists(&harness, "expired"));
    for number in 1..=SESSIONS_BYTES_MAX / 60_000 {
        store(&mut harness, &format!("{number:04}"), 0, &large, (10, 100 + number));
    }
    assert!(!exists(&harness, "0000") && exists(&harness, "0001"));
}
