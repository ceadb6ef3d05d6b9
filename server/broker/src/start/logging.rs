//! Structured logging to stderr, with a filter that can change at run time.

use std::fmt;
use std::sync::{Mutex, OnceLock};

use tidemill_core::background::locked;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::format::{Format, Full, Writer};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

use crate::config::{ConfigError, LogFilter, LogFormat};

/// Replaces the subscriber's filter.
type Apply = Box<dyn Fn(EnvFilter) -> Result<(), String> + Send + Sync>;

/// The filter of the process's log. It can change while the process runs.
pub(crate) struct LogLevels {
    filter: Mutex<LogFilter>,
    apply: Apply,
}

/// Global, like the subscriber.
static LEVELS: OnceLock<LogLevels> = OnceLock::new();

/// The log levels; `None` before [`install`].
pub(crate) fn levels() -> Option<&'static LogLevels> {
    LEVELS.get()
}

impl LogLevels {
    pub(crate) fn filter(&self) -> LogFilter {
        locked(&self.filter).clone()
    }

    /// Replaces the filter with the result of `change`.
    ///
    /// # Errors
    /// `change` fails, or the new filter is invalid.
    pub(crate) fn change(
        &self,
        change: impl FnOnce(&LogFilter) -> Result<LogFilter, String>,
    ) -> Result<(), String> {
        let mut filter = locked(&self.filter);
        let changed = change(&filter)?;
        (self.apply)(parsed(&changed)?)?;
        tracing::info!(from = filter.as_str(), to = changed.as_str(), "log levels changed");
        *filter = changed;
        Ok(())
    }
}

fn parsed(filter: &LogFilter) -> Result<EnvFilter, String> {
    let text = filter.as_str();
    // The MCP library logs several lines per request. A directive in `text` overrides this one.
    EnvFilter::try_new(format!("rmcp=off,{text}")).map_err(|error| format!("--log {text}: {error}"))
}

/// Installs the global subscriber.
///
/// # Errors
/// The filter is invalid, or a subscriber is already installed.
pub fn install(filter: &LogFilter, format: LogFormat) -> Result<(), ConfigError> {
    // Write errors are ignored, because reporting them on a broken stderr would panic.
    let lines = tracing_subscriber::fmt()
        .with_writer(std::io::stderr)
        .with_ansi(false)
        .log_internal_errors(false)
        .with_env_filter(parsed(filter).map_err(ConfigError::Log)?);
    // A macro, because the three builders have different types.
    macro_rules! install {
        ($lines:expr) => {{
            let lines = $lines.with_filter_reloading();
            let handle = lines.reload_handle();
            let installed = lines.try_init();
            (
                installed,
                Box::new(move |filter| handle.reload(filter).map_err(|error| error.to_string())) as Apply,
            )
        }};
    }
    let (installed, apply) = match format {
        LogFormat::Text if is_journal() => {
            install!(lines.event_format(ForJournal(Format::default().without_time().with_target(false))))
        }
        LogFormat::Text => install!(lines.with_target(false)),
        LogFormat::Json => install!(lines.json()),
    };
    installed.map_err(|error| ConfigError::Log(error.to_string()))?;
    // This cannot fail, because only one subscriber can be installed.
    let _ = LEVELS.set(LogLevels { filter: Mutex::new(filter.clone()), apply });
    Ok(())
}

/// Whether stderr is connected to systemd's journal. `JOURNAL_STREAM` has the device and inode of that stream.
fn is_journal() -> bool {
    let Ok(stream) = std::env::var("JOURNAL_STREAM") else { return false };
    rustix::fs::fstat(std::io::stderr())
        .is_ok_and(|found| stream == format!("{}:{}", found.st_dev, found.st_ino))
}

/// The format for systemd's journal: with a priority prefix, and without a timestamp, which the journal adds.
struct ForJournal(Format<Full, ()>);

impl<S, N> FormatEvent<S, N> for ForJournal
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        write!(writer, "<{}>", priority(*event.metadata().level()))?;
        self.0.format_event(context, writer, event)
    }
}

/// The syslog priority of a level.
fn priority(level: Level) -> u8 {
    match level {
        Level::ERROR => 3,
        Level::WARN => 4,
        Level::INFO => 6,
        Level::DEBUG | Level::TRACE => 7,
    }
}
