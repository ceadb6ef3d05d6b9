//! The common form of all results: operations per second, percentiles of their times, processor time and bytes of each,
//! and beside them the limit that the machine sets in the same run.

mod chart;
mod machine;
mod page;
mod table;
mod units;

use std::fmt;

use serde_json::{Map, Value as Json, json};
use tidemill_core::histogram::HistogramSnapshot;

pub use page::Origin;

/// The percentiles of all results: so large a share of the operations took at most the time that is shown.
pub const PERCENTILES: [(&str, f64); 5] =
    [("p50", 0.5), ("p90", 0.9), ("p99", 0.99), ("p99.9", 0.999), ("p99.99", 0.9999)];

/// The times of many operations at [`PERCENTILES`], microseconds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Latency([f64; PERCENTILES.len()]);

impl Latency {
    /// Takes the times from a function that knows the one of each share.
    pub fn new(us_at: impl Fn(f64) -> f64) -> Self {
        Self(PERCENTILES.map(|(_, share)| us_at(share)))
    }

    /// The times of a histogram; `None` when it is empty.
    pub fn of(histogram: &HistogramSnapshot) -> Option<Self> {
        (histogram.count() > 0).then(|| Self::new(|share| histogram.percentile_ns(share) as f64 / 1e3))
    }

    /// The median in microseconds.
    pub fn p50_us(&self) -> f64 {
        self.0[0]
    }
}

/// The middle value, or the higher of the two middle ones.
pub fn median(values: impl Iterator<Item = f64>) -> f64 {
    let mut values: Vec<f64> = values.collect();
    assert!(!values.is_empty(), "the median of nothing");
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

/// How operations are started.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Load {
    /// So many at once; each answer is followed by the next one.
    InFlight(usize),
    /// So many a second, whatever the answers do.
    PerSecond(f64),
}

impl fmt::Display for Load {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::InFlight(count) => write!(out, "{count} in flight"),
            Self::PerSecond(rate) => write!(out, "{}/s", units::count(*rate)),
        }
    }
}

/// The figure in which a row is compared with the limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Figure {
    /// Operations per second: at most 1, unless the limit was disturbed.
    Rate,
    /// The median time: at least 1.
    P50,
}

impl Figure {
    fn name(self) -> &'static str {
        match self {
            Self::Rate => "rate",
            Self::P50 => "p50",
        }
    }
}

/// One measured thing.
#[derive(Clone, Debug)]
pub struct Row {
    /// What it is.
    pub name: String,
    /// Operations per second.
    pub per_second: f64,
    /// The times of operations, where they were measured one by one.
    pub latency: Option<Latency>,
    /// Processor time of an operation, microseconds.
    pub cpu_us: Option<f64>,
    /// Bytes of an operation.
    pub bytes: Option<f64>,
    /// This is the limit of its group: what the bare machine does for the same work.
    pub is_limit: bool,
    /// The figure relative to that of the limit.
    pub ratio: Option<(Figure, f64)>,
}

impl Row {
    /// A row that knows its rate alone.
    pub fn new(name: impl Into<String>, per_second: f64) -> Self {
        let name = name.into();
        Self { name, per_second, latency: None, cpu_us: None, bytes: None, is_limit: false, ratio: None }
    }

    fn figure(&self, figure: Figure) -> Option<f64> {
        match figure {
            Figure::Rate => Some(self.per_second),
            Figure::P50 => self.latency.map(|latency| latency.p50_us()),
        }
        .filter(|value| *value > 0.0)
    }

    fn to_json(&self, group: &Group) -> Json {
        let latency = |latency: Latency| {
            let named = PERCENTILES.iter().zip(latency.0);
            named.map(|((name, _), us)| ((*name).to_owned(), json!(us))).collect::<Map<_, _>>()
        };
        let mut row = json!({
            "series": group.series, "name": self.name, "per_second": self.per_second,
            "latency_us": self.latency.map(latency), "cpu_us": self.cpu_us, "bytes": self.bytes,
            "is_limit": self.is_limit,
        });
        match group.load {
            Some(Load::InFlight(count)) => row["in_flight"] = json!(count),
            Some(Load::PerSecond(rate)) => row["offered_per_second"] = json!(rate),
            None => {}
        }
        if let Some((figure, ratio)) = self.ratio {
            row["ratio_of"] = json!(figure.name());
            row["ratio"] = json!(ratio);
        }
        row
    }
}

/// What was measured under the same conditions. The first row is the subject, the others are there to compare.
#[derive(Clone, Debug)]
pub struct Group {
    /// The conditions but for the load, such as the size of a record; groups with the same ones form a curve.
    pub series: String,
    /// The load.
    pub load: Option<Load>,
    /// The rows.
    pub rows: Vec<Row>,
}

impl Group {
    /// Compares those rows with the limit that are not compared yet.
    ///
    /// # Panics
    /// There is no row.
    pub fn new(series: impl Into<String>, load: Option<Load>, by: Figure, mut rows: Vec<Row>) -> Self {
        assert!(rows.first().is_some_and(|row| !row.is_limit), "the subject comes first");
        let limit = rows.iter().find(|row| row.is_limit).and_then(|limit| limit.figure(by));
        for row in rows.iter_mut().filter(|row| !row.is_limit && row.ratio.is_none()) {
            row.ratio = row.figure(by).zip(limit).map(|(own, limit)| (by, own / limit));
        }
        Self { series: series.into(), load, rows }
    }

    /// The conditions as one text.
    pub fn title(&self) -> String {
        let load = self.load.map(|load| load.to_string()).unwrap_or_default();
        let parts = [self.series.as_str(), &load];
        parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(", ")
    }

    fn subject(&self) -> Option<&Row> {
        self.rows.first()
    }

    fn limit(&self) -> Option<&Row> {
        self.rows.iter().find(|row| row.is_limit)
    }
}

/// Where the time of an operation went.
#[derive(Clone, Debug)]
pub struct Stages {
    /// The load.
    pub load: Load,
    /// The parts in order, each with its mean time in microseconds.
    pub parts: Vec<(&'static str, f64)>,
}

/// The results of one subject.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// Its name on the command line.
    pub subject: &'static str,
    /// What was measured, in a sentence.
    pub about: String,
    /// The results.
    pub groups: Vec<Group>,
    /// Where the time went, by load.
    pub stages: Vec<Stages>,
    /// Lines for people below the tables.
    pub notes: Vec<String>,
    /// More fields for programs.
    pub details: Map<String, Json>,
}

impl Report {
    /// The results as text.
    pub fn to_text(&self) -> String {
        let mut parts = vec![self.about.clone(), table::of_groups(&self.groups)];
        parts.extend((!self.stages.is_empty()).then(|| table::of_stages(&self.stages)));
        parts.extend((!self.notes.is_empty()).then(|| self.notes.join("\n")));
        parts.join("\n\n")
    }

    /// The results as a JSON object.
    pub fn to_json(&self) -> Json {
        let rows = self.groups.iter().flat_map(|group| group.rows.iter().map(|row| row.to_json(group)));
        let stages = self.stages.iter().map(|stages| {
            let parts = stages.parts.iter().map(|(name, us)| ((*name).to_owned(), json!(us)));
            json!({"load": stages.load.to_string(), "mean_us": parts.collect::<Map<_, _>>()})
        });
        let mut all = json!({
            "subject": self.subject, "about": self.about, "machine": machine::Machine::here(),
            "rows": rows.collect::<Vec<_>>(), "stages": stages.collect::<Vec<_>>(), "notes": self.notes,
        });
        let fields = all.as_object_mut().expect("it is one");
        for (name, value) in &self.details {
            let twin = fields.insert(name.clone(), value.clone());
            assert!(twin.is_none(), "{name} is a field of all results");
        }
        all
    }

    /// The results as a page that needs nothing else.
    pub fn to_page(&self, origin: &Origin) -> String {
        page::of(self, origin)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// A result with all that a page can show, and text that looks like markup.
    pub(crate) fn example() -> Report {
        let group = |load: Load, per_second: f64, us: f64| {
            let row = |name: &str, us: f64| Row {
                latency: Some(Latency::new(|share| us / (1.0 - share))),
                cpu_us: Some(131.5),
                bytes: Some(18_432.0),
                ..Row::new(name, per_second)
            };
            let limit = Row { is_limit: true, ..row("raw: <least> & \"no\" more", us / 2.0) };
            Group::new("", Some(load), Figure::P50, vec![row("instances", us), limit])
        };
        let stages =
            |load| Stages { load, parts: vec![("queued", 40.0), ("committed", 850.0), ("else", 0.0)] };
        Report {
            subject: "e2e",
            about: "Instances of <script>alert(1)</script> & others.".to_owned(),
            groups: vec![
                group(Load::InFlight(64), 7_874.0, 7_900.0),
                group(Load::PerSecond(50.0), 50.0, 2_280.0),
                group(Load::PerSecond(4_000.0), 4_000.0, 3_100.0),
            ],
            stages: vec![stages(Load::InFlight(64)), stages(Load::PerSecond(50.0))],
            notes: vec!["a <note>".to_owned()],
            details: Map::from_iter([("rounds".to_owned(), json!(3))]),
        }
    }

    #[test]
    fn rows_are_compared_with_the_limit_of_their_group() {
        let report = example();
        assert_eq!(report.groups[0].rows[0].ratio, Some((Figure::P50, 2.0)));
        let by_rate = Group::new(
            "x",
            None,
            Figure::Rate,
            vec![Row::new("ours", 50.0), Row { is_limit: true, ..Row::new("raw", 200.0) }],
        );
        assert_eq!(by_rate.rows[0].ratio, Some((Figure::Rate, 0.25)));
        assert_eq!(by_rate.rows[1].ratio, None);
        let alone = Group::new("x", None, Figure::P50, vec![Row::new("ours", 50.0)]);
        assert_eq!(alone.rows[0].ratio, None, "there is nothing to compare with");
    }

    #[test]
    fn programs_find_load_figures_and_ratio_in_each_row() {
        let json = example().to_json();
        let rows = json["rows"].as_array().unwrap();
        assert_eq!(rows.len(), 6);
        assert_eq!((&rows[0]["in_flight"], &rows[2]["offered_per_second"]), (&json!(64), &json!(50.0)));
        assert_eq!(rows[0]["latency_us"]["p50"], 15_800.0);
        assert!(rows[0]["latency_us"]["p99.99"].as_f64().unwrap() > 7e7);
        assert_eq!((&rows[0]["ratio_of"], &rows[1]["is_limit"]), (&json!("p50"), &json!(true)));
        assert_eq!((&json["rounds"], &json["stages"][1]["load"]), (&json!(3), &json!("50/s")));
        assert_eq!(json["stages"][0]["mean_us"]["committed"], 850.0);
    }
}
