//! Examines whether a machine and a directory suit the journal, and recommends changes. `tidemill doctor` uses it.

use std::fmt::Write as _;
use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::json;
use tidemill_core::histogram::{Histogram, HistogramSnapshot};
use tidemill_core::io::{BackendChoice, FilesystemInfo, IoError, Probe, filesystem_of, open_io};

use crate::calibrate::{Calibration, Candidate, Series, Target, calibrate};

/// Duration of the measurement for the histogram.
const HISTOGRAM_TIME: Duration = Duration::from_millis(500);

/// The results.
#[derive(Debug, Clone)]
pub struct Diagnosis {
    /// The backend that a broker would use.
    pub backend: &'static str,
    /// io_uring, its limits and seccomp.
    pub probe: Probe,
    /// Filesystem and disk of the directory.
    pub filesystem: FilesystemInfo,
    /// The current measurement.
    pub calibration: Calibration,
    /// Latencies of single durable 4 KiB writes by the chosen method.
    pub flush_latency: HistogramSnapshot,
    /// Recommended changes, the most important first.
    pub advice: Vec<String>,
}

/// Measures for about a second. Writes small files into `directory` and removes them.
///
/// # Errors
/// The directory cannot be written, or no backend is available.
pub fn examine(directory: &Path, choice: BackendChoice) -> Result<Diagnosis, IoError> {
    let (mut io, probe) =
        open_io(choice, 32).map_err(|error| IoError::new(error.operation, directory, error.errno))?;
    let filesystem = filesystem_of(directory)?;
    let calibration = calibrate(&mut *io, directory)?;
    let path = directory.join(format!(".doctor-{}.tmp", std::process::id()));
    let flush_latency = time_flushes(&mut *io, &path, &calibration);
    let removed = io.files().unlink(&path);
    let flush_latency = flush_latency?;
    removed?;
    let advice = advise(&probe, &filesystem, &calibration, &flush_latency);
    let backend = io.backend().name();
    Ok(Diagnosis { backend, probe, filesystem, calibration, flush_latency, advice })
}

fn time_flushes(
    io: &mut dyn tidemill_core::io::Io,
    path: &Path,
    calibration: &Calibration,
) -> Result<HistogramSnapshot, IoError> {
    let target = Target::create(io, path, calibration.direct)?;
    let candidate = Candidate { method: calibration.method, depth: 1, write_bytes: 4096 };
    let histogram = Histogram::new();
    let start = Instant::now();
    let mut series = Series::new(candidate);
    while start.elapsed() < HISTOGRAM_TIME {
        series.round(io, &target, HISTOGRAM_TIME / 16)?;
        series.latencies_ns.iter().for_each(|latency| histogram.record(*latency));
    }
    Ok(histogram.snapshot())
}

fn advise(
    probe: &Probe,
    filesystem: &FilesystemInfo,
    calibration: &Calibration,
    latency: &HistogramSnapshot,
) -> Vec<String> {
    let mut advice = Vec::new();
    match probe.uring {
        Err(_) => advice.push(probe.diagnosis.clone()),
        Ok(features) if !features.deferred_task_run => {
            advice.push(
                "upgrade to kernel 6.1 or newer, which interrupts shards less often (DEFER_TASKRUN)"
                    .to_owned(),
            );
        }
        Ok(features) if !features.registered_buffers => advice.push(
            "write buffers cannot be registered: raise the locked memory limit (ulimit -l, LimitMEMLOCK=)"
                .to_owned(),
        ),
        Ok(_) => {}
    }
    if !calibration.direct {
        advice.push(format!(
            "{} does not support O_DIRECT, so writes go through the page cache; put the data directory on ext4 or xfs",
            filesystem.kind
        ));
    }
    if matches!(filesystem.kind.as_str(), "tmpfs" | "ramfs" | "overlay") {
        advice.push(format!(
            "data on {} is lost when the machine restarts or the container is removed; mount a \
            persistent volume",
            filesystem.kind
        ));
    }
    if filesystem.copies_on_write {
        advice.push(match filesystem.kind.as_str() {
            "zfs" => "zfs uses copy-on-write, which slows down durable writes; put the data directory on ext4 or xfs"
                .to_owned(),
            kind => format!(
                "{kind} uses copy-on-write here, which slows down durable writes; the broker disables it for the files \
                 that it creates (chattr +C)"
            ),
        });
    }
    if filesystem.needs_flush() {
        advice.push(
            "the disk has a volatile write cache and no FUA support, so each durable write needs a cache flush".to_owned(),
        );
    }
    if latency.percentile_ns(0.99) > 5_000_000 {
        advice.push(
            "1 % of flushes take more than 5 ms; check whether another workload is using this disk or these cores".to_owned(),
        );
    }
    advice
}

impl Diagnosis {
    /// The results as readable text.
    pub fn to_text(&self) -> String {
        let mut text = String::new();
        let filesystem = &self.filesystem;
        // Writing to a string cannot fail.
        let _ = writeln!(text, "backend      {}", self.backend);
        let _ = writeln!(text, "io_uring     {}", self.probe.diagnosis);
        if let Ok(features) = self.probe.uring {
            let _ = writeln!(
                text,
                "features     deferred task run {}, no iowait {}, registered buffers {}",
                features.deferred_task_run, features.no_iowait, features.registered_buffers
            );
        }
        let locked = self.probe.locked_memory_bytes_max;
        let locked = locked.map_or("unlimited".to_owned(), |bytes| format!("{} KiB", bytes / 1024));
        let _ =
            writeln!(text, "limits       locked memory {locked}, seccomp mode {}", self.probe.seccomp_mode);
        let _ = writeln!(
            text,
            "filesystem   {} ({}), device {}, cache {}, FUA {}, O_DIRECT {}{}",
            filesystem.kind,
            filesystem.mount_options,
            filesystem.device,
            or_unknown(&filesystem.write_cache),
            filesystem.has_fua.map_or("unknown", |fua| if fua { "yes" } else { "no" }),
            if self.calibration.direct { "yes" } else { "no" },
            if filesystem.copies_on_write { ", copy-on-write" } else { "" }
        );
        for measured in &self.calibration.measured {
            let is_chosen = measured.method == self.calibration.method
                && (measured.write_bytes == 4096 || measured.depth == self.calibration.depth);
            let _ = writeln!(text, "{} {measured}", if is_chosen { "chosen      " } else { "measured    " });
        }
        let _ = writeln!(
            text,
            "write method {}, 4 KiB in {} us ({} us on busy cores); up to {} concurrent writes, overlapping from {} KiB",
            self.calibration.method.name(),
            self.calibration.idle_write_ns / 1000,
            self.calibration.busy_write_ns / 1000,
            self.calibration.depth,
            self.calibration.overlap_bytes / 1024
        );
        let latency = &self.flush_latency;
        let _ = writeln!(
            text,
            "flush 4 KiB  p50 {} us, p99 {} us, p99.9 {} us, max {} us ({} flushes)",
            latency.percentile_ns(0.5) / 1000,
            latency.percentile_ns(0.99) / 1000,
            latency.percentile_ns(0.999) / 1000,
            latency.max_ns() / 1000,
            latency.count()
        );
        if self.advice.is_empty() {
            let _ = writeln!(text, "advice       none: no problems found");
        }
        for advice in &self.advice {
            let _ = writeln!(text, "advice       {advice}");
        }
        text
    }

    /// The results as one JSON object.
    pub fn to_json(&self) -> String {
        let Self { probe, filesystem, calibration, flush_latency: latency, .. } = self;
        json!({
            "backend": self.backend,
            "kernel": probe.kernel,
            "io_uring": probe.uring.is_ok(),
            "diagnosis": probe.diagnosis,
            "locked_memory_bytes_max": probe.locked_memory_bytes_max,
            "seccomp_mode": probe.seccomp_mode,
            "filesystem": filesystem.kind,
            "device": filesystem.device,
            "write_cache": filesystem.write_cache,
            "fua": filesystem.has_fua,
            "copies_on_write": filesystem.copies_on_write,
            "direct": calibration.direct,
            "method": calibration.method.name(),
            "idle_write_ns": calibration.idle_write_ns,
            "busy_write_ns": calibration.busy_write_ns,
            "depth": calibration.depth,
            "overlap_bytes": calibration.overlap_bytes,
            "measured": Vec::from_iter(calibration.measured.iter().map(json_of_measured)),
            "flush_ns": {
                "p50": latency.percentile_ns(0.5),
                "p99": latency.percentile_ns(0.99),
                "p999": latency.percentile_ns(0.999),
                "max": latency.max_ns(),
                "count": latency.count(),
            },
            "advice": self.advice,
        })
        .to_string()
    }
}

fn json_of_measured(measured: &crate::calibrate::Measured) -> serde_json::Value {
    json!({
        "method": measured.method.name(),
        "busy_cores": measured.is_busy,
        "depth": measured.depth,
        "write_bytes": measured.write_bytes,
        "p50_ns": measured.p50_ns,
        "p95_ns": measured.p95_ns,
        "writes_per_second": measured.writes_per_second,
        "ratio_percent": measured.ratio_percent,
    })
}

fn or_unknown(text: &str) -> &str {
    if text.is_empty() { "unknown" } else { text }
}
