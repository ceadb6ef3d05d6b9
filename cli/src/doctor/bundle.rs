//! `tidemill doctor --bundle`: an archive for bug reports. It takes only from sources that have no user data or secrets.

use std::fmt::Write;
use std::fs::File;
use std::io;
use std::path::Path;
use std::time::Duration;

use flate2::Compression;
use flate2::write::GzEncoder;
use http::Method;
use serde_json::{Value, json};
use walkdir::WalkDir;

use super::{machine, measuring_place};
use crate::connection::Connection;
use crate::{CliError, files, output};

/// The timeout of each request, because the broker may hang.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The routes whose JSON responses are included.
const ROUTES: [&str; 7] = ["health", "cluster", "config", "topics", "backups", "sinks", "stages"];
/// The files of the data directory that are included.
const STATE_FILES: [&str; 3] = ["tidemill.toml", "cluster.toml", "topics.toml"];
/// The directory whose files are listed. Others can have names that users have chosen.
const LISTED_DIRECTORY: &str = "partitions";

/// Writes the archive. Whatever is unavailable is named in `missing.txt`, because the broker may be down.
pub(super) fn write(path: &Path, data_dir: &Path, connection: &Connection) -> Result<(), CliError> {
    let mut parts = vec![("machine.txt".to_owned(), Ok(describe_machine(data_dir).into_bytes()))];
    for route in ROUTES {
        let response = request(connection, route);
        let content = response.map(|it| format!("{:#}\n", without_sink_reasons(it)).into_bytes());
        parts.push((format!("{route}.json"), content.map_err(|error| error.to_string())));
    }
    parts.push((
        "metrics.txt".to_owned(),
        connection.get_bytes_within("/metrics", REQUEST_TIMEOUT).map_err(|error| error.to_string()),
    ));
    for name in STATE_FILES.into_iter().filter(|name| data_dir.join(name).exists()) {
        parts.push((
            format!("data/{name}"),
            std::fs::read(data_dir.join(name)).map_err(|error| error.to_string()),
        ));
    }
    parts.push((
        "data/files.txt".to_owned(),
        list_files(data_dir).map(String::into_bytes).map_err(|error| error.to_string()),
    ));

    let (mut files, mut missing) = (Vec::new(), String::new());
    for (name, content) in parts {
        match content {
            Ok(content) => files.push((name, content)),
            Err(reason) => missing += &format!("{name}: {reason}\n"),
        }
    }
    missing.lines().for_each(|line| output::note(&format!("not included: {}", output::escaped(line))));
    files.push(("missing.txt".to_owned(), missing.into_bytes()));
    pack(path, &files).map_err(files::failed("write", path))?;
    let names = Vec::from_iter(files.iter().map(|(name, _)| name));
    output::result(
        json!({"path": path.to_string_lossy(), "files": names}),
        &format!("wrote {}", path.display()),
    );
    Ok(())
}

fn request(connection: &Connection, route: &str) -> Result<Value, CliError> {
    let path = format!("/{route}");
    match connection.request_within(Method::GET, &path, String::new(), REQUEST_TIMEOUT) {
        // `/health` describes a broker that is down with an error status.
        Err(error @ CliError::Answered { status: 503, .. }) if route == "health" => {
            connection.glance(&path).ok_or(error)
        }
        response => response,
    }
}

/// The error of a sink can quote its URL or a rejected record.
fn without_sink_reasons(mut response: Value) -> Value {
    let sinks = response.get_mut("sinks").and_then(Value::as_array_mut).into_iter().flatten();
    sinks.filter_map(Value::as_object_mut).for_each(|sink| drop(sink.remove("reason")));
    response
}

fn describe_machine(data_dir: &Path) -> String {
    let findings = machine::examine(&measuring_place(data_dir));
    let lines = findings.iter().map(|finding| format!("{:12} {}\n", finding.subject, finding.found));
    format!("{:12} {}\n{}", "tidemill", env!("CARGO_PKG_VERSION"), String::from_iter(lines))
}

fn list_files(data_dir: &Path) -> io::Result<String> {
    let directory = data_dir.join(LISTED_DIRECTORY);
    directory.read_dir()?;
    let mut text = String::new();
    // A running broker deletes files meanwhile.
    for entry in WalkDir::new(directory).sort_by_file_name().into_iter().flatten() {
        if let Some(metadata) = entry.metadata().ok().filter(|it| it.is_file()) {
            let name = entry.path().strip_prefix(data_dir).unwrap_or(entry.path());
            let _ = writeln!(text, "{:>12} {}", metadata.len(), name.display());
        }
    }
    Ok(text)
}

fn pack(path: &Path, files: &[(String, Vec<u8>)]) -> io::Result<()> {
    let mut archive = tar::Builder::new(GzEncoder::new(File::create_new(path)?, Compression::default()));
    for (name, content) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        header.set_mode(0o600);
        header.set_mtime(jiff::Timestamp::now().as_second().unsigned_abs());
        archive.append_data(&mut header, format!("tidemill-bundle/{name}"), content.as_slice())?;
    }
    archive.into_inner()?.finish()?.sync_all()
}
