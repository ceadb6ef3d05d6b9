//! Checks that the broker's history has every instance that a run has completed.

use serde_json::{Value, json};

use super::rest::RestClient;

/// Instances of one search.
const BATCH: usize = 1_000;
/// Instances that are also searched for by the value of a variable alone.
const SAMPLES: usize = 1_000;
/// Searches wait a second for a history that lags, and are repeated this often.
const ATTEMPTS_MAX: usize = 120;

/// The instances of a run.
pub struct Expected<'a> {
    /// The completed instances, in ascending order.
    pub keys: &'a [i64],
    pub definition_key: i64,
    /// A pattern for the JSON values of their `bench_id`.
    pub id_pattern: String,
    /// The number of element instances of each, if it is known.
    pub steps: Option<usize>,
}

async fn search(client: &RestClient, entity: &str, filter: &Value) -> Result<Value, String> {
    let (path, body) =
        (format!("/v2/{entity}/search"), json!({"filter": filter, "page": {"limit": 1}}).to_string());
    for _ in 0..ATTEMPTS_MAX {
        let response = client.ask(&path, body.clone()).await.map_err(|status| status.message().to_owned())?;
        if response["page"]["incompletePartitions"].is_null() {
            return Ok(response);
        }
    }
    Err("it did not catch up with the log in time".to_owned())
}

/// Returns the first difference.
pub async fn verify(client: &RestClient, expected: &Expected<'_>) -> Result<(), String> {
    for keys in expected.keys.chunks(BATCH) {
        let instances = json!({"processInstanceKey": {"$in": keys}, "state": "COMPLETED", "elementInstanceState": "COMPLETED",
                               "variables": [{"name": "bench_id", "value": {"$like": expected.id_pattern}}]});
        let elements = json!({"processInstanceKey": {"$in": keys}, "state": "COMPLETED"});
        let of_steps = expected.steps.map(|steps| ("element-instances", elements, steps * keys.len()));
        for (entity, filter, count) in
            [("process-instances", instances, keys.len())].into_iter().chain(of_steps)
        {
            let page = search(client, entity, &filter).await?["page"].take();
            if page["totalItems"] != count {
                return Err(format!(
                    "it has {} of {count} {entity}, starting at instance {}: {page}",
                    page["totalItems"], keys[0]
                ));
            }
        }
    }
    for key in expected.keys.iter().step_by(expected.keys.len().div_ceil(SAMPLES).max(1)) {
        let variable =
            search(client, "variables", &json!({"processInstanceKey": key, "name": "bench_id"})).await?;
        let id = &variable["items"][0]["value"];
        let by_id = json!({"processDefinitionKey": expected.definition_key, "variables": [{"name": "bench_id", "value": id}]});
        if search(client, "process-instances", &by_id).await?["items"][0]["processInstanceKey"].as_str()
            != Some(&key.to_string())
        {
            return Err(format!("a search for bench_id {id} does not find instance {key}"));
        }
    }
    Ok(())
}
