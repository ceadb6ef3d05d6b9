//! `tidemill init`: writes a configuration file that explains every setting of a broker, or all files of a cluster.

mod cluster;

use std::fmt::Write as _;
use std::fs::OpenOptions;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use clap::{Arg, Args, Command};
use tidemill_broker::config::Settings;
use toml::{Table, Value};

use super::cluster::certificates::{Hosts, parse_host};
use super::help::split_default;
use super::{CliError, output};

/// Explanations are broken into lines of at most so many characters.
const WIDTH: usize = 100;

const HEAD: &str = "\
# Configuration of a Tidemill broker. Use it with `tidemill start --config FILE`.
#
# Each commented-out setting shows its default, or an example if there is no fixed default.
# Command-line options and environment variables such as TIDEMILL_DATA_DIR override this file.
";

const BASE_DIR: &str =
    "Relative paths in this file start at this directory, which is relative to the file itself";

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// File to write, or `-` for standard output. With --brokers, the directory to create [default: tidemill.toml, or
    /// tidemill-cluster]
    #[arg(value_name = "PATH")]
    path: Option<PathBuf>,
    /// Overwrite the file if it exists
    #[arg(long, conflicts_with = "brokers")]
    force: bool,
    /// Write all files of a production cluster on these hosts: each broker's configuration and certificate, the passwords of an
    /// administrator and a worker, and the key of the backups. It needs --backup-store
    #[arg(long, value_name = "HOST,...", value_delimiter = ',', value_parser = parse_host)]
    brokers: Vec<String>,
    /// With --brokers, further names at which clients reach any broker, such as that of a load balancer
    #[arg(long, value_name = "HOST,...", value_delimiter = ',', value_parser = parse_host, requires = "brokers")]
    names: Vec<String>,
    #[command(flatten)]
    settings: Settings,
}

/// Runs the subcommand.
pub fn run(Arguments { path, force, brokers, names, settings }: &Arguments) -> Result<(), CliError> {
    let settings = settings.clone().with_file().map_err(CliError::other)?;
    if !brokers.is_empty() {
        let hosts = Hosts { brokers: brokers.clone(), names: names.clone() };
        return cluster::run(path.as_deref().unwrap_or(Path::new("tidemill-cluster")), &hosts, &settings);
    }
    let (file, text) = (path.as_deref().unwrap_or(Path::new("tidemill.toml")), checked_text(&settings)?);
    if file == Path::new("-") {
        output::line(text.trim_end());
        return Ok(());
    }
    let (path, mut options) = (file.display(), OpenOptions::new());
    let options = options.write(true).create(true).create_new(!force).truncate(true);
    let written = options.open(file).and_then(|mut file| file.write_all(text.as_bytes()));
    written.map_err(|error| match error.kind() {
        std::io::ErrorKind::AlreadyExists => {
            CliError::Other(format!("{path} already exists; use --force to overwrite it"))
        }
        _ => CliError::Other(format!("cannot write {path}: {error}")),
    })?;
    output::note(&format!("wrote {path}; start a broker with `tidemill start --config {path}`"));
    Ok(())
}

/// The configuration file for valid settings.
fn checked_text(settings: &Settings) -> Result<String, CliError> {
    let set = table_of(settings)?;
    let mut text = render(&set);
    for table in set.into_iter().filter(|(_, value)| value.as_table().is_some_and(|table| !table.is_empty()))
    {
        text += &format!("\n{}", Table::from_iter([table]));
    }
    let settings: Settings = toml::from_str(&text).map_err(CliError::other)?;
    settings.resolve().map(|_| text).map_err(CliError::other)
}

fn table_of(settings: &Settings) -> Result<Table, CliError> {
    Table::try_from(settings).map_err(CliError::failed("cannot write the settings"))
}

/// The file: every setting under its heading, and those of `set` in force.
fn render(set: &Table) -> String {
    let command = Settings::augment_args(Command::new("start"));
    let mut parts: Vec<(&str, String)> = Vec::new();
    for argument in command.get_arguments() {
        let Some(name) = argument.get_long().filter(|name| *name != "config") else { continue };
        let heading = argument.get_help_heading().unwrap_or("General");
        let at = parts.iter().position(|(known, _)| *known == heading).unwrap_or_else(|| {
            parts.push((heading, String::new()));
            parts.len() - 1
        });
        let line = match set.get(name) {
            Some(value) => format!("{name} = {value}"),
            None => format!("#{name} = {}", example(name, argument)),
        };
        // Writing to a string cannot fail.
        let _ = write!(parts[at].1, "\n{}{line}\n", explained(&help(argument)));
    }
    let base = set.get("base-dir").map(|value| format!("\n{}base-dir = {value}\n", explained(BASE_DIR)));
    parts.into_iter().fold(HEAD.to_owned() + &base.unwrap_or_default(), |file, (heading, part)| {
        let rule = "-".repeat(WIDTH.saturating_sub(heading.len() + 4));
        format!("{file}\n# {heading} {rule}\n{part}")
    })
}

fn help(argument: &Arg) -> String {
    argument.get_long_help().or(argument.get_help()).map(ToString::to_string).unwrap_or_default()
}

/// The text as comment lines.
fn explained(text: &str) -> String {
    let (mut lines, mut line) = (String::new(), String::from("#"));
    for word in text.split_whitespace() {
        if line.chars().count() + 1 + word.chars().count() > WIDTH {
            lines += &line;
            lines += "\n";
            line = String::from("#");
        }
        line += " ";
        line += word;
    }
    lines + &line + "\n"
}

/// The default if it is a value, otherwise something that the setting accepts.
fn example(name: &str, argument: &Arg) -> String {
    let help = help(argument);
    let default = split_default(&help).1.and_then(|default| {
        default.trim_start_matches("that of the cluster, else ").split([',', ';']).next()
    });
    // Others are explanations: "one per core", "--peer-addr".
    let default =
        default.filter(|text| !text.contains(' ') && !text.starts_with("--") && *text != "disabled");
    let kind = argument.get_value_names().and_then(|names| names.first()).map_or("", |name| name.as_str());
    let file = format!("/etc/tidemill/{name}");
    let usual = match kind {
        "N" => "1",
        "BYTES" => "2GiB",
        "FILE" => file.as_str(),
        "ADDR" => "127.0.0.1:9601",
        "HOST:PORT" | "HOST:PORT,..." => "broker-0.example:26502",
        "URL" => "https://login.example",
        "CIDR,..." => "10.0.0.0/8",
        "HOST,..." => "api.example.com",
        "CLAIM" => "groups",
        "ZONE" => "Europe/Berlin",
        _ => "name",
    };
    let store = if name == "document-store" { "file:///mnt/documents" } else { "file:///mnt/backups" };
    let choice = argument.get_possible_values().last().map(|it| it.get_name().to_owned());
    let values = [default, choice.as_deref(), Some(usual), Some(store), Some("1"), Some("false")];
    values.into_iter().flatten().find_map(|text| accepted(name, text)).unwrap_or_else(|| "\"\"".to_owned())
}

/// The text as a value that the setting accepts: as it is, as text, or as a list of one.
fn accepted(name: &str, text: &str) -> Option<String> {
    let quoted = Value::from(text).to_string();
    let list = format!("[{quoted}]");
    let is_accepted = |value: &String| toml::from_str::<Settings>(&format!("{name} = {value}")).is_ok();
    [text.to_owned(), quoted, list].into_iter().find(is_accepted)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// People delete the # in front of a line.
    #[test]
    fn every_line_can_be_put_in_force() {
        let text = render(&Table::new());
        let lines: Vec<&str> = text.lines().filter(|line| line.starts_with('#')).collect();
        let settings =
            lines.iter().filter_map(|line| line[1..].split_once(" = ").map(|(name, _)| (name, &line[1..])));
        let settings: Vec<_> = settings.filter(|(name, _)| !name.contains(' ')).collect();
        assert!(settings.len() > 40, "{text}");
        for (name, line) in settings {
            let read: Result<Settings, _> = toml::from_str(line);
            let table = table_of(&read.unwrap_or_else(|error| panic!("{line}: {error}"))).unwrap();
            assert_eq!(table.keys().collect::<Vec<_>>(), [name], "{line}");
        }
        assert!(text.contains("#grpc-addr = \"127.0.0.1:26500\"\n"), "{text}");
        assert!(text.contains("#history-days = 36500\n"), "{text}");
        assert!(text.lines().all(|line| line.chars().count() <= WIDTH + 20), "{text}");
    }

    #[test]
    fn what_was_said_is_in_force() {
        let settings = Settings {
            partitions: Some(3),
            grpc_addr: "0.0.0.0:26500".parse().ok(),
            contact_points: Some(vec!["a:1".into(), "b:2".into()]),
            ..Settings::default()
        };
        let text = render(&table_of(&settings).unwrap());
        for line in ["partitions = 3", "grpc-addr = \"0.0.0.0:26500\"", "contact-points = [\"a:1\", \"b:2\"]"]
        {
            assert!(text.lines().any(|found| found == line), "{line} is missing in\n{text}");
        }
        let read: Settings = toml::from_str(&text).unwrap();
        assert_eq!(table_of(&read).unwrap(), table_of(&settings).unwrap());
    }
}
