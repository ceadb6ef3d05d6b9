//! Parses the setting `url`. The client library knows only some of libpq's parameters, so the others are handled here.

use std::net::IpAddr;
use std::path::PathBuf;

use percent_encoding::percent_decode_str;
use tidemill_outbound::Verification;
use tokio_postgres::Config;
use tokio_postgres::config::{Host, SslMode, TargetSessionAttrs};

const FORM: &str = "url must have the form postgres://USER@HOST:PORT/DATABASE";

/// A parsed URL.
#[derive(Clone)]
pub struct Address {
    pub config: Config,
    /// Whether to use TLS in the first attempt, and in the second one if there is one.
    pub attempts: &'static [SslMode],
    /// The check of the server's certificate, which [`Self::verification`] may tighten.
    verification: Verification,
    /// `sslrootcert`, `sslcert` and `sslkey`.
    pub ca_file: Option<PathBuf>,
    pub identity: Option<(PathBuf, PathBuf)>,
}

fn is_local(config: &Config) -> bool {
    let is_local = |host: &Host| match host {
        Host::Tcp(name) => name == "localhost" || name.parse::<IpAddr>().is_ok_and(|it| it.is_loopback()),
        Host::Unix(_) => true,
    };
    config.get_hosts().iter().all(is_local) && config.get_hostaddrs().is_empty()
}

impl Address {
    /// The error does not quote the URL, which may contain a password.
    pub(crate) fn parse(url: &str) -> Result<Self, String> {
        if !url.starts_with("postgres://") && !url.starts_with("postgresql://") {
            return Err(FORM.to_owned());
        }
        // The library lets a password contain a question mark.
        let (start, end) = url.split_at(url.find('@').unwrap_or(0));
        let (rest, query) = end.split_once('?').unwrap_or((end, ""));
        let mut parameters: Vec<&str> = query.split('&').filter(|it| !it.is_empty()).collect();
        let mut take = |name: &str| {
            let pair = parameters
                .extract_if(.., |pair| pair.split_once('=').is_some_and(|(key, _)| key == name))
                .last()?;
            Some(percent_decode_str(&pair[name.len() + 1..]).decode_utf8_lossy().into_owned())
        };
        let [mode, root, certificate, key, role] =
            ["sslmode", "sslrootcert", "sslcert", "sslkey", "target_session_attrs"].map(&mut take);
        let config = format!("{start}{rest}?{}", parameters.join("&")).parse::<Config>();
        let mut config =
            config.map_err(|_| format!("{FORM}, and may have only the parameters that the manual lists"))?;
        if config.get_hosts().is_empty() || config.get_user().is_none_or(str::is_empty) {
            return Err(FORM.to_owned());
        }
        config.target_session_attrs(match role.as_deref() {
            // The sink writes, so a standby among several hosts is of no use.
            None if config.get_hosts().len() > 1 => TargetSessionAttrs::ReadWrite,
            None | Some("any") => TargetSessionAttrs::Any,
            Some("read-write" | "primary") => TargetSessionAttrs::ReadWrite,
            Some(_) => {
                return Err(
                    "target_session_attrs must be any, read-write or primary, because the sink writes"
                        .to_owned(),
                );
            }
        });
        let default = if root.is_none() && certificate.is_none() && is_local(&config) {
            "disable"
        } else {
            "verify-full"
        };
        let (attempts, verification): (&[SslMode], _) = match mode.as_deref().unwrap_or(default) {
            "verify-full" => (&[SslMode::Require], Verification::Full),
            _ if root.as_deref() == Some("system") => {
                return Err("sslrootcert=system requires sslmode=verify-full".to_owned());
            }
            "verify-ca" => (&[SslMode::Require], Verification::Issuer),
            "require" => (&[SslMode::Require], Verification::None),
            "prefer" => (&[SslMode::Prefer, SslMode::Disable], Verification::None),
            "allow" => (&[SslMode::Disable, SslMode::Require], Verification::None),
            "disable" => (&[SslMode::Disable], Verification::None),
            _ => {
                return Err(
                    "sslmode must be disable, allow, prefer, require, verify-ca or verify-full".to_owned()
                );
            }
        };
        let identity = match (certificate, key) {
            (Some(certificate), Some(key)) => Some((certificate.into(), key.into())),
            (None, None) => None,
            _ => return Err("sslcert and sslkey must be set together".to_owned()),
        };
        let ca_file = root.filter(|root| root != "system").map(PathBuf::from);
        Ok(Self { config, attempts, verification, ca_file, identity })
    }

    /// Whether TLS may be used with a remote server that is not authenticated.
    pub fn is_unverified(&self, has_ca_file: bool) -> bool {
        let verification = self.verification(has_ca_file || self.ca_file.is_some());
        verification == Verification::None && self.attempts != [SslMode::Disable] && !is_local(&self.config)
    }

    /// As in libpq, a root certificate is checked in every mode that uses TLS.
    pub fn verification(&self, has_ca_file: bool) -> Verification {
        if has_ca_file && self.verification == Verification::None {
            Verification::Issuer
        } else {
            self.verification
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(rest: &str) -> Result<Address, String> {
        Address::parse(&format!("postgres://user:a?b@{rest}"))
    }

    #[test]
    fn the_default_verifies_every_server_that_is_not_local() {
        for (rest, mode, verification) in [
            ("db.example.com/a", SslMode::Require, Verification::Full),
            ("localhost,db.example.com/a", SslMode::Require, Verification::Full),
            ("localhost/a?sslrootcert=ca.pem", SslMode::Require, Verification::Full),
            ("127.0.0.1:5432/a", SslMode::Disable, Verification::None),
            ("db.example.com/a?connect_timeout=3&sslmode=require", SslMode::Require, Verification::None),
        ] {
            let address = parse(rest).unwrap();
            assert_eq!((address.attempts[0], address.verification(false)), (mode, verification), "{rest}");
            assert_eq!(address.config.get_password(), Some(&b"a?b"[..]));
        }
    }

    #[test]
    fn an_error_names_its_parameter() {
        for parameter in
            ["sslmode=on", "target_session_attrs=standby", "sslkey=k", "sslrootcert=system&sslmode=require"]
        {
            let error = parse(&format!("h/a?{parameter}")).err().unwrap();
            assert!(error.contains(parameter.split('=').next().unwrap()), "{error}");
        }
    }
}
