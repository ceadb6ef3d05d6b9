//! Repeats gRPC calls at a load and measures them.

use std::rc::Rc;
use std::time::{Duration, Instant};

use tidemill_bench::report::{Latency, Load, Row};
use tidemill_core::address::BrokerAddress;
use tidemill_core::histogram::{Histogram, HistogramSnapshot};
use tidemill_load::pacer;
use tokio::task::{JoinError, JoinSet, LocalSet};
use tonic::Status;
use tonic::transport::Channel;

use crate::CliError;
use crate::login::Login;

/// HTTP/2 window of a connection. With the default, hundreds of answers at once would end it.
const CONNECTION_WINDOW_BYTES: u32 = 16 << 20;
/// Maximum number of operations in flight. At a rate, later ones wait, and the wait counts.
pub const IN_FLIGHT_MAX: usize = 4_096;

/// Runs a future, and the tasks that it starts, on this thread.
///
/// # Errors
/// Those of the future; the system gives no runtime.
pub fn run_local<T>(work: impl Future<Output = Result<T, CliError>>) -> Result<T, CliError> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(CliError::failed("cannot start the async runtime"))?;
    LocalSet::new().block_on(&runtime, work)
}

/// Connects to a gRPC server.
///
/// # Errors
/// No server answers.
pub async fn connect(login: &Login, address: &BrokerAddress) -> Result<Channel, CliError> {
    let endpoint = login.endpoint(address).map_err(CliError::Other)?;
    let connected = endpoint.initial_connection_window_size(CONNECTION_WINDOW_BYTES).connect().await;
    connected
        .map_err(|error| CliError::Other(format!("cannot connect to the gRPC server at {address}: {error}")))
}

/// Measured operations.
#[derive(Clone, Debug, Default)]
pub struct Driven {
    latency: HistogramSnapshot,
    seconds: f64,
}

impl Driven {
    /// How many there were.
    pub fn count(&self) -> u64 {
        self.latency.count()
    }

    /// Adds those of another turn.
    pub fn add(&mut self, other: &Self) {
        self.latency.merge(&other.latency);
        self.seconds += other.seconds;
    }

    /// They as a row of results. `cpu_seconds` is what the server has used for them.
    pub fn row(&self, name: &str, cpu_seconds: Option<f64>) -> Row {
        let count = self.count().max(1) as f64;
        Row {
            latency: Latency::of(&self.latency),
            cpu_us: cpu_seconds.map(|seconds| seconds * 1e6 / count),
            ..Row::new(name, self.count() as f64 / self.seconds.max(f64::MIN_POSITIVE))
        }
    }
}

type Done = Result<Result<(), Status>, JoinError>;

fn check(done: Done) -> Result<(), Status> {
    done.expect("operations do not panic")
}

/// Repeats an operation for `seconds`. At a rate, the time of an operation counts from when it was due. Needs
/// [`run_local`].
///
/// # Errors
/// The first error of an operation.
pub async fn drive<F>(load: Load, seconds: f64, operation: impl Fn() -> F + 'static) -> Result<Driven, Status>
where
    F: Future<Output = Result<(), Status>> + 'static,
{
    let (operation, latency) = (Rc::new(operation), Rc::new(Histogram::new()));
    let (begin, mut tasks) = (Instant::now(), JoinSet::new());
    match load {
        Load::InFlight(count) => {
            let end = begin + Duration::from_secs_f64(seconds);
            for _ in 0..count {
                let (operation, latency) = (operation.clone(), latency.clone());
                tasks.spawn_local(async move {
                    loop {
                        let sent = Instant::now();
                        operation().await?;
                        latency.record(sent.elapsed().as_nanos() as u64);
                        if Instant::now() >= end {
                            return Ok(());
                        }
                    }
                });
            }
        }
        Load::PerSecond(rate) => {
            let mut due_times = pacer::start(rate, seconds);
            while let Some(due) = due_times.recv().await {
                while let Some(done) = tasks.try_join_next() {
                    check(done)?;
                }
                if tasks.len() >= IN_FLIGHT_MAX {
                    check(tasks.join_next().await.expect("one is under way"))?;
                }
                let (operation, latency) = (operation.clone(), latency.clone());
                tasks.spawn_local(async move {
                    operation().await?;
                    latency.record(due.elapsed().as_nanos() as u64);
                    Ok(())
                });
            }
        }
    }
    while let Some(done) = tasks.join_next().await {
        check(done)?;
    }
    Ok(Driven { latency: latency.snapshot(), seconds: begin.elapsed().as_secs_f64() })
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    fn driven(load: Load, seconds: f64) -> (Driven, u64) {
        let count = Rc::new(Cell::new(0));
        let counted = count.clone();
        let driven = run_local(async {
            let operation = move || {
                let counted = counted.clone();
                async move {
                    tokio::task::yield_now().await;
                    counted.set(counted.get() + 1);
                    Ok(())
                }
            };
            Ok(drive(load, seconds, operation).await.expect("no operation fails"))
        });
        (driven.unwrap(), count.get())
    }

    #[test]
    fn each_operation_is_measured() {
        let (closed, count) = driven(Load::InFlight(3), 0.01);
        assert!(count >= 3 && closed.count() == count, "{count}");
        let (open, count) = driven(Load::PerSecond(1_000.0), 0.05);
        assert_eq!((open.count(), count), (50, 50), "as many as are due");
    }

    #[test]
    fn an_operation_that_fails_ends_the_measurement() {
        for load in [Load::InFlight(2), Load::PerSecond(1_000.0)] {
            let failed = run_local(async {
                Ok(drive(load, 0.01, || async { Err(Status::not_found("no such call")) }).await)
            });
            assert_eq!(failed.unwrap().unwrap_err().code(), tonic::Code::NotFound);
        }
    }
}
