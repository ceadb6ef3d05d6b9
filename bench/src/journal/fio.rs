//! fio, if it is installed: writes of the same size as `raw`, one at a time, each with `O_DSYNC`. It checks our numbers
//! with a well-known tool.

use std::io;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use serde_json::Value;
use tidemill_core::histogram::Histogram;
use tidemill_core::io::OpenOptions;

use super::load::Round;
use super::raw::{FILE_BYTES, block_bytes, create_zero_filled};
use super::{Subject, Work};

pub(super) struct Fio {
    path: PathBuf,
    work: Work,
}

impl Fio {
    /// Returns `None` if fio is not installed.
    pub(super) fn new(work: &Work) -> io::Result<Option<Self>> {
        if !Command::new("fio").arg("--version").output().is_ok_and(|output| output.status.success()) {
            return Ok(None);
        }
        let path = work.directory.join("fio");
        create_zero_filled(&path, OpenOptions { write: true, create: true, ..OpenOptions::default() })?;
        Ok(Some(Self { path, work: work.clone() }))
    }
}

impl Subject for Fio {
    fn name(&self) -> String {
        "fio".to_owned()
    }

    fn round(&mut self, time: Duration) -> io::Result<Round> {
        let Work { record_bytes, in_flight, direct, .. } = self.work;
        let output = Command::new("fio")
            .args(["--name=journal", "--rw=write", "--ioengine=io_uring", "--iodepth=1", "--sync=dsync"])
            .args(["--overwrite=1", "--time_based", "--output-format=json+"])
            .arg(format!("--filename={}", self.path.display()))
            .arg(format!("--size={FILE_BYTES}"))
            .arg(format!("--bs={}", block_bytes(record_bytes, in_flight)))
            .arg(format!("--direct={}", u8::from(direct)))
            .arg(format!("--runtime={}ms", time.as_millis()))
            .output()
            .map_err(io::Error::other)?;
        if !output.status.success() {
            return Err(io::Error::other(String::from_utf8_lossy(&output.stderr).into_owned()));
        }
        let report = serde_json::from_slice(&output.stdout).map_err(io::Error::other)?;
        read(&report, record_bytes, in_flight)
            .ok_or_else(|| io::Error::other("a value is missing from its report"))
    }
}

/// Parses the result of a round from fio's report.
fn read(report: &Value, record_bytes: usize, in_flight: usize) -> Option<Round> {
    let job = report.get("jobs")?.get(0)?;
    let write = job.get("write")?;
    let latency = Histogram::new();
    for (latency_ns, count) in write.get("clat_ns")?.get("bins")?.as_object()? {
        let (latency_ns, count) = (latency_ns.parse().ok()?, count.as_u64()?);
        (0..count * in_flight as u64).for_each(|_| latency.record(latency_ns));
    }
    let elapsed_ns = write.get("runtime")?.as_u64()? * 1_000_000;
    let cpu_percent = job.get("usr_cpu")?.as_f64()? + job.get("sys_cpu")?.as_f64()?;
    let write_count = write.get("total_ios")?.as_u64()?;
    let record_count = write_count * in_flight as u64;
    Some(Round {
        record_count,
        record_bytes: record_count * record_bytes as u64,
        written_bytes: write.get("io_bytes")?.as_u64()?,
        writes: Some((write_count, 1.0)),
        elapsed_ns,
        cpu_ns: (elapsed_ns as f64 * cpu_percent / 100.0) as u64,
        latency: latency.snapshot(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_is_read() {
        let report = serde_json::json!({ "jobs": [{ "usr_cpu": 1.0, "sys_cpu": 4.0, "write": {
            "total_ios": 3, "runtime": 300, "io_bytes": 12288, "clat_ns": { "bins": { "500000": 2, "900000": 1 } },
        }}]});
        let round = read(&report, 256, 8).unwrap();
        assert_eq!((round.record_count, round.record_bytes, round.cpu_ns), (24, 24 * 256, 15_000_000));
        assert!(round.latency.percentile_ns(0.5) < 600_000 && round.latency.percentile_ns(0.9) > 800_000);
        assert!(read(&serde_json::json!({ "jobs": [] }), 256, 8).is_none());
    }
}
