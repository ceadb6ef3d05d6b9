//! Files of a test, and what waits for them to be noticed.

use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use tidemill_identity::{Caller, Credentials, Identity, Refusal};

/// A folder that is gone with its test.
pub struct Folder(PathBuf);

impl Folder {
    pub fn new(name: &str) -> Self {
        let path = std::env::temp_dir().join(format!("tidemill-identity-{}-{name}", std::process::id()));
        std::fs::create_dir_all(&path).expect("a folder");
        Self(path)
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    pub fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.path(name);
        // As whoever replaces a file should: whole, at once.
        let new = self.path("new");
        std::fs::write(&new, text).expect("a file");
        std::fs::rename(&new, &path).expect("a file");
        path
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

pub fn basic(name: &str, password: &str) -> String {
    format!("Basic {}", STANDARD.encode(format!("{name}:{password}")))
}

/// What a request with this header is told.
pub async fn login(identity: &Identity, header: &str) -> Result<Arc<Caller>, Refusal> {
    login_from(identity, header, Ipv4Addr::LOCALHOST.into()).await
}

pub async fn login_from(identity: &Identity, header: &str, address: IpAddr) -> Result<Arc<Caller>, Refusal> {
    let credentials = Credentials { authorization: Some(header.as_bytes()), certificate: None, address };
    identity.verify(&credentials).await
}

/// Waits until something is so; a test that waits too long fails.
pub async fn until<F: Future<Output = bool>>(what: &str, mut is_so: impl FnMut() -> F) {
    let begin = Instant::now();
    while !is_so().await {
        assert!(begin.elapsed() < Duration::from_secs(20), "{what}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}
