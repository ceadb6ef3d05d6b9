//! How the users files of several brokers combine with changes through the API.

use std::sync::Arc;

use tidemill_core::time::{Clock, Timestamp};
use tidemill_identity::access::{Entry, List, UserChange};
use tidemill_identity::replication::Replication;
use tidemill_identity::{AccessError, AccessFile, HashedPassword, Identity, IdentitySettings};

use crate::common::{TempDir, basic, login, until};
use crate::memory_store::MemoryStore;

const FIRST: &str = "users.ann.roles = ['reader']\nusers.bob.roles = ['worker']\n";

struct Cluster {
    dir: TempDir,
    store: Arc<MemoryStore>,
    clock: Clock,
    advance_clock: Box<dyn Fn()>,
}

struct Broker {
    identity: Arc<Identity>,
    task: tokio::task::JoinHandle<()>,
}

impl Cluster {
    fn new(name: &str) -> Self {
        let (clock, time) = Clock::simulated(Timestamp(0));
        let advance_clock = Box::new(move || time.advance_ns(6_000_000_000));
        Self { dir: TempDir::new(name), store: Arc::default(), clock, advance_clock }
    }

    /// Starts or restarts a broker with this users file, and waits until the file is merged.
    async fn start(&self, name: &str, file: &str) -> Broker {
        let settings = IdentitySettings::Basic { users: Some(self.dir.write(name, file)) };
        let local_copy = self.dir.path(&format!("{name}.json"));
        let replication = Some(Replication { store: self.store.clone(), local_copy });
        let identity =
            Arc::new(Identity::start_with(settings, replication, self.clock.clone()).expect("valid"));
        let replicated = identity.clone();
        let task = tokio::spawn(async move { replicated.replicate(std::future::pending()).await });
        (self.advance_clock)();
        let broker = Broker { identity, task };
        broker.users().await;
        broker
    }

    /// Starts a broker, returns its users, and stops it.
    async fn run(&self, name: &str, file: &str) -> String {
        self.start(name, file).await.users().await
    }
}

impl Broker {
    /// The users and their roles after a complete poll.
    async fn users(&self) -> String {
        self.identity.refresh().await;
        self.identity.refresh().await;
        let users = self.identity.directory().summaries().into_iter();
        users.map(|user| format!("{}:{}", user.name, user.roles.join(","))).collect::<Vec<_>>().join(" ")
    }

    async fn change<T: 'static>(&self, edit: fn(&mut AccessFile) -> Result<T, AccessError>) {
        self.identity.change(false, move |file| edit(file).map(drop)).await.expect("the change is valid");
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        self.task.abort();
    }
}

#[tokio::test]
async fn an_edit_changes_only_what_was_edited_and_applies_once() {
    let cluster = Cluster::new("edit-once");
    let api = cluster.start("api", "").await;
    for name in ["early", "late"] {
        cluster.run(name, FIRST).await;
    }
    api.change(|file| file.assign(Entry::User("ann"), List::Roles, "worker")).await;
    let second = "users.ann.roles = ['admin']\nusers.eve.roles = []";
    assert_eq!(cluster.run("early", second).await, "ann:admin,worker eve:");

    api.change(|file| file.unassign(Entry::User("ann"), List::Roles, "admin")).await;
    api.change(|file| file.remove("eve").and(file.create(Entry::User("bob")))).await;
    assert_eq!(cluster.run("late", second).await, "ann:worker bob:");
    assert_eq!(cluster.run("early", second).await, "ann:worker bob:", "a restart is not an edit");
}

#[tokio::test]
async fn the_first_file_of_a_broker_only_adds_new_entries() {
    let cluster = Cluster::new("first-file");
    cluster.run("old", FIRST).await;
    assert_eq!(cluster.run("old", "users.ann.roles = []").await, "ann:");
    assert_eq!(
        cluster.run("outdated", &format!("{FIRST}users.new.roles = ['admin']")).await,
        "ann: new:admin"
    );
    assert_eq!(cluster.run("empty", "").await, "ann: new:admin");
}

#[tokio::test]
async fn only_a_new_password_restores_a_deleted_user() {
    let cluster = Cluster::new("deleted");
    cluster.start("a", FIRST).await.change(|file| file.remove("ann")).await;
    assert_eq!(cluster.run("a", "users.ann.roles = ['admin']").await, "");
    let mut file = AccessFile::open(&cluster.dir.path("a")).unwrap();
    file.set_password("ann", &HashedPassword::new("a secret")).unwrap();
    file.save().unwrap();
    let text = std::fs::read_to_string(cluster.dir.path("a")).unwrap();
    assert_eq!(cluster.run("a", &text).await, "ann:admin");
}

#[tokio::test]
async fn a_role_that_is_removed_from_the_file_is_unassigned() {
    let cluster = Cluster::new("removed-role");
    let broker = cluster.start("a", &format!("{FIRST}[roles.clerk]")).await;
    broker.change(|file| file.assign(Entry::User("ann"), List::Roles, "clerk")).await;
    drop(broker);
    assert_eq!(cluster.run("a", FIRST).await, "ann:reader bob:worker");
}

#[tokio::test]
async fn a_file_that_is_empty_for_a_moment_deletes_nothing() {
    let cluster = Cluster::new("rewritten");
    let (edited, other) = (cluster.start("a", FIRST).await, cluster.start("b", "").await);
    other.change(|file| file.assign(Entry::User("ann"), List::Roles, "admin")).await;
    cluster.dir.write("a", "");
    until("the file is read", || async { edited.users().await.is_empty() }).await;
    edited.users().await;
    cluster.dir.write("a", "users.ann.roles = ['reader']");
    until("the file is read", || async { !edited.users().await.is_empty() }).await;
    (cluster.advance_clock)();
    until("the edit is committed", || async { other.users().await == "ann:admin,reader" }).await;
}

#[tokio::test]
async fn a_store_that_has_lost_changes_is_followed() {
    let cluster = Cluster::new("lost");
    let broker = cluster.start("a", FIRST).await;
    let backup = cluster.store.state().clone();
    broker.change(|file| file.create(Entry::User("lost"))).await;
    drop(broker);
    *cluster.store.state() = backup;
    // The same revision now has other contents.
    cluster.start("b", "").await.change(|file| file.remove("bob")).await;
    assert_eq!(cluster.run("a", FIRST).await, "ann:reader");
    *cluster.store.state() = Default::default();
    assert_eq!(cluster.run("a", FIRST).await, "ann:reader bob:worker");
}

#[tokio::test]
async fn a_corrupt_local_copy_is_rebuilt() {
    let cluster = Cluster::new("corrupt");
    cluster.start("a", FIRST).await.change(|file| file.remove("bob")).await;
    let copy = std::fs::read_to_string(cluster.dir.path("a.json")).unwrap();
    cluster.dir.write("a.json", &copy.replace("reader", "admin"));
    assert_eq!(cluster.run("a", FIRST).await, "ann:reader");
    cluster.store.state().is_down = true;
    assert_eq!(cluster.run("a", FIRST).await, "ann:reader");
}

#[tokio::test]
async fn a_standalone_broker_keeps_a_complete_file_up_to_date() {
    let cluster = Cluster::new("standalone");
    let broker = cluster.start("a", &format!("# A comment\n{FIRST}")).await;
    broker.identity.change(true, |file| file.create(Entry::User("eve"))).await.unwrap();
    let text = std::fs::read_to_string(cluster.dir.path("a")).unwrap();
    assert!(text.contains("# A comment") && text.contains("eve"), "{text}");
    // A directory under the name of the temporary file makes the write fail, even for root.
    std::fs::create_dir(cluster.dir.path(&format!("a.{}.new", std::process::id()))).unwrap();
    broker.identity.change(true, |file| file.remove("bob")).await.unwrap();
    assert_eq!(std::fs::read_to_string(cluster.dir.path("a")).unwrap(), text);
    assert_eq!(cluster.run("b", "").await, "ann:reader eve:");
}

#[tokio::test]
async fn a_large_file_is_imported_in_several_writes() {
    let cluster = Cluster::new("large");
    let mut file = "[roles.clerk]\n".to_owned() + &"[[claims]]\nclaim = 'a'\nvalue = 'b'\n".repeat(2);
    file.extend(
        (0..600).map(|number| format!("[users.u{number}]\nroles = ['clerk']\nname = '{number:1000}'\n")),
    );
    let (first, second) = (cluster.start("a", &file).await, cluster.start("b", "").await);
    until("all users are copied", || async { second.users().await == first.users().await }).await;
    assert_eq!((cluster.store.state().write_count, second.identity.directory().file().claims.len()), (2, 2));
}

#[tokio::test]
async fn a_password_reset_invalidates_proofs() {
    let cluster = Cluster::new("proof");
    let (a, b) = (cluster.start("a", FIRST).await, cluster.start("b", "").await);
    let reset = |file: &mut AccessFile| {
        file.change("ann", &UserChange { password: Some("a secret".to_owned()), ..UserChange::default() })
    };
    a.change(reset).await;
    let proof = b.identity.prove_password("ann", "a secret", [127, 0, 0, 1].into()).await.unwrap();
    let header = a.identity.authorization_for(&proof);
    assert!(login(&a.identity, &header).await.is_ok());
    assert!(login(&b.identity, &header).await.is_err(), "the header is valid in one process");

    a.change(reset).await;
    assert!(login(&a.identity, &header).await.is_err());
    let late = HashedPassword::new("too late");
    assert!(b.identity.change(false, move |file| file.replace_password(&proof, &late)).await.is_err());
    assert!(login(&b.identity, &basic("ann", "a secret")).await.is_ok());
}
