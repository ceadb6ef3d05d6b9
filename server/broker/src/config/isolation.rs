//! The settings of an isolated copy, which may have been started with the configuration of its original.

use super::{ClusterFlags, Settings};

impl Settings {
    /// Turns off everything that would reach the original's peers, stores, sinks or connector targets, if the data
    /// directory is an isolated copy.
    pub(super) fn isolated_if_marked(self) -> Self {
        if !tidemill_directory::stored_identity(&self.data_dir()).is_some_and(|identity| identity.isolated) {
            return self;
        }
        Self {
            contact_points: None,
            join: None,
            accept_peers: None,
            await_bootstrap: None,
            peer_tls: None,
            peer_tls_cert: None,
            peer_tls_key: None,
            peer_tls_ca: None,
            backup_store: None,
            backup_key_file: None,
            shared: ClusterFlags {
                backup_log: None,
                backup_interval_seconds: None,
                backup_retention_seconds: None,
                ..self.shared
            },
            standby_of: None,
            document_store: None,
            secrets: Default::default(),
            connectors: Default::default(),
            sinks: None,
            ..self
        }
    }
}
