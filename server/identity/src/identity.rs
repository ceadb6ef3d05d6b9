//! Logins: verified once, then known for a while.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, RwLock};

use thiserror::Error;
use tidemill_core::time::Clock;
use tokio::sync::oneshot;

use crate::access::Directory;
use crate::audit::AuditWriter;
use crate::credentials::Login;
use crate::files::{Stamp, watch};
use crate::guesses::{Guesser, Guesses};
use crate::limits::{
    VERIFIED_LOGIN_COUNT_MAX, VERIFIED_LOGIN_NS_MAX, VERIFIER_THREAD_COUNT, WAITING_LOGIN_COUNT_MAX,
};
use crate::oidc::{CodeLogins, OidcError, OidcSettings, Provider, Rejected};
use crate::password::is_right;
use crate::recent::{Mark, Marker, Recent};
use crate::{AccessError, AccessFile, Caller, Credentials, Refusal};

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
        /// The file. Without one, no caller has a role.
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
    shared: Arc<Shared>,
    work: SyncSender<Task>,
    audit_writer: OnceLock<Arc<dyn AuditWriter>>,
}

struct Shared {
    users: Option<PathBuf>,
    stamp: Mutex<Stamp>,
    directory: RwLock<Arc<Directory>>,
    provider: Option<Arc<Provider>>,
    verified: Mutex<Recent<Arc<Caller>>>,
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

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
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
        let (users, provider) = match settings {
            IdentitySettings::Basic { users } => (Some(users), None),
            IdentitySettings::Oidc { provider, users } => (users, Some(provider)),
        };
        let provider = provider.map(|settings| Provider::start(settings, clock.clone())).transpose()?;
        // Before it is read: a change meanwhile is read again.
        let stamp = Stamp::of(users.as_deref());
        let directory = users.as_deref().map(Directory::read).transpose()?.unwrap_or_default();
        if provider.is_none() && directory.users().next().is_none() {
            tracing::warn!(
                "the users file has no users, so no one can log in; add a user with `tidemill user add`"
            );
        }
        let shared = Arc::new(Shared {
            users,
            stamp: Mutex::new(stamp),
            directory: RwLock::new(Arc::new(directory)),
            provider,
            verified: Mutex::new(Recent::new(VERIFIED_LOGIN_COUNT_MAX)),
            guesses: Mutex::new(Guesses::new()),
            marker: Marker::new(),
            clock,
        });
        if shared.users.is_some() {
            watch("identity-users", Arc::downgrade(&shared), Shared::look_at_users)?;
        }
        let (work, tasks) = sync_channel(WAITING_LOGIN_COUNT_MAX);
        let tasks = Arc::new(Mutex::new(tasks));
        for number in 0..VERIFIER_THREAD_COUNT {
            let (shared, tasks) = (shared.clone(), tasks.clone());
            let thread = std::thread::Builder::new().name(format!("identity-{number}"));
            thread.spawn(move || verify_all(&shared, &tasks))?;
        }
        Ok(Self { shared, work, audit_writer: OnceLock::new() })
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

    /// The users file as it is now.
    pub fn directory(&self) -> Arc<Directory> {
        self.shared.directory()
    }

    /// Changes the users file. Who logs in afterwards is known by the new one. This blocks on locks and disks.
    ///
    /// # Errors
    /// There is no file, it cannot be written, or it cannot say that: then nothing has changed.
    pub fn change<T>(
        &self,
        change: impl FnOnce(&mut AccessFile) -> Result<T, AccessError>,
    ) -> Result<T, AccessError> {
        let path = self.shared.users.as_deref();
        let path = path
            .ok_or_else(|| AccessError::Refused("this broker was started without --users-file".to_owned()))?;
        let mut file = AccessFile::open(path)?;
        let done = change(&mut file)?;
        file.save()?;
        self.shared.look_at_users();
        Ok(done)
    }

    /// Who calls, when that is known already; `None` when it has to be verified.
    pub fn look(&self, credentials: &Credentials<'_>) -> Option<Result<Arc<Caller>, Refusal>> {
        match (credentials.authorization, credentials.certificate) {
            (Some(header), _) => {
                let mark = self.shared.mark(header);
                self.shared.known(&mark).map(Ok)
            }
            (None, Some(name)) => {
                let found = self.shared.directory().named(name).cloned();
                Some(found.ok_or(Refusal::UnknownCertificate))
            }
            (None, None) => Some(Err(Refusal::NoCredentials)),
        }
    }

    /// Who calls, after all that there is to check. Waits for a thread that hashes, and for new keys of the provider.
    ///
    /// # Errors
    /// Why these credentials are refused.
    pub async fn verify(&self, credentials: &Credentials<'_>) -> Result<Arc<Caller>, Refusal> {
        if let Some(known) = self.look(credentials) {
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
        self.directory.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn mark(&self, header: &[u8]) -> Mark {
        self.marker.mark(&[b"login", header])
    }

    fn known(&self, mark: &Mark) -> Option<Arc<Caller>> {
        locked(&self.verified).get(mark, self.clock.monotonic_ns()).cloned()
    }

    /// Reads the users file when it has changed. What cannot be used leaves everything as it was.
    fn look_at_users(&self) {
        let path = self.users.as_deref().expect("only a file is watched");
        let now = Stamp::of([path]);
        let mut stamp = locked(&self.stamp);
        if *stamp == now {
            return;
        }
        *stamp = now;
        self.read_users(path);
    }

    fn read_users(&self, path: &Path) {
        match Directory::read(path) {
            Ok(directory) => {
                tracing::info!(users = directory.users().count(), "reloaded the users file");
                *self.directory.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(directory);
                // Behind that: who verifies at this moment looks which directory it was.
                locked(&self.verified).clear();
            }
            Err(error) => {
                tracing::error!(
                    "cannot reload the users file, so the previous users remain in effect: {error}"
                );
            }
        }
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
                self.remember(mark, &caller, lasts_ns, &directory);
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

    /// What was verified by an older users file is not remembered.
    fn remember(&self, mark: Mark, caller: &Arc<Caller>, lasts_ns: u64, by: &Arc<Directory>) {
        let mut verified = locked(&self.verified);
        if Arc::ptr_eq(by, &self.directory()) {
            let now_ns = self.clock.monotonic_ns();
            let until_ns = now_ns.saturating_add(lasts_ns.min(VERIFIED_LOGIN_NS_MAX));
            verified.insert(mark, caller.clone(), until_ns, now_ns);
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
