//! The credentials of a request, and the parser for the `Authorization` header.

use std::net::IpAddr;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use crate::Refusal;
use crate::limits::CREDENTIAL_BYTES_MAX;

/// The unverified credentials of a request.
#[derive(Clone, Copy, Debug)]
pub struct Credentials<'a> {
    /// The `Authorization` header, as it was sent.
    pub authorization: Option<&'a [u8]>,
    /// The name in the client's certificate, which was verified when it connected.
    pub certificate: Option<&'a Arc<str>>,
    /// The client's IP address.
    pub address: IpAddr,
}

/// A parsed `Authorization` header.
pub(crate) enum Login {
    Basic { name: String, password: Vec<u8> },
    Bearer(String),
}

impl Login {
    pub(crate) fn parse(header: &[u8]) -> Result<Self, Refusal> {
        if header.len() > CREDENTIAL_BYTES_MAX {
            return Err(Refusal::Unusable("it is too long"));
        }
        let text = std::str::from_utf8(header).map_err(|_| Refusal::Unusable("it is not valid UTF-8"))?;
        let (scheme, value) = text.split_once(' ').ok_or(Refusal::Unusable("it has no scheme"))?;
        let value = value.trim();
        if scheme.eq_ignore_ascii_case("bearer") {
            return Ok(Self::Bearer(value.to_owned()));
        }
        if !scheme.eq_ignore_ascii_case("basic") {
            return Err(Refusal::Unusable("its scheme is neither Basic nor Bearer"));
        }
        let decoded = STANDARD.decode(value).map_err(|_| Refusal::Unusable("it is not valid base64"))?;
        let colon = decoded.iter().position(|byte| *byte == b':');
        let colon = colon.ok_or(Refusal::Unusable("it has no colon after the user name"))?;
        let name = String::from_utf8(decoded[..colon].to_vec());
        let name = name.map_err(|_| Refusal::Unusable("the user name is not valid UTF-8"))?;
        Ok(Self::Basic { name, password: decoded[colon + 1..].to_vec() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn authorization_headers_are_parsed() {
        let Ok(Login::Basic { name, password }) = Login::parse(b"basic YW5uOmE6Yg==") else { panic!() };
        assert_eq!((name.as_str(), password.as_slice()), ("ann", b"a:b".as_slice()));
        assert!(matches!(Login::parse(b"Bearer abc"), Ok(Login::Bearer(token)) if token == "abc"));
        for header in ["", "Basic", "Basic !", "Basic YW5u", "Digest a=b"] {
            assert!(matches!(Login::parse(header.as_bytes()), Err(Refusal::Unusable(_))), "{header}");
        }
        assert!(Login::parse(&vec![b'a'; CREDENTIAL_BYTES_MAX + 1]).is_err());
    }
}
