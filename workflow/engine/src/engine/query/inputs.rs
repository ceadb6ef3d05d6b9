//! The query for the input mappings of a job's element, which connectors need to tell model text from data.

use tidemill_record::escape_json;

use super::QueryResult;
use crate::definition::Definitions;
use crate::engine::Engine;
use crate::limits::ANSWER_BYTES_MAX;

impl Engine {
    /// Returns a list of targets and sources, or null if it does not fit into a response.
    pub(super) fn query_inputs(&self, job_key: i64) -> QueryResult {
        let Some(row) = self.state.job(job_key) else { return QueryResult::not_found() };
        let key = row.job.process_definition_key;
        let definition = self
            .definitions
            .cached(&self.state, key)
            .or_else(|| Definitions::default().get(&self.state, key));
        let Some(definition) = definition else { return QueryResult::not_found() };
        // A multi-instance activity and its body have the same id.
        let elements =
            definition.process.elements.iter().filter(|element| *element.id == *row.job.element_id);
        let mut json = String::from("[");
        for (index, input) in elements.flat_map(|element| element.inputs.iter()).enumerate() {
            json.push_str(if index == 0 { "{\"target\":" } else { ",{\"target\":" });
            escape_json(&input.target, &mut json);
            json.push_str(",\"source\":");
            escape_json(input.source.as_ref().map_or("", |source| &**source.source()), &mut json);
            json.push('}');
        }
        json.push(']');
        QueryResult::complete(if json.len() < ANSWER_BYTES_MAX { json } else { "null".to_owned() })
    }
}
