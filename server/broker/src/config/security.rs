//! The settings of authentication and TLS for clients.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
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
use tidemill_identity::replication::{LOCAL_COPY_FILE, Replication};
use tidemill_identity::{
    ClientCertificates, EndpointTls, EndpointTlsFiles, Identity, IdentityError, IdentitySettings,
    LoginMethod, PasswordPolicy,
};
use tidemill_net::tls::TlsError;

use super::{ConfigError, Settings, out_of_range};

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

/// Whether clients must present a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum ClientAuthChoice {
    /// Clients without a certificate can use another authentication method.
    Optional,
    /// Clients without a certificate are refused.
    Required,
}

/// Authentication and TLS for clients.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SecurityConfig {
    /// `None` if authentication is disabled.
    pub logins: Option<IdentitySettings>,
    /// `None` if TLS is disabled.
    pub tls: Option<EndpointTlsFiles>,
    /// Reverse proxies whose `X-Forwarded-*` headers are trusted.
    pub trusted_proxies: TrustedProxies,
    /// The requirements for new passwords.
    pub password_policy: PasswordPolicy,
    /// This broker's own value of `default-tenant-fallback`.
    pub has_tenant_fallback: bool,
}

fn missing(setting: &'static str, range: &str) -> ConfigError {
    out_of_range(setting, "missing", range)
}

fn unexpected(setting: &'static str, range: &str) -> ConfigError {
    out_of_range(setting, "given", range)
}

impl SecurityConfig {
    pub(super) fn resolve(settings: &Settings) -> Result<Self, ConfigError> {
        let auth = settings.auth();
        let users = settings.users_file.clone();
        let provider = provider(settings)?;
        let logins = match (auth, users, provider) {
            (AuthChoice::Basic, Some(users), None) => Some(IdentitySettings::Basic { users }),
            (AuthChoice::Basic, None, _) => {
                return Err(missing("users-file", "given with --auth basic; `tidemill user add` makes one"));
            }
            (AuthChoice::Oidc, users, Some(provider)) => Some(IdentitySettings::Oidc { provider, users }),
            (AuthChoice::Oidc, _, None) => return Err(missing("oidc-issuer", "given with --auth oidc")),
            (AuthChoice::None, None, None) => None,
            (AuthChoice::None, Some(_), _) => {
                return Err(unexpected("users-file", "left out without --auth basic or --auth oidc"));
            }
            (_, _, Some(_)) => return Err(unexpected("oidc-issuer", "left out without --auth oidc")),
        };
        let proxies = settings.trusted_proxies.as_deref();
        let trusted_proxies = TrustedProxies::parse(proxies.unwrap_or_default()).map_err(|entry| {
            out_of_range("trusted-proxies", entry.0, "an IP address or a range such as 10.0.0.0/8")
        })?;
        let length_min = settings.password_min_length;
        length_min
            .map(|length| super::in_range("password-min-length", length, PASSWORD_BYTES_MAX))
            .transpose()?;
        Ok(Self {
            logins,
            tls: tls(settings)?,
            trusted_proxies,
            password_policy: PasswordPolicy { length_min },
            has_tenant_fallback: settings.default_tenant_fallback(),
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

    /// Whether clients have full access without credentials or a certificate.
    pub fn is_open(&self) -> bool {
        let clients = self.tls.as_ref().and_then(|files| files.clients.as_ref());
        self.logins.is_none() && clients.is_none_or(|(_, mode)| *mode != ClientCertificates::Required)
    }

    /// Validates the files, so that an error is reported before a long recovery.
    ///
    /// # Errors
    /// A file cannot be used.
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
        self.open_with(Some(Replication { store, local_copy: data_dir.join(LOCAL_COPY_FILE) }), clock)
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
        let has_tenant_fallback = replication.as_ref().and_then(|it| it.store.has_tenant_fallback());
        let identity =
            self.logins.clone().map(|settings| Identity::start_with(settings, replication, clock.clone()));
        let mut identity = identity.transpose().map_err(|error| unusable(error.to_string()))?;
        if let Some(identity) = &mut identity {
            identity.password_policy = self.password_policy;
            identity.accepts_certificates = self.tls.as_ref().is_some_and(|files| files.clients.is_some());
            identity.set_tenant_fallback(has_tenant_fallback.unwrap_or(self.has_tenant_fallback));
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

fn unusable_tls(error: &TlsError) -> Fatal {
    unusable(format!("TLS for clients: {error}; see --tls-cert, --tls-key and --tls-client-ca"))
}

fn provider(settings: &Settings) -> Result<Option<OidcSettings>, ConfigError> {
    let audience = settings.oidc_audience.clone().unwrap_or_default();
    let authority = settings.oidc_ca.clone();
    let Some(issuer) = settings.oidc_issuer.clone() else { return Ok(None) };
    if audience.iter().all(|name| name.trim().is_empty()) {
        let range =
            "given with --oidc-issuer: without it, tokens for other applications would be taken as well";
        return Err(missing("oidc-audience", range));
    }
    Ok(Some(OidcSettings {
        issuer,
        audience,
        jwks_url: settings.oidc_jwks_url.clone(),
        user_claim: settings.oidc_user_claim(),
        client_claim: settings.oidc_client_claim.clone(),
        groups_claim: settings.oidc_groups_claim.clone(),
        accepts_id_tokens: settings.oidc_accept_id_tokens(),
        authority,
        console: Box::new(console(settings)),
    }))
}

fn console(settings: &Settings) -> ConsoleClient {
    let scope = settings.oidc_console_scope();
    ConsoleClient {
        id: settings.oidc_console_client(),
        secret: settings.oidc_console_secret_file.clone(),
        // OpenID Connect requires this scope.
        scope: if scope.split(' ').any(|word| word == "openid") { scope } else { format!("openid {scope}") },
    }
}

fn tls(settings: &Settings) -> Result<Option<EndpointTlsFiles>, ConfigError> {
    let authority = settings.tls_client_ca.clone();
    if settings.tls_client_auth.is_some() && authority.is_none() {
        return Err(missing("tls-client-ca", "given with --tls-client-auth"));
    }
    let mode = match settings.tls_client_auth() {
        ClientAuthChoice::Required => ClientCertificates::Required,
        ClientAuthChoice::Optional => ClientCertificates::Optional,
    };
    match (settings.tls_cert.clone(), settings.tls_key.clone()) {
        (Some(certificate), Some(key)) => {
            let clients = authority.map(|authority| (authority, mode));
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
        let path = || Some("file".into());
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
