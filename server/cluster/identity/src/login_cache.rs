//! The directory in effect, and the logins that were verified against it.

use std::sync::{Arc, PoisonError, RwLock};

use crate::access::Directory;
use crate::expiring_map::{ExpiringMap, Mac};
use crate::limits::{VERIFIED_LOGIN_COUNT_MAX, VERIFIED_LOGIN_NS_MAX};
use crate::{Caller, CallerKind};

pub(crate) struct LoginCache {
    directory: RwLock<Arc<Directory>>,
    /// Locked while the directory is replaced, so that the two always match.
    verified: RwLock<ExpiringMap<Arc<Caller>>>,
}

/// The caller's entry in `new`, if the password that was verified against `old` is still valid.
fn carried_over(caller: &Caller, old: &Directory, new: &Directory) -> Option<Arc<Caller>> {
    let is_valid =
        caller.kind == CallerKind::User && old.password_of(&caller.name) == new.password_of(&caller.name);
    new.named(&caller.name).filter(|_| is_valid).cloned()
}

impl LoginCache {
    pub(crate) fn new() -> Self {
        Self {
            directory: RwLock::default(),
            verified: RwLock::new(ExpiringMap::new(VERIFIED_LOGIN_COUNT_MAX)),
        }
    }

    pub(crate) fn directory(&self) -> Arc<Directory> {
        self.directory.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Logins with an unchanged password stay cached. Otherwise, any user could make every broker hash the passwords of
    /// all its clients again.
    pub(crate) fn replace_directory(&self, new: Directory) {
        let old = self.directory();
        let mut verified = self.verified.write().unwrap_or_else(PoisonError::into_inner);
        verified.retain(|caller| carried_over(caller, &old, &new).map(|updated| *caller = updated).is_some());
        *self.directory.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(new);
    }

    pub(crate) fn get(&self, mac: &Mac, now_ns: u64) -> Option<Arc<Caller>> {
        self.verified.read().unwrap_or_else(PoisonError::into_inner).get(mac, now_ns).cloned()
    }

    /// Caches a login that was verified against `directory`, unless it has become invalid since.
    pub(crate) fn insert(
        &self,
        mac: Mac,
        caller: &Arc<Caller>,
        directory: &Arc<Directory>,
        ttl_ns: u64,
        now_ns: u64,
    ) {
        let mut verified = self.verified.write().unwrap_or_else(PoisonError::into_inner);
        let current = self.directory();
        let is_current = Arc::ptr_eq(directory, &current);
        if let Some(caller) =
            if is_current { Some(caller.clone()) } else { carried_over(caller, directory, &current) }
        {
            verified.insert(mac, caller, now_ns.saturating_add(ttl_ns.min(VERIFIED_LOGIN_NS_MAX)), now_ns);
        }
    }
}
