//! Tests of the resolution of settings, with brokers that share one metadata store.

use tidemill_core::random::Random;
use tidemill_net::gossip::RoleKind;
use tidemill_record::masks::Shown;
use tidemill_record::value::{MetadataValue, Value};

use super::*;
use crate::{CatalogContents, Condition, Distribution, PartitionMap};

type Flags<'a> = &'a [(&'a str, &'a str)];

fn values(pairs: Flags<'_>) -> SettingValues {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

fn applied(old: &Metadata, command: &[u8]) -> Metadata {
    let (put, revision) = (MetadataValue::take(command).unwrap(), old.revision() as i64 + 1);
    let kept = old.values().filter(|it| it.name != put.name);
    Metadata::new(
        revision,
        kept.chain((!put.content.is_empty()).then_some(MetadataValue { revision, ..put })),
    )
}

struct Cluster {
    metadata: Metadata,
    views: Vec<Option<ClusterView>>,
    records: Vec<Option<SettingsRecord>>,
}

impl Cluster {
    fn new(flags: &[Flags<'_>]) -> Self {
        let (views, records) = (flags.iter().map(|_| None).collect(), vec![None; flags.len()]);
        let mut cluster = Self { metadata: Metadata::default(), views, records };
        flags.iter().enumerate().for_each(|(broker, flags)| cluster.start(broker, flags, "Z"));
        cluster.settle();
        cluster
    }

    /// Registers what a broker registers with these flags on a machine in this zone.
    fn start(&mut self, broker: usize, flags: Flags<'_>, zone: &str) {
        let (count, record) = (self.views.len() as u32, self.records[broker].clone());
        let map = PartitionMap::new(Distribution::new(count, 1, 1).unwrap(), BrokerId(broker as u32), 1);
        let (view, mut own) = (ClusterView::new(String::new(), map), ClusterSettings::default().texts());
        own.remove("default-tenant-fallback");
        own.extend(
            record.iter().filter_map(|it| Some(("auth".to_owned(), it.inherited.get("auth")?.clone()))),
        );
        let stored = Setting::ALL.iter().filter(|it| it.is_stored()).map(Setting::name);
        let inherits = Vec::from_iter(stored.filter(|name| flags.iter().all(|it| it.0 != name))).join(",");
        own.extend(
            values(&[("time-zone", zone), (INHERITS_KEY, &inherits)]).into_iter().chain(values(flags)),
        );
        view.settings().set_own(own);
        let knowledge = if record.is_some() { Knowledge::Copy } else { Knowledge::Nothing };
        view.settings().restore(&record.unwrap_or_default(), count > 1, knowledge);
        self.views[broker] = Some(view);
    }

    /// Runs the reconcilers until none has anything to write.
    fn settle(&mut self) {
        for _ in 0..20 {
            let revision = self.metadata.revision();
            for (view, record) in self.views.iter().flatten().zip(&mut self.records) {
                view.catalog().confirm();
                let contents = CatalogContents { metadata: self.metadata.clone(), ..Default::default() };
                view.catalog().learn_contents(contents, false);
                view.count_votes();
                view.settings().set_knowledge(Knowledge::Enough);
                *record = view.settings().record();
                let votes = || view.store_votes(&self.metadata, self.views.len() > 1, &LogEnds::default());
                if let Some(command) = view.register_settings(&self.metadata).or_else(votes) {
                    self.metadata = applied(&self.metadata, &command);
                }
            }
            if revision == self.metadata.revision() {
                return;
            }
        }
        panic!("the brokers keep replacing each other's values");
    }

    fn restart(&mut self, broker: usize, flags: Flags<'_>) {
        self.start(broker, flags, "Z");
        self.settle();
    }

    fn settings(&self, broker: usize) -> &SharedSettings {
        self.views[broker].as_ref().unwrap().settings()
    }

    /// The value on which all brokers agree, and whether they report a difference.
    fn get(&self, name: &str) -> (String, bool) {
        let of = |broker| {
            let current = self.settings(broker).current();
            (current.texts()[name].clone(), current.differences.contains(name))
        };
        assert!((0..self.views.len()).all(|broker| of(broker) == of(0)), "{name} differs");
        of(0)
    }
}

#[test]
fn the_safest_vote_applies() {
    for (name, votes, expected) in [
        ("history-mask", ["", "card", "iban,pin"], "card,iban,pin"),
        ("history-days", ["9", "100", "30"], "100"),
        ("history", ["off", "sampled", "counts"], "sampled"),
        ("auth", ["none", "basic", "none"], "basic"),
        ("default-tenant-fallback", ["true", "false", "true"], "false"),
    ] {
        let [first, second, third] = votes.map(|value| [(name, value)]);
        assert_eq!(Cluster::new(&[&first, &second, &third]).get(name), (expected.to_owned(), true));
    }
    assert_eq!(
        Cluster::new(&[&[("history-days", "1")], &[], &[]]).get("history-days"),
        ("36500".into(), true)
    );
}

/// The model: a value falls only when every broker has a lower flag, or to the default when a flag below it is removed.
#[test]
fn random_restarts_and_lost_disks_weaken_nothing_by_omission() {
    for seed in 0..200 {
        let mut random = Random::new(seed);
        let count = 1 + 2 * random.below(2) as usize;
        let mut cluster = Cluster::new(&vec![&[][..]; count]);
        let (mut flags, mut expected) = (vec![None; count], 36_500);
        for _ in 0..12 {
            let broker = random.below(count as u64) as usize;
            let is_wiped = count > 1 && random.below(4) == 0;
            let given = [None, None, Some(7), Some(90), Some(36_500)][random.below(5) as usize];
            let is_removed = given.is_none() && flags[broker].is_some() && !is_wiped && expected < 36_500;
            flags[broker] = given.or(is_removed.then_some(36_500));
            expected = flags.iter().map(|it| it.unwrap_or(expected)).max().unwrap();
            cluster.records[broker].take_if(|_| is_wiped);
            let text = given.map(|it| it.to_string());
            cluster.restart(broker, &Vec::from_iter(text.as_deref().map(|it| ("history-days", it))));
            assert_eq!(cluster.get("history-days").0, expected.to_string(), "seed {seed}");
        }
    }
}

#[test]
fn the_zone_stays_until_all_brokers_have_another() {
    let (tokyo, berlin) = ([("time-zone", "Asia/Tokyo")], [("time-zone", "Europe/Berlin")]);
    let mut cluster = Cluster::new(&[&[], &tokyo, &[]]);
    cluster.records[1] = None;
    cluster.start(1, &[], "+03:00");
    cluster.settle();
    assert_eq!(cluster.get("time-zone"), ("Asia/Tokyo".into(), false));
    for (broker, expected) in
        [("Asia/Tokyo", true), ("Asia/Tokyo", true), ("Europe/Berlin", false)].into_iter().enumerate()
    {
        cluster.restart(broker, &berlin);
        assert_eq!(cluster.get("time-zone"), (expected.0.into(), expected.1));
    }
}

#[test]
fn a_broker_serves_only_with_the_protection_of_its_cluster() {
    let mut cluster = Cluster::new(&[&[], &[], &[("auth", "none")]]);
    let access = |cluster: &Cluster| [0, 1, 2].map(|it| cluster.settings(it).access());
    assert_eq!(access(&cluster), [Access::Local, Access::Local, Access::Allowed]);
    cluster.restart(0, &[("auth", "basic")]);
    assert_eq!(access(&cluster), [Access::Allowed, Access::Outdated, Access::Allowed]);
    cluster.restart(2, &[]);
    assert_eq!(cluster.get("auth"), ("basic".into(), true), "broker 1 still runs without it");
    (0..3).for_each(|broker| cluster.restart(broker, &[]));
    assert_eq!((access(&cluster), cluster.get("auth")), ([Access::Allowed; 3], ("basic".into(), false)));
    cluster.records[1] = None;
    cluster.start(1, &[], "Z");
    assert_eq!(cluster.settings(1).access(), Access::Unknown);
    cluster.settle();
    assert_eq!(cluster.settings(1).access(), Access::Outdated);
}

#[test]
fn a_broker_without_partition_1_does_not_shorten_the_retention() {
    let mut cluster =
        Cluster { metadata: Metadata::default(), views: vec![None, None], records: vec![None; 2] };
    cluster.start(0, &[("history-days", "1")], "Z");
    assert!(cluster.settings(0).current().is_pending && cluster.settings(0).record().is_none());
    cluster.settings(0).set_knowledge(Knowledge::Enough);
    assert_eq!(cluster.settings(0).current().history_days, 36_500);
}

#[test]
fn an_override_ends_a_difference_but_removes_no_mask() {
    let name = "backup-retention-seconds";
    let mut cluster = Cluster::new(&[&[(name, "5"), ("history-mask", "card")], &[(name, "7")]]);
    let state = |it: &SharedSettings| {
        (it.current().backup_retention_seconds, it.is_retention_agreed(), it.problem().is_some())
    };
    assert_eq!([0, 1].map(|it| state(cluster.settings(it))), [(5, false, true), (7, false, true)]);
    for (name, value) in [(name, "9"), ("history-mask", "iban")] {
        let command = cluster.metadata.put_command(&Setting::named(name).unwrap().entry(), value);
        cluster.metadata = applied(&cluster.metadata, &command);
    }
    cluster.settle();
    assert_eq!([0, 1].map(|it| state(cluster.settings(it))), [(9, true, false); 2]);
    assert_eq!(cluster.get("history-mask"), ("card,iban".into(), false));
}

#[test]
fn a_mask_that_is_removed_before_the_reconciler_runs_still_hides_older_records() {
    let map = PartitionMap::new(Distribution::new(1, 1, 1).unwrap(), BrokerId(0), 1);
    let view = Arc::new(ClusterView::new(String::new(), map));
    view.set_role(PartitionId::FIRST, RoleKind::Leader, Condition::Healthy);
    view.leaders().note(PartitionId::FIRST, BrokerId(0), 1);
    view.catalog().confirm();
    let committer = Arc::clone(&view);
    let commit = move |command: Vec<u8>| {
        let metadata = applied(&committer.catalog().metadata(), &command);
        committer.catalog().learn_contents(CatalogContents { metadata, ..Default::default() }, false);
    };
    let writer = MetadataWriter::new(Arc::clone(&view), commit, tidemill_core::time::Clock::system());
    for value in [Some("card"), Some("iban"), None] {
        view.put_override(&writer, Setting::named("history-mask").unwrap(), value).unwrap();
    }
    view.count_votes();
    let settings = view.settings().current();
    assert!(settings.masks.is_empty());
    let shown = ["card", "iban", "total"].map(|name| settings.masks_at(PartitionId::FIRST, 1).of(name));
    assert_eq!(shown, [Shown::Masked, Shown::Masked, Shown::Whole]);
}
