//! Makes the HTTP call of a job.

use http::header::AUTHORIZATION;
use http::{HeaderValue, StatusCode};
use serde_json::Value;
use tidemill_outbound::Destination;
use tidemill_secrets::Resolver;

use super::auth::Authentication;
use super::documents::{self, Contents};
use super::failure::Failure;
use super::input::{Format, Input, append_parameters};
use super::job::Job;
use super::response::CallResult;
use super::worker::Worker;
use super::{body, response};

/// Failures are not masked yet.
pub(super) async fn call(
    worker: &Worker,
    job: &Job,
    input: Input,
    idempotency_key: &str,
    secrets: &mut Resolver,
) -> Result<CallResult, Failure> {
    let Input { method, mut url, mut headers, body, ignores_nulls, authentication, mut options, tls, format } =
        input;
    if let Some(tls) = tls {
        let parsed = worker.tls.get(tls).await;
        options.tls = Some(parsed.map_err(|error| Failure::permanent(format!("Invalid input: {error}")))?);
    }
    let context = &*worker.context;
    let destination = Destination::of(&url).expect("the URL was validated");

    let _upload_permit = match documents::references(&body).is_empty() {
        true => None,
        false => Some(worker.uploads.acquire(&destination).await),
    };
    let contents = Contents::download(&context.broker, &job.topic.name, &body).await?;
    let body = body::encode(job, body, &contents, ignores_nulls, &mut headers, idempotency_key)?;
    drop(contents);

    if let Ok(key) = HeaderValue::try_from(idempotency_key) {
        headers.entry("idempotency-key").or_insert(key);
    }
    match &authentication {
        Authentication::Header(name, value) => drop(headers.insert(name.clone(), value.clone())),
        Authentication::Query(name, value) => append_parameters(&mut url, &[(name.clone(), value.clone())]),
        Authentication::None | Authentication::OAuth(_) => {}
    }
    url.as_str()
        .parse::<http::Uri>()
        .map_err(|error| Failure::input("url", format_args!("is not valid: {error}")))?;

    let mut rejected = None;
    let received = loop {
        let mut cached = None;
        if let Authentication::OAuth(request) = &authentication {
            let (token, is_cached) =
                Box::pin(worker.tokens.get(context, &job.topic.name, request, &options, rejected.as_ref()))
                    .await?;
            secrets.also_mask(&token.text);
            headers.insert(AUTHORIZATION, token.header.clone());
            cached = is_cached.then_some(token);
        }
        let received = context
            .http
            .send_to(method.clone(), url.clone(), headers.clone(), body.clone(), &options)
            .await?;
        // A cached token may have been revoked, so the call is repeated once with a new one.
        if received.status != StatusCode::UNAUTHORIZED || cached.is_none() || rejected.is_some() {
            break received;
        }
        rejected = cached;
    };
    if received.status.as_u16() >= 400 {
        return Err(response::failure(&destination.to_string(), &received, context.clock.wall().ms()));
    }

    let mut document = Value::Null;
    if format == Format::Document {
        let name = response::file_name(&received).unwrap_or_else(|| format!("response-{}", job.job_key));
        let content_type = Some(received.content_type()).filter(|text| !text.is_empty());
        let parts = [&received.body[..], name.as_bytes(), received.content_type().as_bytes()];
        if parts.iter().any(|part| secrets.has_credential(part)) {
            return Err(Failure::not_storable(
                "the file contains the value of a secret or an access token of this task",
            ));
        }
        document = documents::upload(&context.broker, job, &name, content_type, &received.body).await?;
    }
    let authentication = match &authentication {
        Authentication::Header(_, value) => Some(value.as_bytes()),
        Authentication::Query(_, value) => Some(value.as_bytes()),
        Authentication::None | Authentication::OAuth(_) => {
            headers.get(AUTHORIZATION).map(HeaderValue::as_bytes)
        }
    };
    CallResult::new(&received, format, document, authentication, secrets)
}
