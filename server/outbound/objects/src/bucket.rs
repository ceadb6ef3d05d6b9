//! The clients of cloud buckets. They read the environment variables that the vendors' own tools read.

use std::sync::Arc;
use std::time::Duration;

use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey};
use object_store::azure::MicrosoftAzureBuilder;
use object_store::gcp::{GoogleCloudStorageBuilder, GoogleConfigKey};
use object_store::path::Path as ObjectPath;
use object_store::signer::Signer;
use object_store::{BackoffConfig, ClientConfigKey, ObjectStore, RetryConfig};
use tidemill_core::ContextError;

use crate::Service;
use crate::http::Connector;

/// Allows credentials from the machine's metadata service. Without it, a forgotten variable is reported at once instead of
/// giving the broker the machine's own permissions.
const MACHINE_VARIABLE: &str = "TIDEMILL_MACHINE_CREDENTIALS";

/// Range of the randomized exponential backoff between two attempts.
pub(crate) const RETRY_PAUSE_MIN: Duration = Duration::from_millis(100);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(5);

/// A link ends with the temporary credentials that have signed it. `object_store` renews them when this much time remains, and
/// does not reveal their expiry.
const ROLE_LINK_TIME_MAX: Duration = Duration::from_mins(5);
/// The time for which Google guarantees the key that signs for the identity of a machine.
const GOOGLE_LINK_TIME_MAX: Duration = Duration::from_hours(12);

/// The value of the first of these variables that is set.
fn variable(names: &[&str]) -> Option<String> {
    names.iter().filter_map(|name| std::env::var(name).ok()).find(|value| !value.is_empty())
}

fn is_plain(endpoint_variables: &[&str]) -> bool {
    variable(endpoint_variables).is_some_and(|endpoint| endpoint.starts_with("http://"))
}

/// Checks that all variables of one of the sets exist. The client would otherwise contact the metadata service.
fn check_credentials(sets: &[&[&str]], advice: &str) -> Result<(), String> {
    let has_set = sets.iter().any(|set| set.iter().all(|name| variable(&[name]).is_some()));
    if has_set || variable(&[MACHINE_VARIABLE]).is_some_and(|value| value.eq_ignore_ascii_case("true")) {
        return Ok(());
    }
    Err(format!(
        "no credentials were found; set {advice}, or {MACHINE_VARIABLE}=true to use the identity of the machine"
    ))
}

fn retry(time: Duration) -> RetryConfig {
    let backoff = BackoffConfig { init_backoff: RETRY_PAUSE_MIN, max_backoff: RETRY_PAUSE_MAX, base: 2.0 };
    // High enough that the time limit always ends the retries first.
    let max_retries = (time.as_millis() / RETRY_PAUSE_MIN.as_millis()) as usize + 1;
    RetryConfig { backoff, max_retries, retry_timeout: time }
}

pub(crate) fn s3(name: &str, retry_time: Duration) -> Result<AmazonS3, ContextError> {
    check_credentials(
        &[
            &["AWS_ACCESS_KEY_ID"],
            &["AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN"],
            &["AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"],
            &["AWS_CONTAINER_CREDENTIALS_FULL_URI", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"],
        ],
        "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_WEB_IDENTITY_TOKEN_FILE and AWS_ROLE_ARN",
    )?;
    let connector = Connector::default();
    let builder = AmazonS3Builder::from_env().with_bucket_name(name).with_http_connector(connector.clone());
    let builder =
        builder.with_allow_http(is_plain(&["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"]));
    let region =
        builder.get_config_value(&AmazonS3ConfigKey::Region).unwrap_or_else(|| "us-east-1".to_owned());
    // Directory buckets have no Object Lock, and sign with other credentials.
    let is_express = builder.get_config_value(&AmazonS3ConfigKey::S3Express).as_deref() == Some("true");
    let client = builder.with_retry(retry(retry_time)).build().map_err(ContextError::of)?;
    if !is_express {
        connector.s3.get_or_init(|| (Arc::downgrade(client.credentials()), region));
    }
    Ok(client)
}

/// The signer of download links, and the time for which its credentials are certain to last.
pub(crate) type Links = (Arc<dyn Signer>, Duration);

/// A client, and its links if the service has them.
pub(crate) type Client = (Arc<dyn ObjectStore>, Option<Links>);

/// Creates a client. Failed requests are retried for `retry_time`.
pub(crate) fn connect(service: Service, name: &str, retry_time: Duration) -> Result<Client, ContextError> {
    Ok(match service {
        Service::S3 => {
            let client = Arc::new(s3(name, retry_time)?);
            let has_key =
                variable(&["AWS_ACCESS_KEY_ID"]).is_some() && variable(&["AWS_SESSION_TOKEN"]).is_none();
            (
                Arc::<AmazonS3>::clone(&client),
                Some((client, if has_key { Duration::MAX } else { ROLE_LINK_TIME_MAX })),
            )
        }
        Service::Google => {
            let sets: [&[&str]; 3] = [
                &["GOOGLE_APPLICATION_CREDENTIALS"],
                &["GOOGLE_SERVICE_ACCOUNT"],
                &["GOOGLE_SERVICE_ACCOUNT_KEY"],
            ];
            check_credentials(&sets, "GOOGLE_APPLICATION_CREDENTIALS")?;
            let allow_http = GoogleConfigKey::Client(ClientConfigKey::AllowHttp);
            let builder = GoogleCloudStorageBuilder::from_env()
                .with_bucket_name(name)
                .with_http_connector(Connector::default());
            let builder = builder.with_config(allow_http, is_plain(&["GOOGLE_BASE_URL"]).to_string());
            // Bulk deletes need the JSON API. All other requests use the XML API, and an endpoint may offer only that.
            let builder = builder.with_disable_bulk_delete(true);
            let client = Arc::new(builder.with_retry(retry(retry_time)).build().map_err(ContextError::of)?);
            let has_key = variable(&sets.concat()).is_some();
            let link_time = if has_key { Duration::MAX } else { GOOGLE_LINK_TIME_MAX };
            (Arc::clone(&client) as Arc<dyn ObjectStore>, Some((client, link_time)))
        }
        Service::Azure => {
            check_credentials(
                &[
                    &["AZURE_STORAGE_ACCOUNT_KEY"],
                    &["AZURE_STORAGE_SAS_TOKEN"],
                    &["AZURE_CLIENT_ID", "AZURE_TENANT_ID", "AZURE_CLIENT_SECRET"],
                    &["AZURE_CLIENT_ID", "AZURE_TENANT_ID", "AZURE_FEDERATED_TOKEN_FILE"],
                ],
                "AZURE_STORAGE_ACCOUNT_KEY or AZURE_STORAGE_SAS_TOKEN, or AZURE_CLIENT_ID and AZURE_TENANT_ID with \
                 AZURE_CLIENT_SECRET or AZURE_FEDERATED_TOKEN_FILE",
            )?;
            variable(&["AZURE_STORAGE_ACCOUNT_NAME"]).ok_or("AZURE_STORAGE_ACCOUNT_NAME is not set")?;
            let builder = MicrosoftAzureBuilder::from_env()
                .with_container_name(name)
                .with_http_connector(Connector::default());
            let builder = builder.with_allow_http(is_plain(&["AZURE_STORAGE_ENDPOINT"]));
            // The library cannot sign the file name and the content type of a link.
            (Arc::new(builder.with_retry(retry(retry_time)).build().map_err(ContextError::of)?), None)
        }
    })
}

/// The key prefix that the path of a bucket's URL names; `None` if it does not decode to a valid key.
pub(crate) fn decoded_prefix(url_path: &str) -> Option<ObjectPath> {
    let segments: Vec<&str> = url_path.split('/').filter(|segment| !segment.is_empty()).collect();
    ObjectPath::from_url_path(segments.join("/")).ok()
}
