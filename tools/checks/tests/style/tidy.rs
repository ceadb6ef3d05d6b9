//! Style checks for all Rust files.
//!
//! Rules: length of files and lines; a module comment in every file; `unsafe` only in core and journal and only with a
//! SAFETY line; clocks only in `core/src/time`; Linux only in `core/src/platform`; typed errors in public
//! interfaces; no leftovers.

use std::fs;
use std::path::{Path, PathBuf};

use super::root;

/// Maximum length of a file. Each file holds one concept, and longer files certainly have two.
const FILE_LINES_MAX: usize = 1000;
/// Comments end at 120 characters. Message texts may be slightly longer.
const LINE_CHARACTERS_MAX: usize = 130;

fn rust_files(folder: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).expect("the folder can be read") {
        let path = entry.expect("the entry can be read").path();
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default().to_owned();
        if path.is_dir() && name != "target" && name != "node_modules" && !name.starts_with('.') {
            rust_files(&path, found);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            found.push(path);
        }
    }
}

/// Applies `rule` to every Rust file and reports all violations together.
fn check(rule: impl Fn(&str, &str) -> Vec<String>) {
    let mut files = Vec::new();
    rust_files(&root(), &mut files);
    assert!(files.len() > 20, "the sources were not found");
    let mut complaints = Vec::new();
    for file in files {
        let text = fs::read_to_string(&file).expect("sources are UTF-8");
        let name = file.strip_prefix(root()).expect("it lies below the root").display().to_string();
        complaints.extend(rule(&name, &text).into_iter().map(|complaint| format!("{name}: {complaint}")));
    }
    assert!(complaints.is_empty(), "{}", complaints.join("\n"));
}

#[test]
fn files_and_lines_are_short() {
    check(|_, text| {
        let mut complaints = Vec::new();
        if text.lines().count() > FILE_LINES_MAX {
            complaints.push(format!("{} lines; split it", text.lines().count()));
        }
        for (number, line) in text.lines().enumerate() {
            if line.chars().count() > LINE_CHARACTERS_MAX {
                complaints.push(format!("line {} is too long", number + 1));
            }
        }
        complaints
    });
}

#[test]
fn every_file_says_what_it_is_for() {
    check(|_, text| {
        let says = text.starts_with("//!") || text.starts_with("#!");
        if says { vec![] } else { vec!["no //! head line".into()] }
    });
}

/// All tests of a crate are one program. A file that its `main.rs` does not include would never run.
#[test]
fn every_file_with_tests_is_part_of_a_program() {
    check(|name, _| {
        let Some((crate_folder, file)) = name.split_once("/tests/") else { return Vec::new() };
        let main = super::root().join(crate_folder).join("tests/main.rs");
        let Ok(main) = fs::read_to_string(main) else { return Vec::new() };
        let is_named = main.contains(&format!("mod {};", file.trim_end_matches(".rs")));
        let is_needless = file == "main.rs" || file.contains('/') || is_named;
        if is_needless { Vec::new() } else { vec!["tests/main.rs does not name it".to_owned()] }
    });
}

#[test]
fn unsafe_is_rare_and_explained() {
    check(|name, text| {
        let allowed = ["core/", "journal/"].iter().any(|room| name.starts_with(room));
        let lines: Vec<&str> = text.lines().collect();
        let mut complaints = Vec::new();
        for (number, line) in lines.iter().enumerate() {
            let code = line.split("//").next().unwrap_or_default();
            let keyword = ["unsafe {", "unsafe impl", "unsafe extern"]
                .iter()
                .any(|form| code.match_indices(form).any(|(at, _)| !code[..at].ends_with('_')));
            if !keyword {
                continue;
            }
            let above = &lines[number.saturating_sub(8)..=number];
            if name.ends_with("style/tidy.rs") {
                continue;
            }
            if !allowed {
                complaints.push(format!("line {}: unsafe outside core and journal", number + 1));
            } else if !above.iter().any(|line| line.contains("SAFETY")) {
                complaints.push(format!("line {}: unsafe without a SAFETY line", number + 1));
            }
        }
        complaints
    });
}

#[test]
fn clocks_and_leftovers_stay_out() {
    let banned = [
        ("SystemTime::now", "only core/src/time reads clocks"),
        ("Instant::now", "only core/src/time reads clocks"),
        ("todo!(", "nothing is left to do later"),
        ("unimplemented!(", "say what is missing with an error"),
        ("dbg!(", "left over"),
    ];
    // Benchmarks, examples, tests and clients measure real time, and code inside the broker does not. Exceptions:
    // gateway threads set timers of their runtime, and calibration measures the disk.
    let measures = [
        "core/src/time",
        "bench/",
        "tools/",
        "cli/",
        "server/api/dispatch/src/pump.rs",
        "server/api/dispatch/src/requests/thread_local.rs",
        "server/api/grpc/src/request_body.rs",
        "server/api/grpc/src/session.rs",
        "server/api/gateway/src/thread.rs",
        "journal/src/calibrate/",
        "journal/src/doctor.rs",
    ];
    check(|name, text| {
        let free = measures.iter().any(|room| name.starts_with(room))
            || ["/tests/", "/examples/", "/fuzz/", "/benches/"].iter().any(|part| name.contains(part))
            || name.ends_with("tests.rs");
        let code = text.split("#[cfg(test)]").next().unwrap_or_default();
        let mut complaints = Vec::new();
        for (call, why) in banned {
            let clock = call.ends_with("now");
            if code.contains(call) && !(free && clock) && !name.ends_with("tidy.rs") {
                complaints.push(format!("{call}: {why}"));
            }
        }
        complaints
    });
}

#[test]
fn only_the_platform_module_depends_on_linux() {
    check(|name, text| {
        let is_product = name.contains("/src/") && !name.contains("-peers/");
        if !is_product || name.starts_with("core/src/platform/") {
            return Vec::new();
        }
        let runtime = name.starts_with("workflow/").then_some("tidemill_core");
        let words =
            ["\"/proc/", "\"/sys/", "io_uring::", "os::linux", "target_os"].into_iter().chain(runtime);
        words
            .filter(|word| text.contains(word))
            .map(|word| format!("{word}: use the platform module"))
            .collect()
    });
}

#[test]
fn threads_are_supervised_and_files_are_replaced_in_one_way() {
    // Threads from `thread::Builder` are joined by a caller that handles their panic. The last ones rename files that are
    // not the broker's small state files.
    let rules: [(&str, &str, &[&str]); 4] = [
        (
            "background::spawn",
            "use a `Task`, unless the thread serves a queue or does one job",
            &[
                "core/src/io/helper.rs",
                "core/src/task.rs",
                "net/src/listener/thread.rs",
                "server/broker/src/start/bootstrap.rs",
                "server/broker/src/start/earlier_release.rs",
                "server/cluster/src/host_names.rs",
                "server/cluster/src/members_file.rs",
                "server/cluster/src/peer_rpc.rs",
                "server/api/admin/src/confirmation.rs",
                "server/api/gateway/src/gateway.rs",
                "server/query/history/src/audit/mod.rs",
                "server/cluster/identity/src/identity.rs",
                "server/cluster/identity/src/oidc/provider.rs",
                "server/recovery/src/coordinator/history.rs",
                "server/recovery/src/coordinator/creation.rs",
                "server/recovery/src/coordinator/participant.rs",
                "server/recovery/src/store_settings.rs",
                "server/partition/sinks/src/registry.rs",
            ],
        ),
        (
            "thread::Builder",
            "use `background::spawn`",
            &[
                "core/resolver/src/dns.rs",
                "journal/src/calibrate/cpu_load.rs",
                "server/recovery/backup/src/parallel.rs",
                "server/integrations/exporters/src/pipeline.rs",
                "server/partition/src/snapshot/part_reader.rs",
                "server/partition/sinks/src/runner.rs",
                "server/query/history/src/store/job.rs",
                "server/query/search/src/scatter/history.rs",
            ],
        ),
        ("thread::spawn", "use `background::spawn`", &[]),
        (
            "fs::rename",
            "use `replace_file`",
            &[
                "core/src/io/real_files.rs",
                "server/directory/src/deleted_topics.rs",
                "server/integrations/exporters/src/dead_letters.rs",
                "server/query/history/src/archive/erasure.rs",
                "server/query/history/src/archive/group.rs",
                "server/query/history/src/store/patching.rs",
                "server/query/history/src/database.rs",
                "server/query/history/src/replication.rs",
                "server/cluster/identity/src/access/edit.rs",
            ],
        ),
    ];
    check(|name, text| {
        let is_broker = ["core/", "journal/", "net/", "server/"].iter().any(|it| name.starts_with(it))
            && name.contains("/src/")
            && !name.contains("tests");
        let code = text.split("mod tests {").next().unwrap_or_default();
        let broken = rules.iter().filter(|(call, _, exempt)| code.contains(call) && !exempt.contains(&name));
        broken.filter(|_| is_broker).map(|(call, advice, _)| format!("{call}: {advice}")).collect()
    });
}

/// Whether a signature contains a `Result` whose error type is `String`.
fn has_string_error(signature: &str) -> bool {
    let signature: String = signature.replace("->", "").split_whitespace().collect();
    signature.match_indices("Result<").any(|(start, _)| {
        let mut depth = 0;
        let end = signature[start..].find(|character| {
            depth += i32::from(character == '<') - i32::from(character == '>');
            character == '>' && depth == 0
        });
        end.is_some_and(|end| signature[start..][..end].trim_end_matches(',').ends_with(",String"))
    })
}

#[test]
fn public_errors_are_not_strings() {
    let exempt = ["cli/", "tools/simulator/", "tools/checks/", "bench/peers/"];
    check(|name, text| {
        if !name.contains("/src/") || exempt.iter().any(|it| name.starts_with(it)) {
            return Vec::new();
        }
        let lines: Vec<&str> = text.lines().collect();
        let (mut complaints, mut is_in_trait) = (Vec::new(), false);
        for (number, line) in lines.iter().enumerate() {
            is_in_trait = (is_in_trait || line.starts_with("pub trait ")) && !line.starts_with('}');
            let code = line.trim_start().replace("async ", "").replace("const ", "").replace("unsafe ", "");
            let is_public = code.starts_with("pub fn ") || (is_in_trait && code.starts_with("fn "));
            let length = lines[number..].iter().position(|line| line.ends_with(['{', ';', '}']));
            let signature = || lines[number..=number + length.unwrap_or(0)].concat();
            let is_associated = code == "type Err = String;" || code == "type Error = String;";
            if is_associated || (is_public && has_string_error(&signature())) {
                complaints.push(format!("line {}: use a typed error instead of `String`", number + 1));
            }
        }
        complaints
    });
}
