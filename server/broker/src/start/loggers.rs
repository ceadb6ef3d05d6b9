//! `/actuator/loggers`: log levels, in the Spring Boot actuator format that Zeebe uses.
//!
//! ```text
//!   GET /actuator/loggers            {"levels":["OFF",...],"loggers":{"ROOT":{"configuredLevel":"INFO",...},...}}
//!   GET /actuator/loggers/NAME       {"configuredLevel":null,"effectiveLevel":"INFO"}
//!   POST /actuator/loggers/NAME      {"configuredLevel":"DEBUG"}; without a level, NAME inherits it again
//! ```
//!
//! NAME is `ROOT` or a module such as `tidemill_raft`.

use serde_json::{Map, Value, json};
use tidemill_dispatch::auth::declare::*;
use tidemill_rest::{AdminRequest, HttpResponse, Routes};

use super::logging::levels as log_levels;
use crate::config::{LEVELS, LogFilter};

const ROOT: &str = "ROOT";

pub(crate) fn declare(routes: &mut Routes) {
    let levels =
        || log_levels().ok_or_else(|| HttpResponse::error(404, "logging is not configured in this process"));
    let list = move |_: &AdminRequest| Ok(HttpResponse::json(&all(&levels()?.filter())));
    routes.add_blocking("GET /actuator/loggers", Full(SystemRead), list, "List log levels");
    let get = move |request: &AdminRequest| {
        Ok(HttpResponse::json(&described(&levels()?.filter(), &request.parameter)))
    };
    routes.add_blocking(
        "GET /actuator/loggers/{name}",
        Full(SystemRead),
        get,
        "Get the log level of a module",
    );
    let set = move |request: &AdminRequest| {
        let result = levels()?.change(|filter| changed(filter, &request.parameter, &request.body));
        result.map(|()| HttpResponse::no_content()).map_err(|error| HttpResponse::error(400, error))
    };
    routes
        .add_blocking(
            "POST /actuator/loggers/{name}",
            Full(SystemChange),
            set,
            "Change the log level of a module",
        )
        .audit(AuditKind::admin(Update));
}

fn described(filter: &LogFilter, name: &str) -> Value {
    let module = (name != ROOT).then_some(name);
    let upper = |level: &str| level.to_uppercase();
    json!({
        "configuredLevel": filter.level_of(module).map(upper),
        "effectiveLevel": filter.effective_level_of(module).to_uppercase(),
    })
}

fn all(filter: &LogFilter) -> Value {
    let names = std::iter::once(ROOT).chain(filter.modules());
    let loggers: Map<String, Value> = names.map(|name| (name.to_owned(), described(filter, name))).collect();
    let levels: Vec<String> = LEVELS.iter().map(|level| level.to_uppercase()).collect();
    json!({ "levels": levels, "loggers": loggers })
}

/// Sets a logger's level from a request body.
fn changed(filter: &LogFilter, name: &str, body: &[u8]) -> Result<LogFilter, String> {
    let body: Value = serde_json::from_slice(body)
        .map_err(|error| format!("the request body is not valid JSON: {error}"))?;
    let level = match body.get("configuredLevel") {
        None | Some(Value::Null) => None,
        Some(Value::String(level)) => Some(level.as_str()),
        Some(other) => return Err(format!("configuredLevel must be a string or null, not {other}")),
    };
    filter.with_level((name != ROOT).then_some(name), level).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_are_listed_and_changed_as_in_spring() {
        let filter = LogFilter::parse("info,tidemill_raft=debug").unwrap();
        let listed = all(&filter);
        assert_eq!(listed["loggers"]["ROOT"], json!({"configuredLevel": "INFO", "effectiveLevel": "INFO"}));
        assert_eq!(listed["loggers"]["tidemill_raft"]["effectiveLevel"], "DEBUG");
        assert_eq!(described(&filter, "hyper"), json!({"configuredLevel": null, "effectiveLevel": "INFO"}));
        assert_eq!(described(&filter, "tidemill_raft::log")["effectiveLevel"], "DEBUG");

        let after = changed(&filter, "ROOT", br#"{"configuredLevel":"WARN"}"#).unwrap();
        assert_eq!(after.as_str(), "warn,tidemill_raft=debug");
        let after = changed(&after, "tidemill_raft", br#"{"configuredLevel":null}"#).unwrap();
        assert_eq!(after.as_str(), "warn");
        for (name, body) in [
            ("ROOT", "{\"configuredLevel\":\"LOUD\"}"),
            ("a=b,c", "{\"configuredLevel\":\"INFO\"}"),
            ("ROOT", "x"),
        ] {
            assert!(changed(&after, name, body.as_bytes()).is_err(), "{name} {body}");
        }
    }
}
