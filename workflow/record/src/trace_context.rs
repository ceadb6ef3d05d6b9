//! The W3C trace context of a process instance (<https://www.w3.org/TR/trace-context/>), and the IDs of its spans.

use std::fmt;

/// The name of the HTTP header, of the gRPC metadata and of the job header that carry a trace context.
pub const TRACEPARENT: &str = "traceparent";

/// The length of a `traceparent` of version 0.
const LENGTH: usize = 55;
const SAMPLED: u8 = 1;
const RANDOM_TRACE_ID: u8 = 2;

/// A valid `traceparent`. It is displayed in the format of version 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TraceContext {
    /// The ID of the trace. It is not all zeros.
    pub trace_id: [u8; 16],
    /// The ID of the parent span. It is not all zeros.
    pub parent_id: [u8; 8],
    /// The trace flags, without those that the specification does not define.
    pub flags: u8,
}

impl TraceContext {
    /// Parses a `traceparent`. Returns `None` if it is invalid. Later versions may append fields, which are ignored.
    pub fn parse(text: &[u8]) -> Option<Self> {
        let (known, rest) = text.trim_ascii().split_at_checked(LENGTH)?;
        let mut fields = known.split(|byte| *byte == b'-');
        let [version] = from_hex(fields.next()?)?;
        let (trace_id, parent_id) = (from_hex(fields.next()?)?, from_hex(fields.next()?)?);
        let [flags] = from_hex(fields.next()?)?;
        let has_valid_end = rest.first().is_none_or(|next| version > 0 && *next == b'-');
        let is_valid = version != 0xff && has_valid_end && trace_id != [0; 16] && parent_id != [0; 8];
        is_valid.then_some(Self { trace_id, parent_id, flags: flags & (SAMPLED | RANDOM_TRACE_ID) })
    }

    /// Whether the caller records this trace.
    pub fn is_sampled(&self) -> bool {
        self.flags & SAMPLED != 0
    }

    /// The context for work on an element instance, whose span is the parent of that work.
    pub fn within(self, element_instance_key: i64) -> Self {
        Self { parent_id: span_id(Some(&self), element_instance_key), ..self }
    }
}

impl fmt::Display for TraceContext {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (trace_id, parent_id) = (u128::from_be_bytes(self.trace_id), u64::from_be_bytes(self.parent_id));
        write!(out, "00-{trace_id:032x}-{parent_id:016x}-{:02x}", self.flags)
    }
}

/// The span ID of an element instance. Gateways and exporters compute it independently, so it must never change.
///
/// The caller's span ID is mixed in because one trace can pass through several clusters, which use the same keys.
pub fn span_id(caller: Option<&TraceContext>, element_instance_key: i64) -> [u8; 8] {
    let seed = caller.map_or(0, |caller| u64::from_be_bytes(caller.parent_id));
    // This is the finalizer of SplitMix64. It is a bijection, so different keys get different IDs.
    let mut id = seed ^ element_instance_key as u64;
    id = (id ^ (id >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    id = (id ^ (id >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    (id ^ (id >> 31)).max(1).to_be_bytes()
}

/// Decodes exactly `N` bytes. The specification allows only lowercase digits.
fn from_hex<const N: usize>(text: &[u8]) -> Option<[u8; N]> {
    let digit = |byte: u8| match byte {
        b'0'..=b'9' => Some(byte - b'0'),
        b'a'..=b'f' => Some(byte - b'a' + 10),
        _ => None,
    };
    let mut bytes = [0; N];
    for (byte, &[high, low]) in bytes.iter_mut().zip(text.as_chunks().0) {
        *byte = digit(high)? << 4 | digit(low)?;
    }
    (text.len() == 2 * N).then_some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    const IDS: &str = "0af7651916cd43dd8448eb211c80319c-00f067aa0ba902b7";

    fn normalized(text: &str) -> Option<String> {
        TraceContext::parse(text.as_bytes()).map(|context| context.to_string())
    }

    #[test]
    fn valid_contexts_are_normalized_to_version_0() {
        for (text, flags) in [
            (format!("00-{IDS}-01"), "01"),
            (format!(" 00-{IDS}-00\t"), "00"),
            (format!("00-{IDS}-ff"), "03"),
            (format!("cc-{IDS}-01"), "01"),
            (format!("cc-{IDS}-01-more"), "01"),
        ] {
            assert_eq!(normalized(&text), Some(format!("00-{IDS}-{flags}")), "{text}");
        }
    }

    #[test]
    fn invalid_contexts_are_ignored() {
        for text in [
            String::new(),
            format!("00-{IDS}-1"),
            format!("00-{IDS}-+1"),
            format!("00-{IDS}-é"),
            format!("00-{IDS}-01-more"),
            format!("cc-{IDS}-012"),
            format!("ff-{IDS}-01"),
            format!("000-{IDS}-1"),
            format!("00-{}-01", IDS.to_uppercase()),
            format!("00-{}-00f067aa0ba902b7-01", "0".repeat(32)),
            format!("00-{}-{}-01", &IDS[..32], "0".repeat(16)),
        ] {
            assert_eq!(normalized(&text), None, "{text}");
        }
    }

    #[test]
    fn span_ids_are_stable_and_never_zero() {
        // The first output of SplitMix64 with the seed 0.
        assert_eq!(span_id(None, 0x9e37_79b9_7f4a_7c15_u64 as i64), 0xe220_a839_7b1d_cdaf_u64.to_be_bytes());
        let caller = TraceContext::parse(format!("00-{IDS}-01").as_bytes()).unwrap();
        assert_ne!(caller.within(7).parent_id, span_id(None, 7));
        assert_ne!(caller.within(0x00f0_67aa_0ba9_02b7).parent_id, [0; 8]);
    }
}
