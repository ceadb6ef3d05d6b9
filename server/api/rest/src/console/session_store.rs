//! Stores encrypted sessions in the cluster, and caches the ones that this broker serves.
//!
//! Operators need the console most when the cluster is in trouble. While the cluster's store is unavailable, cached
//! sessions therefore stay valid, and a new session is *local*: it exists only in this broker's memory.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tidemill_core::background::locked;
use tidemill_core::time::Clock;
use tidemill_identity::Identity;
use tidemill_identity::replication::{StoreError, StoredSession};
use tokio::sync::{OwnedMutexGuard, Semaphore};

use super::sessions::{LIFETIME_MS, Session};
use super::ticket::Ticket;

/// Above this, the least recently used sessions are evicted from the cache.
pub(super) const CACHED_COUNT_MAX: usize = 10_000;
/// How long a cached session is used without checking that it still exists.
const CACHE_NS: u64 = 500_000_000;
/// The maximum number of concurrent lookups of unknown cookies, which anyone can send.
const LOOKUP_COUNT_MAX: usize = 32;
/// The maximum number of attempts of an update that conflicts with other brokers.
const UPDATE_ATTEMPT_COUNT_MAX: usize = 8;
/// The maximum number of logouts that wait for the store.
const PENDING_LOGOUT_COUNT_MAX: usize = 10_000;
const LOGOUT_RETRY_PAUSE: Duration = Duration::from_secs(1);
/// The revision of a local session.
const LOCAL: i64 = 0;

/// How far a logout has taken effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Logout {
    Complete,
    /// Other brokers accept the session until the store is available again.
    Pending,
    /// Too many logouts are pending.
    Failed,
}

struct Cached {
    /// `None` once the session has ended.
    stored: Option<StoredSession>,
    /// Whether the content has an update that the store is missing.
    is_dirty: bool,
    checked_ns: u64,
}

struct Slot {
    used_ns: u64,
    cached: Arc<tokio::sync::Mutex<Cached>>,
}

pub(super) struct SessionStore {
    identity: Arc<Identity>,
    clock: Clock,
    cache: Mutex<HashMap<String, Slot>>,
    pending_logouts: Mutex<HashSet<String>>,
    lookups: Semaphore,
}

/// A session that no other request on this broker is using.
pub(super) struct LockedSession {
    store: Arc<SessionStore>,
    ticket: Ticket,
    cached: OwnedMutexGuard<Cached>,
}

fn seal(ticket: &Ticket, session: &Session, revision: i64) -> StoredSession {
    StoredSession { revision, content: ticket.seal(&serde_json::to_vec(session).expect("sessions are JSON")) }
}

fn unavailable() -> StoreError {
    StoreError::Unavailable("it did not respond to the last poll".to_owned())
}

impl SessionStore {
    pub(super) fn new(identity: Arc<Identity>, clock: Clock) -> Self {
        let lookups = Semaphore::new(LOOKUP_COUNT_MAX);
        Self { identity, clock, cache: Mutex::default(), pending_logouts: Mutex::default(), lookups }
    }

    async fn read(&self, id: &str) -> Result<Option<StoredSession>, StoreError> {
        self.identity.available_store().ok_or_else(unavailable)?.read_session(id).await
    }

    async fn look_up(&self, id: &str) -> Result<Option<StoredSession>, StoreError> {
        // After a start, this waits for the store.
        self.identity.refresh().await;
        let _permit = self.lookups.acquire().await;
        self.read(id).await
    }

    /// Writes a session that has this revision in the store, and returns the new version.
    async fn write(
        &self,
        ticket: &Ticket,
        session: &Session,
        revision: i64,
    ) -> Result<StoredSession, StoreError> {
        let store = self.identity.available_store().ok_or_else(unavailable)?;
        let sealed = seal(ticket, session, revision);
        store.write_session(&ticket.id, sealed.clone(), self.clock.wall().ms(), session.expiry_ms()).await?;
        Ok(StoredSession { revision: revision + 1, ..sealed })
    }

    pub(super) async fn create(&self, session: &Session) -> Ticket {
        let mut ticket = Ticket::new();
        let stored = self.write(&ticket, session, 0).await.unwrap_or_else(|error| {
            if self.identity.is_replicated() {
                tracing::info!("a new console session is valid on this broker only: {error}");
            }
            // The write may still take effect, and a logout would not end that copy.
            ticket = Ticket::new();
            seal(&ticket, session, LOCAL)
        });
        self.insert(&ticket.id, stored);
        ticket
    }

    fn insert(&self, id: &str, stored: StoredSession) -> Arc<tokio::sync::Mutex<Cached>> {
        let (mut cache, now_ns) = (locked(&self.cache), self.clock.monotonic_ns());
        if cache.len() >= CACHED_COUNT_MAX {
            // An eighth at a time, so that this runs rarely.
            let mut used: Vec<u64> = cache.values().map(|slot| slot.used_ns).collect();
            let last_evicted_ns = *used.select_nth_unstable(CACHED_COUNT_MAX / 8).1;
            cache.retain(|_, slot| slot.used_ns > last_evicted_ns);
        }
        let cached = Cached { stored: Some(stored), is_dirty: false, checked_ns: now_ns };
        let slot = Slot { used_ns: now_ns, cached: Arc::new(cached.into()) };
        cache.entry(id.to_owned()).or_insert(slot).cached.clone()
    }

    /// Finds a session and waits for the other requests that are using it.
    pub(super) async fn lock(self: &Arc<Self>, ticket: &Ticket) -> Option<LockedSession> {
        if locked(&self.pending_logouts).contains(&ticket.id) {
            return None;
        }
        let cached = locked(&self.cache).get_mut(&ticket.id).map(|slot| {
            slot.used_ns = self.clock.monotonic_ns();
            slot.cached.clone()
        });
        let cached = match cached {
            Some(cached) => cached,
            None => self.insert(&ticket.id, self.look_up(&ticket.id).await.ok()??),
        };
        let mut session =
            LockedSession { store: self.clone(), ticket: ticket.clone(), cached: cached.lock_owned().await };
        if self.clock.monotonic_ns() >= session.cached.checked_ns + CACHE_NS {
            session.reload().await;
        }
        if session.cached.is_dirty {
            session.update(|_| true).await;
        }
        Some(session)
    }

    /// Ends a session on all brokers. Also returns the session if it was found.
    pub(super) async fn end(self: &Arc<Self>, ticket: &Ticket) -> (Logout, Option<Session>) {
        let Some(mut found) = self.lock(ticket).await else { return (self.log_out(&ticket.id).await, None) };
        let session = found.get();
        // Continues if the browser is closed.
        let logout = tokio::spawn(async move {
            let LockedSession { store, ticket, cached } = &mut found;
            let is_shared = cached.stored.take().is_some_and(|stored| stored.revision != LOCAL);
            let logout = if is_shared { store.log_out(&ticket.id).await } else { Logout::Complete };
            locked(&store.cache).remove(&ticket.id);
            logout
        });
        (logout.await.unwrap_or(Logout::Failed), session)
    }

    async fn log_out(self: &Arc<Self>, id: &str) -> Logout {
        let is_complete = !self.identity.is_replicated() || self.delete(id).await.is_ok();
        if is_complete { Logout::Complete } else { self.delete_later(id.to_owned()) }
    }

    async fn delete(&self, id: &str) -> Result<(), StoreError> {
        // An invented cookie must not cause a write to the log.
        if self.look_up(id).await?.is_none() {
            return Ok(());
        }
        self.identity.available_store().ok_or_else(unavailable)?.end_session(id).await
    }

    /// Retries a deletion in the background until the session would have expired.
    fn delete_later(self: &Arc<Self>, id: String) -> Logout {
        let mut pending = locked(&self.pending_logouts);
        if pending.len() >= PENDING_LOGOUT_COUNT_MAX {
            return Logout::Failed;
        }
        if pending.insert(id.clone()) {
            let (store, deadline_ms) = (self.clone(), self.clock.wall().ms() + LIFETIME_MS);
            tokio::spawn(async move {
                while store.delete(&id).await.is_err() && store.clock.wall().ms() < deadline_ms {
                    tokio::time::sleep(LOGOUT_RETRY_PAUSE).await;
                }
                locked(&store.pending_logouts).remove(&id);
            });
        }
        Logout::Pending
    }
}

impl LockedSession {
    /// The session, unless it has ended or expired.
    pub(super) fn get(&self) -> Option<Session> {
        let json = self.ticket.open(&self.cached.stored.as_ref()?.content)?;
        serde_json::from_slice(&json)
            .ok()
            .filter(|it: &Session| self.store.clock.wall().ms() < it.expiry_ms())
    }

    /// Reads the session from the store again, if that is available.
    pub(super) async fn reload(&mut self) {
        let revision = self.cached.stored.as_ref().map_or(LOCAL, |stored| stored.revision);
        if revision != LOCAL
            && let Ok(stored) = self.store.read(&self.ticket.id).await
            && stored.as_ref().is_none_or(|stored| stored.revision != revision)
        {
            (self.cached.stored, self.cached.is_dirty) = (stored, false);
        }
        self.cached.checked_ns = self.store.clock.monotonic_ns();
    }

    /// Applies `change` to the latest version of the session, unless it returns false. Returns whether it was applied.
    pub(super) async fn update(&mut self, change: impl Fn(&mut Session) -> bool) -> bool {
        for _ in 0..UPDATE_ATTEMPT_COUNT_MAX {
            let (Some(mut session), Some(stored)) = (self.get(), &self.cached.stored) else { break };
            let revision = stored.revision;
            if !change(&mut session) {
                break;
            }
            let written = match revision {
                LOCAL => Ok(seal(&self.ticket, &session, LOCAL)),
                _ => self.store.write(&self.ticket, &session, revision).await,
            };
            if matches!(written, Err(StoreError::Conflict)) {
                self.reload().await;
                continue;
            }
            self.cached.is_dirty =
                matches!(written, Err(StoreError::Unavailable(_) | StoreError::OutcomeUnknown(_)));
            self.cached.stored = Some(written.unwrap_or_else(|_| seal(&self.ticket, &session, revision)));
            return true;
        }
        false
    }

    /// Ends a session whose login is no longer valid. If the store is unavailable, each broker detects that by itself.
    pub(super) async fn discard(&mut self) {
        if self.cached.stored.take().is_some_and(|stored| stored.revision != LOCAL) {
            let _ = self.store.delete(&self.ticket.id).await;
        }
        locked(&self.store.cache).remove(&self.ticket.id);
    }
}
