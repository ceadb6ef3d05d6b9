//! Checks that the broker's history has every instance that a run has completed.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use http::{Method, StatusCode};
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
/// The maximal number of attempts of a search. Each waits a second for a history that lags.
const ATTEMPTS_MAX: usize = 120;
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
const PAGE_ITEMS: usize = 1_000;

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
pub(crate) async fn catch_up(brokers: &[RestClient]) -> Result<(), String> {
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

/// Whether a search has covered all partitions up to the end of their logs.
pub fn is_complete(page: &Value) -> bool {
    page["incompletePartitions"].is_null() && page["missingPartitions"].is_null()
}

/// Requests one page. It is requested again only if the broker reports that it is unavailable or that the page is incomplete.
async fn search_page(
    client: &RestClient,
    entity: &str,
    filter: &Value,
    page: Value,
) -> Result<Value, String> {
    let (path, body) = (format!("/v2/{entity}/search"), json!({"filter": filter, "page": page}).to_string());
    let mut reason = String::new();
    for _ in 0..ATTEMPTS_MAX {
        let response = client.exchange(Method::POST, &path, body.clone()).await;
        match response.map_err(|status| status.message().to_owned())? {
            (StatusCode::OK, found) if is_complete(&found["page"]) => return Ok(found),
            (StatusCode::OK, found) => {
                reason = format!("it did not catch up with the log in time: {}", found["page"])
            }
            (status, problem) => {
                reason = format!("a search for {entity} failed with {status}: {}", problem["detail"]);
                if status != StatusCode::SERVICE_UNAVAILABLE {
                    break;
                }
            }
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
    Err(reason)
}

async fn search(client: &RestClient, entity: &str, filter: &Value, limit: usize) -> Result<Value, String> {
    search_page(client, entity, filter, json!({"limit": limit})).await
}

/// Counts the items of all pages, until there are more than `count_max`.
async fn count_items(
    client: &RestClient,
    entity: &str,
    filter: &Value,
    count_max: usize,
) -> Result<usize, String> {
    let (mut count, mut page) = (0, json!({"limit": PAGE_ITEMS}));
    loop {
        let mut found = search_page(client, entity, filter, page.clone()).await?;
        let length = found["items"].as_array().map_or(0, Vec::len);
        count += length;
        page["after"] = found["page"]["endCursor"].take();
        if length == 0 || count > count_max || page["after"].is_null() {
            return Ok(count);
        }
    }
}

async fn expect_count(client: &RestClient, entity: &str, filter: &Value, count: usize) -> Result<(), String> {
    let page = search(client, entity, filter, 1).await?["page"].take();
    let mut found =
        page["totalItems"].as_u64().ok_or_else(|| format!("a page has no total: {page}"))? as usize;
    // The broker stops counting after a limited amount of work, and then reports a lower bound.
    if page["hasMoreTotalItems"] == true && found <= count {
        found = count_items(client, entity, filter, count).await?;
    }
    if found == count {
        return Ok(());
    }
    let first = &filter["processInstanceKey"]["$in"][0];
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
pub(crate) async fn verify(client: &RestClient, expected: &Expected<'_>) -> Result<(), String> {
    let batch = if expected.workload == Some(Workload::Order) { ORDER_BATCH } else { BATCH };
    for keys in expected.keys.chunks(batch) {
        verify_batch(client, expected, keys).await?;
    }
    for key in expected.keys.iter().step_by(expected.keys.len().div_ceil(batch).max(1)) {
        let variable =
            search(client, "variables", &json!({"processInstanceKey": key, "name": "bench_id"}), 1).await?;
        let id = &variable["items"][0]["value"];
        let by_id = json!({"processDefinitionKey": expected.definition_key, "variables": [{"name": "bench_id", "value": id}]});
        let items = search(client, "process-instances", &by_id, 2).await?["items"].take();
        if items[0]["processInstanceKey"].as_str() != Some(&key.to_string()) || !items[1].is_null() {
            return Err(format!(
                "a search for bench_id {id} does not find exactly the instance {key}: {items}"
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Read, Write};
    use std::net::TcpListener;

    use tidemill_core::address::BrokerAddress;

    use super::*;

    /// Counts three instances at a server that sends these responses. All of them must be requested, and no more.
    fn count_three(responses: &[(u16, Value)]) -> Result<(), String> {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = BrokerAddress::parse_http(&listener.local_addr().unwrap().to_string()).unwrap();
        let responses = responses.to_vec();
        let server = std::thread::spawn(move || {
            let mut stream = BufReader::new(listener.accept().unwrap().0);
            for (status, body) in responses {
                let headers = stream.by_ref().lines().map(Result::unwrap).take_while(|line| !line.is_empty());
                let length =
                    headers.filter_map(|line| line.strip_prefix("content-length: ")?.parse().ok()).last();
                stream.read_exact(&mut vec![0; length.expect("another request")]).unwrap();
                let body = body.to_string();
                write!(
                    stream.get_mut(),
                    "HTTP/1.1 {status} X\r\ncontent-length: {}\r\n\r\n{body}",
                    body.len()
                )
                .unwrap();
            }
        });
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let result = tokio::task::LocalSet::new().block_on(&runtime, async {
            expect_count(
                &RestClient::new(&address, Default::default(), Default::default()),
                "process-instances",
                &json!({}),
                3,
            )
            .await
        });
        server.join().unwrap();
        result
    }

    fn total(count: usize, has_more: bool) -> (u16, Value) {
        (200, json!({"page": {"totalItems": count, "hasMoreTotalItems": has_more}}))
    }

    fn items(count: usize) -> (u16, Value) {
        (200, json!({"items": vec![0; count], "page": {"endCursor": "next"}}))
    }

    #[test]
    fn a_wrong_response_fails_at_once() {
        assert!(count_three(&[total(2, false)]).unwrap_err().contains("2 of 3"));
        assert!(count_three(&[total(4, true)]).unwrap_err().contains("4 of 3"));
        for status in [400, 500, 504] {
            assert!(count_three(&[(status, json!({"detail": "cause"}))]).unwrap_err().contains("cause"));
        }
    }

    #[test]
    fn unavailable_and_incomplete_responses_are_retried() {
        let lagging = (200, json!({"page": {"totalItems": 1, "incompletePartitions": [1]}}));
        assert_eq!(count_three(&[(503, json!({})), lagging, total(3, false)]), Ok(()));
    }

    #[test]
    fn a_lower_bound_is_checked_by_reading_all_pages() {
        assert_eq!(count_three(&[total(1, true), items(2), items(1), items(0)]), Ok(()));
        assert!(count_three(&[total(1, true), items(2), items(0)]).unwrap_err().contains("2 of 3"));
        assert!(count_three(&[total(3, true), items(2), items(2)]).unwrap_err().contains("4 of 3"));
    }
}
