//! `/actuator/loggers`: log levels, in the Spring Boot actuator format that Zeebe uses. A name is `ROOT` or a module such as
//! `tidemill_raft`.

use tidemill_api::operations::{Logger, LoggerChange, LoggerList};
use tidemill_dispatch::auth::declare::*;
use tidemill_rest::{AdminRequest, HttpResponse, NoContent, Routes};

use super::logging::levels as log_levels;
use crate::config::{LEVELS, LogFilter};

const ROOT: &str = "ROOT";

#[rustfmt::skip]
pub(crate) fn declare(routes: &mut Routes) {
    let levels = || log_levels().ok_or_else(|| HttpResponse::error(404, "logging is not configured in this process"));
    let list = move |_: &AdminRequest| Ok(all(&levels()?.filter()));
    let get = move |request: &AdminRequest| Ok(described(&levels()?.filter(), &request.parameter));
    let set = move |request: &AdminRequest| {
        let change = request.json()?;
        let result = levels()?.change(|filter| changed(filter, &request.parameter, &change));
        result.map(|()| NoContent).map_err(|error| HttpResponse::error(400, error))
    };
    routes.tag = "Settings";
    routes.add_blocking("GET /actuator/loggers", Full(SystemRead), list, "List log levels");
    routes.add_blocking("GET /actuator/loggers/{name}", Full(SystemRead), get, "Get the log level of a module");
    routes.add_blocking("POST /actuator/loggers/{name}", Full(SystemChange), set, "Change the log level of a module")
        .audit(AuditKind::admin(Update)).accepts::<LoggerChange>();
}

fn described(filter: &LogFilter, name: &str) -> Logger {
    let module = (name != ROOT).then_some(name);
    let effective_level = filter.effective_level_of(module).to_uppercase();
    Logger { configured_level: filter.level_of(module).map(str::to_uppercase), effective_level }
}

fn all(filter: &LogFilter) -> LoggerList {
    let names = std::iter::once(ROOT).chain(filter.modules());
    let loggers = names.map(|name| (name.to_owned(), described(filter, name))).collect();
    LoggerList { levels: LEVELS.iter().map(|level| level.to_uppercase()).collect(), loggers }
}

fn changed(filter: &LogFilter, name: &str, change: &LoggerChange) -> Result<LogFilter, String> {
    filter
        .with_level((name != ROOT).then_some(name), change.configured_level.as_deref())
        .map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn levels_are_listed_and_changed_as_in_spring() {
        let filter = LogFilter::parse("info,tidemill_raft=debug").unwrap();
        let listed = json!(all(&filter));
        assert_eq!(listed["loggers"]["ROOT"], json!({"configuredLevel": "INFO", "effectiveLevel": "INFO"}));
        assert_eq!(listed["loggers"]["tidemill_raft"]["effectiveLevel"], "DEBUG");
        assert_eq!(
            json!(described(&filter, "hyper")),
            json!({"configuredLevel": null, "effectiveLevel": "INFO"})
        );
        assert_eq!(described(&filter, "tidemill_raft::log").effective_level, "DEBUG");

        let to = |level: Option<&str>| LoggerChange { configured_level: level.map(str::to_owned) };
        let after = changed(&filter, "ROOT", &to(Some("WARN"))).unwrap();
        assert_eq!(after.as_str(), "warn,tidemill_raft=debug");
        let after = changed(&after, "tidemill_raft", &to(None)).unwrap();
        assert_eq!(after.as_str(), "warn");
        for (name, level) in [("ROOT", "LOUD"), ("a=b,c", "INFO")] {
            assert!(changed(&after, name, &to(Some(level))).is_err(), "{name} {level}");
        }
    }
}
