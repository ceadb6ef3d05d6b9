//! Tells release builds which commit they are of. Development builds do not say: they would have to be linked anew
//! after each commit.

use std::path::Path;
use std::process::Command;

// The dependency enables parallel compilation of the libraries' C code.
use cc as _;

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_owned())
}

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-env-changed=TIDEMILL_COMMIT");
    let target = std::env::var("TARGET").expect("cargo names the target");
    println!("cargo::rustc-env=TIDEMILL_TARGET={target}");
    // Packages name it themselves, because their source may be a copy without its history.
    let given = std::env::var("TIDEMILL_COMMIT").ok();
    let commit = given.or_else(|| {
        let is_release = std::env::var("PROFILE").is_ok_and(|profile| profile == "release");
        let log = is_release.then(|| git(&["rev-parse", "--git-path", "logs/HEAD"])).flatten()?;
        if Path::new(&log).exists() {
            println!("cargo::rerun-if-changed={log}");
        }
        git(&["rev-parse", "--short=12", "HEAD"])
    });
    println!("cargo::rustc-env=TIDEMILL_BUILT_FROM={}", commit.as_deref().unwrap_or("development"));
}
