//! Options of a load run.

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use tidemill_core::address::BrokerAddress;
use tidemill_grpc::InTopic;
use tidemill_model::timer::units::{Milliseconds, Seconds};
use tidemill_outbound::ClientTls;
use tonic::transport::Endpoint;

use crate::LoadError;

/// Supplies TLS settings and credentials for the connections of a run. Errors are messages for the user.
pub trait Connector {
    /// The gRPC endpoint of a broker.
    fn endpoint(&self, broker: &BrokerAddress) -> Result<Endpoint, LoadError>;
    /// The interceptor that adds the topic and the credentials to gRPC calls.
    fn in_topic(&self, topic: Option<&str>, broker: &BrokerAddress) -> Result<InTopic, LoadError>;
    /// The trusted certificates and the client certificate.
    fn tls(&self) -> Result<ClientTls, LoadError>;
}

/// How instances are started.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Mode {
    /// Start instances at a fixed rate. Latency is measured from the scheduled start time.
    Open,
    /// Keep a fixed number of instances in flight.
    Closed,
}

/// A built-in process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Workload {
    /// One service task.
    OneTask,
    /// Ten jobs, a decision, a message, a timer, a multi-instance task and a call activity, with 11 KB of variables.
    /// The result of each instance is verified.
    Order,
}

/// How jobs are fetched.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum WorkerMode {
    /// Use job streaming, with an occasional poll for older jobs.
    Stream,
    /// Use long polling.
    Poll,
    /// Run no worker, because the process has no jobs or other workers handle them.
    None,
}

/// Options of `tidemill load`.
#[derive(Args, Clone, Debug)]
pub struct LoadOptions {
    /// gRPC address of the broker. Requests are spread across several comma-separated addresses
    #[arg(
        long,
        env = "TIDEMILL_ADDRESS",
        default_value = "127.0.0.1:26500",
        value_delimiter = ',',
        value_parser = BrokerAddress::parse_grpc
    )]
    pub address: Vec<BrokerAddress>,
    /// Use the REST API at this address instead of gRPC, such as http://127.0.0.1:8080
    #[arg(long, value_name = "ADDRESS", value_parser = BrokerAddress::parse_http)]
    pub rest: Option<BrokerAddress>,
    /// Topic to use [default: default]
    #[arg(long, env = "TIDEMILL_TOPIC", value_name = "NAME")]
    pub topic: Option<String>,
    /// Built-in process to run
    #[arg(long, value_enum, default_value = "one-task", conflicts_with = "bpmn")]
    pub workload: Workload,
    /// BPMN file to deploy and run instead of a built-in process
    #[arg(long, value_name = "FILE")]
    pub bpmn: Option<PathBuf>,
    /// ID of the process to start [default: the first process in the file]
    #[arg(long, value_name = "ID")]
    pub process_id: Option<String>,
    /// File with the variables of each instance as a JSON object, or - for standard input. A unique `bench_id` variable is
    /// added
    #[arg(long, value_name = "FILE")]
    pub variables: Option<PathBuf>,
    /// How instances are started
    #[arg(long, value_enum, default_value = "closed")]
    pub mode: Mode,
    /// Number of instances to start per second in open mode
    #[arg(long, default_value_t = 50.0)]
    pub rate: f64,
    /// Number of instances in flight in closed mode, and the maximum number in open mode
    #[arg(long, default_value_t = 64)]
    pub concurrency: usize,
    /// Duration of the measurement in seconds
    #[arg(long, default_value_t = 10.0, value_name = "SECONDS", value_parser = Seconds::parse::<f64>)]
    pub duration: f64,
    /// Stop creating instances after this many have been acknowledged
    #[arg(long, value_name = "COUNT")]
    pub count: Option<u64>,
    /// Duration of the warm-up in seconds
    #[arg(long, default_value_t = 2.0, value_name = "SECONDS", value_parser = Seconds::parse::<f64>)]
    pub warmup: f64,
    /// Do not wait for instances to complete, and measure only the latency of creating them
    #[arg(long)]
    pub create_only: bool,
    /// Send a unique idempotency key with each creation
    #[arg(long)]
    pub idempotency_keys: bool,
    /// Job type to complete
    #[arg(long, default_value = "bench")]
    pub job_type: String,
    /// How workers receive jobs
    #[arg(long, value_enum, default_value = "stream")]
    pub worker_mode: WorkerMode,
    /// Number of workers
    #[arg(long, default_value_t = 1)]
    pub workers: usize,
    /// Time that a worker takes for each job, in milliseconds
    #[arg(long, default_value_t = 0, value_name = "MS", value_parser = Milliseconds::parse::<u32>)]
    pub work_ms: u32,
    /// Time until the payment of an order arrives, in milliseconds
    #[arg(long, default_value_t = 0, value_name = "MS", value_parser = Milliseconds::parse::<u32>)]
    pub payment_ms: u32,
    /// Send ten searches per second to this HTTP address during the measurement, and check that they see earlier writes
    #[arg(long, value_name = "ADDRESS", value_parser = BrokerAddress::parse_http)]
    pub search: Option<BrokerAddress>,
    /// Maximum number of jobs per poll
    #[arg(long, default_value_t = 128)]
    pub jobs_at_once: i32,
    /// Job timeout in seconds
    #[arg(long, default_value_t = 30.0, value_name = "SECONDS", value_parser = Seconds::parse::<f64>)]
    pub job_timeout: f64,
    /// Request timeout in seconds
    #[arg(long, default_value_t = 15.0, value_name = "SECONDS", value_parser = Seconds::parse::<f64>)]
    pub request_timeout: f64,
    /// Number of connections for creating instances. Each worker has an additional connection
    #[arg(long, default_value_t = 1)]
    pub connections: usize,
    /// Write the keys of acknowledged instances and completed jobs to this file, as lines of the form `instance KEY` or
    /// `job KEY`
    #[arg(long, value_name = "FILE")]
    pub ledger: Option<PathBuf>,
    /// Write each creation and completion to this file as a line of JSON, with its start time, end time and outcome
    #[arg(long, value_name = "FILE")]
    pub history: Option<PathBuf>,
    /// After the run, verify that the history at this HTTP address contains every completed instance. With the
    /// comma-separated addresses of all brokers, also wait for the history of every replica
    #[arg(long, value_name = "ADDRESS", value_delimiter = ',', value_parser = BrokerAddress::parse_http,
          conflicts_with = "create_only")]
    pub verify_history: Vec<BrokerAddress>,
    /// Do not print progress
    #[arg(long)]
    pub quiet: bool,
}
