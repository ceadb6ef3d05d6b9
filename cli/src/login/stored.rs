//! The login file that `tidemill login` writes next to the profile. Its format is stable since release 0.1.

use std::fs::{File, OpenOptions};
use std::io::{ErrorKind, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use tidemill_core::address::BrokerAddress;
use tidemill_identity::oidc::{Endpoints, OAuthClient, Tokens};

use super::Login;
use super::token::{Secret, Token};
use crate::profile::profile_path;

/// Only the user may read the file.
const MODE: u32 = 0o600;

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct StoredLogin {
    /// The token is sent only to brokers on these hosts.
    hosts: Vec<String>,
    client_id: String,
    endpoints: Endpoints,
    token: Token,
    refresh: Option<Secret>,
}

/// The host of a broker's address.
fn host(broker: &BrokerAddress) -> String {
    let url = broker.url();
    let address = url.split_once("://").map_or(&*url, |(_, address)| address);
    address.rsplit_once(':').map_or(address, |(host, _)| host).to_ascii_lowercase()
}

/// Path of the file that belongs to a profile: `profile.login.json` for `profile.toml`.
fn path() -> Option<PathBuf> {
    profile_path().map(|(profile, _)| profile.with_extension("login.json"))
}

fn failed(path: &Path, error: impl std::fmt::Display) -> String {
    format!("cannot use the stored login {}: {error}", path.display())
}

impl StoredLogin {
    /// Reads the file, if there is one. Fails if other users have access to it.
    fn read(path: &Path) -> Result<Option<Self>, String> {
        let text = match std::fs::read_to_string(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            read => read.map_err(|error| failed(path, error))?,
        };
        if std::fs::metadata(path).is_ok_and(|file| file.mode() & 0o077 != 0) {
            let fix = format!("other users can read it; run `chmod 600 {}`", path.display());
            return Err(failed(path, fix));
        }
        // The parser's message may quote a token.
        let read = serde_json::from_str(&text);
        read.map(Some).map_err(|_| failed(path, "the file is invalid; run `tidemill login` again"))
    }

    /// Replaces the file atomically.
    fn write(&self, path: &Path) -> Result<(), String> {
        let text = serde_json::to_string_pretty(self).expect("a login is JSON");
        let new = path.with_extension(format!("{}.new", std::process::id()));
        let write = || {
            let mut file = OpenOptions::new().write(true).create_new(true).mode(MODE).open(&new)?;
            file.write_all(text.as_bytes())?;
            file.sync_all()?;
            std::fs::rename(&new, path)
        };
        write().map_err(|error| {
            let _ = std::fs::remove_file(&new);
            failed(path, error)
        })
    }

    fn client(&self, login: &Login) -> Result<OAuthClient, String> {
        Ok(OAuthClient::new(login.provider_http()?, self.endpoints.clone(), &self.client_id, None))
    }

    fn refresh(&mut self, login: &Login) -> Result<(), String> {
        let Secret(refresh) = self.refresh.clone().ok_or("the provider issued no refresh token")?;
        let tokens = self.client(login)?.refresh(refresh).map_err(|error| error.to_string())?;
        self.token = Token::new(&tokens);
        // Providers that do not rotate refresh tokens omit them from the response.
        self.refresh = tokens.refresh.map(Secret).or(self.refresh.take());
        Ok(())
    }
}

/// Locks the file's directory against other processes until the result is dropped.
fn lock(path: &Path) -> Result<File, String> {
    let directory = path.parent().unwrap_or(Path::new("."));
    let locked = File::open(directory).and_then(|directory| directory.lock().map(|()| directory));
    locked.map_err(|error| failed(path, error))
}

/// Stores a login for these brokers and those of the previous login at the same issuer. Returns the file's path.
pub fn save(client: OAuthClient, tokens: Tokens, brokers: &[&BrokerAddress]) -> Result<PathBuf, String> {
    let path = path().ok_or("cannot store the login: set HOME or TIDEMILL_PROFILE")?;
    if let Some(directory) = path.parent() {
        std::fs::create_dir_all(directory).map_err(|error| format!("{}: {error}", directory.display()))?;
    }
    let _lock = lock(&path)?;
    let previous =
        StoredLogin::read(&path).ok().flatten().filter(|it| it.endpoints.issuer == client.endpoints.issuer);
    let mut hosts = previous.map_or(Vec::new(), |previous| previous.hosts);
    hosts.extend(brokers.iter().map(|broker| host(broker)));
    hosts.sort_unstable();
    hosts.dedup();
    let (client_id, token) = (client.oauth.client_id().to_string(), Token::new(&tokens));
    StoredLogin { hosts, client_id, endpoints: client.endpoints, token, refresh: tokens.refresh.map(Secret) }
        .write(&path)?;
    Ok(path)
}

/// Deletes the stored login and revokes its refresh token. Returns false if there is no login.
pub fn remove(login: &Login) -> Result<bool, String> {
    let Some(path) = path().filter(|path| path.exists()) else { return Ok(false) };
    let _lock = lock(&path)?;
    let stored = StoredLogin::read(&path);
    std::fs::remove_file(&path).map_err(|error| format!("{}: {error}", path.display()))?;
    if let Ok(Some(stored)) = stored
        && let Some(Secret(refresh)) = &stored.refresh
    {
        let revoked = stored.client(login)?.revoke(refresh);
        revoked
            .map_err(|error| format!("the login was deleted, but its token could not be revoked: {error}"))?;
    }
    Ok(true)
}

/// The stored token for a broker, refreshed if necessary. Returns `None` if there is no login for the broker's host.
pub fn token(login: &Login, broker: &BrokerAddress) -> Result<Option<Token>, String> {
    let Some(path) = path() else { return Ok(None) };
    let read = || StoredLogin::read(&path).map(|stored| stored.filter(|it| it.hosts.contains(&host(broker))));
    let Some(stored) = read()? else { return Ok(None) };
    if stored.token.is_fresh() {
        return Ok(Some(stored.token));
    }
    let _lock = lock(&path)?;
    // Another process may have refreshed the token in the meantime.
    let Some(mut stored) = read()? else { return Ok(None) };
    if !stored.token.is_fresh() {
        match stored.refresh(login) {
            Ok(()) => stored.write(&path)?,
            Err(_) if stored.token.is_valid() => {}
            Err(error) => {
                return Err(format!(
                    "the login has expired ({error}); run `tidemill login` or `tidemill logout`"
                ));
            }
        }
    }
    Ok(Some(stored.token))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_ignore_case_and_port() {
        assert_eq!(host(&BrokerAddress::parse_grpc("https://Broker.example:1").unwrap()), "broker.example");
    }

    #[test]
    fn the_released_format_round_trips_and_the_file_is_private() {
        let directory = std::env::temp_dir().join(format!("tidemill-login-{}", std::process::id()));
        std::fs::create_dir_all(&directory).unwrap();
        let path = directory.join("profile.login.json");
        assert_eq!(StoredLogin::read(&path), Ok(None));
        let text = r#"{"hosts": ["a"], "client_id": "c", "refresh": null,
            "endpoints": {"issuer": "i", "token_endpoint": "https://id.example", "authorization_endpoint": null,
                          "device_authorization_endpoint": null, "revocation_endpoint": null},
            "token": {"value": "secret", "renew_at_s": 1, "ends_at_s": 2}}"#;
        let stored: StoredLogin = serde_json::from_str(text).unwrap();
        assert_eq!(serde_json::to_value(&stored).unwrap(), text.parse::<serde_json::Value>().unwrap());
        stored.write(&path).unwrap();
        assert_eq!(std::fs::metadata(&path).unwrap().mode() & 0o777, MODE);
        assert_eq!(StoredLogin::read(&path), Ok(Some(stored)));
        std::fs::write(&path, "{\"secret").unwrap();
        assert!(!StoredLogin::read(&path).unwrap_err().contains("secret"));
        std::fs::remove_file(&path).unwrap();
        std::fs::write(&path, text).unwrap();
        assert!(StoredLogin::read(&path).unwrap_err().contains("chmod 600"));
        std::fs::remove_dir_all(&directory).unwrap();
    }
}
