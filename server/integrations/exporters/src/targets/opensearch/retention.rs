//! Installs the policy that deletes old indices: Index State Management (ISM) in OpenSearch, and Index Lifecycle
//! Management (ILM) in Elasticsearch.

use serde_json::json;
use tidemill_core::ErrorContext;
use tidemill_sinks::Failure;

use super::Product;
use super::api::Api;

/// A validated retention policy.
pub struct Retention {
    product: Product,
    /// The age at which an index is deleted, in the syntax of both products.
    age: String,
    policy: String,
}

impl Retention {
    /// Validates the setting `retention`.
    pub(crate) fn new(product: Product, age: String, policy: String) -> Result<Self, String> {
        let count = age.strip_suffix(['d', 'h', 'm', 's']).filter(|count| !count.starts_with('+'));
        if count.is_none_or(|count| count.parse::<std::num::NonZeroU32>().is_err()) {
            return Err(
                "retention must be a positive number followed by d, h, m or s, such as 30d".to_owned()
            );
        }
        Ok(Self { product, age, policy })
    }

    /// The policy that index templates must name. An ISM policy selects its indices itself.
    pub fn lifecycle_name(&self) -> Option<&str> {
        (self.product == Product::Elasticsearch).then_some(self.policy.as_str())
    }

    /// A cluster without the plugin or the permission responds with 400 or 403.
    pub fn test(&self, api: &Api) -> Result<(), Failure> {
        let base =
            if self.product == Product::OpenSearch { "/_plugins/_ism/policies" } else { "/_ilm/policy" };
        let response = api.call_unless(&[404], "GET", &format!("{base}/{}", self.policy), None);
        response.map(drop).context("retention cannot be applied")
    }

    /// Creates or updates the policy, and applies it to the existing indices that match.
    pub fn install(&self, api: &Api, pattern: &str) -> Result<(), Failure> {
        match self.product {
            Product::OpenSearch => {
                self.put_ism_policy(api, pattern).and_then(|()| self.apply_ism_policy(api, pattern))
            }
            Product::Elasticsearch => self.install_ilm_policy(api, pattern),
        }
    }

    fn install_ilm_policy(&self, api: &Api, pattern: &str) -> Result<(), Failure> {
        let policy = json!({ "policy": { "phases": { "delete": { "min_age": self.age, "actions": { "delete": {} } } } } });
        api.call("PUT", &format!("/_ilm/policy/{}", self.policy), Some(&policy))?;
        let settings = json!({ "index.lifecycle.name": self.policy });
        api.call("PUT", &format!("/{pattern}/_settings?allow_no_indices=true"), Some(&settings)).map(drop)
    }

    fn put_ism_policy(&self, api: &Api, pattern: &str) -> Result<(), Failure> {
        let mut path = format!("/_plugins/_ism/policies/{}", self.policy);
        // An update must name the revision that it replaces.
        if let Some(current) = api.call_unless(&[404], "GET", &path, None)? {
            let revision = current["_seq_no"].as_u64().zip(current["_primary_term"].as_u64());
            let (number, term) = revision.ok_or_else(|| api.unexpected(&path))?;
            path = format!("{path}?if_seq_no={number}&if_primary_term={term}");
        }
        let expiry = json!({ "state_name": "delete", "conditions": { "min_index_age": self.age } });
        let policy = json!({ "policy": {
            "description": "Deletes the indices of exported records when they expire",
            "default_state": "initial",
            "states": [
                { "name": "initial", "actions": [], "transitions": [expiry] },
                { "name": "delete", "actions": [{ "delete": {} }], "transitions": [] },
            ],
            "ism_template": [{ "index_patterns": [pattern], "priority": 1 }],
        } });
        // A conflict means that the leader of another partition has just stored the policy.
        api.call_unless(&[409], "PUT", &path, Some(&policy)).map(drop)
    }

    /// `add` reports a failure for each index that is already managed. Such an index keeps its old revision of the policy
    /// until `change_policy` is called.
    fn apply_ism_policy(&self, api: &Api, pattern: &str) -> Result<(), Failure> {
        let body = json!({ "policy_id": self.policy });
        let call =
            |action: &str| api.call("POST", &format!("/_plugins/_ism/{action}/{pattern}"), Some(&body));
        if call("add")?["failures"] == true
            && let Some(failed) = call("change_policy")?["failed_indices"].as_array()
            && let Some(first) = failed.first()
        {
            let (policy, count) = (&self.policy, failed.len());
            tracing::warn!(
                policy,
                count,
                "the retention policy was not applied to some indices, such as {first}"
            );
        }
        Ok(())
    }
}
