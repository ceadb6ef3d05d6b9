//! Settings of who may come in: TLS for clients, logins, tokens.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::ValueEnum;
use serde::{Deserialize, Serialize};
use tidemill_cluster::TopicDirectory;
use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::time::Clock;
use tidemill_dispatch::IdentityStore;
use tidemill_dispatch::auth::TrustedProxies;
use tidemill_gateway::Security;
use tidemill_identity::access::Directory;
use tidemill_identity::limits::PASSWORD_BYTES_MAX;
use tidemill_identity::oidc::{ConsoleClient, OidcSettings};
use tidemill_identity::replication::Replication;
use tidemill_identity::tls::EndpointTlsError;
use tidemill_identity::{
    ClientCertificates, EndpointTls, EndpointTlsFiles, Identity, IdentityError, IdentitySettings,
    LoginMethod, PasswordPolicy,
};

use super::{ConfigError, Settings};

/// How clients log in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum AuthChoice {
    /// No authentication. Every client has full access.
    None,
    /// User names and passwords from --users-file.
    Basic,
    /// Access tokens from the OpenID Connect provider at --oidc-issuer.
    Oidc,
}

/// Whether clients show a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum ClientAuthChoice {
    /// Clients without a certificate can use another authentication method.
    Optional,
    /// Clients without a certificate are refused.
    Required,
}

/// Who may come in.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SecurityConfig {
    /// How clients log in; `None`: not at all.
    pub logins: Option<IdentitySettings>,
    /// The files of TLS; `None`: without.
    pub tls: Option<EndpointTlsFiles>,
    /// Reverse proxies whose `X-Forwarded-*` headers are believed.
    pub trusted_proxies: TrustedProxies,
    /// The requirements for new passwords.
    pub password_policy: PasswordPolicy,
}

fn missing(setting: &'static str, range: &str) -> ConfigError {
    ConfigError::OutOfRange { setting, value: "missing".into(), range: range.into() }
}

fn in_vain(setting: &'static str, range: &str) -> ConfigError {
    ConfigError::OutOfRange { setting, value: "given".into(), range: range.into() }
}

impl SecurityConfig {
    pub(super) fn resolve(flags: &Settings, file: &Settings) -> Result<Self, ConfigError> {
        let auth = flags.auth.or(file.auth).unwrap_or(AuthChoice::None);
        let users = flags.users_file.clone().or(file.users_file.clone());
        let provider = provider(flags, file)?;
        let logins = match (auth, users, provider) {
            (AuthChoice::Basic, Some(users), None) => Some(IdentitySettings::Basic { users }),
            (AuthChoice::Basic, None, _) => {
                return Err(missing("users-file", "given with --auth basic; `tidemill user add` makes one"));
            }
            (AuthChoice::Oidc, users, Some(provider)) => Some(IdentitySettings::Oidc { provider, users }),
            (AuthChoice::Oidc, _, None) => return Err(missing("oidc-issuer", "given with --auth oidc")),
            (AuthChoice::None, None, None) => None,
            // A users file asks for logins.
            (AuthChoice::None, Some(_), _) => {
                return Err(in_vain("users-file", "left out without --auth basic or --auth oidc"));
            }
            (_, _, Some(_)) => return Err(in_vain("oidc-issuer", "left out without --auth oidc")),
        };
        let proxies = flags.trusted_proxies.as_deref().or(file.trusted_proxies.as_deref());
        let trusted_proxies = TrustedProxies::parse(proxies.unwrap_or_default()).map_err(|value| {
            let range = "an IP address or a range such as 10.0.0.0/8".into();
            ConfigError::OutOfRange { setting: "trusted-proxies", value, range }
        })?;
        let length_min = flags.password_min_length.or(file.password_min_length);
        if let Some(length) = length_min.filter(|length| !(1..=PASSWORD_BYTES_MAX).contains(length)) {
            let (value, range) = (length.to_string(), format!("between 1 and {PASSWORD_BYTES_MAX}"));
            return Err(ConfigError::OutOfRange { setting: "password-min-length", value, range });
        }
        Ok(Self {
            logins,
            tls: tls(flags, file)?,
            trusted_proxies,
            password_policy: PasswordPolicy { length_min },
        })
    }

    /// How clients log in.
    pub fn method(&self) -> LoginMethod {
        match &self.logins {
            None => LoginMethod::None,
            Some(IdentitySettings::Basic { .. }) => LoginMethod::Basic,
            Some(IdentitySettings::Oidc { .. }) => LoginMethod::Oidc,
        }
    }

    /// Whether anybody who reaches the addresses may do anything: nobody has to log in or to show a certificate.
    pub fn is_open(&self) -> bool {
        let asks = self.tls.as_ref().and_then(|files| files.clients.as_ref());
        self.logins.is_none() && asks.is_none_or(|(_, asked)| *asked != ClientCertificates::Required)
    }

    /// Whether the files can be used: better known before a long start than behind it.
    ///
    /// # Errors
    /// One cannot.
    pub fn check(&self) -> Result<(), Fatal> {
        self.tls.as_ref().map_or(Ok(()), EndpointTlsFiles::check).map_err(|error| unusable_tls(&error))?;
        let users = match &self.logins {
            None => None,
            Some(IdentitySettings::Basic { users }) => Some(users),
            Some(IdentitySettings::Oidc { users, .. }) => users.as_ref(),
        };
        let read = users.map(|path| Directory::read(path)).transpose();
        read.map(drop).map_err(|error| unusable(IdentityError::from(error).to_string()))
    }

    /// Starts TLS, and authentication with the users of the cluster.
    ///
    /// # Errors
    /// A file cannot be used.
    pub fn open_replicated(
        &self,
        data_dir: &Path,
        topics: &Arc<TopicDirectory>,
        clock: &Clock,
    ) -> Result<Security, Fatal> {
        if self.logins.is_some() {
            restrict_access(&data_dir.join("partitions"));
        }
        let store = Arc::new(IdentityStore(topics.clone()));
        self.open_with(Some(Replication { store, local_copy: data_dir.join("identity.json") }), clock)
    }

    /// Starts TLS, and authentication with the users file only. This is for a standby, which has no partitions.
    ///
    /// # Errors
    /// A file cannot be used.
    pub fn open(&self, clock: &Clock) -> Result<Security, Fatal> {
        self.open_with(None, clock)
    }

    fn open_with(&self, replication: Option<Replication>, clock: &Clock) -> Result<Security, Fatal> {
        let tls = self.tls.clone().map(EndpointTls::start).transpose();
        let tls = tls.map_err(|error| unusable_tls(&error))?;
        let identity =
            self.logins.clone().map(|settings| Identity::start_with(settings, replication, clock.clone()));
        let mut identity = identity.transpose().map_err(|error| unusable(error.to_string()))?;
        if let Some(identity) = &mut identity {
            identity.password_policy = self.password_policy;
        }
        Ok(Security { identity: identity.map(Into::into), tls })
    }
}

/// Limits a directory to its owner and group, because the log of partition 1 contains password hashes.
pub(crate) fn restrict_access(directory: &Path) {
    let restricted =
        std::fs::create_dir_all(directory).and_then(|()| directory.metadata()).and_then(|metadata| {
            match metadata.permissions().mode() {
                mode if mode & 0o007 == 0 => Ok(()),
                mode => std::fs::set_permissions(directory, PermissionsExt::from_mode(mode & !0o007)),
            }
        });
    if let Err(error) = restricted {
        tracing::warn!(
            "cannot hide the password hashes in {} from other users: {error}",
            directory.display()
        );
    }
}

fn unusable(reason: String) -> Fatal {
    Fatal::new(ExitCode::Configuration, reason)
}

fn unusable_tls(error: &EndpointTlsError) -> Fatal {
    unusable(format!("TLS for clients: {error}; see --tls-cert, --tls-key and --tls-client-ca"))
}

fn provider(flags: &Settings, file: &Settings) -> Result<Option<OidcSettings>, ConfigError> {
    let text = |flag: &Option<String>, file: &Option<String>| flag.clone().or(file.clone());
    let audience = flags.oidc_audience.clone().or(file.oidc_audience.clone()).unwrap_or_default();
    let authority = flags.oidc_ca.clone().or(file.oidc_ca.clone());
    let Some(issuer) = text(&flags.oidc_issuer, &file.oidc_issuer) else { return Ok(None) };
    if audience.iter().all(|name| name.trim().is_empty()) {
        let range =
            "given with --oidc-issuer: without it, tokens for other applications would be taken as well";
        return Err(missing("oidc-audience", range));
    }
    Ok(Some(OidcSettings {
        issuer,
        audience,
        jwks_url: text(&flags.oidc_jwks_url, &file.oidc_jwks_url),
        user_claim: text(&flags.oidc_user_claim, &file.oidc_user_claim).unwrap_or_else(|| "sub".to_owned()),
        client_claim: text(&flags.oidc_client_claim, &file.oidc_client_claim),
        groups_claim: text(&flags.oidc_groups_claim, &file.oidc_groups_claim),
        accepts_id_tokens: flags.oidc_accept_id_tokens.or(file.oidc_accept_id_tokens).unwrap_or(false),
        authority,
        console: Box::new(console(flags, file)),
    }))
}

fn console(flags: &Settings, file: &Settings) -> ConsoleClient {
    let unset = ConsoleClient::default();
    let scope = flags.oidc_console_scope.clone().or(file.oidc_console_scope.clone());
    let is_openid = |scope: &String| scope.split(' ').any(|word| word == unset.scope);
    ConsoleClient {
        id: flags.oidc_console_client.clone().or(file.oidc_console_client.clone()).unwrap_or(unset.id),
        secret: flags.oidc_console_secret_file.clone().or(file.oidc_console_secret_file.clone()),
        // Without that word it is no login.
        scope: match scope {
            Some(scope) if is_openid(&scope) => scope,
            Some(scope) => format!("{} {scope}", unset.scope),
            None => unset.scope,
        },
    }
}

fn tls(flags: &Settings, file: &Settings) -> Result<Option<EndpointTlsFiles>, ConfigError> {
    let path = |flag: &Option<PathBuf>, file: &Option<PathBuf>| flag.clone().or(file.clone());
    let authority = path(&flags.tls_client_ca, &file.tls_client_ca);
    let asked = flags.tls_client_auth.or(file.tls_client_auth);
    let asked = match asked {
        Some(_) if authority.is_none() => {
            return Err(missing("tls-client-ca", "given with --tls-client-auth"));
        }
        Some(ClientAuthChoice::Required) => ClientCertificates::Required,
        Some(ClientAuthChoice::Optional) | None => ClientCertificates::Optional,
    };
    match (path(&flags.tls_cert, &file.tls_cert), path(&flags.tls_key, &file.tls_key)) {
        (Some(certificate), Some(key)) => {
            let clients = authority.map(|authority| (authority, asked));
            Ok(Some(EndpointTlsFiles { certificate, key, clients }))
        }
        (None, None) if authority.is_none() => Ok(None),
        (None, _) => Err(missing("tls-cert", "given too: TLS needs tls-cert and tls-key")),
        (_, None) => Err(missing("tls-key", "given too: TLS needs tls-cert and tls-key")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logins_need_what_they_are_checked_with() {
        let check = |settings: Settings, expected: &str| {
            let error = settings.resolve().expect_err(expected).to_string();
            assert!(error.contains(expected), "{error}");
        };
        let path = || Some(PathBuf::from("file"));
        let basic = Some(AuthChoice::Basic);
        let issuer = || Some("https://id.example".to_owned());
        check(Settings { auth: basic, ..Settings::default() }, "users-file is missing");
        check(Settings { users_file: path(), ..Settings::default() }, "users-file is given");
        check(Settings { auth: Some(AuthChoice::Oidc), ..Settings::default() }, "oidc-issuer is missing");
        let oidc = Settings { auth: Some(AuthChoice::Oidc), oidc_issuer: issuer(), ..Settings::default() };
        check(oidc.clone(), "oidc-audience is missing");
        let audience = Some(vec!["tidemill".to_owned()]);
        check(
            Settings { auth: basic, users_file: path(), oidc_audience: audience.clone(), ..oidc.clone() },
            "oidc-issuer",
        );
        check(Settings { tls_cert: path(), ..Settings::default() }, "tls-key is missing");
        check(Settings { tls_client_ca: path(), ..Settings::default() }, "tls-cert is missing");
        let proxies = Some(vec!["proxy.example".to_owned()]);
        check(
            Settings { trusted_proxies: proxies, ..Settings::default() },
            "trusted-proxies is proxy.example",
        );
        let required = Some(ClientAuthChoice::Required);
        check(Settings { tls_client_auth: required, ..Settings::default() }, "tls-client-ca is missing");

        let security = Settings { oidc_audience: audience, ..oidc }.resolve().unwrap().security;
        assert_eq!((security.method(), security.is_open()), (LoginMethod::Oidc, false));
        let released = Settings::default().resolve().unwrap().security;
        assert_eq!((released.method(), released.is_open(), &released.tls), (LoginMethod::None, true, &None));
    }
}
