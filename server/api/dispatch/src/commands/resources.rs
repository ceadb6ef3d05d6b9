//! Commands for deployed resources: deploying and deleting them, and evaluating decisions.

use crate::auth::AuditTarget;
use tidemill_record::value::{
    DecisionEvaluationValue, DeploymentResource, DeploymentValue, HistoryDeletionValue, ResourceDeletionValue,
};
use tidemill_record::{
    DecisionEvaluationIntent, DeploymentIntent, Document, HistoryDeletionIntent, HistoryDeletionType,
    ResourceDeletionIntent, ValueType,
};

use super::{Command, Header, Lane, Scratch, Subject, check_name, put_value};
use crate::error::{excerpt, invalid};
use crate::route::Route;
use crate::tenant::{Tenants, check_tenant};
use crate::variables::read_document;
use crate::{ApiError, JsonSize};

#[derive(Clone, Debug, Default)]
pub struct DeployResource {
    /// The name and content of each file.
    pub resources: Vec<(String, Vec<u8>)>,
    pub tenant_id: String,
}

impl Command for DeployResource {
    fn encode(&self, scratch: &mut Scratch) -> Result<Header, ApiError> {
        check_tenant("DeployResource", &self.tenant_id, &scratch.tenant)?;
        for (resource_name, resource) in &self.resources {
            check_name("name", resource_name)?;
            let extension = resource_name.rsplit_once('.').map_or("", |(_, extension)| extension);
            if ["form", "rpa"].iter().any(|it| extension.eq_ignore_ascii_case(it)) {
                let checked = JsonSize::of(resource, &[]).check();
                checked.map_err(|limit| invalid(format!("'{}' has {limit}", excerpt(resource_name))))?;
            }
            scratch.list.push(&DeploymentResource { resource_name, resource });
        }
        put_value(
            &DeploymentValue { resources: scratch.list.as_list(), ..Default::default() },
            &mut scratch.value,
        );
        Ok(Header::without_key(ValueType::Deployment, DeploymentIntent::Create, Route::Deployment))
    }

    fn describe(&self, target: &mut AuditTarget) {
        target.name_files(self.resources.iter().map(|(name, _)| name));
    }

    fn tenants(&self) -> Tenants<'_> {
        Tenants::One(&self.tenant_id)
    }
}

#[derive(Clone, Debug, Default)]
pub struct DeleteResource {
    pub resource_key: i64,
    pub deletes_history: bool,
    pub operation_reference: Option<u64>,
}

impl Command for DeleteResource {
    fn encode(&self, scratch: &mut Scratch) -> Result<Header, ApiError> {
        let Self { resource_key, deletes_history, operation_reference } = *self;
        if deletes_history {
            return DeleteHistory {
                key: resource_key,
                kind: HistoryDeletionType::Resource,
                process_id: String::new(),
                operation_reference,
            }
            .encode(scratch);
        }
        put_value(&ResourceDeletionValue { resource_key, ..Default::default() }, &mut scratch.value);
        // The partition that deployed the resource also deletes it.
        let header = Header::for_key(
            ValueType::ResourceDeletion,
            ResourceDeletionIntent::Delete,
            resource_key,
            Lane::Normal,
        );
        Ok(header.with_reference(operation_reference))
    }

    fn topic_key(&self) -> i64 {
        self.resource_key
    }
}

/// Deletes an ended process instance, an evaluation of a decision, or a resource from the history.
#[derive(Clone, Debug)]
pub struct DeleteHistory {
    pub key: i64,
    pub kind: HistoryDeletionType,
    /// The process of an instance according to the history, because the partition no longer knows it.
    pub process_id: String,
    pub operation_reference: Option<u64>,
}

impl Command for DeleteHistory {
    fn encode(&self, scratch: &mut Scratch) -> Result<Header, ApiError> {
        let value =
            HistoryDeletionValue { resource_key: self.key, resource_type: self.kind, ..Default::default() };
        put_value(&value, &mut scratch.value);
        let header = Header::for_key(
            ValueType::HistoryDeletion,
            HistoryDeletionIntent::Delete,
            self.key,
            Lane::Normal,
        );
        Ok(header.with_reference(self.operation_reference))
    }

    fn topic_key(&self) -> i64 {
        self.key
    }

    fn subject(&self) -> Option<Subject<'_>> {
        Subject::definition(&self.process_id, 0)
    }

    fn describe(&self, target: &mut AuditTarget) {
        target.location.process_definition_id.clone_from(&self.process_id);
    }
}

/// A failed evaluation is not an error: its event has the intent FAILED, and a reason instead of an output.
#[derive(Clone, Debug, Default)]
pub struct EvaluateDecision {
    pub decision_key: i64,
    pub decision_id: String,
    pub variables: String,
    pub tenant_id: String,
}

impl Command for EvaluateDecision {
    fn encode(&self, scratch: &mut Scratch) -> Result<Header, ApiError> {
        check_tenant("EvaluateDecision", &self.tenant_id, &scratch.tenant)?;
        check_name("decisionId", &self.decision_id)?;
        read_document(&self.variables, &mut scratch.document)?;
        let value = DecisionEvaluationValue {
            decision_key: self.decision_key,
            decision_id: &self.decision_id,
            variables: Document(&scratch.document),
            ..Default::default()
        };
        put_value(&value, &mut scratch.value);
        // Every partition has every decision.
        let intent = DecisionEvaluationIntent::Evaluate;
        Ok(Header::without_key(ValueType::DecisionEvaluation, intent, Route::Anywhere))
    }

    fn tenants(&self) -> Tenants<'_> {
        Tenants::One(&self.tenant_id)
    }

    fn subject(&self) -> Option<Subject<'_>> {
        Subject::definition(&self.decision_id, self.decision_key)
    }

    fn topic_key(&self) -> i64 {
        self.decision_key
    }
}
