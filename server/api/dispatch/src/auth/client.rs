//! The remote end of a connection.

use std::net::IpAddr;
use std::sync::Arc;

use super::TrustedProxies;
use http::{HeaderMap, HeaderValue};
use tidemill_identity::{Caller, Credentials};

/// The extension of a request that comes from a part of the broker itself, which needs no credentials.
#[derive(Clone, Debug)]
pub struct BuiltinCaller(pub Arc<Caller>);

/// The remote end of a connection.
#[derive(Clone, Debug)]
pub struct Client {
    /// Its address.
    pub address: IpAddr,
    /// The name in its TLS certificate.
    pub certificate: Option<Arc<str>>,
}

impl Client {
    /// The client that sent a request. It differs from `self` if that is a trusted proxy.
    #[must_use]
    pub fn original(&self, proxies: &TrustedProxies, headers: &HeaderMap) -> Self {
        Self { address: proxies.client_address(self.address, headers), ..self.clone() }
    }

    /// The credentials of a request with this `Authorization` header.
    pub fn credentials<'a>(&'a self, authorization: Option<&'a HeaderValue>) -> Credentials<'a> {
        let authorization = authorization.map(HeaderValue::as_bytes);
        Credentials { authorization, certificate: self.certificate.as_ref(), address: self.address }
    }
}
