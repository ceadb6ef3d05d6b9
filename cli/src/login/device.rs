//! The device authorization grant (RFC 8628): the user confirms the login in a browser on any device.

use std::cell::Cell;
use std::time::Duration;

use oauth2::{
    DeviceAuthorizationUrl, HttpResponse, Scope, StandardDeviceAuthorizationResponse, SyncHttpClient,
};
use tidemill_identity::oidc::{OAuthClient, OAuthError, Tokens};

use super::Login;
use crate::output;

const POLL_INTERVAL_MIN: Duration = Duration::from_secs(1);

/// Prints a URL and a code, and polls the provider until the user has logged in or the code expires.
pub fn log_in(login: &Login, client: &OAuthClient, endpoint: &str) -> Result<Tokens, OAuthError> {
    let url = DeviceAuthorizationUrl::new(endpoint.to_owned());
    let url = url.map_err(|error| OAuthError::Rejected(format!("{endpoint}: {error}")))?;
    let oauth = client.oauth.clone().set_device_authorization_url(url);
    let request = oauth.exchange_device_code().add_scope(Scope::new(login.user_scope()));
    let request = login.audience.iter().fold(request, |request, it| request.add_extra_param("audience", it));
    let code: StandardDeviceAuthorizationResponse = request.request(&client.http)?;
    let page = code.verification_uri_complete().map_or(code.verification_uri().as_str(), |uri| uri.secret());
    let text = format!("open {page} in a browser and confirm the code {}", code.user_code().secret());
    output::note(&output::escaped(&text));

    // `oauth2` would retry network errors silently until the code expires. An empty response stops its polling.
    let failure = Cell::new(None);
    let http = |request| {
        Ok::<_, OAuthError>(client.http.call(request).unwrap_or_else(|error| {
            failure.set(Some(error));
            HttpResponse::default()
        }))
    };
    let sleep = |interval: Duration| std::thread::sleep(interval.max(POLL_INTERVAL_MIN));
    sleep(code.interval());
    let response = oauth.exchange_device_access_token(&code).request(&http, sleep, None);
    response.map(Tokens::from).map_err(|error| failure.take().unwrap_or_else(|| error.into()))
}
