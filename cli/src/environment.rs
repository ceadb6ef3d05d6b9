//! Finds environment variables that look like settings, but have no effect.

use std::collections::BTreeSet;

use clap::{Arg, Command, CommandFactory};

use super::Cli;
use crate::profile::PROFILE;
use crate::worker::JOB_VARIABLES;
use tidemill_broker::config::nearest;

const PREFIX: &str = "TIDEMILL_";
/// Maximum number of reported variables, because an environment can contain any number.
const TOLD_MAX: usize = 20;

/// A variable without effect.
#[derive(Debug, PartialEq, Eq)]
pub struct Unread {
    name: String,
    /// The setting with the most similar name, if there is one.
    near: Option<String>,
}

impl Unread {
    /// Whether the name resembles a setting, so that it is probably a typing error.
    pub fn is_misspelt(&self) -> bool {
        self.near.is_some()
    }
}

impl std::fmt::Display for Unread {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "the environment variable {} is not a known setting and is ignored", self.name)?;
        match &self.near {
            Some(near) => write!(out, "; did you mean {near}?"),
            None => write!(out, "; see `tidemill start --help` for the valid names"),
        }
    }
}

/// Makes the command line ignore environment variables with an empty value, so that defaults apply. Container
/// configurations often define variables without a value.
pub fn without_empty(verb: Command) -> Command {
    let is_empty =
        |argument: &Arg| argument.get_env().and_then(std::env::var_os).is_some_and(|value| value.is_empty());
    let verb =
        verb.mut_args(|argument| if is_empty(&argument) { argument.env(None::<&str>) } else { argument });
    verb.mut_subcommands(without_empty)
}

/// Environment variables of this process that are named like settings, but that no subcommand reads.
pub fn unread(verb: &str) -> Vec<Unread> {
    let text = |text: std::ffi::OsString| text.to_string_lossy().into_owned();
    among(verb, std::env::vars_os().map(|(name, value)| (text(name), text(value))))
}

fn among(verb: &str, variables: impl Iterator<Item = (String, String)>) -> Vec<Unread> {
    let all = Cli::command();
    let (mut known, mut meant) = (BTreeSet::from([PROFILE.to_owned()]), BTreeSet::new());
    // A program that `tidemill worker` runs may call `tidemill` itself.
    known.extend(JOB_VARIABLES.map(str::to_owned));
    read_by(&all, &mut known);
    read_by(all.find_subcommand(verb).expect("a verb of the command line"), &mut meant);
    let secrets = tidemill_secrets::SecretSettings::default().secrets_env_prefix();
    let is_unread = |(name, value): &(String, String)| {
        name.starts_with(PREFIX)
            && !name.starts_with(&secrets)
            && !known.contains(name)
            && !is_of_orchestrator(name, value)
    };
    let mut unread: Vec<Unread> = variables
        .filter(is_unread)
        .map(|(name, _)| {
            let words = meant.iter().map(|name| &name[PREFIX.len()..]);
            let near = nearest(&name[PREFIX.len()..], words).map(|near| format!("{PREFIX}{near}"));
            Unread { name, near }
        })
        .take(TOLD_MAX)
        .collect();
    unread.sort_by(|one, other| one.name.cmp(&other.name));
    unread
}

/// Collects the environment variables of a command and its subcommands.
fn read_by(verb: &Command, names: &mut BTreeSet<String>) {
    let read = verb.get_arguments().filter_map(|argument| argument.get_env());
    names.extend(read.map(|name| name.to_string_lossy().into_owned()));
    verb.get_subcommands().for_each(|verb| read_by(verb, names));
}

/// Whether Kubernetes or Docker set the variable. They describe services in variables: for one named `tidemill`, these
/// are `TIDEMILL_SERVICE_HOST`, `TIDEMILL_PORT=tcp://10.0.0.7:26500` and `TIDEMILL_PORT_26500_TCP_ADDR`.
fn is_of_orchestrator(name: &str, value: &str) -> bool {
    let is_url = ["tcp://", "udp://", "sctp://"].iter().any(|scheme| value.starts_with(scheme));
    let is_of_port = |(_, rest): (&str, &str)| {
        let (port, protocol) = rest.split_once('_').unwrap_or((rest, ""));
        let is_number = !port.is_empty() && port.bytes().all(|byte| byte.is_ascii_digit());
        is_number && ["TCP", "UDP", "SCTP"].iter().any(|known| protocol.starts_with(known))
    };
    name.ends_with("_SERVICE_HOST")
        || name.ends_with("_SERVICE_PORT")
        || name.contains("_SERVICE_PORT_")
        || (name.ends_with("_PORT") && is_url)
        || name.starts_with("TIDEMILL_ENV_")
        || (name == "TIDEMILL_NAME" && value.starts_with('/'))
        || name.rsplit_once("_PORT_").is_some_and(is_of_port)
        || name.split_once("_PORT_").is_some_and(is_of_port)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told_to(verb: &str, variables: &[(&str, &str)]) -> Vec<(String, Option<String>)> {
        let variables = variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        among(verb, variables).into_iter().map(|unread| (unread.name, unread.near)).collect()
    }

    fn told(variables: &[(&str, &str)]) -> Vec<(String, Option<String>)> {
        told_to("start", variables)
    }

    #[test]
    fn misspelt_settings_are_told_with_the_right_name() {
        for (name, near) in [
            ("TIDEMILL_PARTITION", Some("TIDEMILL_PARTITIONS")),
            ("TIDEMILL_GRPC_ADDRESS", Some("TIDEMILL_GRPC_ADDR")),
            ("TIDEMILL_DATADIR", Some("TIDEMILL_DATA_DIR")),
            ("TIDEMILL_LOG_LEVEL", Some("TIDEMILL_LOG")),
            ("TIDEMILL_COLOUR", None),
        ] {
            assert_eq!(told(&[(name, "1")]), [(name.to_owned(), near.map(str::to_owned))]);
        }
        let address = told_to("worker", &[("TIDEMILL_ADRESS", "a:1"), ("TIDEMILL_GATEWAY", "a:1")]);
        let near = address.iter().map(|(_, near)| near.as_deref());
        assert_eq!(
            near.collect::<Vec<_>>(),
            [Some("TIDEMILL_ADDRESS"), None],
            "a worker has no gateway threads"
        );
        assert_eq!(told(&[("TIDEMILL_TOPIC", "a"), ("TIDEMILL_DATA_DIR", "b"), ("PATH", "c")]), []);
    }

    /// The orchestrator describes a service named `tidemill` to the broker itself.
    #[test]
    fn what_orchestrators_set_is_nobodys_mistake() {
        let service = [
            ("TIDEMILL_SERVICE_HOST", "10.0.0.7"),
            ("TIDEMILL_SERVICE_PORT", "26500"),
            ("TIDEMILL_SERVICE_PORT_GRPC", "26500"),
            ("TIDEMILL_PORT", "tcp://10.0.0.7:26500"),
            ("TIDEMILL_PORT_26500_TCP", "tcp://10.0.0.7:26500"),
            ("TIDEMILL_PORT_26500_TCP_PROTO", "tcp"),
            ("TIDEMILL_PORT_26500_TCP_PORT", "26500"),
            ("TIDEMILL_PORT_26500_TCP_ADDR", "10.0.0.7"),
            ("TIDEMILL_GATEWAY_PORT_9600_TCP_ADDR", "10.0.0.8"),
            ("TIDEMILL_NAME", "/worker/tidemill"),
            ("TIDEMILL_ENV_PATH", "/usr/bin"),
        ];
        assert_eq!(told(&service), []);
        assert_eq!(told(&[("TIDEMILL_HTTP_PORT", "9600")]).len(), 1, "somebody wanted to set it");
    }
}
