//! Sends authenticated requests to the REST API of a search cluster.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde_json::Value;
use tidemill_objects::AwsSigner;
use tidemill_outbound::HttpResponse;
use tidemill_sinks::Failure;

use crate::access::Secret;
use crate::http::{Client, Endpoint};

/// The maximum length of a server's explanation in a message, in characters.
const EXPLANATION_LENGTH_MAX: usize = 400;

/// How the sink authenticates.
pub enum Credentials {
    None,
    Basic { username: String, password: Secret },
    ApiKey(Secret),
    Aws(Aws),
}

/// The settings for AWS Signature Version 4.
#[derive(Clone)]
pub struct Aws {
    pub region: String,
    /// The access key ID, its secret and a session token; `None` for the broker's own credentials.
    pub keys: Option<(Secret, Secret, Option<Secret>)>,
}

impl Aws {
    fn signer(&self) -> Result<AwsSigner, String> {
        let read = |(id, key, token): &(Secret, Secret, Option<Secret>)| {
            Ok::<_, String>((id.read()?, key.read()?, token.as_ref().map(Secret::read).transpose()?))
        };
        AwsSigner::new(self.keys.as_ref().map(read).transpose()?).map_err(|error| error.to_string())
    }
}

impl Credentials {
    /// Validates the settings `username`, `password` and `api-key`.
    pub(crate) fn new(
        username: Option<String>,
        password: Option<Secret>,
        api_key: Option<Secret>,
    ) -> Result<Self, String> {
        match (username, password, api_key) {
            (None, None, None) => Ok(Self::None),
            (None, None, Some(key)) => Ok(Self::ApiKey(key)),
            (Some(username), Some(_), None) if username.is_empty() || username.contains(':') => {
                Err("username must not be empty or contain ':'".to_owned())
            }
            (Some(username), Some(password), None) => Ok(Self::Basic { username, password }),
            _ => Err("set either both username and password, or only api-key".to_owned()),
        }
    }

    fn header(&self) -> Result<Option<String>, String> {
        Ok(match self {
            Self::None | Self::Aws(_) => None,
            Self::Basic { username, password } => {
                Some(format!("Basic {}", STANDARD.encode(format!("{username}:{}", password.read()?))))
            }
            // Elasticsearch shows a key both as `ID:KEY` and in Base64, which has no colon.
            Self::ApiKey(key) => Some(match key.read()? {
                key if key.contains(':') => format!("ApiKey {}", STANDARD.encode(key)),
                key => format!("ApiKey {key}"),
            }),
        })
    }
}

/// A connection to a search cluster.
pub struct Api {
    client: Client,
    authorization: Option<String>,
    aws: Option<(Aws, AwsSigner)>,
}

impl Api {
    /// Reads the secrets. The connection is opened by the first request.
    pub fn connect(endpoint: &Endpoint, credentials: &Credentials) -> Result<Self, Failure> {
        let aws = match credentials {
            Credentials::Aws(aws) => Some((aws.clone(), aws.signer()?)),
            _ => None,
        };
        Ok(Self { client: endpoint.client()?, authorization: credentials.header()?, aws })
    }

    /// The scheme, host and port.
    pub fn origin(&self) -> String {
        self.client.origin()
    }

    /// Sends a request with a body of the given media type, and returns the response regardless of its status.
    pub fn send(
        &self,
        method: &str,
        path: &str,
        body: Option<(&str, String)>,
    ) -> Result<HttpResponse, Failure> {
        let mut headers = vec![("accept", "application/json")];
        headers.extend(body.as_ref().map(|(media_type, _)| ("content-type", *media_type)));
        headers.extend(self.authorization.as_deref().map(|value| ("authorization", value)));
        let request = self.client.request(
            method,
            path,
            &headers,
            body.map_or_else(Bytes::new, |(_, text)| text.into()),
        )?;
        self.client.send(match &self.aws {
            Some((aws, signer)) => signer.sign(request, "es", &aws.region).map_err(Failure::of)?,
            None => request,
        })
    }

    /// Sends a request that contains no records, and returns the body of a successful response.
    pub fn call(&self, method: &str, path: &str, body: Option<&Value>) -> Result<Value, Failure> {
        Ok(self.call_unless(&[], method, path, body)?.unwrap_or_default())
    }

    /// Like [`Self::call`], but returns `None` if the response has one of the `tolerated` statuses.
    pub fn call_unless(
        &self,
        tolerated: &[u16],
        method: &str,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Option<Value>, Failure> {
        let response = self.send(method, path, body.map(|json| ("application/json", json.to_string())))?;
        match response.status.as_u16() {
            200..300 => serde_json::from_slice(&response.body).map(Some).map_err(|_| self.unexpected(path)),
            status if tolerated.contains(&status) => Ok(None),
            status => Err(self.failure(path, &response, status != 401)),
        }
    }

    /// Describes an error response. The server's explanation may quote the request, so it is included only on demand.
    pub fn failure(&self, path: &str, response: &HttpResponse, explains: bool) -> Failure {
        let body: Value = serde_json::from_slice(&response.body).unwrap_or_default();
        let mut text = format!("{} for {}", self.client.failure(response), without_query(path));
        let cause = describe(&body["error"], explains);
        if !cause.is_empty() {
            text = format!("{text}: {cause}");
        }
        Failure::from(text)
    }

    /// Describes a successful response that does not have the documented format.
    pub fn unexpected(&self, path: &str) -> Failure {
        let (origin, path) = (self.origin(), without_query(path));
        Failure::from(format!(
            "{origin} sent an invalid response for {path}; check that url refers to a search cluster"
        ))
    }
}

fn without_query(path: &str) -> &str {
    path.split_once('?').map_or(path, |(path, _)| path)
}

/// Formats the `error` field of a response: its type and, if `explains` is set, its reason and the underlying cause.
pub fn describe(error: &Value, explains: bool) -> String {
    let explanation =
        [error, &error["reason"], &error["caused_by"]["reason"]].into_iter().filter(|_| explains);
    let parts: Vec<&str> =
        std::iter::once(&error["type"]).chain(explanation).filter_map(Value::as_str).collect();
    parts.join(": ").chars().take(EXPLANATION_LENGTH_MAX).collect()
}
