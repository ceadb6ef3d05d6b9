//! The other responses of `/v2` that the command line reads.

use std::collections::BTreeMap;

use serde_json::Value;
use serde_json::value::RawValue;
use tidemill_core::{Omissible, responses};

use crate::key::Key;

/// Settings by name: `concurrency`, `rate`, `burst`, `key`, `keyConcurrency`, `keyRate`, `keyBurst`, `limit`, `retryBackoff`,
/// `retryBackoffFactor`, `retryBackoffMax`, `retryJitter`, `maxTimeouts` and `paused`. In a request, null removes one.
#[derive(Clone, Debug, Default, serde::Deserialize, serde::Serialize, utoipa::ToSchema)]
pub struct JobPolicySettings(pub BTreeMap<String, Value>);

responses! {
    #![serde(default, rename_all = "camelCase")]
    JobPolicyList { items: Vec<JobPolicy> }
    /// The policy of a job type.
    JobPolicy { r#type: String, settings: JobPolicySettings } + {
        /// Only if all partitions have responded.
        jobs: Option<JobCounts>,
        /// After a change: the partitions that get it when they are available again.
        pending_partitions: Vec<u32>,
    }
    JobCounts {
        /// The activated jobs; null unless the policy has a limit.
        active: Option<i64>,
        /// The jobs that wait for a limit, a valid key or the end of a pause.
        held: i64,
        /// The jobs that wait for a worker.
        ready: i64,
    } + {
        /// The held jobs whose key cannot be evaluated.
        invalid_keys: Option<i64>,
        /// One of their errors.
        key_error: Option<String>,
        /// The waiting jobs whose key is null.
        null_keys: Option<i64>,
    }
    JobLimitList { items: Vec<JobLimit> }
    /// A named limit. Its settings are `concurrency`, `rate`, `burst`, `hosts` and `paused`.
    JobLimit {
        name: String,
        settings: JobPolicySettings,
        /// The job types that it applies to, in whole or for some hosts.
        job_types: Vec<LimitedJobType>,
    } + {
        /// Only if all partitions have responded.
        jobs: Option<LimitedJobs>,
        /// After a change: the partitions that get it when they are available again.
        pending_partitions: Vec<u32>,
    }
    LimitedJobType { topic: String, r#type: String }
    LimitedJobs { active: i64, waiting: i64 }

    /// A cluster variable. Its value is JSON in a string.
    ClusterVariable {
        name: String,
        scope: String,
        tenant_id: Option<String>,
        value: String,
        #[schema(value_type = BTreeMap<String, Value>)]
        metadata: Box<RawValue>,
        kind: String,
    } + {
        /// Only in a search.
        is_truncated: Option<bool>,
    }
    /// A global task listener. `source` is `API` or `CONFIGURATION`.
    GlobalListenerResponse {
        id: String,
        r#type: String,
        event_types: Vec<String>,
        retries: i32,
        after_non_global: bool,
        priority: i32,
        source: String,
    }

    /// Identifies a document. Processes pass it on as an ordinary variable.
    DocumentReference {
        #[serde(rename = "camunda.document.type")]
        document_type: String,
        store_id: String,
        document_id: String,
        content_hash: String,
        metadata: DocumentMetadataResponse,
    }
    DocumentMetadataResponse {
        content_type: String,
        file_name: String,
        #[schema(format = DateTime)]
        expires_at: Option<String>,
        size: u64,
        process_definition_id: Option<String>,
        process_instance_key: Option<Key>,
        #[schema(value_type = Object)]
        custom_properties: Box<RawValue>,
    }
    /// One page of the caller's documents. It may be empty although `next` is set.
    DocumentPage { documents: Vec<DocumentReference>, next: Option<String> }
    /// A URL that needs no credentials.
    DocumentLink { url: String, #[schema(format = DateTime)] expires_at: String }

    /// The cluster's brokers and their partitions.
    TopologyResponse {
        brokers: Vec<BrokerResponse>,
        cluster_id: Option<String>,
        cluster_size: i32,
        partitions_count: i32,
        replication_factor: i32,
        gateway_version: String,
        last_completed_change_id: String,
    }
    BrokerResponse {
        node_id: i32, broker_id: String, host: String, port: i32, partitions: Vec<PartitionResponse>, version: String,
    }
    PartitionResponse { partition_id: i32, role: String, health: String, state: String }
}
