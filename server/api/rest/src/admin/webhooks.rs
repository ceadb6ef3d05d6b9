//! Lists the webhooks of a topic. The webhook connector calls this route for each request that it receives. The list is
//! read from the partitions' leaders, so it reflects every deployment that has been acknowledged.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};

use serde::{Deserialize, Serialize, Serializer};
use serde_json::value::RawValue;
use tidemill_core::ids::PartitionId;
use tidemill_core::limits::NAME_BYTES_MAX;
use tidemill_dispatch::auth::Principal;
use tidemill_dispatch::auth::declare::*;
use tidemill_dispatch::tenant::Tenants;
use tidemill_dispatch::{CallOptions, RequestContext, query, topics};
use tidemill_record::frame::QueryFrame;
use tidemill_record::{DEFAULT_TENANT, ListBuffer};

use crate::extract::Caller;
use crate::{HttpResponse, HttpResult, QueryParams, Routes};

/// The maximal number of queries to one partition. After a restart, each query parses only a few of its models.
const QUERIES_MAX: usize = 10_000;
/// The maximal size of the responses of all partitions together.
const RESPONSE_BYTES_MAX: usize = 64 << 20;

pub(super) fn routes(routes: &mut Routes) {
    routes.add_undocumented("GET /webhooks", Full(ProcessRead), list, "List the webhooks of a topic");
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
struct Webhook {
    context: String,
    process_definition_id: String,
    #[serde(serialize_with = "as_text")]
    process_definition_key: i64,
    version: i32,
    element_id: String,
    trigger: String,
    message_name: Option<String>,
    properties: Box<RawValue>,
    #[serde(skip_serializing)]
    is_latest: bool,
    /// The highest version of the process that was ever deployed.
    #[serde(skip_serializing)]
    highest_version: i32,
}

impl Webhook {
    fn is_catching(&self) -> bool {
        self.trigger == "CATCH"
    }

    fn is_message_start(&self) -> bool {
        self.trigger == "MESSAGE_START"
    }

    fn rank(&self) -> impl Ord + use<> {
        Reverse((self.is_latest, self.process_definition_key))
    }
}

fn as_text<S: Serializer>(key: &i64, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(key)
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Listing<'a> {
    topic: &'a str,
    tenant_id: &'a str,
    webhooks: Vec<Webhook>,
}

/// `?topic=NAME&context=CONTEXT`. Both are optional.
async fn list(Caller(principal): Caller, params: QueryParams) -> HttpResult {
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
        if partition.get() == topic.first_partition {
            all = select(found);
            if !context.is_empty() && is_complete(&all) && !all.iter().any(Webhook::is_message_start) {
                break;
            }
        } else {
            // A message that arrives before its start event is never correlated to it.
            let is_pending = |it: &Webhook| {
                it.is_message_start()
                    && !found.iter().any(|known| known.process_definition_key == it.process_definition_key)
            };
            if !context.is_empty() && all.iter().any(is_pending) {
                return Err(HttpResponse::error(
                    503,
                    "the webhook's deployment has not reached all partitions yet",
                ));
            }
            all.extend(
                found.into_iter().filter(Webhook::is_catching).map(|it| Webhook { is_latest: false, ..it }),
            );
        }
    }
    let tenant_id = if topic.tenant.is_empty() { DEFAULT_TENANT } else { &topic.tenant };
    Ok(HttpResponse::json(&Listing { topic: &topic.name, tenant_id, webhooks: select(all) }))
}

async fn list_partition(
    principal: &Principal,
    partition: PartitionId,
    context: &str,
    bytes: &mut usize,
) -> Result<Vec<Webhook>, HttpResponse> {
    let mut texts = ListBuffer::default();
    texts.push(&context);
    let (mut all, mut from) = (Vec::new(), 0);
    for _ in 0..QUERIES_MAX {
        let frame =
            QueryFrame { question: "webhooks", texts: texts.as_list(), from, ..QueryFrame::default() };
        let response = query(principal, partition, frame).await?;
        let Some(page) = response.parse::<Vec<Webhook>>()? else {
            return Err(HttpResponse::error(
                503,
                "webhooks are unavailable until all brokers run release 0.3",
            ));
        };
        *bytes += response.json.len();
        if *bytes > RESPONSE_BYTES_MAX {
            return Err(HttpResponse::error(
                500,
                "there are too many webhooks to list; select one with ?context=",
            ));
        }
        all.extend(page);
        if response.next < 0 {
            return Ok(all);
        }
        from = response.next;
    }
    Err(HttpResponse::error(503, "the partition is still indexing its webhooks; try again"))
}

/// Whether no older version can add to the selected webhooks of one address.
fn is_complete(selected: &[Webhook]) -> bool {
    selected
        .first()
        .is_some_and(|first| first.highest_version == 1 || !selected.iter().any(Webhook::is_catching))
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
        group.sort_by_key(Webhook::rank);
        let (owner, newest) = (group[0].process_definition_id.clone(), group[0].process_definition_key);
        let catches = group.iter().any(|it| it.process_definition_key == newest && it.is_catching());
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
