//! Decodes requests with a limit on their fields. An empty entry of a list takes two bytes, but up to a hundred when decoded.

use std::marker::PhantomData;

use bytes::{Buf, Bytes};
use prost::Message;
use tidemill_dispatch::VALUE_COUNT_MAX;
use tonic::Status;
use tonic::codec::{Codec, DecodeBuf, Decoder};
use tonic_prost::ProstEncoder;

use crate::status::status;

/// The decoder reads the tag, the length and the content of a field.
const READ_COUNT_MAX: usize = 3 * VALUE_COUNT_MAX + 1;

/// The codec of an RPC with the response `A` and the request `Q`.
pub(crate) struct LimitedCodec<A, Q>(pub(crate) PhantomData<(A, Q)>);

impl<A: Message + 'static, Q: Message + Default + 'static> Codec for LimitedCodec<A, Q> {
    type Encode = A;
    type Decode = Q;
    type Encoder = ProstEncoder<A>;
    type Decoder = Self;

    fn encoder(&mut self) -> Self::Encoder {
        ProstEncoder::default()
    }

    fn decoder(&mut self) -> Self {
        Self(PhantomData)
    }
}

impl<A, Q: Message + Default> Decoder for LimitedCodec<A, Q> {
    type Item = Q;
    type Error = Status;

    fn decode(&mut self, message: &mut DecodeBuf<'_>) -> Result<Option<Q>, Status> {
        decode(message).map(Some)
    }
}

fn decode<Q: Message + Default>(message: impl Buf) -> Result<Q, Status> {
    let mut message = Limited { message, reads_left: READ_COUNT_MAX };
    let request = Q::decode(&mut message);
    if message.reads_left == 0 {
        let text = format!("The request has more than {VALUE_COUNT_MAX} fields and entries of lists");
        return Err(status(tidemill_dispatch::error::invalid(text)));
    }
    request.map_err(|error| Status::internal(error.to_string()))
}

/// A contiguous message that appears to end after a number of reads.
struct Limited<B> {
    message: B,
    reads_left: usize,
}

impl<B: Buf> Buf for Limited<B> {
    fn remaining(&self) -> usize {
        if self.reads_left == 0 { 0 } else { self.message.remaining() }
    }

    fn chunk(&self) -> &[u8] {
        if self.reads_left == 0 { &[] } else { self.message.chunk() }
    }

    fn advance(&mut self, count: usize) {
        self.reads_left = self.reads_left.saturating_sub(1);
        self.message.advance(count);
    }

    fn copy_to_bytes(&mut self, count: usize) -> Bytes {
        self.reads_left = self.reads_left.saturating_sub(1);
        self.message.copy_to_bytes(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::proto::gateway::{ActivateJobsRequest, DeployResourceRequest, Resource};

    #[test]
    fn the_fields_of_a_request_are_limited() {
        let names = |count| {
            let request =
                ActivateJobsRequest { fetch_variable: vec!["a".into(); count], ..Default::default() };
            decode::<ActivateJobsRequest>(&request.encode_to_vec()[..]).map(|it| it.fetch_variable.len())
        };
        assert_eq!(names(VALUE_COUNT_MAX).unwrap(), VALUE_COUNT_MAX);
        assert_eq!(names(VALUE_COUNT_MAX + 1).unwrap_err().code(), tonic::Code::InvalidArgument);
    }

    #[test]
    fn a_message_can_be_cut_off_at_any_read() {
        let resource = Resource { name: "a".repeat(200), content: vec![1; 200] };
        let bytes =
            DeployResourceRequest { resources: vec![resource; 2], tenant_id: "t".into() }.encode_to_vec();
        for reads_left in 0..19 {
            let mut message = Limited { message: &bytes[..], reads_left };
            let request = DeployResourceRequest::decode(&mut message);
            assert!(message.reads_left == 0 || request.is_ok_and(|it| it.tenant_id == "t"));
        }
    }
}
