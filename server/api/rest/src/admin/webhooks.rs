//! Lists the webhooks of a topic. The webhook connector calls this route for each request that it receives. The list is
//! read from the partitions' leaders, so it reflects every deployment that has been acknowledged.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};

use axum::Json;
use tidemill_core::ids::PartitionId;
use tidemill_core::limits::NAME_BYTES_MAX;
use tidemill_dispatch::auth::Principal;
use tidemill_dispatch::auth::declare::*;
use tidemill_dispatch::tenant::{Tenants, public_id};
use tidemill_dispatch::{CallOptions, RequestContext, query_page, topics};
use tidemill_record::query::ListWebhooks;
use tidemill_record::query::response::Webhook;

use crate::extract::Caller;
use crate::{HttpResponse, HttpResult, QueryParams, Routes};

/// The maximal number of queries to one partition. After a restart, each query parses only a few of its models.
const QUERIES_MAX: usize = 10_000;
/// The maximal size of the responses of all partitions together.
const RESPONSE_BYTES_MAX: usize = 64 << 20;

pub(super) fn routes(routes: &mut Routes) {
    routes
        .add("GET /webhooks", Full(ProcessRead), list, "List the webhooks of a topic")
        .query(&["topic", "context"]);
}

fn is_catching(webhook: &Webhook) -> bool {
    webhook.trigger == "CATCH"
}

fn is_message_start(webhook: &Webhook) -> bool {
    webhook.trigger == "MESSAGE_START"
}

tidemill_core::responses! {
    #![serde(rename_all = "camelCase")]
    /// From the newest version to the oldest.
    WebhookList { topic: String, tenant_id: String, webhooks: Vec<ListedWebhook> }
    ListedWebhook {
        context: String,
        process_definition_id: String,
        process_definition_key: String,
        version: i64,
        element_id: String,
        trigger: String,
        message_name: Option<String>,
        properties: std::collections::BTreeMap<String, String>,
    }
}

fn describe(webhook: Webhook) -> ListedWebhook {
    let Webhook {
        context,
        process_definition_id,
        version,
        element_id,
        trigger,
        message_name,
        properties,
        ..
    } = webhook;
    let process_definition_key = webhook.process_definition_key.to_string();
    ListedWebhook {
        context,
        process_definition_id,
        process_definition_key,
        version,
        element_id,
        trigger,
        message_name,
        properties,
    }
}

async fn list(Caller(principal): Caller, params: QueryParams) -> HttpResult<Json<WebhookList>> {
    let context = params.text("context").unwrap_or_default();
    if context.len() > NAME_BYTES_MAX {
        return Err(HttpResponse::error(
            400,
            format_args!("'context' is longer than {NAME_BYTES_MAX} bytes"),
        ));
    }
    let options = CallOptions { topic: params.text("topic").map(str::to_owned), ..CallOptions::default() };
    let request = RequestContext { principal, options };
    let topic = topics::choose_own(&request, Tenants::None, 0)?;

    // The first partition processes deployments, so it decides which version is the latest. The others may have
    // instances of older versions.
    let (mut all, mut bytes) = (Vec::new(), 0);
    for partition in topic.ranges(tidemill_record::TopicStage::Moving).flatten().filter_map(PartitionId::new)
    {
        let found = list_partition(&request.principal, partition, context, &mut bytes).await?;
        if partition == topic.first() {
            all = select(found);
            if !context.is_empty() && is_complete(&all) && !all.iter().any(is_message_start) {
                break;
            }
        } else {
            // A message that arrives before its start event is never correlated to it.
            let is_pending = |it: &Webhook| {
                is_message_start(it)
                    && !found.iter().any(|known| known.process_definition_key == it.process_definition_key)
            };
            if !context.is_empty() && all.iter().any(is_pending) {
                return Err(HttpResponse::error(
                    503,
                    "the webhook's deployment has not reached all partitions yet",
                ));
            }
            all.extend(found.into_iter().filter(is_catching).map(|it| Webhook { is_latest: false, ..it }));
        }
    }
    let tenant_id = public_id(&topic.tenant).to_owned();
    let webhooks = Vec::from_iter(select(all).into_iter().map(describe));
    Ok(Json(WebhookList { topic: topic.name, tenant_id, webhooks }))
}

async fn list_partition(
    principal: &Principal,
    partition: PartitionId,
    context: &str,
    bytes: &mut usize,
) -> Result<Vec<Webhook>, HttpResponse> {
    let (mut all, mut from) = (Vec::new(), 0);
    for _ in 0..QUERIES_MAX {
        let response = query_page(principal, partition, &ListWebhooks { context }, from).await?;
        let page = response.parse()?.unwrap_or_default();
        *bytes += response.json.map_or(0, |json| json.len());
        if *bytes > RESPONSE_BYTES_MAX {
            return Err(HttpResponse::error(
                500,
                "there are too many webhooks to list; select one with ?context=",
            ));
        }
        all.extend(page);
        let Some(next) = response.next else { return Ok(all) };
        from = next;
    }
    Err(HttpResponse::error(503, "the partition is still indexing its webhooks; try again"))
}

/// Whether no older version can add to the selected webhooks of one address.
fn is_complete(selected: &[Webhook]) -> bool {
    selected.first().is_some_and(|first| first.highest_version == 1 || !selected.iter().any(is_catching))
}

/// Selects the webhooks that receive requests, ordered by context and then from the newest version to the oldest.
///
/// An address belongs to one process. Its newest version there always takes part. An older version takes part only if
/// the newest one also catches messages at the address, and only with messages that no newer version publishes.
fn select(all: Vec<Webhook>) -> Vec<Webhook> {
    let mut by_context: BTreeMap<String, Vec<Webhook>> = BTreeMap::new();
    all.into_iter().for_each(|webhook| by_context.entry(webhook.context.clone()).or_default().push(webhook));
    let mut selected: Vec<Webhook> = Vec::new();
    for mut group in by_context.into_values() {
        group.sort_by_key(|it| Reverse((it.is_latest, it.process_definition_key)));
        let (owner, newest) = (group[0].process_definition_id.clone(), group[0].process_definition_key);
        let catches = group.iter().any(|it| it.process_definition_key == newest && is_catching(it));
        let (start, mut publishers) = (selected.len(), HashMap::new());
        for webhook in group {
            let key = webhook.process_definition_key;
            let is_same =
                |it: &Webhook| it.process_definition_key == key && it.element_id == webhook.element_id;
            if webhook.process_definition_id == owner
                && (catches || key == newest)
                && *publishers.entry(webhook.message_name.clone()).or_insert(key) == key
                && !selected[start..].iter().any(is_same)
            {
                selected.push(webhook);
            }
        }
    }
    selected
}
