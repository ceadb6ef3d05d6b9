//! SASL authentication with PLAIN (RFC 4616), SCRAM (RFC 5802) and OAUTHBEARER (RFC 7628).
//!
//! Kafka uses names and passwords as they are, without the normalization that the RFCs specify. So does this module.

use std::num::NonZeroU32;
use std::ops::RangeInclusive;

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::{digest, hmac, pbkdf2};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{SaslAuthenticateRequest, SaslHandshakeRequest};
use tidemill_sinks::Failure;

use super::connection::Connection;
use super::oauth::Bearer;
use crate::access::Secret;

/// A lower count would weaken the password's protection, and a much higher one would block the sink.
const SCRAM_ITERATIONS: RangeInclusive<u32> = 4096..=1_000_000;

/// A SASL mechanism.
#[derive(Clone, Copy)]
pub struct Mechanism {
    name: &'static str,
    scram: Option<Scram>,
}

impl Mechanism {
    pub(crate) fn parse(name: &str) -> Result<Self, String> {
        let sha_256 = Scram { hmac: hmac::HMAC_SHA256, pbkdf2: pbkdf2::PBKDF2_HMAC_SHA256 };
        let sha_512 = Scram { hmac: hmac::HMAC_SHA512, pbkdf2: pbkdf2::PBKDF2_HMAC_SHA512 };
        [("PLAIN", None), ("SCRAM-SHA-256", Some(sha_256)), ("SCRAM-SHA-512", Some(sha_512))]
            .into_iter()
            .find(|(known, _)| known.eq_ignore_ascii_case(name))
            .map(|(name, scram)| Self { name, scram })
            .ok_or_else(|| {
                "sasl-mechanism must be plain, scram-sha-256, scram-sha-512 or oauthbearer".to_owned()
            })
    }
}

/// The credentials of a sink.
pub enum Login {
    Password { mechanism: Mechanism, username: String, password: Secret },
    Bearer(Bearer),
}

impl Login {
    /// Whether the server receives the secret itself. SCRAM only proves it.
    pub fn sends_secret(&self) -> bool {
        matches!(self, Self::Bearer(_) | Self::Password { mechanism: Mechanism { scram: None, .. }, .. })
    }
}

fn handshake(connection: &mut Connection, mechanism: &'static str) -> Result<(), Failure> {
    let response = connection.exchange(&SaslHandshakeRequest::default().with_mechanism(mechanism.into()))?;
    let error = ResponseError::try_from_code(response.error_code);
    error.map_or(Ok(()), |error| {
        Err(format!("the listener does not accept SASL with {mechanism} ({error})").into())
    })
}

/// Returns the server's message. An error leaves it out, because it could quote the credentials.
fn exchange(connection: &mut Connection, message: String, credentials: &str) -> Result<String, Failure> {
    let response =
        connection.exchange(&SaslAuthenticateRequest::default().with_auth_bytes(message.into()))?;
    match ResponseError::try_from_code(response.error_code) {
        Some(error) => Err(format!("the server rejected {credentials} ({error})").into()),
        None => Ok(String::from_utf8_lossy(&response.auth_bytes).into_owned()),
    }
}

impl Login {
    pub(crate) fn authenticate(&self, connection: &mut Connection) -> Result<(), Failure> {
        let (Mechanism { name, scram }, username, password) = match self {
            Self::Password { mechanism, username, password } => (*mechanism, username, password.read()?),
            Self::Bearer(bearer) => {
                handshake(connection, "OAUTHBEARER")?;
                return bearer.authenticate(|message| exchange(connection, message, "the access token"));
            }
        };
        handshake(connection, name)?;
        let mut send = |message| exchange(connection, message, &format!("the credentials of '{username}'"));
        let Some(scram) = scram else { return send(format!("\0{username}\0{password}")).map(drop) };
        let nonce = aws_lc_rs::rand::generate::<[u8; 24]>(&SystemRandom::new())
            .map_err(|_| "cannot generate a nonce")?;
        scram.authenticate((username, &password), &STANDARD.encode(nonce.expose()), send)
    }
}

#[derive(Clone, Copy)]
struct Scram {
    hmac: hmac::Algorithm,
    pbkdf2: pbkdf2::Algorithm,
}

/// Parses the server's first message into its nonce, salt and iteration count.
fn parse_challenge<'a>(message: &'a str, client_nonce: &str) -> Option<(&'a str, Vec<u8>, NonZeroU32)> {
    let mut attributes = message.split(',');
    let mut next = |name: &str| attributes.next()?.strip_prefix(name);
    let nonce = next("r=").filter(|nonce| nonce.starts_with(client_nonce))?;
    let salt = STANDARD.decode(next("s=")?).ok()?;
    let iterations = next("i=")?.parse().ok().filter(|count| SCRAM_ITERATIONS.contains(count))?;
    Some((nonce, salt, NonZeroU32::new(iterations)?))
}

impl Scram {
    /// `send` returns the server's response to a message.
    fn authenticate(
        self,
        (username, password): (&str, &str),
        nonce: &str,
        mut send: impl FnMut(String) -> Result<String, Failure>,
    ) -> Result<(), Failure> {
        let first = format!("n={},r={nonce}", username.replace('=', "=3D").replace(',', "=2C"));
        let challenge = send(format!("n,,{first}"))?;
        let (nonce, salt, iterations) =
            parse_challenge(&challenge, nonce).ok_or("the server's SCRAM challenge is invalid")?;
        let hash = self.hmac.digest_algorithm();
        let mut salted_password = vec![0; hash.output_len()];
        pbkdf2::derive(self.pbkdf2, iterations, &salt, password.as_bytes(), &mut salted_password);

        let key = |bytes: &[u8]| hmac::Key::new(self.hmac, bytes);
        let [client_key, server_key] =
            [b"Client Key", b"Server Key"].map(|text| hmac::sign(&key(&salted_password), text));
        // "biws" is "n,," in Base64: there is no channel binding.
        let last = format!("c=biws,r={nonce}");
        let transcript = format!("{first},{challenge},{last}");
        let signature =
            hmac::sign(&key(digest::digest(hash, client_key.as_ref()).as_ref()), transcript.as_bytes());
        let proof: Vec<u8> = client_key.as_ref().iter().zip(signature.as_ref()).map(|(a, b)| a ^ b).collect();

        let verifier = send(format!("{last},p={}", STANDARD.encode(proof)))?;
        let server_signature =
            verifier.split(',').next().and_then(|text| STANDARD.decode(text.strip_prefix("v=")?).ok());
        hmac::verify(&key(server_key.as_ref()), transcript.as_bytes(), &server_signature.unwrap_or_default())
            .map_err(|_| "the server's SCRAM signature is invalid".into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    // The example in RFC 7677.
    const NONCE: &str = "rOprNGfwEbeRWgbNEkqO";
    const CHALLENGE: &str =
        "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
    const VERIFIER: &str = "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=";

    /// Returns the result and the client's messages.
    fn run(responses: [&str; 2]) -> (Result<(), Failure>, Vec<String>) {
        let mut sent = Vec::new();
        let scram = Mechanism::parse("scram-sha-256").unwrap().scram.unwrap();
        let result = scram.authenticate(("user", "pencil"), NONCE, |message| {
            sent.push(message);
            Ok(responses[sent.len() - 1].to_owned())
        });
        (result, sent)
    }

    #[test]
    fn scram_matches_the_rfc() {
        let (result, sent) = run([CHALLENGE, VERIFIER]);
        result.unwrap();
        assert!(sent[1].ends_with(",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="), "{sent:?}");
    }

    #[test]
    fn the_server_must_prove_that_it_knows_the_password() {
        for verifier in [&VERIFIER.replace("6rri", "7rri"), "v=", "", "e=other-error"] {
            assert!(run([CHALLENGE, verifier]).0.is_err(), "{verifier}");
        }
    }

    #[test]
    fn an_invalid_challenge_gets_no_proof() {
        for (old, new) in
            [("r=rO", "r=xO"), ("4096", "1"), ("4096", "4000000000"), ("s=W", "s=!"), (CHALLENGE, "")]
        {
            let (result, sent) = run([&CHALLENGE.replace(old, new), VERIFIER]);
            assert!(result.is_err() && sent.len() == 1, "{new}");
        }
    }
}
