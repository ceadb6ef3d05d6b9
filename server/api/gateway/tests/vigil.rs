//! Job streams, long polls and awaited results end when their caller is no longer authorized.

use serde_json::json;
use tidemill_core::time::Clock;
use tidemill_grpc::proto::gateway::*;
use tidemill_identity::access::UserChange;
use tidemill_identity::{AccessFile, IdentitySettings};
use tidemill_record::compose_key;
use tonic::{Code, Request};

use crate::common::{World, eventually};
use crate::guard::issuer::{Issuer, Signer};
use crate::guard::{Users, basic, send, start};

fn with_login<T>(message: T, login: &str) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert("authorization", login.parse().unwrap());
    request
}

/// The jobs of a stream and its final status.
async fn stream(world: &World, login: &str) -> (usize, Code) {
    let request = StreamActivatedJobsRequest { r#type: "ship".into(), timeout: 1000, ..Default::default() };
    let mut client = world.client().await;
    let mut jobs = client.stream_activated_jobs(with_login(request, login)).await.unwrap().into_inner();
    let mut count = 0;
    loop {
        match jobs.message().await {
            Ok(Some(_)) => count += 1,
            Ok(None) => return (count, Code::Ok),
            Err(status) => return (count, status.code()),
        }
    }
}

async fn poll(world: &World, login: &str) -> Code {
    let request = ActivateJobsRequest {
        r#type: "pack".into(),
        timeout: 1000,
        max_jobs_to_activate: 1,
        request_timeout: 600_000,
        ..Default::default()
    };
    let mut client = world.client().await;
    let mut jobs = client.activate_jobs(with_login(request, login)).await.unwrap().into_inner();
    jobs.message().await.map_or_else(|status| status.code(), |_| Code::Ok)
}

async fn await_result(world: &World, login: &str) -> Code {
    let request = CreateProcessInstanceRequest { bpmn_process_id: "never".into(), ..Default::default() };
    let request = CreateProcessInstanceWithResultRequest {
        request: Some(request),
        request_timeout: 600_000,
        ..Default::default()
    };
    let answer = world.client().await.create_process_instance_with_result(with_login(request, login)).await;
    answer.map_or_else(|status| status.code(), |_| Code::Ok)
}

/// Starts each long-lived request, applies `change`, and waits for all to end.
async fn all_end(world: &World, login: &str, change: impl AsyncFnOnce()) -> (Vec<Code>, u16) {
    let body = json!({"type": "ship", "timeout": 1000, "maxJobsToActivate": 1, "requestTimeout": 600_000});
    let body = body.to_string();
    let changed = async {
        eventually("the stream is open", || world.shards[0].state().streams.len() == 1).await;
        eventually("a result is awaited", || {
            world.shards[0].state().count("COMMAND PROCESS_INSTANCE_CREATION") == 1
        })
        .await;
        let stream_id = *world.shards[0].state().streams.keys().next().unwrap();
        world.shards[0].state().push(stream_id, compose_key(1, 7));
        change().await;
    };
    let (streamed, polled, awaited, over_http, ()) = tokio::join!(
        stream(world, login),
        poll(world, login),
        await_result(world, login),
        send(world, "POST", "/v2/jobs/activation", Some(login), &body),
        changed,
    );
    assert_eq!(streamed.0, 1, "it brought jobs until then");
    eventually("the stream is closed", || world.shards[0].state().streams.is_empty()).await;
    (vec![streamed.1, polled, awaited], over_http.0)
}

#[tokio::test]
async fn long_lived_requests_end_when_the_user_is_removed() {
    let users = Users::new("removed", &[("ann", "worker", "<default>"), ("bob", "worker", "<default>")]);
    let world = start(IdentitySettings::Basic { users: Some(users.0.clone()) });
    let login = basic("ann", "secret").unwrap();
    let ended = all_end(&world, &login, async || {
        let mut file = AccessFile::open(&users.0).unwrap();
        file.remove("ann").unwrap();
        file.save().unwrap();
    });
    assert_eq!(ended.await, (vec![Code::Unauthenticated; 3], 401));
}

#[tokio::test]
async fn long_lived_requests_end_when_the_permission_is_revoked() {
    let users = Users::new("demoted", &[("ann", "worker", "<default>")]);
    let world = start(IdentitySettings::Basic { users: Some(users.0.clone()) });
    let login = basic("ann", "secret").unwrap();
    let ended = all_end(&world, &login, async || {
        let change = UserChange { roles: Some(vec!["reader".into()]), ..UserChange::default() };
        let mut file = AccessFile::open(&users.0).unwrap();
        file.change("ann", &change).unwrap();
        file.save().unwrap();
    });
    assert_eq!(ended.await, (vec![Code::PermissionDenied; 3], 403));
}

#[tokio::test]
async fn long_lived_requests_end_when_the_token_expires() {
    let signer = Signer::new("one");
    let issuer = Issuer::start(vec![signer.public()]);
    let users = Users::new("expired", &[("ann", "worker", "<default>")]);
    let provider = issuer.settings();
    let world = start(IdentitySettings::Oidc { provider, users: Some(users.0.clone()) });
    let mut claims = issuer.claims();
    // With a minute of allowed clock skew, the token is valid for three more seconds.
    claims["exp"] = json!(Clock::system().wall().ms() / 1000 - 57);
    let login = signer.token(&claims);
    let ended = all_end(&world, &login, async || {});
    assert_eq!(ended.await, (vec![Code::Unauthenticated; 3], 401));
}
