//! Posts batches of records to a URL, signed according to the Standard Webhooks specification.

use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use aws_lc_rs::hmac;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde::Deserialize;
use serde_json::Value;
use tidemill_core::background::locked;
use tidemill_core::size::{ByteCount, Size};
use tidemill_core::time::Clock;
use tidemill_outbound::HttpResponse;
use tidemill_sinks::Failure;

use super::Environment;
use crate::access::{Secret, SecretSource};
use crate::definition::options;
use crate::documents::{self, BatchSize, Document, DocumentExporter, Header, Writer};
use crate::exporter::{Context, Exporter, Replay, Target};
use crate::filter::Filter;
use crate::http::{Client, Endpoint, excerpt, retry_at_ms};
use crate::rejections::{Rejection, WriteError};

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct Options {
    url: Value,
    ca_file: Option<PathBuf>,
    secret: Option<SecretSource>,
    authorization: Option<SecretSource>,
    batch_records: Option<usize>,
    batch_bytes: Option<ByteCount>,
}

#[derive(Clone)]
struct Webhook {
    endpoint: Endpoint,
    secret: Option<Secret>,
    authorization: Option<Secret>,
    size: BatchSize,
    clock: Clock,
    /// The receiver has asked for no requests until this time, in epoch milliseconds, with this response.
    suspension: Arc<Mutex<Option<(i64, Failure)>>>,
    /// The last record that the receiver has accepted.
    last_accepted: Arc<Mutex<Option<(Header, String)>>>,
}

pub(crate) fn build(
    settings: Value,
    Environment { access, clock, .. }: &Environment,
) -> Result<Arc<dyn Target>, String> {
    let options: Options = options(settings)?;
    Ok(Arc::new(Webhook {
        endpoint: Endpoint::new(&options.url, options.ca_file.as_deref(), access)?,
        secret: access.optional_secret(options.secret.as_ref())?,
        authorization: access.optional_secret(options.authorization.as_ref())?,
        size: BatchSize::new(
            options.batch_records.unwrap_or(1000),
            options.batch_bytes.unwrap_or(Size(1 << 20)),
        )?,
        clock: clock.clone(),
        suspension: Arc::default(),
        last_accepted: Arc::default(),
    }))
}

impl Target for Webhook {
    fn test(&self, _filter: &Filter) -> Result<String, Failure> {
        let sender = Sender::new(self, String::new(), false)?;
        sender.test()?;
        *locked(&self.suspension) = None;
        Ok(format!("{} accepted a test message", sender.client.origin()))
    }

    fn open(&self, context: Context) -> Result<Box<dyn Exporter>, Failure> {
        let sender = Sender::new(self, format!("msg_{}_{}", context.stream_id, context.partition), false)?;
        DocumentExporter::open(context, sender, self.size)
    }

    fn replay(&self, replay: Replay<'_>) -> Result<(), Failure> {
        let id_prefix = format!("replay_{}_{}", self.clock.wall().ms(), replay.partition);
        documents::replay(Sender::new(self, id_prefix, true)?, replay)
    }
}

struct Sender {
    webhook: Webhook,
    client: Client,
    id_prefix: String,
    is_replay: bool,
}

/// Several keys, separated by white space, allow a rotation.
fn signing_keys(secret: &Secret) -> Result<Vec<hmac::Key>, Failure> {
    let key = |text: &str| {
        let bytes = STANDARD.decode(text.trim_start_matches("whsec_"));
        let bytes = bytes.map_err(|_| {
            Failure::from(format!("{secret} must contain whsec_ followed by a key in Base64"))
        })?;
        Ok(hmac::Key::new(hmac::HMAC_SHA256, &bytes))
    };
    secret.read()?.split_whitespace().map(key).collect()
}

impl Sender {
    fn new(webhook: &Webhook, id_prefix: String, is_replay: bool) -> Result<Self, Failure> {
        Ok(Self { client: webhook.endpoint.client()?, webhook: webhook.clone(), id_prefix, is_replay })
    }

    /// Sends a message without records.
    fn test(&self) -> Result<(), Failure> {
        let now = self.webhook.clock.now();
        let id = format!("test_{}_{}", now.wall.ms(), now.monotonic_ns);
        let response = self.post(&id, "tidemill.test", now.wall.ms(), &[])?;
        if response.status.is_success() { Ok(()) } else { Err(self.client.failure(&response)) }
    }

    fn post(
        &self,
        id: &str,
        kind: &str,
        time_ms: i64,
        documents: &[Document<'_>],
    ) -> Result<HttpResponse, Failure> {
        let seconds = (self.webhook.clock.wall().ms() / 1000).to_string();
        let time = jiff::Timestamp::from_millisecond(time_ms).unwrap_or(jiff::Timestamp::MAX);
        let mut signed = format!("{id}.{seconds}.");
        let body_start = signed.len();
        signed.reserve(documents.iter().map(|document| document.json.len() + 1).sum::<usize>() + 100);
        let replay = if self.is_replay { r#""replay":true,"# } else { "" };
        signed.push_str(&format!(r#"{{"type":"{kind}",{replay}"timestamp":"{time}","data":["#));
        for (index, document) in documents.iter().enumerate() {
            signed.push_str(if index == 0 { "" } else { "," });
            signed.push_str(document.json);
        }
        signed.push_str("]}");
        let keys = self.webhook.secret.as_ref().map(signing_keys).transpose()?.unwrap_or_default();
        let sign = |key| format!("v1,{}", STANDARD.encode(hmac::sign(key, signed.as_bytes())));
        let signatures = keys.iter().map(sign).collect::<Vec<_>>().join(" ");
        let authorization = self.webhook.authorization.as_ref().map(Secret::read).transpose()?;
        let mut headers =
            vec![("content-type", "application/json"), ("webhook-id", id), ("webhook-timestamp", &seconds)];
        headers.extend((!signatures.is_empty()).then_some(("webhook-signature", signatures.as_str())));
        headers.extend(authorization.as_deref().map(|value| ("authorization", value)));
        self.client.send(self.client.request(
            "POST",
            "",
            &headers,
            Bytes::from(signed).slice(body_start..),
        )?)
    }
}

impl Writer for Sender {
    fn write(&mut self, documents: &[Document<'_>]) -> Result<Vec<Rejection>, WriteError> {
        let now_ms = || self.webhook.clock.wall().ms();
        if let Some((_, failure)) =
            locked(&self.webhook.suspension).as_ref().filter(|(until_ms, _)| now_ms() < *until_ms)
        {
            return Err(failure.clone().into());
        }
        let (first, last) = (documents[0].header, documents[documents.len() - 1].header);
        let id = format!("{}_{}_{}", self.id_prefix, first.position, last.position);
        let response = self.post(&id, "tidemill.records", last.timestamp, documents)?;
        let mut failure = self.client.failure(&response);
        let until_ms = match response.status.as_u16() {
            200..300 => {
                *locked(&self.webhook.last_accepted) =
                    documents.last().map(|it| (it.header, it.json.to_owned()));
                return Ok(Vec::new());
            }
            400 | 413 | 422 => return Err(WriteError::Rejected(excerpt(&response))),
            410 => {
                let advice = "no more requests are sent until `tidemill sinks test` succeeds on this broker";
                failure = format!("{failure}; {advice}").into();
                Some(i64::MAX)
            }
            _ => retry_at_ms(&response, now_ms()),
        };
        if let Some(until_ms) = until_ms {
            *locked(&self.webhook.suspension) = Some((until_ms, failure.clone()));
        }
        Err(failure.into())
    }

    /// A receiver that does not know test messages gets a record that it has accepted before.
    fn probe(&mut self) -> Result<(), Failure> {
        let Err(failure) = self.test() else { return Ok(()) };
        let accepted = locked(&self.webhook.last_accepted).clone();
        match accepted {
            Some((header, json)) if self.write(&[Document { header, json: &json }]).is_ok() => Ok(()),
            _ => Err(Failure::worded(failure, |it| format!("{it}, even for a test message"))),
        }
    }
}
