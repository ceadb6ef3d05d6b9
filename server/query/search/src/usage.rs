//! Usage metrics: how many instances were started, decisions evaluated and users assigned to tasks in a period.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value as Json, json};

use crate::{Aggregates, Query, SearchError, Value, rows_of};

/// The parameters of a request for usage metrics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Usage {
    /// The start in epoch milliseconds, inclusive.
    pub start_ms: i64,
    /// The end in epoch milliseconds, inclusive.
    pub end_ms: i64,
    tenant: Option<String>,
    with_tenants: bool,
}

#[derive(Default)]
struct Counts {
    instances: i64,
    decisions: i64,
    assignees: BTreeSet<String>,
}

impl Counts {
    fn json(&self) -> Json {
        json!({"processInstances": self.instances, "decisionInstances": self.decisions, "assignees": self.assignees.len()})
    }
}

impl Usage {
    /// Validates the parameters.
    pub(crate) fn of(query: &Query) -> Result<Self, SearchError> {
        let time = |name| {
            let time_ms = query.parameter(name).and_then(Value::as_integer);
            time_ms.ok_or_else(|| SearchError::Invalid(format!("No {name} provided.")))
        };
        let (start_ms, end_ms) = (time("startTime")?, time("endTime")?);
        if end_ms < start_ms {
            return Err(SearchError::Invalid("The endTime must not be before the startTime.".into()));
        }
        let text = |name| query.parameter(name).and_then(Value::as_text);
        let with_tenants = text("withTenants").unwrap_or("false").to_ascii_lowercase().parse();
        let with_tenants = with_tenants
            .map_err(|_| SearchError::Invalid("The value for withTenants must be true or false".into()))?;
        Ok(Self { start_ms, end_ms, tenant: text("tenantId").map(str::to_owned), with_tenants })
    }

    /// A user who has tasks in several tenants counts once in the total.
    pub(crate) fn render(&self, aggregates: Aggregates) -> Json {
        let (mut total, mut tenants) = (Counts::default(), BTreeMap::<String, Counts>::new());
        for ([tenant, assignee], [instances, decisions]) in rows_of(aggregates) {
            if self.tenant.as_ref().is_some_and(|requested| *requested != tenant) {
                continue;
            }
            for counts in [&mut total, tenants.entry(tenant).or_default()] {
                counts.instances += instances;
                counts.decisions += decisions;
                counts.assignees.extend((!assignee.is_empty()).then(|| assignee.clone()));
            }
        }
        let mut json = total.json();
        json["activeTenants"] = tenants.len().into();
        let listed = tenants.iter().filter(|_| self.with_tenants);
        json["tenants"] =
            Json::Object(listed.map(|(tenant, counts)| (tenant.clone(), counts.json())).collect());
        json
    }
}
