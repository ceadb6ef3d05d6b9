//! The comparison: medians over rounds, and medians of the ratios within rounds.

use serde::Serialize;
use serde_json::{Map, json};
use tidemill_core::histogram::HistogramSnapshot;
use tidemill_core::io::DurableMethod;

use super::load::Round;
use crate::report::{Figure, Group, Latency, Load, Report, Row, median};

/// The bare ring, with which all others are compared.
const LIMIT: &str = "raw";
/// The journal as a broker uses it.
const SUBJECT: &str = "tidemill";

/// Results of one subject at one point, as medians over rounds.
#[derive(Debug, Clone, Serialize)]
pub struct Line {
    /// Name of the subject.
    pub name: String,
    /// Acknowledged records per second.
    pub records_per_second: f64,
    /// Records per second of the fastest round, which other load on the machine affects least.
    pub best_records_per_second: f64,
    /// Megabytes (10^6 bytes) of records per second.
    pub megabytes_per_second: f64,
    /// Median latency in microseconds.
    pub p50_us: f64,
    /// 99th percentile of the latency in microseconds.
    pub p99_us: f64,
    /// CPU time per record in microseconds.
    pub cpu_us_per_record: f64,
    /// Bytes written per byte of records; 0 if the subject does not know.
    pub write_amplification: f64,
    /// Median latency relative to the bare ring.
    pub p50_ratio: f64,
    /// Records per second relative to the bare ring.
    pub rate_ratio: f64,
    /// CPU time per record relative to the bare ring.
    pub cpu_ratio: f64,
    /// The latencies of all rounds.
    #[serde(skip)]
    pub latency: HistogramSnapshot,
}

/// One combination of record size and number of records in flight.
#[derive(Debug, Clone, Serialize)]
pub struct Point {
    /// Size of a record.
    pub record_bytes: usize,
    /// Number of records in flight.
    pub in_flight: usize,
    /// One line per subject, starting with the bare ring.
    #[serde(rename = "subjects")]
    pub lines: Vec<Line>,
    /// The journal compared with the bare ring, the copying one, and the best of the others.
    #[serde(rename = "standings")]
    pub comparisons: Vec<Comparison>,
}

/// Tidemill's journal compared with another subject, by the medians of the ratios within rounds.
#[derive(Debug, Clone, Serialize)]
pub struct Comparison {
    /// The name of the journal's subject.
    pub ours: String,
    /// The role of the other subject: its own name, `best raw` or `best peer`.
    pub against: &'static str,
    /// The name of the other subject.
    pub other: String,
    /// Ratio of the records per second.
    pub rate_ratio: f64,
    /// Ratio of the median latencies.
    pub p50_ratio: f64,
    /// Ratio of the 99th percentiles.
    pub p99_ratio: f64,
    /// Ratio of the CPU times per record.
    pub cpu_ratio: f64,
}

/// Results of a run.
#[derive(Debug, Clone)]
pub struct Comparisons {
    /// Durable method of the journal and of the bare ring.
    pub method: DurableMethod,
    /// Whether files use direct I/O.
    pub direct: bool,
    /// Maximum number of concurrent writes of the journal.
    pub depth: usize,
    /// Minimum size of a write that the journal submits while another is in flight.
    pub overlap_bytes: usize,
    /// Number of rounds per subject and point.
    pub rounds: usize,
    /// The points.
    pub points: Vec<Point>,
}

fn rate(round: &Round) -> f64 {
    round.record_count as f64 * 1e9 / round.elapsed_ns as f64
}

fn p50(round: &Round) -> f64 {
    round.latency.percentile_ns(0.5) as f64 / 1e3
}

fn p99(round: &Round) -> f64 {
    round.latency.percentile_ns(0.99) as f64 / 1e3
}

/// The group of a subject: raw writes or other libraries. `None` for Tidemill and for raw writes that are no limit.
fn group_of(name: &str) -> Option<&'static str> {
    match name {
        ours if ours.starts_with("tidemill") => None,
        // These touch the records, so they are not the limit of the disk.
        "raw-framed" | "raw-copied" => None,
        // This one does not write all records in flight at once.
        "raw-equal" => None,
        raw if raw.starts_with("raw") || raw == "fio" => Some("best raw"),
        _ => Some("best peer"),
    }
}

fn compare(rounds: &[(String, Vec<Round>)]) -> Vec<Comparison> {
    let named = |wanted: &str| rounds.iter().find(|(name, _)| name == wanted);
    let best_of = |group: &str| {
        let of_group = rounds.iter().filter(|(name, _)| group_of(name) == Some(group));
        of_group.max_by(|left, right| {
            median(left.1.iter().map(rate)).total_cmp(&median(right.1.iter().map(rate)))
        })
    };
    let others = [
        ("raw", named("raw")),
        ("raw-equal", named("raw-equal")),
        ("raw-copied", named("raw-copied")),
        ("best raw", best_of("best raw")),
        ("best peer", best_of("best peer")),
    ];
    let ours = ["tidemill", "tidemill-one-write"].into_iter().filter_map(named);
    let comparison = |(name, own): &(String, Vec<Round>), against, (other, rounds): &(String, Vec<Round>)| {
        let ratio = |value: fn(&Round) -> f64| {
            median(own.iter().zip(rounds).map(|(own, other)| value(own) / value(other)))
        };
        Comparison {
            ours: name.clone(),
            against,
            other: other.clone(),
            rate_ratio: ratio(rate),
            p50_ratio: ratio(p50),
            p99_ratio: ratio(p99),
            cpu_ratio: ratio(cpu),
        }
    };
    ours.flat_map(|own| {
        others.iter().filter_map(move |(against, other)| other.map(|other| comparison(own, *against, other)))
    })
    .collect()
}

fn cpu(round: &Round) -> f64 {
    round.cpu_ns as f64 / 1e3 / round.record_count.max(1) as f64
}

impl Point {
    pub(crate) fn new(record_bytes: usize, in_flight: usize, rounds: Vec<(String, Vec<Round>)>) -> Self {
        let comparisons = compare(&rounds);
        let floor = rounds[0].1.clone();
        let line = |(name, own): (String, Vec<Round>)| {
            let over = |value: fn(&Round) -> f64| median(own.iter().map(value));
            let ratio = |value: fn(&Round) -> f64| {
                median(own.iter().zip(&floor).map(|(own, floor)| value(own) / value(floor)))
            };
            Line {
                records_per_second: over(rate),
                best_records_per_second: own.iter().map(rate).fold(0.0, f64::max),
                megabytes_per_second: over(|round| round.record_bytes as f64 * 1e3 / round.elapsed_ns as f64),
                p50_us: over(p50),
                p99_us: over(p99),
                cpu_us_per_record: over(cpu),
                write_amplification: over(|round| {
                    round.written_bytes as f64 / round.record_bytes.max(1) as f64
                }),
                p50_ratio: ratio(p50),
                rate_ratio: ratio(rate),
                cpu_ratio: ratio(cpu),
                latency: own.iter().fold(HistogramSnapshot::default(), |mut sum, round| {
                    sum.merge(&round.latency);
                    sum
                }),
                name,
            }
        };
        Self { record_bytes, in_flight, lines: rounds.into_iter().map(line).collect(), comparisons }
    }
}

impl Line {
    fn row(&self, record_bytes: usize, has_limit: bool) -> Row {
        let written = self.write_amplification * record_bytes as f64;
        let is_limit = has_limit && self.name == LIMIT;
        Row {
            latency: Latency::of(&self.latency),
            cpu_us: Some(self.cpu_us_per_record),
            bytes: (written > 0.0).then_some(written),
            is_limit,
            ratio: (has_limit && !is_limit).then_some((Figure::Rate, self.rate_ratio)),
            ..Row::new(self.name.clone(), self.records_per_second)
        }
    }
}

impl Comparison {
    fn to_text(&self) -> String {
        let Self { ours, against, other, rate_ratio, p50_ratio, p99_ratio, cpu_ratio } = self;
        let other = if against == other { other.clone() } else { format!("{against} ({other})") };
        format!(
            "{ours} to {other}: rate {rate_ratio:.2}, p50 {p50_ratio:.2}, p99 {p99_ratio:.2}, CPU {cpu_ratio:.2}"
        )
    }
}

impl Point {
    fn group(&self) -> Group {
        let has_limit = self.lines.len() > 1 && self.lines[0].name == LIMIT;
        let mut rows: Vec<Row> =
            self.lines.iter().map(|line| line.row(self.record_bytes, has_limit)).collect();
        // The journal, the limit, all others.
        rows.sort_by_key(|row| (row.name != SUBJECT, !row.is_limit));
        if rows[0].is_limit {
            rows.swap(0, 1);
        }
        let series = format!("{} B", self.record_bytes);
        Group::new(series, Some(Load::InFlight(self.in_flight)), Figure::Rate, rows)
    }
}

impl Comparisons {
    /// The results in the common form.
    pub fn report(&self) -> Report {
        let method = self.method.name();
        let steps = format!(
            "write method {method}, direct {}, depth {} from {} KiB; medians of {} rounds, ratios computed within each round",
            self.direct,
            self.depth,
            self.overlap_bytes / 1024,
            self.rounds
        );
        let comparisons = self.points.iter().flat_map(|point| {
            let title = format!("{} B, {} in flight", point.record_bytes, point.in_flight);
            point.comparisons.iter().map(move |it| format!("{title}: {}", it.to_text()))
        });
        Report {
            subject: "journal",
            about: "Durable appends to the log of one partition, compared with a bare io_uring ring."
                .to_owned(),
            groups: self.points.iter().map(Point::group).collect(),
            notes: std::iter::once(steps).chain(comparisons).collect(),
            details: Map::from_iter([
                ("method".to_owned(), json!(method)),
                ("direct".to_owned(), json!(self.direct)),
                ("depth".to_owned(), json!(self.depth)),
                ("overlap_bytes".to_owned(), json!(self.overlap_bytes)),
                ("rounds".to_owned(), json!(self.rounds)),
                ("points".to_owned(), json!(self.points)),
            ]),
            ..Report::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use tidemill_core::histogram::Histogram;

    use super::*;

    fn rounds(name: &str, record_count: u64) -> (String, Vec<Round>) {
        let latency = Histogram::new();
        latency.record(100_000);
        let round = Round {
            record_count,
            record_bytes: record_count * 256,
            written_bytes: record_count * 4096,
            writes: None,
            elapsed_ns: 1_000_000_000,
            cpu_ns: 1_000_000,
            latency: latency.snapshot(),
        };
        (name.to_owned(), vec![round.clone(), round])
    }

    #[test]
    fn the_journal_comes_first_and_the_limit_second() {
        let names = |subjects: &[&str]| {
            let rounds = subjects.iter().enumerate().map(|(at, name)| rounds(name, 100 * (at as u64 + 1)));
            let group = Point::new(256, 1, rounds.collect()).group();
            let rows = group.rows.into_iter();
            rows.map(|row| (row.name, row.is_limit, row.ratio.map(|(_, ratio)| ratio))).collect::<Vec<_>>()
        };
        let row = |name: &str, is_limit, ratio| (name.to_owned(), is_limit, ratio);
        let all = names(&["raw", "raw-copied", "tidemill"]);
        let expected =
            [row("tidemill", false, Some(3.0)), row("raw", true, None), row("raw-copied", false, Some(2.0))];
        assert_eq!(all, expected);
        assert_eq!(names(&["raw"]), [row("raw", false, None)]);
        assert_eq!(names(&["raw", "raw-copied"])[0].0, "raw-copied");
        assert_eq!(names(&["tidemill", "okaywal"])[1], row("okaywal", false, None));
    }
}
