//! Exports finished instances to PostgreSQL.
//!
//! The sink does not project records itself. It copies the rows that the embedded history has archived, and reads the log
//! only to learn which instances have finished and which must be erased.
//!
//! ```text
//! log ─▶ history ─▶ EndedReader ─▶ Loader ─▶ COPY ─▶ one table per entity, partitioned by day
//!  └───▶ Export: finished keys, erasures ──────────▶ positions, in the same transaction
//! ```

mod address;
mod cells;
mod certificates;
mod connection;
mod conninfo;
mod export;
mod loader;
mod query;
mod schema;
mod search;
mod server;
mod store;
mod tls;

use std::path::PathBuf;
use std::sync::Arc;

use serde::Deserialize;
use serde_json::Value;
use tidemill_core::time::Clock;
use tidemill_sinks::Failure;

use super::Environment;
use crate::access::SecretSource;
use crate::definition::options;
use crate::exporter::{Context, Exporter, HistoryReader, Replay, Target};
use crate::filter::Filter;
use server::Server;

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct Options {
    url: Value,
    password: Option<SecretSource>,
    ca_file: Option<PathBuf>,
    schema: Option<String>,
    retention_days: Option<u32>,
    search: Option<bool>,
}

#[derive(Clone)]
struct Postgres {
    server: Server,
    retention_days: Option<u32>,
    clock: Clock,
    /// `None` if searches do not use this sink.
    reader: Option<Arc<search::Reader>>,
}

pub(crate) fn build(
    settings: Value,
    Environment { access, clock, .. }: &Environment,
) -> Result<Arc<dyn Target>, String> {
    let options: Options = options(settings)?;
    if options.retention_days == Some(0) {
        return Err("retention-days must be at least 1; omit it to keep all data".to_owned());
    }
    let server = Server::new(&options, access)?;
    let reader =
        options.search.unwrap_or(true).then(|| Arc::new(search::Reader::new(server.clone(), clock.clone())));
    Ok(Arc::new(Postgres { server, reader, retention_days: options.retention_days, clock: clock.clone() }))
}

impl Target for Postgres {
    fn test(&self, _filter: &Filter) -> Result<String, Failure> {
        let connection = self.server.connect()?;
        // Everything that the sink does on its first connection is tried and then rolled back.
        connection.begin()?;
        schema::install(&connection, self.server.schema())?;
        connection.execute("UPDATE positions SET term = term WHERE false")?;
        connection.roll_back()?;
        let version: String = connection.value("SELECT current_setting('server_version')")?;
        Ok(format!("connected to PostgreSQL {version}; the schema {} is writable", self.server.schema()))
    }

    fn open(&self, context: Context) -> Result<Box<dyn Exporter>, Failure> {
        Ok(Box::new(export::Export::new(self.clone(), context)))
    }

    fn replay(&self, _replay: Replay<'_>) -> Result<(), Failure> {
        Err(Failure::from(format!(
            "a postgres sink exports instances again from the history instead; request that with: UPDATE {}.positions SET \
             next_position = NULL, and then remove the dead-letter files",
            self.server.schema()
        )))
    }

    fn reads_history(&self) -> bool {
        true
    }

    fn history_reader(&self) -> Option<&dyn HistoryReader> {
        Some(&**self.reader.as_ref()?)
    }
}
