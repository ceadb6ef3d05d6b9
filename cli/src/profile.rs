//! The profile: a file with default options for client subcommands. Command-line options have precedence over
//! environment variables, and these over the profile.
//!
//! ```toml
//! address = "https://broker.example:9600"
//! ca = "/etc/ssl/tidemill.pem"
//! user = "ann"
//! password = "..."
//! ```

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use clap::{Arg, Command};

use super::CliError;

/// The environment variable that overrides the profile's path.
pub const PROFILE: &str = "TIDEMILL_PROFILE";
/// Default path, relative to the home directory.
const DEFAULT_PATH: &str = ".config/tidemill/profile.toml";
/// Allowed settings. They have the names of the command-line options.
const KEYS: [&str; 14] = [
    "address",
    "http-address",
    "topic",
    "ca",
    "user",
    "password",
    "token",
    "client-cert",
    "client-key",
    "issuer",
    "client-id",
    "client-secret",
    "audience",
    "scope",
];
/// Those that only the user may read.
const SECRETS: [&str; 3] = ["password", "token", "client-secret"];

/// Path of the profile, and whether the file must exist because the environment names it.
pub fn profile_path() -> Option<(PathBuf, bool)> {
    let set = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty());
    let named = set(PROFILE).map(|path| (path.into(), true));
    named.or_else(|| Some((PathBuf::from(set("HOME")?).join(DEFAULT_PATH), false)))
}

/// Reads the profile, if there is one.
pub fn read() -> Result<BTreeMap<String, String>, CliError> {
    let Some((path, is_named)) = profile_path() else { return Ok(BTreeMap::new()) };
    let failed =
        |error: String| CliError::Other(format!("cannot use the profile {}: {error}", path.display()));
    let text = match std::fs::read_to_string(&path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound && !is_named => return Ok(BTreeMap::new()),
        read => read.map_err(|error| failed(error.to_string()))?,
    };
    let profile = parse(&text).map_err(failed)?;
    let has_secret = SECRETS.iter().any(|name| profile.contains_key(*name));
    if has_secret && std::fs::metadata(&path).is_ok_and(|file| file.mode() & 0o077 != 0) {
        let fix =
            format!("it contains secrets, but other users can read it; run `chmod 600 {}`", path.display());
        return Err(failed(fix));
    }
    Ok(profile)
}

fn parse(text: &str) -> Result<BTreeMap<String, String>, String> {
    // Only the first line of the message, because the others could show the password.
    let profile: BTreeMap<String, String> = toml::from_str(text)
        .map_err(|error| error.message().lines().next().unwrap_or_default().to_owned())?;
    match profile.keys().find(|key| !KEYS.contains(&key.as_str())) {
        Some(key) => Err(format!("unknown setting '{key}'; the valid settings are {}", KEYS.join(", "))),
        None => Ok(profile),
    }
}

/// Adds the profile's values to a command as defaults, except to the commands that run a broker.
pub fn apply(verb: Command, profile: &BTreeMap<String, String>) -> Command {
    if profile.is_empty() || matches!(verb.get_name(), "start" | "dev") {
        return verb;
    }
    let told = |argument: Arg| {
        // `tidemill resolve` has another name for this option.
        let name = if argument.get_id() == "token_scope" { Some("scope") } else { argument.get_long() };
        let value = name.and_then(|name| profile.get(name)).cloned();
        // Client options have an environment variable. Other options with the same name, as in `topic create`, do not.
        match value.filter(|_| argument.get_env().is_some()) {
            Some(value) => argument.default_value(value),
            None => argument,
        }
    };
    verb.mut_args(told).mut_subcommands(|verb| apply(verb, profile))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn a_profile_stands_in_for_flags() {
        let profile = parse("address = \"https://a:1\"\nuser = \"ann\"").unwrap();
        let verb = apply(crate::Cli::command(), &profile);
        let address = |arguments: &[&str]| {
            let matches = verb.clone().try_get_matches_from(arguments).unwrap();
            let status = matches.subcommand_matches("status").unwrap();
            status.get_one::<tidemill_core::address::BrokerAddress>("address").unwrap().url()
        };
        assert_eq!(address(&["tidemill", "status"]), "https://a:1");
        assert_eq!(address(&["tidemill", "status", "--address", "b:2"]), "http://b:2", "a flag wins");
        assert!(parse("addres = \"a\"").unwrap_err().contains("http-address"));
        assert!(!parse("password = secret").unwrap_err().contains("secret"));
    }
}
