//! Aliases that expose Tidemill's metrics under the names that Zeebe's dashboards query.

use tidemill_core::metrics::Alias;

const fn stage(name: &'static str, stage: &'static str) -> Alias {
    Alias { name, of: "tidemill_command_stage_seconds", only: Some(("stage", stage)), renamed: &[] }
}

const fn same(name: &'static str, of: &'static str) -> Alias {
    Alias { name, of, only: None, renamed: &[] }
}

pub(super) const ALIASES: &[Alias] = &[
    stage("zeebe_log_appender_append_latency", "durable"),
    stage("zeebe_log_appender_commit_latency", "committed"),
    Alias {
        name: "atomix_non_replicated_entries",
        of: "tidemill_partition_replication_lag",
        only: None,
        renamed: &[("replica", "follower")],
    },
    same("zeebe_broker_open_job_stream_count", "tidemill_gateway_job_streams"),
    same("zeebe_gateway_job_stream_streams", "tidemill_gateway_job_streams"),
];
