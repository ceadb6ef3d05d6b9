//! Checks that every test named in the table of faults exists.

use std::path::Path;

#[test]
fn every_test_of_the_table_exists() {
    let room = Path::new(env!("CARGO_MANIFEST_DIR"));
    let root = room.parent().expect("the room lies in the workspace");
    let table = std::fs::read_to_string(room.join("FAULTS.md")).expect("the table");
    let mut rows = Vec::new();
    for line in table.lines().filter(|line| line.starts_with("| ")) {
        let row = line.split('|').nth(1).expect("a column").trim();
        let mut test_count = 0;
        for name in line.split('`').filter(|part| part.contains("::")) {
            let (path, test) = name.split_once("::").expect("just seen");
            let text = std::fs::read_to_string(root.join(path))
                .unwrap_or_else(|error| panic!("row {row}: {path}: {error}"));
            let is_there = ["fn", "def"].iter().any(|word| text.contains(&format!("{word} {test}(")));
            assert!(is_there, "row {row}: {path} has no {test}");
            test_count += 1;
        }
        if row != "row" {
            assert!(test_count > 0, "row {row} names no test");
            rows.push(row.to_owned());
        }
    }
    assert_eq!(rows, ["1", "2", "3", "4", "5", "6", "7", "8", "9", "15", "30", "31"]);
}
