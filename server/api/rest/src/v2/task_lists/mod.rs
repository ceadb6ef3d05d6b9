//! The routes for lists of tasks and requests. They combine ordinary searches, so they work on every broker.

pub(super) mod people;
mod requests;
mod summaries;
mod unworkable;

use serde::de::DeserializeOwned;
use serde_json::Value;
use tidemill_dispatch::RequestContext;
use tidemill_dispatch::auth::declare::*;
use tidemill_dispatch::error::unreadable;
use tidemill_search::{PageInfo, Request, Response, Visibility};

use super::search::{history, history_scope};
use crate::blocking::Work;
use crate::problem::{ApiResult, Problem};
use crate::state::RestState;
use crate::{QueryParams, Routes};

#[rustfmt::skip]
pub(super) fn routes(routes: &mut Routes) {
    routes.tag = "User task";
    routes.add("POST /v2/user-tasks/summaries", ById(TaskRead), summaries::summaries,
        "Get a few short values of each of several user tasks");
    routes.add("GET /v2/user-tasks/unworkable", ById(TaskRead), unworkable::unworkable,
        "Find the open user tasks that nobody can work on").query(&["after"])
        .returns_extended_items::<unworkable::Unworkable>(&tidemill_search::entity::USER_TASKS);
    routes.tag = "Start form";
    routes.add("GET /v2/start-forms/requests", ById(FormStart), requests::requests,
        "List the instances that the caller has started with a form")
        .query(&["state", "after"]).returns_page::<requests::OwnRequest>();
}

/// The data of the caller's tenants that a search may return.
enum Access {
    /// The part that the route's permission covers.
    Route,
    /// The part that the caller's `process:read` covers. The caller must have that permission.
    ReadableProcesses,
    /// All of it. The filter must select only what belongs to the caller.
    Unchecked,
}

async fn find<T: DeserializeOwned>(
    (state, context): (&RestState, &RequestContext),
    access: Access,
    entity: &str,
    body: Value,
) -> ApiResult<(Vec<T>, PageInfo)> {
    let request = Request::parse("POST", &format!("{entity}/search"), "", body.to_string().as_bytes())?;
    let (searcher, mut scope) = (history(state)?, history_scope(context, &request)?);
    scope.visibility = match access {
        Access::Route => scope.visibility,
        Access::ReadableProcesses => {
            context.principal.readable_processes().map(|ids| Visibility::Processes(ids.patterns))
        }
        Access::Unchecked => None,
    };
    let Response::Page(page) =
        state.helpers.run(Work::Search, move || searcher.search(&request, &scope)).await??
    else {
        return Err(unreadable("it is not a page").into());
    };
    let items = page.items.iter().map(|item| serde_json::from_str(item.get()));
    Ok((items.collect::<Result<_, _>>().map_err(unreadable)?, page.page))
}

/// Removes the cursor of the last page.
fn with_next_cursor(mut page: PageInfo, is_full: bool) -> PageInfo {
    page.end_cursor = page.end_cursor.filter(|_| is_full || page.is_truncated);
    page
}

pub(super) fn check_parameters(query: &QueryParams, known: &[&str]) -> ApiResult<()> {
    match query.names().find(|name| !known.contains(name)) {
        Some(name) => Err(Problem::invalid(format!("Unknown request parameter [{name:.100}]"))),
        None => Ok(()),
    }
}
