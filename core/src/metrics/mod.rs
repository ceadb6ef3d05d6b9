//! Metrics: counters, gauges and histograms. One thread updates a metric and another renders it, without a lock.
//!
//! Components register their metrics in a [`Registry`] at the start and keep the handles. An update is a relaxed atomic
//! operation. A helper thread renders the same atomics in the text format of Prometheus. Only registering and rendering
//! take the registry's lock.

mod long_durations;
mod render;
mod series_limit;

pub use long_durations::LongDurations;
pub use series_limit::SeriesLimit;

use crate::background::locked;
use crate::histogram::Histogram;
use crossbeam_utils::CachePadded;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

/// A number that only grows. Clones share it. Each shard has its own counter, distinguished by a label.
#[derive(Debug, Clone, Default)]
pub struct Counter(Arc<CachePadded<AtomicU64>>);

impl Counter {
    /// Adds `count`.
    #[inline]
    pub fn add(&self, count: u64) {
        self.0.fetch_add(count, Ordering::Relaxed);
    }

    /// Adds one.
    #[inline]
    pub fn increment(&self) {
        self.add(1);
    }

    /// The current value.
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// A number that goes up and down.
#[derive(Debug, Clone, Default)]
pub struct Gauge(Arc<CachePadded<AtomicI64>>);

impl Gauge {
    /// Sets the value.
    #[inline]
    pub fn set(&self, value: i64) {
        self.0.store(value, Ordering::Relaxed);
    }

    /// Adds `difference` to the value.
    #[inline]
    pub fn add(&self, difference: i64) {
        self.0.fetch_add(difference, Ordering::Relaxed);
    }

    /// The current value.
    pub fn get(&self) -> i64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// All metrics of a process. Clones share the registry.
#[derive(Debug, Clone, Default)]
pub struct Registry {
    families: Arc<Mutex<Vec<Family>>>,
    aliases: &'static [Alias],
}

/// Another name under which a family is shown as well, for dashboards that know it by that name. It costs nothing before
/// somebody reads the metrics.
#[derive(Debug, Clone, Copy)]
pub struct Alias {
    /// The other name.
    pub name: &'static str,
    /// The family.
    pub of: &'static str,
    /// Only series with this value of a label, which is left out then.
    pub only: Option<(&'static str, &'static str)>,
    /// Labels that have another name there.
    pub renamed: &'static [(&'static str, &'static str)],
}

/// All series of one name.
#[derive(Debug, Clone)]
struct Family {
    name: String,
    help: String,
    series: Vec<Series>,
}

/// The value for one set of labels.
#[derive(Debug, Clone)]
struct Series {
    /// The escaped text between the braces of the text format.
    labels: String,
    value: Value,
}

#[derive(Debug, Clone)]
enum Value {
    Counter(Counter),
    Gauge(Gauge),
    Histogram(Arc<Histogram>),
    LongDurations(Arc<LongDurations>),
}

/// Names and values of labels, in the order of display.
pub type Labels<'a> = &'a [(&'a str, &'a str)];

impl Registry {
    /// An empty registry.
    pub fn new() -> Self {
        Self::default()
    }

    /// A registry that shows some families under other names too.
    pub fn with_aliases(aliases: &'static [Alias]) -> Self {
        Self { aliases, ..Self::default() }
    }

    /// Registers a counter. The same name and labels give the same counter.
    ///
    /// # Panics
    /// When Prometheus does not allow the name, or it is registered as another kind.
    pub fn counter(&self, name: &str, help: &str, labels: Labels<'_>) -> Counter {
        match self.register(name, help, labels, || Value::Counter(Counter::default())) {
            Value::Counter(counter) => counter,
            other => panic!("{name} is registered as a {}", other.kind()),
        }
    }

    /// Registers a gauge, as [`Registry::counter`] does a counter.
    pub fn gauge(&self, name: &str, help: &str, labels: Labels<'_>) -> Gauge {
        match self.register(name, help, labels, || Value::Gauge(Gauge::default())) {
            Value::Gauge(gauge) => gauge,
            other => panic!("{name} is registered as a {}", other.kind()),
        }
    }

    /// Registers a histogram of nanoseconds, as [`Registry::counter`] does a counter. It is shown in seconds, so its
    /// name ends in `_seconds`.
    pub fn histogram(&self, name: &str, help: &str, labels: Labels<'_>) -> Arc<Histogram> {
        match self.register(name, help, labels, || Value::Histogram(Arc::new(Histogram::new()))) {
            Value::Histogram(histogram) => histogram,
            other => panic!("{name} is registered as a {}", other.kind()),
        }
    }

    /// Like [`Registry::histogram`], for long durations.
    pub fn long_durations(&self, name: &str, help: &str, labels: Labels<'_>) -> Arc<LongDurations> {
        match self.register(name, help, labels, || Value::LongDurations(Arc::default())) {
            Value::LongDurations(histogram) => histogram,
            other => panic!("{name} is registered as a {}", other.kind()),
        }
    }

    /// Removes a series, e.g. of a partition that has moved away. `false` when there is none.
    pub fn remove(&self, name: &str, labels: Labels<'_>) -> bool {
        let labels = render::labels(labels);
        let mut families = self.lock();
        let Some(family) = families.iter_mut().find(|family| family.name == name) else { return false };
        let before = family.series.len();
        family.series.retain(|series| series.labels != labels);
        family.series.len() < before
    }

    /// Removes all series that have a label with this value.
    pub fn remove_labeled(&self, label: &str, value: &str) {
        let pair = render::labels(&[(label, value)]);
        for family in self.lock().iter_mut() {
            family.series.retain(|series| series.labels.split(',').all(|other| other != pair));
        }
    }

    /// Appends all metrics to `text`, in the Prometheus text format 0.0.4.
    pub fn render(&self, text: &mut String) {
        // Shards register series while they run, so the lock is only held to copy one family.
        for family in (0..).map_while(|index| self.lock().get(index).cloned()) {
            let family = &family;
            render::family(text, family);
            for alias in self.aliases.iter().filter(|alias| alias.of == family.name) {
                render::family(text, &alias.family(family));
            }
        }
    }

    fn register(&self, name: &str, help: &str, labels: Labels<'_>, new: impl Fn() -> Value) -> Value {
        assert!(render::is_metric_name(name), "no metric name: {name:?}");
        let labels = render::labels(labels);
        let mut families = self.lock();
        let at = families.iter().position(|family| family.name == name).unwrap_or_else(|| {
            families.push(Family { name: name.to_owned(), help: help.to_owned(), series: Vec::new() });
            families.len() - 1
        });
        let series = &mut families[at].series;
        if let Some(known) = series.iter().find(|series| series.labels == labels) {
            return known.value.clone();
        }
        let value = series.first().map_or_else(&new, |first| first.value.new_of_kind());
        series.push(Series { labels, value: value.clone() });
        value
    }

    /// A panic of another thread ends the process. Only tests go on with a poisoned lock.
    fn lock(&self) -> MutexGuard<'_, Vec<Family>> {
        locked(&self.families)
    }
}

impl Alias {
    fn family(&self, family: &Family) -> Family {
        let series = family.series.iter().filter_map(|series| {
            let mut labels = series.labels.clone();
            if let Some((name, value)) = self.only {
                let only = render::labels(&[(name, value)]);
                let at = labels.find(&only)?;
                labels.replace_range(at..at + only.len(), "");
                labels = labels.replace(",,", ",").trim_matches(',').to_owned();
            }
            for (name, other) in self.renamed {
                labels = labels.replace(&format!("{name}=\""), &format!("{other}=\""));
            }
            Some(Series { labels, value: series.value.clone() })
        });
        Family { name: self.name.to_owned(), help: family.help.clone(), series: series.collect() }
    }
}

impl Value {
    fn kind(&self) -> &'static str {
        match self {
            Self::Counter(_) => "counter",
            Self::Gauge(_) => "gauge",
            Self::Histogram(_) | Self::LongDurations(_) => "histogram",
        }
    }

    /// A new value of the same kind. All series of a family have one kind; the caller reports a mismatch.
    fn new_of_kind(&self) -> Self {
        match self {
            Self::Counter(_) => Self::Counter(Counter::default()),
            Self::Gauge(_) => Self::Gauge(Gauge::default()),
            Self::LongDurations(_) => Self::LongDurations(Arc::default()),
            Self::Histogram(_) => Self::Histogram(Arc::new(Histogram::new())),
        }
    }
}

#[cfg(test)]
mod tests;
