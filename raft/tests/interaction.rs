//! Runs etcd/raft's interaction scripts unmodified. After each command, the messages, hard states, entries, commits,
//! roles and progress must match the expected output. etcd's log lines are not compared.

#![allow(clippy::print_stderr)]

use crate::common::{datadriven, script};

/// Scripts for behavior in which this crate differs, each with the reason.
const SKIPPED: [(&str, &str); 3] = [
    ("async_storage_writes.txt", "prints etcd's messages to its storage threads"),
    ("async_storage_writes_append_aba_race.txt", "likewise; log epochs are tested in scenarios.rs"),
    ("confchange_disable_validation.txt", "validation cannot be disabled"),
];

fn essential(text: &str) -> Vec<String> {
    let log_prefixes = ["INFO ", "DEBUG ", "WARN ", "ERROR ", "Ready MustSync"];
    let lines = text.lines().map(str::trim);
    let kept = lines.filter(|line| {
        !line.is_empty() && *line != "ok" && !log_prefixes.iter().any(|word| line.starts_with(word))
    });
    kept.map(str::to_owned).collect()
}

#[test]
fn etcd_interaction_scripts() {
    let files = datadriven::files("testdata");
    let only = std::env::var("SCRIPT").ok();
    let (mut command_count, mut failures) = (0, Vec::new());
    for file in &files {
        let name = file.file_name().unwrap().to_str().unwrap();
        let is_skipped = SKIPPED.iter().any(|(script, _)| *script == name);
        if is_skipped || only.as_ref().is_some_and(|only| only != name) {
            continue;
        }
        let mut environment = script::Environment::default();
        for case in datadriven::parse(&std::fs::read_to_string(file).unwrap()) {
            let found = environment.run(&case);
            command_count += 1;
            if essential(&found) != essential(&case.expected) {
                let (found, expected) = (essential(&found).join("\n"), essential(&case.expected).join("\n"));
                failures
                    .push(format!("{name}:{}\n--- expected\n{expected}\n--- found\n{found}\n", case.line));
                break;
            }
        }
    }
    assert!(failures.is_empty(), "{} scripts differ:\n{}", failures.len(), failures.join("\n"));
    eprintln!("{} scripts with {command_count} commands agree", files.len() - SKIPPED.len());
}
