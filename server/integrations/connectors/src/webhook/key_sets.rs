//! A cache of the JSON Web Key Sets with which webhooks verify tokens.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use http::Request;
use tidemill_core::background::locked;
use tidemill_identity::oidc::SigningKeys;

use crate::Context;
use crate::limits::{
    WEBHOOK_KEY_FETCH_INTERVAL, WEBHOOK_KEY_FETCH_TIMEOUT, WEBHOOK_KEY_SET_AGE_MAX,
    WEBHOOK_KEY_SET_COUNT_MAX, WEBHOOK_KEY_SET_REFRESH_AGE,
};
use tidemill_outbound::RequestOptions;

/// The key sets by URL.
#[derive(Default)]
pub struct KeySets(Mutex<HashMap<String, Arc<KeySet>>>);

#[derive(Default)]
struct KeySet {
    /// The keys and the time at which they were fetched.
    keys: Mutex<Option<(Arc<SigningKeys>, u64)>>,
    /// The time of the last attempt to fetch them, and its error. The lock is held during an attempt.
    attempt: tokio::sync::Mutex<Option<(u64, Option<String>)>>,
}

fn age(context: &Context, since_ns: u64) -> Duration {
    Duration::from_nanos(context.clock.monotonic_ns().saturating_sub(since_ns))
}

impl KeySets {
    /// Returns the keys at a URL. They are fetched if they are old, or if a token has named an unknown key. While
    /// the URL is unavailable, the previous keys stay valid for a limited time.
    pub(crate) async fn get(
        &self,
        context: &Context,
        url: &str,
        is_key_missing: bool,
    ) -> Result<Arc<SigningKeys>, String> {
        let set = self.entry(url);
        let younger_than = |limit: Duration| {
            let keys = locked(&set.keys).clone();
            keys.filter(|(_, fetched_ns)| age(context, *fetched_ns) < limit).map(|(keys, _)| keys)
        };
        if let Some(keys) = younger_than(WEBHOOK_KEY_SET_REFRESH_AGE).filter(|_| !is_key_missing) {
            return Ok(keys);
        }
        let mut attempt = set.attempt.lock().await;
        if attempt.as_ref().is_none_or(|(at_ns, _)| age(context, *at_ns) >= WEBHOOK_KEY_FETCH_INTERVAL) {
            // A sender that disconnects cancels the attempt, which must count nevertheless.
            *attempt =
                Some((context.clock.monotonic_ns(), Some("the last attempt was interrupted".to_owned())));
            let fetched = fetch(context, url).await;
            let now_ns = context.clock.monotonic_ns();
            let stored = fetched.map(|keys| *locked(&set.keys) = Some((Arc::new(keys), now_ns)));
            *attempt = Some((now_ns, stored.err()));
        }
        let error = attempt.as_ref().and_then(|(_, error)| error.clone());
        let usable = younger_than(WEBHOOK_KEY_SET_AGE_MAX).filter(|_| error.is_none() || !is_key_missing);
        usable.ok_or_else(|| error.unwrap_or_default())
    }

    fn entry(&self, url: &str) -> Arc<KeySet> {
        let mut sets = locked(&self.0);
        if sets.len() >= WEBHOOK_KEY_SET_COUNT_MAX && !sets.contains_key(url) {
            let oldest =
                sets.iter().min_by_key(|(_, set)| locked(&set.keys).as_ref().map(|(_, at_ns)| *at_ns));
            if let Some(oldest) = oldest.map(|(url, _)| url.clone()) {
                sets.remove(&oldest);
            }
        }
        sets.entry(url.to_owned()).or_default().clone()
    }
}

async fn fetch(context: &Context, url: &str) -> Result<SigningKeys, String> {
    let request = Request::get(url).body(Bytes::new()).map_err(|_| "the URL is not valid")?;
    let options = RequestOptions { follows_redirects: true, ..RequestOptions::default() };
    let sent = tokio::time::timeout(WEBHOOK_KEY_FETCH_TIMEOUT, context.http.send(request, &options)).await;
    let response = sent.map_err(|_| "the request timed out")?.map_err(|error| error.to_string())?;
    if !response.status.is_success() {
        return Err(format!("the response has the status {}", response.status));
    }
    SigningKeys::parse(&response.body).map_err(|error| error.to_string())
}
