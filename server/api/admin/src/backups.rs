//! Backups over HTTP. `/actuator/backups` has the format of Zeebe, whose later releases call it `/actuator/backupRuntime`.

use std::sync::Arc;

use serde_json::Value;
use tidemill_api::Message;
use tidemill_api::backups::{BackupList, BackupRequest, BackupStatus, PartitionBackup};
use tidemill_backup::{BackupId, Overview, State};
use tidemill_dispatch::Reason;
use tidemill_dispatch::auth::declare::*;
use tidemill_feel::temporal::LocalDateTime;
use tidemill_recovery::coordinator::{Coordinator, Refused};
use tidemill_rest::{Accepted, AdminRequest, HttpResponse, HttpResult, NoContent, Routes};

use crate::routes::{add_change, bind};

/// Declares the routes.
#[rustfmt::skip]
pub fn declare(routes: &mut Routes, coordinator: &Arc<Coordinator>) {
    routes.tag = "Backup";
    routes.add_blocking("GET /backups", Full(SystemRead), bind(coordinator, details), "List backups with their details")
        .query(&["unchecked"]);
    for root in ["/actuator/backups", "/actuator/backupRuntime"] {
        let one = format!("{root}/{{id}}");
        routes.add_blocking(&format!("GET {root}"), Full(SystemRead), bind(coordinator, list), "List backups");
        routes.add_blocking(&format!("GET {one}"), Full(SystemRead), bind(coordinator, find), "Get the state of a backup");
        add_change(routes, &format!("POST {root}"), Create, bind(coordinator, create), "Start a backup")
            .accepts::<BackupRequest>();
        add_change(routes, &format!("DELETE {one}"), Delete, bind(coordinator, delete), "Delete a backup, if it exists");
    }
}

fn refusal(refused: Refused) -> HttpResponse {
    match refused {
        Refused::NoStore(text) => HttpResponse::message(400, text).because(Reason::FeatureDisabled),
        Refused::Conflict(text) => HttpResponse::message(409, text),
        Refused::Busy(text) => HttpResponse::message(409, text).because(Reason::Unavailable),
        Refused::Failed(text) => HttpResponse::message(502, text).because(Reason::Unavailable),
    }
}

/// A backup in Zeebe's format.
fn described(backup: &Overview) -> BackupStatus {
    let (state, reason) = match &backup.state {
        State::Complete => ("COMPLETED", None),
        State::InProgress => ("IN_PROGRESS", None),
        State::Failed(reason) => ("FAILED", Some(reason)),
        State::Unfinished => ("INCOMPLETE", None),
    };
    let date = |ms: Option<i64>| {
        let time = LocalDateTime::from_epoch_nanos(i128::from(ms?) * 1_000_000);
        time.map(|time| format!("{time}Z"))
    };
    let details = backup.partitions.iter().map(|&partition_id| PartitionBackup {
        partition_id,
        state: state.to_owned(),
        created_at: date(backup.began_ms),
        last_updated_at: date(backup.ended_ms.or(backup.began_ms)),
        broker_version: backup.version.clone(),
    });
    BackupStatus {
        backup_id: backup.id.get(),
        state: state.to_owned(),
        details: details.collect(),
        failure_reason: reason.cloned(),
    }
}

/// The backup id in a request body, as a number or a string.
fn requested_id(body: &BackupRequest) -> Result<BackupId, String> {
    let id = match &body.backup_id {
        Value::String(text) => text.clone(),
        Value::Null => return Err("backupId is missing".to_owned()),
        other => other.to_string(),
    };
    id.parse::<BackupId>().map_err(|error| error.0)
}

fn details(coordinator: &Arc<Coordinator>, request: &AdminRequest) -> HttpResult<BackupList> {
    let backups =
        if request.query.flag("unchecked")? { coordinator.list_unchecked() } else { coordinator.list() };
    Ok(BackupList { backups: backups.map_err(refusal)? })
}

fn list(coordinator: &Arc<Coordinator>, _: &AdminRequest) -> HttpResult<Vec<BackupStatus>> {
    Ok(coordinator.list().map_err(refusal)?.iter().map(described).collect())
}

fn create(coordinator: &Arc<Coordinator>, request: &AdminRequest) -> HttpResult<Accepted<Message>> {
    let body = request.json().map_err(HttpResponse::into_message)?;
    let id = requested_id(&body).map_err(|text| HttpResponse::message(400, text))?;
    coordinator.start(id).map_err(refusal)?;
    Ok(Accepted(Message {
        message: format!("backup {id} has started; poll GET /actuator/backups/{id} for its state"),
    }))
}

fn find(coordinator: &Arc<Coordinator>, request: &AdminRequest) -> HttpResult<BackupStatus> {
    let id = request.parameter.parse().map_err(|text| HttpResponse::message(400, text))?;
    let backup = coordinator
        .find(id)
        .map_err(refusal)?
        .ok_or_else(|| HttpResponse::message(404, format!("backup {id} does not exist")))?;
    Ok(described(&backup))
}

fn delete(coordinator: &Arc<Coordinator>, request: &AdminRequest) -> HttpResult<NoContent> {
    coordinator
        .delete(request.parameter.parse().map_err(|text| HttpResponse::message(400, text))?)
        .map_err(refusal)?;
    Ok(NoContent)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_come_as_numbers_and_as_texts() {
        let id = |body: &str| requested_id(&serde_json::from_str(body).unwrap()).map(BackupId::get);
        assert_eq!(id(r#"{"backupId":100}"#), Ok(100));
        assert_eq!(id(r#"{"backupId":"100"}"#), Ok(100));
        for body in [
            "{}",
            r#"{"backupId":0}"#,
            r#"{"backupId":-1}"#,
            r#"{"backupId":"x"}"#,
            r#"{"backupId":1.5}"#,
            r#"{"backupId":9223372036854775808}"#,
        ] {
            assert!(id(body).is_err(), "{body}");
        }
    }
}
