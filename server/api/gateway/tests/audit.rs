//! The audit log stores the actor, target and outcome of each change.

use std::sync::{Arc, Mutex};

use tidemill_core::time::Clock;
use tidemill_grpc::proto::gateway::CancelProcessInstanceRequest;
use tidemill_identity::audit::{AuditWriter, EntityType, Entry, OperationType, Outcome};
use tidemill_identity::{Identity, IdentitySettings};
use tidemill_record::compose_key;
use tonic::Request;

use crate::guard::{Users, basic, get, send, start_with};

/// Keeps entries in memory.
#[derive(Default)]
struct MemoryLog(Mutex<Vec<Entry>>);

impl AuditWriter for MemoryLog {
    fn append(&self, entry: Entry) {
        self.0.lock().expect("no panic").push(entry);
    }
}

impl MemoryLog {
    fn take(&self) -> Vec<Entry> {
        std::mem::take(&mut *self.0.lock().expect("no panic"))
    }
}

#[tokio::test]
async fn changes_are_audited_for_all_callers_and_transports() {
    let all =
        [("ann", "operator", "<default>"), ("eye", "reader", "<default>"), ("tess", "operator", "acme")];
    let users = Users::new("audit", &all);
    let settings = IdentitySettings::Basic { users: Some(users.0.clone()) };
    let identity = Identity::start(settings, Clock::system()).expect("settings that fit");
    let kept = Arc::new(MemoryLog::default());
    identity.set_audit_writer(kept.clone());
    let world = start_with(identity);
    let login = |name: &str| basic(name, "secret");

    let key = compose_key(1, 1);
    let path = format!("/v2/process-instances/{key}/cancellation");
    assert_eq!(get(&world, "POST", &path, login("ann").as_deref()).await.0, 204);
    let entries = kept.take();
    let [done] = &entries[..] else { panic!("{entries:?}") };
    assert_eq!(
        (done.actor.as_str(), done.entity, done.operation),
        ("ann", EntityType::ProcessInstance, OperationType::Cancel)
    );
    assert_eq!((done.entity_key.as_str(), done.tenant.as_str()), (key.to_string().as_str(), "<default>"));
    // The partition reports the location before the instance is removed.
    assert_eq!(
        (done.location.process_definition_id.as_str(), done.location.process_instance_key),
        ("order-new", 99)
    );
    assert_eq!(done.outcome, Outcome::Success);

    let cancel = |name: &str, key: i64| {
        let mut request =
            Request::new(CancelProcessInstanceRequest { process_instance_key: key, ..Default::default() });
        request
            .metadata_mut()
            .insert("authorization", login(name).expect("a login").parse().expect("a header"));
        request
    };
    let mut client = world.client().await;
    client.cancel_process_instance(cancel("tess", compose_key(2, 1))).await.expect("it is her tenant's");
    client.cancel_process_instance(cancel("tess", key)).await.expect_err("it is of another tenant");
    let entries = kept.take();
    let [done, refused] = &entries[..] else { panic!("{entries:?}") };
    assert_eq!(
        (done.tenant.as_str(), done.location.process_instance_key, done.outcome),
        ("acme", 99, Outcome::Success)
    );
    assert_eq!(
        (refused.tenant.as_str(), refused.outcome),
        ("acme", Outcome::Fail),
        "the caller's own tenant"
    );
    assert_eq!(refused.location.process_definition_id, "", "nothing is told of what belongs to others");

    // Denied changes are stored too, with their target. Queries are not.
    assert_eq!(get(&world, "POST", &path, login("eye").as_deref()).await.0, 403);
    assert_eq!(
        send(&world, "POST", "/v2/process-instances/search", login("eye").as_deref(), "{}").await.0,
        200
    );
    let entries = kept.take();
    let [refused] = &entries[..] else { panic!("{entries:?}") };
    assert_eq!((refused.actor.as_str(), refused.entity_key.as_str()), ("eye", key.to_string().as_str()));
    assert_eq!(refused.outcome, Outcome::Fail);

    let search =
        async |name: &str| send(&world, "POST", "/v2/audit-logs/search", login(name).as_deref(), "{}").await;
    let (status, scope) = search("tess").await;
    assert!(status == 200 && scope.contains(r#""tenants":["acme"]"#), "{scope}");
    let path = "/v2/user-tasks/7/assignee";
    assert_ne!(get(&world, "DELETE", path, login("ann").as_deref()).await.0, 403);
    assert_eq!(kept.take()[0].operation, OperationType::Unassign, "people work on user tasks");
}

#[tokio::test]
async fn a_change_is_audited_if_its_client_does_not_wait_for_the_response() {
    let users = Users::new("audit-cancelled", &[("ann", "operator", "<default>")]);
    let settings = IdentitySettings::Basic { users: Some(users.0.clone()) };
    let identity = Identity::start(settings, Clock::system()).expect("valid settings");
    let log = Arc::new(MemoryLog::default());
    identity.set_audit_writer(log.clone());
    let world = start_with(identity);
    let login = basic("ann", "secret").expect("a login");
    let request = || {
        let process_instance_key = compose_key(1, 1);
        let mut request =
            Request::new(CancelProcessInstanceRequest { process_instance_key, ..Default::default() });
        request.metadata_mut().insert("authorization", login.parse().expect("a header"));
        request
    };
    // The first request verifies the password, so that the second one does not expire before it is admitted.
    let mut client = world.client().await;
    client.cancel_process_instance(request()).await.expect("it is allowed");
    assert_eq!(log.take().len(), 1);

    world.shards[0].state().silent = true;
    let mut expiring = request();
    expiring.set_timeout(std::time::Duration::from_secs(1));
    client.cancel_process_instance(expiring).await.expect_err("the partition does not respond");
    crate::common::eventually("the entry", || !log.0.lock().expect("no panic").is_empty()).await;
    let entries = log.take();
    let [entry] = &entries[..] else { panic!("{entries:?}") };
    assert_eq!((entry.actor.as_str(), entry.operation), ("ann", OperationType::Cancel));
    assert!(entry.reason.contains("may have taken effect"), "{entry:?}");
}
