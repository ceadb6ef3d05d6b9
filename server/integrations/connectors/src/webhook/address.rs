//! The addresses of webhooks: `/inbound/CONTEXT` in the default topic, and `/topics/NAME/inbound/CONTEXT` in any topic.

use percent_encoding::percent_decode_str;
use tidemill_model::limits::WEBHOOK_CONTEXT_BYTES_MAX;

const DEFAULT_TOPIC: &str = "default";

/// The address of a webhook.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Address {
    pub topic: String,
    pub context: String,
}

impl Address {
    /// Parses the path of a request. A trailing slash is ignored.
    pub fn parse(path: &str) -> Option<Self> {
        let (topic, context) = match path.strip_prefix("/topics/") {
            Some(rest) => rest.split_once("/inbound/")?,
            None => (DEFAULT_TOPIC, path.strip_prefix("/inbound/")?),
        };
        let decode = |text: &str| {
            let decoded = percent_decode_str(text).decode_utf8().ok()?;
            (1..=WEBHOOK_CONTEXT_BYTES_MAX).contains(&decoded.len()).then(|| decoded.into_owned())
        };
        Some(Self { topic: decode(topic)?, context: decode(context.strip_suffix('/').unwrap_or(context))? })
    }

    /// The path of the broker's route that lists the endpoints at this address.
    pub fn lookup_path(&self) -> String {
        let mut query = form_urlencoded::Serializer::new(String::new());
        query.append_pair("topic", &self.topic).append_pair("context", &self.context);
        format!("/webhooks?{}", query.finish())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_names_a_topic_and_a_context() {
        let lookup = |path: &str| Address::parse(path).map(|address| address.lookup_path());
        assert_eq!(lookup("/inbound/a/b/").as_deref(), Some("/webhooks?topic=default&context=a%2Fb"));
        assert_eq!(
            lookup("/topics/t/inbound/a%26topic=u").as_deref(),
            Some("/webhooks?topic=t&context=a%26topic%3Du")
        );
        for path in
            ["/", "/inbound", "/inbound/", "/inbound//", "/topics//inbound/a", "/inbound/%ff", "/v2/topology"]
        {
            assert_eq!(lookup(path), None, "{path}");
        }
    }
}
