//! Searches during a run, as the users of a console would send them.

use std::rc::Rc;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::rest::RestClient;
use super::run::Shared;
use super::verification::is_complete;

const INTERVAL: Duration = Duration::from_millis(100);
/// While this many searches are open, further ones count as failed.
const OPEN_MAX: usize = 100;

/// Sends searches until the end of the runtime.
pub async fn run(shared: Rc<Shared>, client: RestClient) {
    let (mut interval, open) = (tokio::time::interval(INTERVAL), Rc::new(()));
    for number in 0..u64::MAX {
        let due = interval.tick().await.into_std();
        if Rc::strong_count(&open) > OPEN_MAX {
            shared.failed("search", &tonic::Status::deadline_exceeded("too many searches are waiting"));
        } else if let Some(job_key) = shared.last_completed_job() {
            let (shared, client, open) = (shared.clone(), client.clone(), open.clone());
            tokio::task::spawn_local(async move {
                search(&shared, &client, (number, job_key), due).await;
                drop(open);
            });
        }
    }
}

/// Alternates between the newest running instances and a job whose completion was acknowledged before the search.
async fn search(shared: &Shared, client: &RestClient, (number, job_key): (u64, i64), due: Instant) {
    let is_list = number.is_multiple_of(2);
    let (path, query) = if is_list {
        let sort = json!([{"field": "startDate", "order": "DESC"}]);
        (
            "/v2/process-instances/search",
            json!({"filter": {"state": "ACTIVE"}, "sort": sort, "page": {"limit": 20}}),
        )
    } else {
        ("/v2/jobs/search", json!({"filter": {"jobKey": job_key.to_string()}}))
    };
    let is_current =
        |found: &Value| is_complete(&found["page"]) && (is_list || found["items"][0]["state"] == "COMPLETED");
    match client.ask(path, query.to_string()).await {
        Ok(found) if is_current(&found) => {}
        Ok(_) => {
            shared.failed("search", &tonic::Status::aborted("the history did not have all earlier writes"))
        }
        Err(status) => shared.failed("search", &status),
    }
    shared.searched(due);
}
