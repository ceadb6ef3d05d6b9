//! An in-memory store that several brokers of a test share.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};

use tidemill_identity::replication::{Page, Store, StoreError, StoreFuture, StoredSession, Write};

#[derive(Clone, Default)]
pub struct State {
    pub is_down: bool,
    pub write_count: usize,
    revision: i64,
    digest: String,
    rows: BTreeMap<String, (i64, String)>,
    sessions: BTreeMap<String, StoredSession>,
}

#[derive(Default)]
pub struct MemoryStore(Mutex<State>);

impl MemoryStore {
    pub fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no test panics with the lock")
    }

    fn request<T: Send + 'static>(&self, serve: impl FnOnce(&mut State) -> Option<T>) -> StoreFuture<'_, T> {
        let mut state = self.state();
        Box::pin(std::future::ready(match state.is_down {
            true => Err(StoreError::Unavailable("it is down".to_owned())),
            false => serve(&mut state).ok_or(StoreError::Conflict),
        }))
    }
}

impl Store for MemoryStore {
    fn read(&self, from: i64) -> StoreFuture<'_, Page> {
        self.request(|state| {
            let rows = state.rows.iter().filter(|(_, (revision, _))| (from..from + 50).contains(revision));
            let rows = rows.map(|(name, (_, content))| (name.clone(), content.clone())).collect();
            let next = Some(from + 50).filter(|next| *next <= state.revision);
            Some(Page { revision: state.revision, digest: state.digest.clone(), rows, next })
        })
    }

    fn write(&self, write: Write) -> StoreFuture<'_, ()> {
        self.request(|state| {
            (write.expected_revision == state.revision && write.expected_digest == state.digest).then(|| {
                for (name, content) in write.rows {
                    state.revision += 1;
                    state.rows.insert(name, (state.revision, content));
                }
                state.rows.retain(|_, (_, content)| !content.is_empty());
                state.digest = write.digest;
                state.write_count += 1;
            })
        })
    }

    fn read_session<'a>(&'a self, id: &'a str) -> StoreFuture<'a, Option<StoredSession>> {
        self.request(|state| Some(state.sessions.get(id).cloned()))
    }

    fn write_session(&self, id: &str, session: StoredSession, _: i64, _: i64) -> StoreFuture<'_, ()> {
        self.request(|state| {
            (state.sessions.get(id).map_or(0, |stored| stored.revision) == session.revision).then(|| {
                state
                    .sessions
                    .insert(id.to_owned(), StoredSession { revision: session.revision + 1, ..session });
            })
        })
    }

    fn end_session(&self, id: &str) -> StoreFuture<'_, ()> {
        self.request(|state| {
            state.sessions.remove(id);
            Some(())
        })
    }
}
