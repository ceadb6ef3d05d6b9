//! The authorization code flow with PKCE and a loopback redirect (RFC 7636 and 8252), for a browser on this machine.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::time::{Duration, Instant};

use oauth2::{CsrfToken, PkceCodeChallenge};
use tidemill_identity::oidc::{OAuthClient, Tokens};

use super::Login;
use crate::output;

/// Time that the user has to log in.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(600);
/// Read timeout of a browser's connection.
const READ_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum size of a request's headers.
const REQUEST_BYTES_MAX: u64 = 16 * 1024;
const ACCEPT_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Prints the authorization URL, waits for the browser's callback, and exchanges its code.
pub fn log_in(login: &Login, client: &OAuthClient) -> Result<Tokens, String> {
    let failed = |error: std::io::Error| format!("cannot listen for the browser's callback: {error}");
    let listener = TcpListener::bind("127.0.0.1:0").map_err(failed)?;
    listener.set_nonblocking(true).map_err(failed)?;
    let redirect = format!("http://{}/", listener.local_addr().map_err(failed)?);
    let state = CsrfToken::new_random_len(32);
    let (challenge, verifier) = PkceCodeChallenge::new_random_sha256();
    let parameters = [("redirect_uri", Some(&*redirect)), ("audience", login.audience.as_deref())];
    let url = client.authorization_url(state.clone(), challenge, &login.user_scope(), &parameters);
    let url = url.ok_or("the provider has no valid authorization endpoint")?;
    output::note(&format!("open {url} in a browser on this machine"));

    let code = wait_for_code(&listener, state.secret())?;
    client.exchange_code(code, verifier, &redirect).map_err(|error| error.to_string())
}

/// Waits for the callback. Other requests to the port get a 404 response.
fn wait_for_code(listener: &TcpListener, state: &str) -> Result<String, String> {
    let deadline = Instant::now() + LOGIN_TIMEOUT;
    while Instant::now() < deadline {
        let Ok((mut stream, _)) = listener.accept() else {
            std::thread::sleep(ACCEPT_POLL_INTERVAL);
            continue;
        };
        let result = read(&stream).and_then(|line| parse_callback(&line, state));
        let text = match &result {
            None => "Not found.",
            Some(Ok(_)) => "You are logged in. You can close this page.",
            Some(Err(_)) => "The login failed. See the terminal for details.",
        };
        let status = if result.is_some() { "200 OK" } else { "404 Not Found" };
        let length = text.len();
        let header = format!("HTTP/1.1 {status}\r\ncontent-type: text/plain\r\ncontent-length: {length}\r\n");
        // The login does not depend on the page.
        let _ = stream.write_all(format!("{header}connection: close\r\n\r\n{text}").as_bytes());
        if let Some(result) = result {
            return result;
        }
    }
    Err("the login timed out".to_owned())
}

/// The first line of a request.
fn read(stream: &TcpStream) -> Option<String> {
    stream.set_nonblocking(false).ok()?;
    stream.set_read_timeout(Some(READ_TIMEOUT)).ok()?;
    let mut lines = BufReader::new(stream.take(REQUEST_BYTES_MAX)).lines();
    let first = lines.next()?.ok()?;
    // Closing with unread headers would reset the connection, and the browser would lose the response.
    lines.map_while(Result::ok).find(String::is_empty)?;
    Some(first)
}

/// The code or the error in a callback. Returns `None` unless the request has the expected state.
fn parse_callback(line: &str, state: &str) -> Option<Result<String, String>> {
    let path = line.strip_prefix("GET ")?.split(' ').next()?;
    let (_, query) = path.split_once('?')?;
    let value = |name: &str| {
        let mut pairs = form_urlencoded::parse(query.as_bytes());
        pairs.find(|(key, _)| key == name).map(|(_, value)| value.into_owned())
    };
    if value("state")? != state {
        return None;
    }
    if let Some(error) = value("error") {
        let description = value("error_description").map_or(String::new(), |text| format!(": {text}"));
        return Some(Err(format!("the provider rejected the login: {error}{description}")));
    }
    value("code").map(Ok)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn callbacks_need_the_expected_state() {
        let parse = |line: &str| parse_callback(line, "s t");
        assert_eq!(parse("GET /?state=s+t&code=a%2Fb HTTP/1.1"), Some(Ok("a/b".to_owned())));
        for other in
            ["GET /favicon.ico HTTP/1.1", "GET /?state=x&code=a HTTP/1.1", "POST /?state=s+t&code=a", ""]
        {
            assert_eq!(parse(other), None, "{other}");
        }
        let refused = parse("GET /?error=access_denied&state=s%20t HTTP/1.1").unwrap();
        assert_eq!(refused.unwrap_err(), "the provider rejected the login: access_denied");
    }
}
