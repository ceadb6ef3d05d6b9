//! Writes this broker's facts to the metadata store, and copies those that it needs at its next start from there.

use tidemill_cluster::bootstrap::{BootstrapRecord, CANDIDATE_GRACE_NS, storable};
use tidemill_cluster::{
    Access, AuthChoice, Knowledge, LINEAGE_ENTRY, Lineage, METADATA_RESEND_INTERVAL, Metadata, Problem,
    Setting, SettingsRecord, TenantFallback,
};
use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_core::level::Level;

use super::{Environment, Reconciler};
use crate::{ShardError, ShardOrder};

/// The [tag](tidemill_net::discovery) of a directory that has the ID of its cluster's name, while it
/// [is unregistered](super::Bootstrap::is_unregistered). A cluster gets its random ID only when no member is in that state.
pub(super) const UNREGISTERED_TAG: u64 = 1;

impl Reconciler {
    /// Sends a METADATA PUT command, unless one was sent a moment ago.
    pub(super) fn put_metadata(
        &mut self,
        command: Vec<u8>,
        environment: &mut impl Environment,
    ) -> Result<(), ShardError> {
        let now_ns = environment.now_ns();
        if now_ns >= self.next_put_ns {
            self.next_put_ns = now_ns + METADATA_RESEND_INTERVAL.as_nanos() as u64;
            environment
                .send(self.view.map().shard_of(PartitionId::CATALOG), ShardOrder::PutMetadata(command))?;
        }
        Ok(())
    }

    /// The directory's lineage, unless it is merely the cluster ID.
    fn stored_lineage(&self) -> Option<Lineage> {
        let unknown = || self.bootstrap.restored.then(|| Lineage::of_log(self.view.cluster_id(), true));
        self.bootstrap.record.lineage.clone().or_else(unknown)
    }

    /// The entry of a restored cluster is that of its parent at first.
    fn committed_lineage(&self, metadata: &Metadata) -> Option<Lineage> {
        let lineage: Lineage = serde_json::from_str(metadata.get(LINEAGE_ENTRY)?).ok()?;
        (lineage.log_id == self.view.cluster_id()).then_some(lineage)
    }

    pub(super) fn publish_lineage(&self) {
        let (view, lineage) = (&self.view, self.stored_lineage());
        if view.member_of() == Some(self.bootstrap.default_id) {
            let id = lineage.as_ref().map(|it| it.id).filter(|id| *id != self.bootstrap.default_id);
            view.discovery().set_tag(id.unwrap_or(if self.bootstrap.is_unregistered {
                UNREGISTERED_TAG
            } else {
                0
            }));
        }
        lineage.into_iter().for_each(|it| view.set_lineage(it));
    }

    /// Applies the data directory's copy of the cluster's settings, at the start.
    pub(super) fn restore_settings(&self) {
        let (bootstrap, settings) = (&self.bootstrap, self.view.settings());
        let record = &bootstrap.record;
        let knowledge = match record.settings {
            _ if record.candidate.is_some() => Knowledge::NoCluster,
            None if bootstrap.has_peers || bootstrap.restored => Knowledge::Nothing,
            Some(_) if bootstrap.has_peers => Knowledge::Copy,
            _ => Knowledge::Enough,
        };
        self.view.topic_directory().set_host_limits(record.has_host_limits);
        settings.set_overrides(record.overrides.clone());
        // A restore adds the backup's authentication to the overrides.
        let mut inherited = record.overrides.clone();
        inherited.retain(|name, _| Setting::named(name).is_some_and(|it| !it.is_online));
        let stored =
            record.settings.clone().unwrap_or(SettingsRecord { inherited, ..SettingsRecord::default() });
        settings.restore(&stored, bootstrap.has_peers, knowledge);
        if record.candidate.is_none() && self.placement.level() < Level::V0_6 {
            settings.keep_earlier_retention();
        }
        self.choose_tenant_fallback();
        let own = settings.own();
        let differs = |(name, value): &(&String, &String)| own.get(*name).is_some_and(|own| own != *value);
        for (name, value) in settings.effective().iter().filter(differs) {
            tracing::info!(setting = name, value, "using the cluster's value of a setting");
        }
    }

    /// Gives a cluster the default fallback, unless it has users from an earlier release. For those, the identity store decides.
    fn choose_tenant_fallback(&self) {
        let (settings, current) = (self.view.settings(), self.view.settings().current());
        let is_new = self.placement.level() == Level::LATEST && !self.bootstrap.restored;
        if is_new || !current.is_pending && current.auth == AuthChoice::None {
            settings.choose_tenant_fallback(TenantFallback::Auto);
        }
    }

    /// Updates the inherited settings, and decides when the broker knows enough to use them. While partition 1 is
    /// unavailable, only a broker with a copy of them continues.
    fn inherit_settings(&mut self, environment: &impl Environment) {
        let (view, record) = (self.view.clone(), &self.bootstrap.record);
        let is_complete = view.catalog().is_confirmed() && view.count_votes();
        let has_copy = record.settings.is_some() || self.is_confirmed;
        if view.settings().current().is_pending
            && (is_complete || has_copy && self.elapsed_ns(environment) >= CANDIDATE_GRACE_NS)
        {
            view.settings().set_knowledge(Knowledge::Enough);
            self.must_restart = view.settings().access() == Access::Outdated;
        }
        self.choose_tenant_fallback();
        self.lacks_fallback = view.settings().lacks_tenant_fallback();
    }

    /// Copies the lineage and the settings to the data directory, and compares the members' settings.
    pub(super) fn store_metadata(
        &mut self,
        metadata: &Metadata,
        environment: &mut impl Environment,
    ) -> Result<(), ShardError> {
        let has_store = self.view.catalog().is_confirmed();
        // A broker with a new disk must know that it belongs to a copy before its settings stop being pending.
        if let Some(lineage) = self.committed_lineage(metadata).filter(|it| has_store && it.is_copy()) {
            self.view.set_lineage(lineage);
        }
        self.inherit_settings(environment);
        if !has_store {
            return Ok(());
        }
        let record = self.bootstrap.record.clone();
        let (lineage, overrides) =
            (self.committed_lineage(metadata).or(record.lineage), self.view.settings().overrides());
        let settings = self.view.settings().record().or(record.settings);
        let policies = metadata.with_prefix(tidemill_record::value::JOB_POLICY_ENTRIES);
        let has_host_limits = Some(tidemill_engine::has_host_limits(policies));
        self.view.topic_directory().set_host_limits(has_host_limits);
        self.store_bootstrap(
            BootstrapRecord { lineage, overrides, settings, has_host_limits, ..record },
            environment,
        )?;
        self.publish_lineage();
        if std::mem::take(&mut self.must_restart) {
            environment.restart("the cluster requires authentication that this broker was started without");
        }
        self.view.problems().set(Problem::Settings, self.view.settings().problem());
        Ok(())
    }

    /// Sends the next entry that is missing from the store. Returns whether the store has all of them.
    pub(super) fn register(
        &mut self,
        metadata: &Metadata,
        environment: &mut impl Environment,
    ) -> Result<bool, ShardError> {
        if !self.view.catalog().is_confirmed() {
            return Ok(true);
        }
        let lineage = match self.committed_lineage(metadata) {
            Some(_) => None,
            None if self.needs_random_id() => {
                let id = storable(environment.random()).max(UNREGISTERED_TAG + 1);
                Some(Lineage { id, ..Lineage::of_log(self.view.cluster_id(), false) })
            }
            None => self.stored_lineage(),
        };
        let put = |it: Lineage| metadata.put_command(LINEAGE_ENTRY, &it.json());
        let settings = || self.view.register_settings(metadata).filter(|_| self.bootstrap.has_peers);
        // The settings of a standalone broker can be inherited only through a backup.
        let has_backups = || self.view.settings().own().get("backup-store").is_some_and(|it| it == "set");
        let votes = || {
            self.view.store_votes(metadata, self.bootstrap.has_peers || has_backups(), &self.mask_ends.ends)
        };
        match lineage.map(put).or_else(settings).or_else(votes) {
            Some(command) => self.put_metadata(command, environment).map(|()| false),
            None => Ok(true),
        }
    }

    /// Whether the cluster has only the ID of its name, and all members have registered.
    fn needs_random_id(&self) -> bool {
        let view = &self.view;
        let is_registered =
            |broker: BrokerId| broker == view.broker_id() || view.settings_of(broker).is_some();
        view.cluster_id() == self.bootstrap.default_id
            && self.bootstrap.record.lineage.is_none()
            && self.placement.brokers_in_use(view.map().factors()).into_iter().all(is_registered)
    }
}
