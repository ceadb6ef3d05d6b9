//! The engine's clock. Tests can pin and advance it, which is disabled by default, and operators can reset it.
//!
//! Camunda Process Test uses `/actuator/clock`.

use std::time::Duration;

use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use tidemill_dispatch::auth::declare::*;
use tidemill_dispatch::commands::SetClock;
use tidemill_dispatch::tenant::Tenants;
use tidemill_dispatch::{RequestContext, call};
use tidemill_dispatch::{query, thread_local, topics};
use tidemill_record::query::{GetClock, IsWorkDue};
use utoipa::ToSchema;

use super::Done;
use crate::Routes;
use crate::extract::{Context, QueryParams};
use crate::json_body::Body;
use crate::problem::{ApiResult, Problem};
use crate::state::{AppState, RestState};
use crate::validation::validate;

/// How long a request with `wait=true` waits for due timers, and how often it checks.
const WAIT_MAX: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(2);

#[rustfmt::skip]
pub(super) fn routes(routes: &mut Routes) {
    routes.tag = "Clock";
    routes.add("PUT /v2/clock", Full(SystemChange), pin, "Pin the clock at a time").audit(AuditKind::admin(Update));
    routes.add("POST /v2/clock/reset", Full(SystemChange), reset, "Reset the clock to the system time")
        .audit(AuditKind::admin(Update));
    routes.add("POST /cluster/reset-clock", Full(SystemChange), rewind, "Set back logs that are ahead of the clock")
        .audit(AuditKind::admin(Update));
    routes.add("GET /actuator/clock", Full(SystemRead), show, "The engine's time");
    routes.add("DELETE /actuator/clock", Full(SystemChange), release, "Reset the clock")
        .audit(AuditKind::admin(Delete));
    routes.add("POST /actuator/clock/add", Full(SystemChange), add, "Advance the clock")
        .audit(AuditKind::admin(Update));
    routes.add("POST /actuator/clock/pin", Full(SystemChange), stop, "Pin the clock")
        .audit(AuditKind::admin(Update));
}

fn check(state: &RestState) -> ApiResult<()> {
    if state.config.is_clock_controlled {
        return Ok(());
    }
    let detail = "The clock of this broker cannot be changed; start it with --controlled-clock for tests";
    Err(Problem::disabled(tidemill_dispatch::Reason::FeatureDisabled, detail))
}

/// The time at which to pin the clock.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct PinRequest {
    #[schema(required = true, minimum = 0)]
    timestamp: Option<i64>,
}

async fn pin(
    State(state): AppState,
    Context(context): Context,
    Body(request): Body<PinRequest>,
) -> ApiResult<Done> {
    check(&state)?;
    let time = validate(|checks| checks.not_negative("timestamp", request.timestamp))?;
    call(SetClock::Pin(time), &context).await?;
    Ok(Done)
}

async fn reset(State(state): AppState, Context(context): Context) -> ApiResult<Done> {
    check(&state)?;
    call(SetClock::Reset, &context).await?;
    Ok(Done)
}

/// Resets the clock of every topic. This repairs a clock error, so it needs no controlled clock.
async fn rewind(Context(mut context): Context) -> ApiResult<Done> {
    topics::require_catalog()?;
    for topic in topics::visible(&context.principal) {
        context.options.topic = Some(topic.name);
        call(SetClock::Reset, &context).await?;
    }
    Ok(Done)
}

/// The engine's current time.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct CurrentTime {
    epoch_milli: i64,
    instant: String,
}

async fn current_time(state: &RestState, context: &RequestContext) -> ApiResult<Json<CurrentTime>> {
    let machine_ms = thread_local::wall_ms();
    let mut epoch_milli = machine_ms;
    if state.config.is_clock_controlled {
        let partition = topics::choose(context, Tenants::None, 0)?.first();
        let clock = query(&context.principal, partition, &GetClock {}).await?.parse()?.unwrap_or_default();
        epoch_milli = clock.pinned.unwrap_or(machine_ms.saturating_add(clock.offset.unwrap_or(0)));
    }
    let instant = jiff::Timestamp::from_millisecond(epoch_milli)
        .map_err(|_| Problem::invalid(format!("The clock shows {epoch_milli} ms, which is no date")))?;
    Ok(Json(CurrentTime { epoch_milli, instant: instant.to_string() }))
}

/// Changes the clock. With `wait=true`, it responds when all partitions have processed what was due at the new time.
async fn change(
    state: &RestState,
    context: &RequestContext,
    parameters: &QueryParams,
    command: Option<SetClock>,
) -> ApiResult<Json<CurrentTime>> {
    let waits = parameters.flag("wait").map_err(|_| Problem::invalid("wait must be true or false"))?;
    if let Some(command) = command {
        call(command, context).await?;
    }
    let time = current_time(state, context).await?;
    if waits {
        let detail =
            "The clock has been changed, but timers are still due. A process may restart its timer in a loop";
        let waited = tokio::time::timeout(WAIT_MAX, wait_for_timers(context, time.epoch_milli)).await;
        waited.map_err(|_| Problem::new(504, "DEADLINE_EXCEEDED", detail))??;
    }
    Ok(time)
}

async fn wait_for_timers(context: &RequestContext, time_ms: i64) -> ApiResult<()> {
    for partition in topics::choose(context, Tenants::None, 0)?.partitions() {
        while query(&context.principal, partition, &IsWorkDue { time_ms }).await?.parse()? == Some(true) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
    Ok(())
}

/// Returns the engine's time.
async fn show(State(state): AppState, Context(context): Context) -> ApiResult<Json<CurrentTime>> {
    current_time(&state, &context).await
}

/// How far to advance the clock. It keeps running from there.
#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct AdditionRequest {
    offset_milli: i64,
}

/// Advances the clock.
async fn add(
    State(state): AppState,
    Context(context): Context,
    parameters: QueryParams,
    Body(request): Body<AdditionRequest>,
) -> ApiResult<Json<CurrentTime>> {
    check(&state)?;
    let command = (request.offset_milli != 0).then_some(SetClock::Add(request.offset_milli));
    change(&state, &context, &parameters, command).await
}

/// The time at which to pin the clock.
#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct MomentRequest {
    epoch_milli: i64,
}

/// Pins the clock.
async fn stop(
    State(state): AppState,
    Context(context): Context,
    parameters: QueryParams,
    Body(request): Body<MomentRequest>,
) -> ApiResult<Json<CurrentTime>> {
    check(&state)?;
    let time = validate(|checks| checks.not_negative("epochMilli", Some(request.epoch_milli)))?;
    change(&state, &context, &parameters, Some(SetClock::Pin(time))).await
}

/// Resets the clock to the system time.
async fn release(State(state): AppState, Context(context): Context) -> ApiResult<Json<CurrentTime>> {
    check(&state)?;
    call(SetClock::Reset, &context).await?;
    current_time(&state, &context).await
}
