//! Checks that the broker's history has every instance that a run has completed.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::options::Workload;
use super::rest::RestClient;

/// Instances per search, and instances that are also searched for by the value of a variable alone.
const BATCH: usize = 1_000;
/// The same for orders, which are much larger.
const ORDER_BATCH: usize = 50;
const CATCH_UP_MAX: Duration = Duration::from_secs(600);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The number of items that the history has for an order, and for its shipment.
const ORDER_ITEMS: [(&str, usize, usize); 5] = [
    ("element-instances", 14, 4),
    ("jobs", 8, 2),
    ("variables", 25, 17),
    ("decision-instances", 1, 0),
    ("correlated-message-subscriptions", 1, 0),
];
/// Searches wait a second for a history that lags, and are repeated this often.
const ATTEMPTS_MAX: usize = 120;
/// A search can time out on a busy machine.
const RETRIES_MAX: usize = 5;

/// The instances of a run.
pub struct Expected<'a> {
    /// The completed instances, in ascending order.
    pub keys: &'a [i64],
    pub definition_key: i64,
    /// A pattern for the JSON values of their `bench_id`.
    pub id_pattern: String,
    /// `None` for a process of the user.
    pub workload: Option<Workload>,
}

/// By partition, the position up to which a broker's history is durable, and the end of the log.
async fn positions(broker: &RestClient) -> Result<BTreeMap<i64, (i64, i64)>, String> {
    let response = broker.get("/sinks").await.map_err(|status| status.message().to_owned())?;
    let sinks = response["sinks"].as_array().into_iter().flatten().filter(|sink| sink["sink"] == "history");
    let read = |sink: &Value| {
        let next = sink["nextPosition"].as_i64()?;
        Some((sink["partition"].as_i64()?, (next, next.saturating_add(sink["lagRecords"].as_i64()?))))
    };
    sinks.map(|sink| read(sink).ok_or_else(|| format!("invalid status: {sink}"))).collect()
}

/// Waits until the history of each broker has stored all records that are in its log now.
pub async fn catch_up(brokers: &[RestClient]) -> Result<(), String> {
    let (start, mut targets) = (Instant::now(), Vec::new());
    for broker in brokers {
        targets.push(positions(broker).await?);
    }
    // A search makes the leaders write their history without the usual delay.
    search(&brokers[0], "process-instances", &json!({}), 1).await?;
    for (broker, target) in brokers.iter().zip(targets) {
        let lags = |(partition, (next, _))| target.get(&partition).is_some_and(|(_, end)| *end > next);
        while positions(broker).await?.into_iter().any(lags) {
            if start.elapsed() > CATCH_UP_MAX {
                return Err("a replica did not catch up with the log in time".to_owned());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
    Ok(())
}

async fn search(client: &RestClient, entity: &str, filter: &Value, limit: usize) -> Result<Value, String> {
    let (path, body) =
        (format!("/v2/{entity}/search"), json!({"filter": filter, "page": {"limit": limit}}).to_string());
    let mut failures = 0;
    for _ in 0..ATTEMPTS_MAX {
        match client.ask(&path, body.clone()).await {
            Ok(response) if response["page"]["incompletePartitions"].is_null() => return Ok(response),
            Ok(_) => {}
            Err(status) if failures == RETRIES_MAX => return Err(status.message().to_owned()),
            Err(_) => failures += 1,
        }
    }
    Err("it did not catch up with the log in time".to_owned())
}

async fn expect_count(client: &RestClient, entity: &str, filter: &Value, count: usize) -> Result<(), String> {
    let page = search(client, entity, filter, 1).await?["page"].take();
    if page["totalItems"] == count {
        return Ok(());
    }
    let (found, first) = (&page["totalItems"], &filter["processInstanceKey"]["$in"][0]);
    Err(format!("it has {found} of {count} {entity}, starting at instance {first}: {page}"))
}

async fn verify_orders(client: &RestClient, keys: &[i64]) -> Result<(), String> {
    let filter = json!({"parentProcessInstanceKey": {"$in": keys}, "state": "COMPLETED"});
    let found = search(client, "process-instances", &filter, keys.len() + 1).await?;
    let shipments: Vec<&Value> =
        found["items"].as_array().into_iter().flatten().map(|item| &item["processInstanceKey"]).collect();
    if shipments.len() != keys.len() {
        return Err(format!(
            "it has {} of {} shipments, starting at order {}",
            shipments.len(),
            keys.len(),
            keys[0]
        ));
    }
    let both: Vec<Value> = keys.iter().map(|key| json!(key)).chain(shipments.into_iter().cloned()).collect();
    let filter = json!({"processInstanceKey": {"$in": both}});
    for (entity, per_order, per_shipment) in ORDER_ITEMS {
        expect_count(client, entity, &filter, (per_order + per_shipment) * keys.len()).await?;
    }
    Ok(())
}

async fn verify_batch(client: &RestClient, expected: &Expected<'_>, keys: &[i64]) -> Result<(), String> {
    let instances = json!({"processInstanceKey": {"$in": keys}, "state": "COMPLETED", "elementInstanceState": "COMPLETED",
                           "variables": [{"name": "bench_id", "value": {"$like": expected.id_pattern}}]});
    expect_count(client, "process-instances", &instances, keys.len()).await?;
    match expected.workload {
        Some(Workload::Order) => verify_orders(client, keys).await,
        Some(Workload::OneTask) => {
            // A start event, a task and an end event.
            let elements = json!({"processInstanceKey": {"$in": keys}, "state": "COMPLETED"});
            expect_count(client, "element-instances", &elements, 3 * keys.len()).await
        }
        None => Ok(()),
    }
}

/// Returns the first difference.
pub async fn verify(client: &RestClient, expected: &Expected<'_>) -> Result<(), String> {
    let batch = if expected.workload == Some(Workload::Order) { ORDER_BATCH } else { BATCH };
    let mut pending: Vec<&[i64]> = expected.keys.chunks(batch).rev().collect();
    while let Some(keys) = pending.pop() {
        match verify_batch(client, expected, keys).await {
            // The broker stops counting after a limited amount of work. Splitting also isolates a faulty instance.
            Err(_) if keys.len() > 1 => pending.extend(keys.chunks(keys.len().div_ceil(2)).rev()),
            outcome => outcome?,
        }
    }
    for key in expected.keys.iter().step_by(expected.keys.len().div_ceil(batch).max(1)) {
        let variable =
            search(client, "variables", &json!({"processInstanceKey": key, "name": "bench_id"}), 1).await?;
        let id = &variable["items"][0]["value"];
        let by_id = json!({"processDefinitionKey": expected.definition_key, "variables": [{"name": "bench_id", "value": id}]});
        if search(client, "process-instances", &by_id, 1).await?["items"][0]["processInstanceKey"].as_str()
            != Some(&key.to_string())
        {
            return Err(format!("a search for bench_id {id} does not find instance {key}"));
        }
    }
    Ok(())
}
