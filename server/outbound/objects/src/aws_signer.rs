//! Signs requests to other AWS services than S3, with the same library and the same sources of credentials.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::Request;
use object_store::StaticCredentialProvider;
use object_store::aws::{AwsAuthorizer, AwsCredential, AwsCredentialProvider};
use tidemill_core::ContextError;
use tidemill_outbound::BlockingRuntime;

use crate::{ObjectError, bucket};

/// How long a request for temporary credentials is retried.
const RETRY_TIME: Duration = Duration::from_secs(10);

/// Adds AWS Signature Version 4 to requests.
pub struct AwsSigner {
    credentials: AwsCredentialProvider,
    runtime: BlockingRuntime,
}

impl AwsSigner {
    /// Uses an access key ID, its secret and a session token, or else the credentials in the environment.
    ///
    /// # Errors
    /// The environment has no credentials.
    pub fn new(keys: Option<(String, String, Option<String>)>) -> Result<Self, ObjectError> {
        let credentials: AwsCredentialProvider = match keys {
            Some((key_id, secret_key, token)) => {
                Arc::new(StaticCredentialProvider::new(AwsCredential { key_id, secret_key, token }))
            }
            None => Arc::clone(bucket::s3("unused", RETRY_TIME)?.credentials()),
        };
        let runtime = BlockingRuntime::new().map_err(ContextError::of)?;
        Ok(Self { credentials, runtime })
    }

    /// Signs a request for a service and a region. It blocks while it renews temporary credentials.
    ///
    /// # Errors
    /// The credentials cannot be obtained, or are not valid in a header.
    pub fn sign(
        &self,
        request: Request<Bytes>,
        service: &str,
        region: &str,
    ) -> Result<Request<Bytes>, ObjectError> {
        let failed = |error: object_store::Error| ContextError::new("cannot sign the request for AWS", error);
        let credential = self.runtime.run(self.credentials.get_credential()).map_err(failed)?;
        let (parts, body) = request.into_parts();
        let mut request = Request::from_parts(parts, body.clone().into());
        AwsAuthorizer::new(&credential, service, region).try_authorize(&mut request, None).map_err(failed)?;
        Ok(request.map(|_| body))
    }
}
