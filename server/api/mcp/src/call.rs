//! Runs a tool call as requests to the REST API.

use http::Method;
use rmcp::model::{CallToolResult, ContentBlock};
use serde_json::Value;
use tidemill_dispatch::JsonSize;

use crate::api::{Api, Problem};
use crate::arguments::Arguments;
use crate::schema::{ASSIGNEE, ASSIGNMENT_OPTIONS, AUTO_MAPPING, TRUNCATE_VALUES};
use crate::tools::{Kind, Tool, key_name};

/// Runs a tool. A failure is a result too, so that the model can read it and correct its call.
pub(crate) async fn call(tool: &Tool, arguments: Result<Arguments, Problem>, api: &Api) -> CallToolResult {
    match async { run(tool, arguments?, api).await }.await {
        Ok(text) => {
            tool.successes.increment();
            let is_parsed = JsonSize::of(text.as_bytes(), &[]).check().is_ok();
            let structured =
                is_parsed.then(|| serde_json::from_str(&text).ok()).flatten().filter(Value::is_object);
            let text = if text.is_empty() { format!("{} succeeded.", tool.definition.name) } else { text };
            let mut result = CallToolResult::success(vec![ContentBlock::text(text)]);
            result.structured_content = structured;
            result
        }
        Err(problem) => {
            tool.errors.increment();
            CallToolResult::structured_error(problem.details)
        }
    }
}

async fn run(tool: &Tool, mut arguments: Arguments, api: &Api) -> Result<String, Problem> {
    let properties = &tool.definition.input_schema["properties"];
    arguments.check_names(properties)?;
    let (method, mut path) = (tool.operation.method.clone(), tool.operation.path.clone());
    if let Some(name) = key_name(&tool.operation) {
        path = path.replace(&format!("{{{name}}}"), &arguments.take_key(name)?.to_string());
    }
    match tool.kind {
        Kind::Plain if method == Method::GET => api.send(method, &path, Vec::new()).await,
        Kind::Plain => api.send(method, &path, arguments.into_body()).await,
        Kind::Migration => {
            arguments.set_default(AUTO_MAPPING, "ELEMENTS_AND_EVENTS");
            api.send(method, &path, arguments.into_body()).await
        }
        Kind::Search(entity) => {
            if arguments.take_flag(TRUNCATE_VALUES)? == Some(false) {
                path += "?truncateValues=false";
            }
            let body = arguments.into_search(entity)?;
            api.send(method, &path, body).await
        }
        Kind::Status => match api.send(method, &path, Vec::new()).await {
            Ok(_) => Ok("HEALTHY".to_owned()),
            Err(problem) if problem.details["status"] == 503 => Ok("UNHEALTHY".to_owned()),
            Err(problem) => Err(problem),
        },
        Kind::Resolution => {
            let body = arguments.into_body();
            let result = api.send(method.clone(), &path, body.clone()).await;
            let Err(Problem { job_key: Some(job_key), .. }) = result else { return result };
            let one_retry = br#"{"changeset":{"retries":1}}"#.to_vec();
            api.send(Method::PATCH, &format!("/v2/jobs/{job_key}"), one_retry).await?;
            api.send(method, &path, body).await
        }
        Kind::Assignment => {
            let options = arguments.take_object(ASSIGNMENT_OPTIONS)?;
            options.check_names(&properties[ASSIGNMENT_OPTIONS]["properties"])?;
            if arguments.is_blank(ASSIGNEE) {
                return api.send(Method::DELETE, &path.replace("/assignment", "/assignee"), Vec::new()).await;
            }
            arguments.extend(options);
            api.send(method, &path, arguments.into_body()).await
        }
    }
}
