//! A gRPC client that adds the topic and credentials to every call.

use std::sync::{Arc, PoisonError, RwLock};

use tidemill_core::InvalidValue;
use tidemill_dispatch::TOPIC_HEADER;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::Channel;
use tonic::{Request, Status};

use crate::proto::GatewayClient;

const AUTHORIZATION_METADATA: &str = "authorization";

/// The client.
pub type Client = GatewayClient<InterceptedService<Channel, InTopic>>;

/// An `Authorization` header that can be renewed while clients use it.
#[derive(Clone, Debug)]
pub struct Authorization(Arc<RwLock<MetadataValue<Ascii>>>);

impl Authorization {
    fn value(header: &str) -> Result<MetadataValue<Ascii>, InvalidValue> {
        let value = header.parse::<MetadataValue<Ascii>>();
        let mut value =
            value.map_err(|_| InvalidValue("the token contains invalid characters".to_owned()))?;
        value.set_sensitive(true);
        Ok(value)
    }

    /// Wraps a header value.
    ///
    /// # Errors
    /// It is not valid metadata.
    pub fn new(header: &str) -> Result<Self, InvalidValue> {
        Self::value(header).map(|value| Self(Arc::new(RwLock::new(value))))
    }

    /// Replaces the value in all clones.
    ///
    /// # Errors
    /// It is not valid metadata.
    pub fn renew(&self, header: &str) -> Result<(), InvalidValue> {
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = Self::value(header)?;
        Ok(())
    }
}

/// An interceptor that adds the optional topic and credentials.
#[derive(Clone, Debug, Default)]
pub struct InTopic {
    topic: Option<MetadataValue<Ascii>>,
    authorization: Option<Authorization>,
}

impl InTopic {
    /// Selects a topic by name.
    ///
    /// # Errors
    /// The name is not valid metadata.
    pub fn named(topic: Option<&str>) -> Result<Self, InvalidValue> {
        let value = topic.map(str::parse::<MetadataValue<Ascii>>).transpose();
        let unusable = |_| InvalidValue(format!("'{}' is not a valid topic name", topic.unwrap_or_default()));
        Ok(Self { topic: value.map_err(unusable)?, authorization: None })
    }

    /// The current metadata of a call.
    pub fn metadata(&self) -> [Option<(&'static str, MetadataValue<Ascii>)>; 2] {
        let current = |Authorization(header): &Authorization| {
            header.read().unwrap_or_else(PoisonError::into_inner).clone()
        };
        [
            self.topic.clone().map(|topic| (TOPIC_HEADER, topic)),
            self.authorization.as_ref().map(|it| (AUTHORIZATION_METADATA, current(it))),
        ]
    }

    /// With this `Authorization` header.
    #[must_use]
    pub fn with_authorization(self, authorization: Authorization) -> Self {
        Self { authorization: Some(authorization), ..self }
    }
}

impl Interceptor for InTopic {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        for (name, value) in self.metadata().into_iter().flatten() {
            request.metadata_mut().insert(name, value);
        }
        Ok(request)
    }
}
