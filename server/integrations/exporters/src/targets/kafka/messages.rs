//! The requests that the sink sends, and the validation of their responses.
//!
//! Each request has one fixed version, which Kafka 2.4 and later support, including Kafka 4.

use kafka_protocol::messages::{self, ApiKey};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion};

use self::Field::{Array, Blob, Fixed, Text};

/// A request in the version that the sink uses.
pub trait Call: Encodable + HeaderVersion {
    type Response: Decodable;
    const KEY: i16;
    const NAME: &'static str;
    const VERSION: i16;
    /// The layout of the response's body.
    const RESPONSE: &'static [Field];
}

/// A part of a response.
pub enum Field {
    /// Numbers with this total size.
    Fixed(usize),
    /// A string with a 16-bit length.
    Text,
    /// Bytes with a 32-bit length.
    Blob,
    /// A 32-bit count, followed by that many elements.
    Array(&'static [Field]),
}

macro_rules! calls {
    ($($key:ident v $version:literal: $request:ident => $response:ident $layout:expr;)+) => {
        $(impl Call for messages::$request {
            type Response = messages::$response;
            const KEY: i16 = ApiKey::$key as i16;
            const NAME: &'static str = stringify!($key);
            const VERSION: i16 = $version;
            const RESPONSE: &'static [Field] = &$layout;
        })+
    };
}

const BROKER: &[Field] = &[Fixed(4), Text, Fixed(4), Text];
const BROKER_IDS: Field = Array(&[Fixed(4)]);
const TOPIC: &[Field] = &[Fixed(2), Text, Fixed(1), Array(&[Fixed(10), BROKER_IDS, BROKER_IDS])];

calls! {
    ApiVersions v 0: ApiVersionsRequest => ApiVersionsResponse
        [Fixed(2), Array(&[Fixed(6)])];
    CreateTopics v 4: CreateTopicsRequest => CreateTopicsResponse
        [Fixed(4), Array(&[Text, Fixed(2), Text])];
    Metadata v 4: MetadataRequest => MetadataResponse
        [Fixed(4), Array(BROKER), Text, Fixed(4), Array(TOPIC)];
    Produce v 7: ProduceRequest => ProduceResponse
        [Array(&[Text, Array(&[Fixed(30)])]), Fixed(4)];
    SaslAuthenticate v 0: SaslAuthenticateRequest => SaslAuthenticateResponse
        [Fixed(2), Text, Blob];
    SaslHandshake v 1: SaslHandshakeRequest => SaslHandshakeResponse
        [Fixed(2), Array(&[Text])];
}

/// Whether a response has the expected layout.
///
/// The decoder allocates an array before it reads the elements. Without this check, a corrupt count would abort the broker.
pub fn is_well_formed<R: Call>(mut body: &[u8]) -> bool {
    skip(&mut body, R::RESPONSE).is_some() && body.is_empty()
}

fn skip(body: &mut &[u8], fields: &[Field]) -> Option<()> {
    for field in fields {
        // A length of -1 stands for null.
        let length = match field {
            Fixed(length) => *length,
            Text => i16::from_be_bytes(body.split_off(..2)?.try_into().ok()?).max(0) as usize,
            Blob | Array(_) => i32::from_be_bytes(body.split_off(..4)?.try_into().ok()?).max(0) as usize,
        };
        match field {
            Array(element) => (0..length).try_for_each(|_| skip(body, element))?,
            _ => _ = body.split_off(..length)?,
        }
    }
    Some(())
}
