//! Searches cluster variables in memory.

use axum::extract::State;
use serde_json::Value as Json;
use tidemill_dispatch::topics;
use tidemill_record::ClusterVariableScope as Scope;
use tidemill_search::schema::{choice, flag, text};
use tidemill_search::{Entity, Page, Query, memory};

use super::metadata_filter::MetadataFilter;
use super::{ClusterVariable, any_topic, read};
use crate::blocking::Work;
use crate::extract::{Context, QueryParams};
use crate::json_body::SearchBody;
use crate::problem::{ApiResult, Problem};
use crate::state::AppState;
use crate::v2::search::{Found, searched_partitions};

/// The length at which values in a list are truncated, as for process variables.
const PREVIEW_BYTES_MAX: usize = 8_191;

const CLUSTER_VARIABLES: Entity = Entity::with_fields(&[
    text("name", "name").required(),
    text("value", "value").required(),
    text("tenantId", "tenantId"),
    choice("scope", "scope", &[(1, "GLOBAL"), (2, "TENANT")]),
    choice("kind", "kind", &[(1, "JSON"), (2, "SECRET_REFERENCE")]).unsortable(),
    flag("isTruncated", "isTruncated").unsortable(),
]);

pub(super) async fn search_cluster_variables(
    State(state): AppState,
    Context(context): Context,
    parameters: QueryParams,
    SearchBody(body): SearchBody,
) -> ApiResult<Found> {
    let truncates = match parameters.text("truncateValues") {
        None | Some("true") => true,
        Some("false") => false,
        Some(_) => return Err(Problem::invalid("The value for truncateValues must be true or false.")),
    };
    // The shared parser has no filters on maps. It also reports a body that is not JSON.
    let (query, metadata) = match serde_json::from_slice::<Json>(&body) {
        Ok(mut json) => {
            let metadata =
                json.get_mut("filter").and_then(Json::as_object_mut).and_then(|it| it.remove("metadata"));
            (Query::parse(&CLUSTER_VARIABLES, json.to_string().as_bytes())?, metadata)
        }
        Err(_) => (Query::parse(&CLUSTER_VARIABLES, &body)?, None),
    };
    let metadata = MetadataFilter::parse(&metadata.unwrap_or_default())?;
    let partitions = searched_partitions(&context, &[])?;
    let mut variables = read(&context, &any_topic(&context)?, Scope::Global, "").await?;
    for topic in
        topics::visible(&context.principal).iter().filter(|topic| partitions.contains(&topic.first()))
    {
        variables.extend(read(&context, topic, Scope::Tenant, "").await?);
    }
    Ok(state.helpers.run(Work::Search, move || page(&query, &metadata, variables, truncates)).await?.into())
}

/// Filters test the whole value.
fn page(
    query: &Query,
    metadata: &MetadataFilter,
    mut variables: Vec<ClusterVariable>,
    truncates: bool,
) -> Page {
    variables.sort_by(|one, other| (&one.name, &one.tenant_id).cmp(&(&other.name, &other.tenant_id)));
    let items = (0..).zip(variables).filter_map(|(at, variable)| {
        let mut item = serde_json::to_value(&variable).expect("a variable is plain data");
        let is_long = variable.value.len() > PREVIEW_BYTES_MAX;
        item["isTruncated"] = is_long.into();
        if !memory::holds(&query.filter, &item) || !metadata.holds(&item["metadata"]) {
            return None;
        }
        item["isTruncated"] = (is_long && truncates).into();
        if truncates {
            item["value"] = variable.value[..variable.value.floor_char_boundary(PREVIEW_BYTES_MAX)].into();
        }
        Some((at, item))
    });
    memory::page(query, items)
}
