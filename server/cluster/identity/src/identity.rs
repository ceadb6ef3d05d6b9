//! Logins: verified once, then known for a while.

use std::net::IpAddr;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use thiserror::Error;
use tidemill_core::background;
use tidemill_core::time::Clock;
use tokio::sync::oneshot;

use crate::access::Directory;
use crate::audit::AuditWriter;
use crate::credentials::Login;
use crate::files::watch;
use crate::guesses::{Guesser, Guesses};
use crate::limits::{VERIFIER_THREAD_COUNT, WAITING_LOGIN_COUNT_MAX};
use crate::oidc::{CodeLogins, OidcError, OidcSettings, Provider, Rejected};
use crate::password::is_right;
use crate::recent::{Mark, Marker};
use crate::replication::{Executor, LocalCopy, Replication, Replicator, Sources, Store, joined};
use crate::{AccessError, AccessFile, Caller, Credentials, PasswordPolicy, PasswordProof, Refusal};

/// How clients say who they are.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LoginMethod {
    /// Not at all: everybody may do everything.
    #[default]
    None,
    /// By user name and password.
    Basic,
    /// By a token of an OpenID Connect provider.
    Oidc,
}

impl LoginMethod {
    /// Its name in settings.
    pub fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Basic => "basic",
            Self::Oidc => "oidc",
        }
    }
}

impl FromStr for LoginMethod {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let found = [Self::None, Self::Basic, Self::Oidc].into_iter().find(|method| method.name() == text);
        found.ok_or_else(|| format!("unknown authentication method '{text}'; expected none, basic or oidc"))
    }
}

/// What is asked of clients.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::large_enum_variant, reason = "a broker has one")]
pub enum IdentitySettings {
    /// Users of a file, by password or certificate.
    Basic {
        /// The file.
        users: PathBuf,
    },
    /// Tokens; the file says what their users, groups and claims may do.
    Oidc {
        /// Whose tokens.
        provider: OidcSettings,
        /// The users file.
        users: Option<PathBuf>,
    },
}

/// Why logins cannot be checked.
#[derive(Debug, Error)]
pub enum IdentityError {
    /// The users file.
    #[error("cannot use the users file {0}")]
    Access(#[from] AccessError),
    /// The provider of tokens.
    #[error(transparent)]
    Oidc(#[from] OidcError),
    /// The system gives no thread.
    #[error("cannot start an authentication thread: {0}")]
    Thread(#[from] std::io::Error),
}

/// Checks logins. Shared by all threads that serve clients.
pub struct Identity {
    /// The requirements for passwords that are set through this broker.
    pub password_policy: PasswordPolicy,
    shared: Arc<Shared>,
    replicator: Option<Arc<Replicator>>,
    /// Limits unreplicated changes to one blocking thread.
    file_edit: tokio::sync::Mutex<()>,
    work: SyncSender<Task>,
    audit_writer: OnceLock<Arc<dyn AuditWriter>>,
}

struct Shared {
    sources: Arc<Sources>,
    provider: Option<Arc<Provider>>,
    guesses: Mutex<Guesses>,
    marker: Marker,
    clock: Clock,
}

/// A login for the threads that verify.
struct Task {
    authorization: Vec<u8>,
    address: IpAddr,
    answer: oneshot::Sender<Result<Arc<Caller>, Outcome>>,
}

/// Why a login was not verified.
enum Outcome {
    Refused(Refusal),
    /// Its key is not known: worth another look with new ones.
    UnknownKey,
}

impl From<Refusal> for Outcome {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

pub(crate) fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl std::fmt::Debug for Identity {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str("Identity")
    }
}

impl Identity {
    /// Reads the users file, and starts what verifies logins and watches the file.
    ///
    /// # Errors
    /// The file or the provider's settings cannot be used. A provider that is not there yet is no error.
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
            IdentitySettings::Basic { users } => (Some(users), None),
            IdentitySettings::Oidc { provider, users } => (users, Some(provider)),
        };
        let provider = provider.map(|settings| Provider::start(settings, clock.clone())).transpose()?;
        let (store, local_copy) = replication.map(|it| (it.store, LocalCopy::on_disk(it.local_copy))).unzip();
        let sources = Arc::new(Sources::open(users, local_copy, clock.clone())?);
        if provider.is_none() && sources.logins.directory().file().users.is_empty() {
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
        let guesses = Mutex::new(Guesses::new());
        let shared = Arc::new(Shared { sources, provider, guesses, marker: Marker::new(), clock });
        let (work, tasks) = sync_channel(WAITING_LOGIN_COUNT_MAX);
        let tasks = Arc::new(Mutex::new(tasks));
        for number in 0..VERIFIER_THREAD_COUNT {
            let (shared, tasks) = (shared.clone(), tasks.clone());
            background::spawn(&format!("identity-{number}"), move || verify_all(&shared, &tasks))?;
        }
        Ok(Self {
            shared,
            replicator,
            file_edit: Default::default(),
            work,
            audit_writer: OnceLock::new(),
            password_policy: PasswordPolicy::default(),
        })
    }

    /// From now on changes are kept there, so that they can be searched.
    pub fn set_audit_writer(&self, audit_writer: Arc<dyn AuditWriter>) {
        assert!(self.audit_writer.set(audit_writer).is_ok(), "a broker has one audit log");
    }

    /// What keeps changes.
    pub fn audit_writer(&self) -> Option<&dyn AuditWriter> {
        self.audit_writer.get().map(|audit_writer| &**audit_writer)
    }

    /// How clients say who they are.
    pub fn method(&self) -> LoginMethod {
        if self.shared.provider.is_some() { LoginMethod::Oidc } else { LoginMethod::Basic }
    }

    /// The provider at which people log in with a browser, where there is one.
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
        self.replicator.as_ref().is_some_and(|it| it.store.is_enabled())
    }

    /// The cluster's store, if it responded to the last poll.
    pub fn available_store(&self) -> Option<&dyn Store> {
        self.replicator.as_ref().filter(|it| it.is_available()).map(|it| &*it.store)
    }

    /// Changes users and roles, with immediate effect on this broker. `edit` is called again if another broker commits a
    /// change first. A standalone broker also updates its users file if it can.
    ///
    /// # Errors
    /// The change is invalid or cannot be stored.
    pub async fn change(
        &self,
        is_standalone: bool,
        edit: impl Fn(&mut AccessFile) -> Result<(), AccessError> + Send + Sync + 'static,
    ) -> Result<(), AccessError> {
        match self.replicator.clone().filter(|it| it.store.is_enabled()) {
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
        proof.header(&self.shared.marker)
    }

    /// The outcome of a login if it is known without waiting. Otherwise, call [`Self::verify`].
    pub fn look(&self, credentials: &Credentials<'_>) -> Option<Result<Arc<Caller>, Refusal>> {
        let found = self.shared.look(credentials)?;
        let may_be_outdated = self.replicator.as_ref().is_some_and(|replicator| match &found {
            Ok(_) => credentials.authorization.is_none() && replicator.is_starting(),
            Err(refusal) => *refusal != Refusal::NoCredentials,
        });
        (!may_be_outdated).then_some(found)
    }

    /// Who calls, after all that there is to check. Waits for a thread that hashes, and for new keys of the provider.
    ///
    /// # Errors
    /// Why these credentials are refused.
    pub async fn verify(&self, credentials: &Credentials<'_>) -> Result<Arc<Caller>, Refusal> {
        if let Some(known) = self.look(credentials) {
            return known;
        }
        // The user may have just been created or changed through another broker.
        self.refresh().await;
        if let Some(known) = self.shared.look(credentials) {
            return known;
        }
        let header = credentials.authorization.expect("what is not known yet has a header");
        let attempt = self.shared.provider.as_ref().map_or(0, |provider| provider.attempt());
        match self.ask(header, credentials.address).await {
            Err(Outcome::UnknownKey) => {}
            Err(Outcome::Refused(refusal)) => return Err(refusal),
            Ok(caller) => return Ok(caller),
        }
        let provider = self.shared.provider.as_ref().expect("tokens have a provider");
        if provider.renewed(attempt).await {
            match self.ask(header, credentials.address).await {
                Err(Outcome::UnknownKey) => {}
                Err(Outcome::Refused(refusal)) => return Err(refusal),
                Ok(caller) => return Ok(caller),
            }
        }
        Err(if provider.has_no_keys() { Refusal::Busy } else { Refusal::InvalidToken })
    }

    async fn ask(&self, authorization: &[u8], address: IpAddr) -> Result<Arc<Caller>, Outcome> {
        let (answer, answered) = oneshot::channel();
        let task = Task { authorization: authorization.to_vec(), address, answer };
        self.work.try_send(task).map_err(|_| Refusal::Busy)?;
        answered.await.unwrap_or(Err(Refusal::Busy.into()))
    }
}

impl Shared {
    fn directory(&self) -> Arc<Directory> {
        self.sources.logins.directory()
    }

    fn mark(&self, header: &[u8]) -> Mark {
        self.marker.mark(&[b"login", header])
    }

    fn known(&self, mark: &Mark) -> Option<Arc<Caller>> {
        self.sources.logins.get(mark, self.clock.monotonic_ns())
    }

    fn look(&self, credentials: &Credentials<'_>) -> Option<Result<Arc<Caller>, Refusal>> {
        match (credentials.authorization, credentials.certificate) {
            (Some(header), _) => match PasswordProof::name_in(header) {
                Some(name) => Some(self.check_proof(name, header).ok_or(Refusal::WrongPassword)),
                None => self.known(&self.mark(header)).map(Ok),
            },
            (None, Some(name)) => {
                Some(self.directory().named(name).cloned().ok_or(Refusal::UnknownCertificate))
            }
            (None, None) => Some(Err(Refusal::NoCredentials)),
        }
    }

    fn check_proof(&self, name: &str, header: &[u8]) -> Option<Arc<Caller>> {
        let directory = self.directory();
        let expected = PasswordProof::current(&directory, name)?.header(&self.marker);
        // Comparing keyed hashes reveals nothing about the expected header through timing.
        let is_valid = self.provider.is_none() && self.mark(expected.as_bytes()) == self.mark(header);
        directory.named(name).filter(|_| is_valid).cloned()
    }

    fn verify(&self, authorization: &[u8], address: IpAddr) -> Result<Arc<Caller>, Outcome> {
        let mark = self.mark(authorization);
        // Another request of the same client may have brought it meanwhile.
        if let Some(caller) = self.known(&mark) {
            return Ok(caller);
        }
        let login = Login::parse(authorization)?;
        let name = if let Login::Basic { name, .. } = &login { name.as_str() } else { "" };
        let guesser = Guesser::new(&self.marker, address, name);
        let wait_ns = locked(&self.guesses).wait_ns(guesser, self.clock.monotonic_ns());
        // A signature cannot be guessed: wrong tokens are counted for the log alone.
        if wait_ns > 0 && matches!(login, Login::Basic { .. }) {
            return Err(Refusal::TooManyGuesses { wait_s: wait_ns.div_ceil(1_000_000_000) }.into());
        }
        let directory = self.directory();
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
            Ok((caller, lasts_ns)) => {
                locked(&self.guesses).right(guesser);
                self.sources.logins.insert(mark, &caller, &directory, lasts_ns, self.clock.monotonic_ns());
                Ok(caller)
            }
            Err(outcome) => {
                if matches!(&outcome, Outcome::Refused(refusal) if refusal.is_guess()) {
                    self.note_guess(guesser, name, address);
                }
                Err(outcome)
            }
        }
    }

    /// The log tells the first wrong login, the second, the fourth, ...: a client that guesses must not fill it.
    fn note_guess(&self, guesser: Guesser, name: &str, address: IpAddr) {
        let count = locked(&self.guesses).wrong(guesser, self.clock.monotonic_ns());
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
    ) -> Result<(Arc<Caller>, u64), Outcome> {
        let is_right = is_right(password, directory.password_of(name));
        let found = directory.named(name).filter(|_| is_right);
        found.map(|caller| (caller.clone(), u64::MAX)).ok_or(Refusal::WrongPassword.into())
    }

    fn check_token(
        &self,
        directory: &Directory,
        provider: &Provider,
        token: &str,
    ) -> Result<(Arc<Caller>, u64), Outcome> {
        let subject = provider.subject(token).map_err(|rejected| match rejected {
            Rejected::UnknownKey => Outcome::UnknownKey,
            Rejected::Expired => Refusal::ExpiredToken.into(),
            Rejected::Invalid(reason) => {
                tracing::debug!(reason, "rejected a token");
                Refusal::InvalidToken.into()
            }
        })?;
        let now_s = u64::try_from(self.clock.wall().ms() / 1000).unwrap_or(0);
        let lasts_ns = subject.until_s.saturating_sub(now_s).saturating_mul(1_000_000_000);
        let caller = directory.with_token(&subject.name, subject.kind, subject.groups, &subject.claims);
        Ok((Arc::new(caller), lasts_ns))
    }
}

/// Verifies logins until the identity is dropped.
fn verify_all(shared: &Shared, tasks: &Mutex<Receiver<Task>>) {
    loop {
        let Ok(task) = locked(tasks).recv() else { return };
        // Who does not wait any more costs no hash.
        if task.answer.is_closed() {
            continue;
        }
        let _ = task.answer.send(shared.verify(&task.authorization, task.address));
    }
}
