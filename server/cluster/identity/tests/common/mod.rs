//! Test helpers for temporary files, logins and polling.

use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use tidemill_identity::{Caller, Credentials, Identity, Refusal};

/// A temporary directory that is deleted on drop.
pub struct TempDir(PathBuf);

impl TempDir {
    pub fn new(name: &str) -> Self {
        let path = std::env::temp_dir().join(format!("tidemill-identity-{}-{name}", std::process::id()));
        std::fs::create_dir_all(&path).expect("a directory");
        Self(path)
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    pub fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.path(name);
        // Replace the file atomically, so that the watcher never reads a partial one.
        let new = self.path("new");
        std::fs::write(&new, text).expect("a file");
        std::fs::rename(&new, &path).expect("a file");
        path
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

pub fn basic(name: &str, password: &str) -> String {
    format!("Basic {}", STANDARD.encode(format!("{name}:{password}")))
}

/// Authenticates a request from localhost with this `Authorization` header.
pub async fn login(identity: &Identity, header: &str) -> Result<Arc<Caller>, Refusal> {
    login_from(identity, header, Ipv4Addr::LOCALHOST.into()).await
}

pub async fn login_from(identity: &Identity, header: &str, address: IpAddr) -> Result<Arc<Caller>, Refusal> {
    let credentials = Credentials { authorization: Some(header.as_bytes()), certificate: None, address };
    identity.verify(&credentials).await
}

/// Polls until the condition holds, and panics after a timeout.
pub async fn until<F: Future<Output = bool>>(what: &str, mut condition: impl FnMut() -> F) {
    let start = Instant::now();
    while !condition().await {
        assert!(start.elapsed() < Duration::from_secs(20), "{what}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}
