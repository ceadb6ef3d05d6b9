//! Authentication. Credentials are verified on dedicated threads and then cached.

use std::net::IpAddr;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, OnceLock};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use thiserror::Error;
use tidemill_core::background::locked;
use tidemill_core::time::Clock;
use tidemill_core::{InvalidValue, background};
use tokio::sync::oneshot;

use crate::access::{Directory, LoginMethods};
use crate::audit::AuditWriter;
use crate::credentials::Login;
use crate::expiring_map::{Mac, MacSigner};
use crate::files::watch;
use crate::limits::{VERIFIER_THREAD_COUNT, WAITING_LOGIN_COUNT_MAX};
use crate::oidc::{CodeLogins, NO_USER_CLAIM, OidcError, OidcSettings, Provider, Rejected, TOO_MANY_GROUPS};
use crate::password::verify_password;
use crate::replication::{Executor, LocalCopy, Replication, Replicator, Sources, Store, joined};
use crate::throttle::{LoginThrottle, ThrottleKeys};
use crate::{AccessError, AccessFile, Caller, Credentials, PasswordPolicy, PasswordProof, Refusal};

/// The authentication method of a broker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LoginMethod {
    /// No authentication: every client has full access.
    #[default]
    None,
    /// HTTP Basic authentication with a user name and password.
    Basic,
    /// Bearer tokens from an OpenID Connect provider.
    Oidc,
}

impl LoginMethod {
    /// The name that is used in the configuration.
    pub fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Basic => "basic",
            Self::Oidc => "oidc",
        }
    }
}

impl FromStr for LoginMethod {
    type Err = InvalidValue;

    fn from_str(text: &str) -> Result<Self, InvalidValue> {
        let found = [Self::None, Self::Basic, Self::Oidc].into_iter().find(|method| method.name() == text);
        found.ok_or_else(|| {
            InvalidValue(format!("unknown authentication method '{text}'; expected none, basic or oidc"))
        })
    }
}

/// The authentication settings.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::large_enum_variant, reason = "a broker has one")]
pub enum IdentitySettings {
    /// Users authenticate with a password or a client certificate.
    Basic {
        /// The users file. Without one, the cluster's users apply.
        users: Option<PathBuf>,
    },
    /// Clients authenticate with tokens. The users file maps their names, groups and claims to permissions.
    Oidc {
        /// The identity provider.
        provider: OidcSettings,
        /// The users file.
        users: Option<PathBuf>,
    },
}

/// An error while setting up authentication.
#[derive(Debug, Error)]
pub enum IdentityError {
    /// The users file is unreadable or invalid.
    #[error("cannot use the users file {0}")]
    Access(#[from] AccessError),
    /// The identity provider's settings are invalid.
    #[error(transparent)]
    Oidc(#[from] OidcError),
    /// A thread cannot be spawned.
    #[error("cannot start an authentication thread: {0}")]
    Thread(#[from] std::io::Error),
}

/// Authenticates callers. Shared by all threads that serve clients.
pub struct Identity {
    /// The requirements for passwords that are set through this broker.
    pub password_policy: PasswordPolicy,
    /// Whether users can log in with a client certificate.
    pub accepts_certificates: bool,
    shared: Arc<Shared>,
    replicator: Option<Arc<Replicator>>,
    /// Limits unreplicated changes to one blocking thread.
    file_edit: tokio::sync::Mutex<()>,
    queue: SyncSender<VerifyRequest>,
    audit_writer: OnceLock<Arc<dyn AuditWriter>>,
}

struct Shared {
    sources: Arc<Sources>,
    provider: Option<Arc<Provider>>,
    throttle: Mutex<LoginThrottle>,
    signer: MacSigner,
    clock: Clock,
}

/// A request to the verifier threads.
struct VerifyRequest {
    authorization: Vec<u8>,
    address: IpAddr,
    reply: oneshot::Sender<Result<Arc<Caller>, VerifyError>>,
}

enum VerifyError {
    Refused(Refusal),
    /// The token's signing key is unknown. A retry may succeed after the keys have been refreshed.
    UnknownKey,
}

impl From<Refusal> for VerifyError {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl std::fmt::Debug for Identity {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str("Identity")
    }
}

impl Identity {
    /// Reads the users file, and starts the verifier threads and the file watcher.
    ///
    /// # Errors
    /// The file or the provider's settings are invalid. An unreachable provider is not an error.
    pub fn start(settings: IdentitySettings, clock: Clock) -> Result<Self, IdentityError> {
        Self::start_with(settings, None, clock)
    }

    /// Like [`Self::start`], for a broker that shares its users with a cluster. [`Self::replicate`] must be running.
    ///
    /// # Errors
    /// As for [`Self::start`].
    pub fn start_with(
        settings: IdentitySettings,
        replication: Option<Replication>,
        clock: Clock,
    ) -> Result<Self, IdentityError> {
        let (users, provider) = match settings {
            IdentitySettings::Basic { users } => (users, None),
            IdentitySettings::Oidc { provider, users } => (users, Some(provider)),
        };
        let provider = provider.map(|settings| Provider::start(settings, clock.clone())).transpose()?;
        let (store, local_copy) = replication.map(|it| (it.store, LocalCopy::on_disk(it.local_copy))).unzip();
        let sources = Arc::new(Sources::open(users, local_copy, clock.clone())?);
        if provider.is_none()
            && sources.users_file().is_some()
            && sources.logins.directory().file().users.is_empty()
        {
            tracing::warn!(
                "the users file has no users, so no one can log in unless the cluster already has some; add a user \
                 with `tidemill user add`"
            );
        }
        if sources.users_file().is_some() {
            watch("identity-users", &sources, Sources::reload_file)?;
        }
        let replicator =
            store.map(|store| Arc::new(Replicator::new(store, sources.clone(), Executor::Tokio)));
        let throttle = Mutex::new(LoginThrottle::new());
        let shared = Arc::new(Shared { sources, provider, throttle, signer: MacSigner::new(), clock });
        let (queue, tasks) = sync_channel(WAITING_LOGIN_COUNT_MAX);
        let tasks = Arc::new(Mutex::new(tasks));
        for number in 0..VERIFIER_THREAD_COUNT {
            let (shared, tasks) = (shared.clone(), tasks.clone());
            background::spawn(&format!("identity-{number}"), move || run_verifier(&shared, &tasks))?;
        }
        Ok(Self {
            shared,
            replicator,
            file_edit: Default::default(),
            queue,
            audit_writer: OnceLock::new(),
            password_policy: PasswordPolicy::default(),
            accepts_certificates: false,
        })
    }

    /// Sets [`Store::tenant_fallback`] until the store is polled.
    pub fn set_tenant_fallback(&self, fallback: Option<bool>) {
        self.shared.sources.set_tenant_fallback(fallback);
    }

    /// Sets the writer that stores audit entries for searching. It can be set only once.
    pub fn set_audit_writer(&self, audit_writer: Arc<dyn AuditWriter>) {
        assert!(self.audit_writer.set(audit_writer).is_ok(), "a broker has one audit log");
    }

    /// The writer for audit entries, if one is set.
    pub fn audit_writer(&self) -> Option<&dyn AuditWriter> {
        self.audit_writer.get().map(|audit_writer| &**audit_writer)
    }

    /// The authentication method in use.
    pub fn method(&self) -> LoginMethod {
        if self.shared.provider.is_some() { LoginMethod::Oidc } else { LoginMethod::Basic }
    }

    /// The authorization code flow for browser logins, if the provider supports it.
    pub fn code_logins(&self) -> Option<CodeLogins> {
        self.shared.provider.clone().filter(|provider| provider.has_code_logins()).map(CodeLogins)
    }

    /// The issuer whose tokens are accepted, if there is one.
    pub fn issuer(&self) -> Option<&str> {
        Some(self.shared.provider.as_ref()?.issuer())
    }

    /// The users and roles that are in effect on this broker.
    pub fn directory(&self) -> Arc<Directory> {
        self.shared.directory()
    }

    /// Keeps this broker's users and roles in sync with the cluster's, until `shutdown` completes.
    pub async fn replicate(&self, shutdown: impl Future<Output = ()>) {
        if let Some(replicator) = &self.replicator {
            replicator.run(shutdown).await;
        }
    }

    /// Waits until all committed changes are in effect on this broker, unless the cluster's store is unavailable.
    pub async fn refresh(&self) {
        if let Some(replicator) = &self.replicator {
            // Boxed, because the future of every request includes this one.
            Box::pin(replicator.refresh()).await;
        }
    }

    /// Whether users and sessions are shared with a cluster.
    pub fn is_replicated(&self) -> bool {
        self.replicator.is_some()
    }

    /// The cluster's store, if it responded to the last poll.
    pub fn available_store(&self) -> Option<&dyn Store> {
        self.replicator.as_ref().filter(|it| it.is_available()).map(|it| &*it.store)
    }

    /// Changes users and roles, with immediate effect on this broker. `edit` is called again if another broker commits
    /// a change first. A standalone broker also updates its users file if it can.
    ///
    /// # Errors
    /// The change is invalid, would remove the last administrator, or cannot be stored.
    pub async fn change(
        &self,
        is_standalone: bool,
        edit: impl Fn(&mut AccessFile) -> Result<(), AccessError> + Send + Sync + 'static,
    ) -> Result<(), AccessError> {
        let shared = self.shared.clone();
        let methods = LoginMethods {
            has_certificates: self.accepts_certificates,
            has_tokens: shared.provider.is_some(),
            has_token_groups: shared.provider.as_ref().is_some_and(|it| it.has_groups_claim()),
        };
        // As a part of the edit, the check sees the version that is replaced, so concurrent changes cannot evade it.
        let edit = move |file: &mut AccessFile| {
            file.before.requires_assigned_tenants = shared.directory().file().requires_assigned_tenants;
            edit(file)?;
            file.check_administrators(methods)
        };
        match self.replicator.clone() {
            Some(replicator) => replicator.change(Arc::new(edit), is_standalone).await,
            None if is_standalone => {
                let (_exclusive, sources) = (self.file_edit.lock().await, self.shared.sources.clone());
                joined(tokio::task::spawn_blocking(move || sources.edit_file(&edit))).await
            }
            None => Err(AccessError::NotReplicated),
        }
    }

    /// Verifies a password. A wrong one counts as a failed login.
    ///
    /// # Errors
    /// As for [`Self::verify`].
    pub async fn prove_password(
        &self,
        name: &str,
        password: &str,
        address: IpAddr,
    ) -> Result<PasswordProof, Refusal> {
        self.refresh().await;
        // Taken before the check, so that an old password never yields the proof of a newer one.
        let proof = PasswordProof::current(&self.directory(), name);
        let header = format!("Basic {}", STANDARD.encode(format!("{name}:{password}")));
        self.verify(&Credentials { authorization: Some(header.as_bytes()), certificate: None, address })
            .await?;
        proof.ok_or(Refusal::WrongPassword)
    }

    /// An `Authorization` header that this process accepts while the proof is valid. It must not be sent to clients.
    pub fn authorization_for(&self, proof: &PasswordProof) -> String {
        proof.header(&self.shared.signer)
    }

    /// Authenticates without waiting, from the cache or the directory. On `None`, call [`Self::verify`].
    pub fn try_authenticate(&self, credentials: &Credentials<'_>) -> Option<Result<Arc<Caller>, Refusal>> {
        let found = self.shared.lookup(credentials)?;
        let may_be_outdated = self.replicator.as_ref().is_some_and(|replicator| match &found {
            Ok(_) => credentials.authorization.is_none() && replicator.is_starting(),
            Err(refusal) => *refusal != Refusal::NoCredentials,
        });
        (!may_be_outdated).then_some(found)
    }

    /// Authenticates a caller. It may wait for a verifier thread and for a refresh of the provider's keys.
    ///
    /// # Errors
    /// The credentials are missing or invalid, or cannot be verified at the moment.
    pub async fn verify(&self, credentials: &Credentials<'_>) -> Result<Arc<Caller>, Refusal> {
        if let Some(cached) = self.try_authenticate(credentials) {
            return cached;
        }
        // The user may have just been created or changed through another broker.
        self.refresh().await;
        if let Some(cached) = self.shared.lookup(credentials) {
            return cached;
        }
        let header = credentials.authorization.expect("only an Authorization header can miss the cache");
        let attempt = self.shared.provider.as_ref().map_or(0, |provider| provider.attempt());
        match self.submit(header, credentials.address).await {
            Err(VerifyError::UnknownKey) => {}
            Err(VerifyError::Refused(refusal)) => return Err(refusal),
            Ok(caller) => return Ok(caller),
        }
        let provider = self.shared.provider.as_ref().expect("only a provider reports unknown keys");
        if provider.wait_for_new_keys(attempt).await {
            match self.submit(header, credentials.address).await {
                Err(VerifyError::UnknownKey) => {}
                Err(VerifyError::Refused(refusal)) => return Err(refusal),
                Ok(caller) => return Ok(caller),
            }
        }
        Err(if provider.has_no_keys() { Refusal::Busy } else { Refusal::InvalidToken })
    }

    async fn submit(&self, authorization: &[u8], address: IpAddr) -> Result<Arc<Caller>, VerifyError> {
        let (reply, receiver) = oneshot::channel();
        let task = VerifyRequest { authorization: authorization.to_vec(), address, reply };
        self.queue.try_send(task).map_err(|_| Refusal::Busy)?;
        receiver.await.unwrap_or(Err(Refusal::Busy.into()))
    }
}

impl Shared {
    fn directory(&self) -> Arc<Directory> {
        self.sources.logins.directory()
    }

    fn mac(&self, header: &[u8]) -> Mac {
        self.signer.sign(&[b"login", header])
    }

    fn cached(&self, mac: &Mac) -> Option<Arc<Caller>> {
        self.sources.logins.get(mac, self.clock.monotonic_ns())
    }

    fn lookup(&self, credentials: &Credentials<'_>) -> Option<Result<Arc<Caller>, Refusal>> {
        match (credentials.authorization, credentials.certificate) {
            (Some(header), _) => match PasswordProof::name_in(header) {
                Some(name) => Some(self.check_proof(name, header).ok_or(Refusal::WrongPassword)),
                None => self.cached(&self.mac(header)).map(Ok),
            },
            (None, Some(name)) => {
                Some(self.directory().named(name).cloned().ok_or(Refusal::UnknownCertificate))
            }
            (None, None) => Some(Err(Refusal::NoCredentials)),
        }
    }

    fn check_proof(&self, name: &str, header: &[u8]) -> Option<Arc<Caller>> {
        let directory = self.directory();
        let expected = PasswordProof::current(&directory, name)?.header(&self.signer);
        // Comparing keyed hashes reveals nothing about the expected header through timing.
        let is_valid = self.provider.is_none() && self.mac(expected.as_bytes()) == self.mac(header);
        directory.named(name).filter(|_| is_valid).cloned()
    }

    fn verify(&self, authorization: &[u8], address: IpAddr) -> Result<Arc<Caller>, VerifyError> {
        let mac = self.mac(authorization);
        // A concurrent request may have cached these credentials in the meantime.
        if let Some(caller) = self.cached(&mac) {
            return Ok(caller);
        }
        let login = Login::parse(authorization)?;
        let name = if let Login::Basic { name, .. } = &login { name.as_str() } else { "" };
        let (keys, directory) = (ThrottleKeys::new(&self.signer, address, name), self.directory());
        // A client that repeats a wrong password learns nothing, and must not lock out those that have the right one.
        let hash = directory.file().users.get(name).and_then(|user| user.password.as_deref());
        let attempt = keys.attempt(&self.signer, authorization, hash.unwrap_or_default());
        if locked(&self.throttle).is_rejected(attempt, self.clock.monotonic_ns()) {
            return Err(Refusal::WrongPassword.into());
        }
        let wait_ns = locked(&self.throttle).wait_ns(keys, self.clock.monotonic_ns());
        // Signatures cannot be brute-forced, so invalid tokens are counted but never throttled.
        if wait_ns > 0 && matches!(login, Login::Basic { .. }) {
            return Err(Refusal::TooManyFailedLogins { wait_s: wait_ns.div_ceil(1_000_000_000) }.into());
        }
        let checked = match (&login, &self.provider) {
            (Login::Basic { name, password }, None) => self.check_password(&directory, name, password),
            (Login::Bearer(token), Some(provider)) => self.check_token(&directory, provider, token),
            (Login::Basic { .. }, Some(_)) => {
                Err(Refusal::Unusable("this broker requires a Bearer token").into())
            }
            (Login::Bearer(_), None) => {
                Err(Refusal::Unusable("this broker requires Basic authentication").into())
            }
        };
        match checked {
            Ok((caller, ttl_ns)) => {
                locked(&self.throttle).record_success(keys);
                self.sources.logins.insert(mac, &caller, &directory, ttl_ns, self.clock.monotonic_ns());
                Ok(caller)
            }
            Err(error) => {
                if matches!(&error, VerifyError::Refused(refusal) if refusal.is_failed_login()) {
                    self.record_failure(keys, name, address);
                }
                if matches!(&error, VerifyError::Refused(Refusal::WrongPassword)) {
                    locked(&self.throttle).record_rejection(attempt, self.clock.monotonic_ns());
                }
                Err(error)
            }
        }
    }

    /// Counts a failed login. Only the 1st, 2nd, 4th, ... is logged, so that a client cannot flood the log.
    fn record_failure(&self, keys: ThrottleKeys, name: &str, address: IpAddr) {
        let count = locked(&self.throttle).record_failure(keys, self.clock.monotonic_ns());
        if count.is_power_of_two() {
            let name: String = name.chars().take(100).collect();
            tracing::warn!(target: "tidemill_audit", ?name, %address, count, "login failed");
        }
    }

    fn check_password(
        &self,
        directory: &Directory,
        name: &str,
        password: &[u8],
    ) -> Result<(Arc<Caller>, u64), VerifyError> {
        let is_valid = verify_password(password, directory.password_of(name));
        let found = directory.named(name).filter(|_| is_valid);
        found.map(|caller| (caller.clone(), u64::MAX)).ok_or(Refusal::WrongPassword.into())
    }

    fn check_token(
        &self,
        directory: &Directory,
        provider: &Provider,
        token: &str,
    ) -> Result<(Arc<Caller>, u64), VerifyError> {
        let subject = provider.subject(token).map_err(|rejected| match rejected {
            Rejected::UnknownKey => VerifyError::UnknownKey,
            Rejected::Expired => Refusal::ExpiredToken.into(),
            Rejected::Invalid(reason @ (NO_USER_CLAIM | TOO_MANY_GROUPS)) => Refusal::Unusable(reason).into(),
            Rejected::Invalid(reason) => {
                tracing::debug!(reason, "rejected a token");
                Refusal::InvalidToken.into()
            }
        })?;
        let now_s = u64::try_from(self.clock.wall().ms() / 1000).unwrap_or(0);
        let ttl_ns = subject.until_s.saturating_sub(now_s).saturating_mul(1_000_000_000);
        let caller = directory.with_token(&subject.name, subject.kind, subject.groups, &subject.claims);
        Ok((Arc::new(caller), ttl_ns))
    }
}

/// The loop of a verifier thread, which runs until the [`Identity`] is dropped.
fn run_verifier(shared: &Shared, tasks: &Mutex<Receiver<VerifyRequest>>) {
    loop {
        let Ok(task) = locked(tasks).recv() else { return };
        // Skip the expensive hash if the request was cancelled.
        if task.reply.is_closed() {
            continue;
        }
        let _ = task.reply.send(shared.verify(&task.authorization, task.address));
    }
}
