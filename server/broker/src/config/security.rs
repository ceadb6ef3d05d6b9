//! The settings of authentication and TLS for clients.

use std::path::Path;
use std::sync::Arc;

use tidemill_cluster::{
    AuthChoice, ClientAuthChoice, ClusterSettings, SettingsRecord, TopicDirectory, topics_file,
};
use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::time::Clock;
use tidemill_dispatch::IdentityStore;
use tidemill_dispatch::auth::TrustedProxies;
use tidemill_gateway::Security;
use tidemill_identity::access::Directory;
use tidemill_identity::limits::PASSWORD_BYTES_MAX;
use tidemill_identity::oidc::{ConsoleClient, OidcSettings};
use tidemill_identity::replication::{LOCAL_COPY_FILE, Replication, stored_directory};
use tidemill_identity::{
    ClientCertificates, EndpointTls, EndpointTlsFiles, Identity, IdentityError, IdentitySettings,
    LoginMethod, PasswordPolicy, TenantScope,
};
use tidemill_net::tls::TlsError;

use super::{ConfigError, Settings, out_of_range};

const FALLBACK: &str = "default-tenant-fallback";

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
}

fn missing(setting: &'static str, range: &str) -> ConfigError {
    out_of_range(setting, "missing", range)
}

fn unexpected(setting: &'static str, range: &str) -> ConfigError {
    out_of_range(setting, "given", range)
}

impl SecurityConfig {
    /// What is not given is taken from the data directory. Defaults that depend on other settings are added to `settings`.
    pub(super) fn resolve(settings: &mut Settings) -> Result<Self, ConfigError> {
        let data_dir = settings.data_dir();
        let record =
            tidemill_directory::stored_identity(&data_dir).and_then(|it| it.bootstrap).unwrap_or_default();
        let is_rolled_back = record.settings.as_ref().is_some_and(SettingsRecord::is_rolled_back);
        let has_fallback =
            settings.shared.default_tenant_fallback.is_some() || record.overrides.contains_key(FALLBACK);
        let texts = record.settings.map_or(record.overrides, |it| it.inherited);
        if is_rolled_back
            && !has_fallback
            && texts.get(FALLBACK).is_some_and(|it| it == "auto")
            && settings.has_several_tenants()
        {
            let range = "true or false on all brokers, because release 0.5 has given the default tenant to callers without one";
            return Err(missing(FALLBACK, range));
        }
        let is_current = |method: &String| method != "none" || !is_rolled_back;
        let is_known = settings.shared.auth.is_some() || texts.get("auth").is_some_and(is_current);
        // Only brokers with authentication keep an audit log.
        if !is_known && data_dir.join(tidemill_directory::AUDIT).exists() {
            let range =
                "given once, because an earlier release has protected this data without storing the method";
            return Err(missing("auth", range));
        }
        let stored = ClusterSettings::of(&texts);
        let auth = settings.shared.auth.unwrap_or(stored.auth);
        let needs_certificates = settings.tls_client_ca.is_some() && auth == AuthChoice::None;
        let default = if needs_certificates { ClientAuthChoice::Required } else { stored.tls_client_auth };
        let client_auth = settings.shared.tls_client_auth.unwrap_or(default);
        // The CA counts as a vote for certificates, unless the broker may still inherit a method.
        if needs_certificates && is_known {
            settings.shared.tls_client_auth = Some(client_auth);
        }
        let settings = &*settings;
        let logins = match (auth, settings.users_file.clone(), provider(settings)?) {
            (AuthChoice::Basic, None, _) if stored.auth != auth && !may_have_users(settings) => {
                return Err(missing("users-file", "given with --auth basic; `tidemill user add` makes one"));
            }
            (AuthChoice::Basic, users, None) => Some(IdentitySettings::Basic { users }),
            (AuthChoice::Oidc, users, Some(provider)) => Some(IdentitySettings::Oidc { provider, users }),
            (AuthChoice::Oidc, _, None) if settings.shared.auth.is_none() => {
                return Err(missing(
                    "oidc-issuer",
                    "given, because the cluster uses --auth oidc; only another --auth ends that",
                ));
            }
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
            tls: tls(settings, client_auth)?,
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

    /// Whether clients must present a certificate.
    pub fn client_auth(&self) -> ClientAuthChoice {
        match self.tls.as_ref().and_then(|files| files.clients.as_ref()) {
            Some((_, ClientCertificates::Required)) => ClientAuthChoice::Required,
            _ => ClientAuthChoice::Optional,
        }
    }

    /// Whether clients have full access without credentials or a certificate.
    pub fn is_open(&self) -> bool {
        self.logins.is_none() && self.client_auth() == ClientAuthChoice::Optional
    }

    /// Validates the files, so that an error is reported before a long recovery.
    ///
    /// # Errors
    /// A file cannot be used.
    pub fn check(&self) -> Result<(), Fatal> {
        self.tls.as_ref().map_or(Ok(()), EndpointTlsFiles::check).map_err(|error| unusable_tls(&error))?;
        let users = match &self.logins {
            None => None,
            Some(IdentitySettings::Basic { users } | IdentitySettings::Oidc { users, .. }) => users.as_ref(),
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
        // A standby does not know its cluster's tenants.
        let fallback = replication.as_ref().map_or(Some(false), |it| it.store.tenant_fallback());
        let identity =
            self.logins.clone().map(|settings| Identity::start_with(settings, replication, clock.clone()));
        let mut identity = identity.transpose().map_err(|error| unusable(error.to_string()))?;
        if let Some(identity) = &mut identity {
            identity.password_policy = self.password_policy;
            identity.accepts_certificates = self.tls.as_ref().is_some_and(|files| files.clients.is_some());
            identity.set_tenant_fallback(fallback);
        }
        Ok(Security { identity: identity.map(Into::into), tls })
    }
}

impl Settings {
    /// Whether the users file or the data directory has a tenant other than the default one.
    pub fn has_several_tenants(&self) -> bool {
        let data_dir = self.data_dir();
        let in_file = self.users_file.as_deref().and_then(|path| Directory::read(path).ok());
        let directories = Vec::from_iter(in_file.into_iter().chain(stored_directory(&data_dir)));
        let partitions = tidemill_directory::stored_identity(&data_dir).map_or(0, |it| it.partitions);
        let topics = topics_file::load(&data_dir, partitions, u32::MAX);
        let of_topics = topics.iter().map(|topic| topic.tenant.as_str());
        directories
            .iter()
            .flat_map(Directory::tenants)
            .chain(of_topics)
            .any(|it| !TenantScope::default().contains(it))
    }
}

/// Whether other brokers or a backup can provide the users.
fn may_have_users(settings: &Settings) -> bool {
    let is_new = !tidemill_directory::has_identity(&settings.data_dir());
    settings.standby_of.is_none() && (!is_new || settings.join())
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

fn tls(settings: &Settings, client_auth: ClientAuthChoice) -> Result<Option<EndpointTlsFiles>, ConfigError> {
    let authority = settings.tls_client_ca.clone();
    if client_auth == ClientAuthChoice::Required && authority.is_none() {
        let range =
            "given, because clients must present a certificate; only `--tls-client-auth optional` ends that";
        return Err(missing("tls-client-ca", range));
    }
    let mode = match client_auth {
        ClientAuthChoice::Required => ClientCertificates::Required,
        ClientAuthChoice::Optional => ClientCertificates::Optional,
    };
    match (settings.tls_cert.clone(), settings.tls_key.clone()) {
        (Some(_), _) if settings.tls == Some(false) => {
            Err(out_of_range("tls", false, "left out with --tls-cert"))
        }
        (Some(certificate), Some(key)) => {
            let clients = authority.map(|authority| (authority, mode));
            Ok(Some(EndpointTlsFiles { certificate, key, clients }))
        }
        (None, None) if authority.is_none() && settings.tls != Some(true) => Ok(None),
        (None, _) => Err(missing("tls-cert", "given too: TLS needs tls-cert and tls-key")),
        (_, None) => Err(missing("tls-key", "given too: TLS needs tls-cert and tls-key")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logins_need_what_they_are_checked_with() {
        let resolve = |file: &str| toml::from_str::<Settings>(&file.replace("; ", "\n")).unwrap().resolve();
        let oidc = "oidc-issuer = 'https://id.example'; oidc-audience = ['tidemill']";
        for (file, expected) in [
            ("auth = 'basic'", "users-file is missing"),
            ("users-file = 'f'", "users-file is given"),
            ("auth = 'oidc'", "oidc-issuer is missing"),
            ("auth = 'oidc'; oidc-issuer = 'https://id.example'", "oidc-audience is missing"),
            (&format!("auth = 'basic'; users-file = 'f'; {oidc}"), "oidc-issuer is given"),
            ("tls-cert = 'f'", "tls-key is missing"),
            ("tls = true", "tls-cert is missing"),
            ("tls = false; tls-cert = 'f'; tls-key = 'f'", "tls is false"),
            ("tls-client-ca = 'f'", "tls-cert is missing"),
            ("trusted-proxies = ['proxy.example']", "trusted-proxies is proxy.example"),
            ("tls-client-auth = 'required'", "tls-client-ca is missing"),
        ] {
            let error = resolve(file).expect_err(file).to_string();
            assert!(error.contains(expected), "{file}: {error}");
        }
        assert!(!resolve("tls-cert = 'f'; tls-key = 'f'; tls-client-ca = 'f'").unwrap().security.is_open());
        let security = resolve(&format!("auth = 'oidc'; {oidc}")).unwrap().security;
        assert_eq!((security.method(), security.is_open()), (LoginMethod::Oidc, false));
        let released = Settings::default().resolve().unwrap().security;
        assert_eq!((released.method(), released.is_open(), &released.tls), (LoginMethod::None, true, &None));
    }
}
