//! The least that a broker can be: a gRPC server on one thread that answers when a write is durable. It is the
//! limit of whole instances. Its calls are those of the standard health check, because they are small.
//!
//! ```text
//!   Check ─▶ waits with all others that are there ─▶ one durable write ─▶ answers
//! ```

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use clap::Args;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use tidemill_bench::floor::DurableWriter;
use tidemill_bench::report::{Load, Row};
use tidemill_core::address::BrokerAddress;
use tidemill_grpc::proto::health::health_check_response::ServingStatus;
use tidemill_grpc::proto::health::{HealthCheckRequest, HealthCheckResponse};
use tidemill_grpc::proto::{HealthClient, HealthServer, HealthService};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot};
use tonic::codegen::{BoxStream, Service};
use tonic::{Request, Response, Status};

use super::calls::{Driven, connect, drive, run_local};
use super::child::{Child, wait_for_parent};
use crate::login::Login;
use crate::{CliError, output};

/// What a call writes: half of the records of an instance with one task, which has two commands.
const CALL_BYTES: usize = 2_048;
/// Writes are whole blocks.
const BLOCK_BYTES: usize = 4_096;
/// Calls that share a write at most.
const SHARED_MAX: usize = 512;

/// A call that waits for the disk.
type Waiting = oneshot::Sender<()>;

struct Bare {
    writes: mpsc::Sender<Waiting>,
}

#[tonic::async_trait]
impl HealthService for Bare {
    type WatchStream = BoxStream<HealthCheckResponse>;

    async fn check(&self, _: Request<HealthCheckRequest>) -> Result<Response<HealthCheckResponse>, Status> {
        let (sender, written) = oneshot::channel();
        let gone = |_| Status::internal("the disk failed");
        self.writes.send(sender).await.map_err(|_| gone(()))?;
        written.await.map_err(|_| gone(()))?;
        Ok(Response::new(HealthCheckResponse { status: ServingStatus::Serving.into() }))
    }

    async fn watch(&self, _: Request<HealthCheckRequest>) -> Result<Response<Self::WatchStream>, Status> {
        Err(Status::unimplemented("nothing to watch"))
    }
}

/// Writes for all calls that wait, again and again. The thread does nothing else meanwhile, as a bare server would.
async fn write(mut writer: DurableWriter, mut calls: mpsc::Receiver<Waiting>) -> Result<(), CliError> {
    while let Some(first) = calls.recv().await {
        // Calls that were read from the sockets together are written together.
        tokio::task::yield_now().await;
        let mut waiting = vec![first];
        while waiting.len() < SHARED_MAX {
            let Ok(next) = calls.try_recv() else { break };
            waiting.push(next);
        }
        let bytes = (waiting.len() * CALL_BYTES).next_multiple_of(BLOCK_BYTES);
        writer.write(bytes).map_err(CliError::other)?;
        // Whoever has gone away needs no answer.
        for call in waiting {
            let _ = call.send(());
        }
    }
    Ok(())
}

async fn accept(listener: TcpListener, server: HealthServer<Bare>) -> Result<(), CliError> {
    loop {
        let accepted =
            listener.accept().await.and_then(|(stream, _)| stream.set_nodelay(true).map(|()| stream));
        let stream = accepted.map_err(CliError::other)?;
        let server = server.clone();
        let service = service_fn(move |request| server.clone().call(request));
        let connection =
            http2::Builder::new(TokioExecutor::new()).serve_connection(TokioIo::new(stream), service);
        tokio::task::spawn_local(connection);
    }
}

/// Command-line options of the process.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Directory for the file that the server writes
    #[arg(long, value_name = "DIR")]
    directory: PathBuf,
}

/// Runs the server until standard input ends. Prints its address.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let path = arguments.directory.join(format!("bare-{}", std::process::id()));
    let writer = DurableWriter::create(&path, SHARED_MAX * CALL_BYTES).map_err(CliError::other)?;
    let (ended, end) = oneshot::channel::<()>();
    std::thread::spawn(move || {
        wait_for_parent();
        let _ = ended.send(());
    });
    run_local(async {
        let listener = TcpListener::bind(SocketAddr::from(([127, 0, 0, 1], 0))).await;
        let listener = listener.map_err(CliError::failed("no port is free"))?;
        let address = listener.local_addr().map_err(CliError::other)?;
        output::line(&address.to_string());
        let (writes, calls) = mpsc::channel(SHARED_MAX);
        tokio::select! {
            failed = accept(listener, HealthServer::new(Bare { writes })) => failed,
            failed = write(writer, calls) => failed,
            _ = end => Ok(()),
        }
    })
}

/// The server as a process of its own, as brokers are.
pub struct BareServer {
    process: Child,
    address: BrokerAddress,
}

impl BareServer {
    /// Starts the server. It writes into a file in this folder.
    ///
    /// # Errors
    /// The folder is not writable.
    pub fn start(folder: &Path) -> Result<Self, CliError> {
        let arguments = ["bench", "bare-server", "--directory", &folder.display().to_string()];
        let mut process = Child::start(&arguments.map(str::to_owned))?;
        let failed = || CliError::other("the baseline gRPC server did not start");
        let address = process.first_line().ok_or_else(failed)?;
        let address = BrokerAddress::parse_grpc(&address).map_err(|_| failed())?;
        Ok(Self { process, address })
    }

    /// Repeats operations of `call_count` calls, one after the other. Returns them with the server's processor time.
    ///
    /// # Errors
    /// The server has ended.
    pub fn drive(&self, load: Load, seconds: f64, call_count: usize) -> Result<(Driven, f64), CliError> {
        let before = self.process.cpu_seconds();
        let driven = run_local(async {
            let client = HealthClient::new(connect(&Login::default(), &self.address).await?);
            let operation = move || {
                let mut client = client.clone();
                async move {
                    for _ in 0..call_count {
                        client.check(HealthCheckRequest::default()).await?;
                    }
                    Ok(())
                }
            };
            drive(load, seconds, operation)
                .await
                .map_err(CliError::refused("the baseline gRPC server failed"))
        })?;
        Ok((driven, self.process.cpu_seconds() - before))
    }

    /// Measures the limit of an operation in two turns with `measure` between them, so that both meet the same machine.
    ///
    /// # Errors
    /// Those of `measure`; the server has ended.
    pub fn around<T>(
        &self,
        (name, call_count): (&str, usize),
        load: Load,
        seconds: f64,
        measure: impl FnOnce() -> Result<T, CliError>,
    ) -> Result<(T, Row), CliError> {
        let turn = || self.drive(load, seconds / 2.0, call_count);
        let (mut limit, cpu_seconds) = turn()?;
        let measured = measure()?;
        let (more, more_cpu_seconds) = turn()?;
        limit.add(&more);
        let row = limit.row(name, Some(cpu_seconds + more_cpu_seconds));
        Ok((measured, Row { is_limit: true, ..row }))
    }
}
