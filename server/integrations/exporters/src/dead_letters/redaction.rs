//! Removes erased data and hidden variables from one dead letter.
//!
//! A letter has a record, the rows of an instance that PostgreSQL has rejected, or only a range of positions. Users' values
//! stay raw JSON, so their numbers remain exact and their depth does not matter.

use std::collections::{BTreeMap, HashSet};

use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;
use tidemill_cluster::ClusterSettings;
use tidemill_core::ids::PartitionId;
use tidemill_record::masks::{self, MASKED_VALUE, Masks, Shown, replace_member};
use tidemill_record::{KEY_PARTITION_SHIFT, ValueType};

use super::DeadLetter;
use super::erasures::{Erased, Subject};

/// The fields that tell whose data a record's value, a job or a row is.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Owners {
    #[serde(alias = "process_instance_key")]
    process_instance_key: Option<i64>,
    #[serde(alias = "process_definition_key")]
    process_definition_key: Option<i64>,
    #[serde(alias = "decision_requirements_key")]
    decision_requirements_key: Option<i64>,
    #[serde(rename = "evaluation_key")]
    evaluation_key: Option<i64>,
}

impl Owners {
    fn of_row(table: &str, row: &Value) -> Self {
        let mut owners = Self::deserialize(row).unwrap_or_default();
        if table == "process_instances" {
            owners.process_instance_key = row["key"].as_i64();
        }
        owners
    }

    fn is_in(&self, erased: &Erased) -> bool {
        let subjects = [
            self.process_instance_key.map(Subject::Instance),
            self.process_definition_key.map(Subject::Resource),
            self.decision_requirements_key.map(Subject::Resource),
            self.evaluation_key.map(Subject::Evaluation),
        ];
        subjects.iter().flatten().any(|subject| erased.subjects.contains(subject))
    }
}

/// The field `record` of a letter.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Record<'a> {
    position: Option<i64>,
    last_position: Option<i64>,
    source_record_position: Option<i64>,
    key: Option<i64>,
    value_type: Option<&'a str>,
    #[serde(borrow)]
    value: Option<&'a RawValue>,
    /// By table. Users' values are strings here.
    rows: Option<BTreeMap<String, Vec<Value>>>,
    /// An instance whose rows were too large for a letter.
    process_instance_key: Option<i64>,
}

/// The fields of a record's value that only some types have.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Details<'a> {
    scope_key: Option<i64>,
    name: Option<String>,
    #[serde(borrow)]
    value: Option<&'a RawValue>,
    #[serde(borrow)]
    variables: Option<&'a RawValue>,
    jobs: Vec<Owners>,
}

/// A parsed line.
pub struct Letter<'a> {
    stored: DeadLetter<'a>,
    record: Record<'a>,
    value_type: Option<ValueType>,
    owners: Owners,
    details: Details<'a>,
}

/// The result of a redaction.
#[derive(Debug, PartialEq)]
pub enum Outcome {
    Unchanged,
    Changed(Vec<u8>),
    Removed,
}

/// The data that the letters of a partition must not have.
pub struct Rules<'a> {
    pub partition: PartitionId,
    pub erased: &'a Erased,
    /// The positions of commands that have caused erased records. See [`Letter::erased_command`].
    pub commands: &'a HashSet<i64>,
    /// `None` if no mask applies.
    pub settings: Option<&'a ClusterSettings>,
}

impl<'a> Letter<'a> {
    pub fn parse(line: &'a [u8]) -> Option<Self> {
        let stored: DeadLetter<'a> = serde_json::from_slice(line).ok()?;
        let record: Record<'a> = serde_json::from_str(stored.record.get()).ok()?;
        let value = record.value.map_or("{}", RawValue::get);
        let mut owners: Owners = serde_json::from_str(value).unwrap_or_default();
        let details: Details<'a> = serde_json::from_str(value).unwrap_or_default();
        let value_type = record.value_type.and_then(ValueType::from_name);
        match value_type {
            Some(ValueType::DecisionEvaluation) => owners.evaluation_key = record.key,
            Some(ValueType::VariableDocument) => owners.process_instance_key = details.scope_key,
            None => owners.process_instance_key = record.process_instance_key,
            _ => {}
        }
        Some(Self { stored, record, value_type, owners, details })
    }

    /// The partition whose log would have the deletion of its instance. For a message subscription, that is not its own.
    pub fn instance_partition(&self) -> Option<PartitionId> {
        PartitionId::new(u32::try_from(self.owners.process_instance_key? >> KEY_PARTITION_SHIFT).ok()?)
    }

    /// The position of the command that has caused this record, if the record is erased. The command itself, and some of
    /// its other records, have the instance's variables but not its key.
    pub fn erased_command(&self, erased: &Erased) -> Option<i64> {
        self.record.source_record_position.filter(|position| *position > 0 && self.owners.is_in(erased))
    }

    fn is_erased(&self, rules: &Rules<'_>) -> bool {
        let record = &self.record;
        let is_purged = rules.erased.purges.get(&rules.partition).is_some_and(|purge| {
            match record.position.or(record.last_position).filter(|position| *position > 0) {
                Some(position) => position < purge.position,
                None => {
                    let rows = record.rows.iter().flatten().flat_map(|(_, rows)| rows);
                    let keys = rows.filter_map(|row| row["key"].as_i64());
                    keys.chain(record.process_instance_key).any(|key| (1..purge.key).contains(&key))
                }
            }
        });
        let names_no_instance = self.value_type == Some(ValueType::VariableDocument)
            || self.owners.process_instance_key.is_none_or(|key| key <= 0);
        let is_related = [record.position, record.source_record_position]
            .iter()
            .flatten()
            .any(|position| rules.commands.contains(position));
        is_purged
            || self.owners.is_in(rules.erased)
            || (names_no_instance && is_related && self.details.variables.is_some())
    }

    /// The record without the erased jobs of a batch.
    fn without_erased_jobs(&self, erased: &Erased) -> serde_json::Result<String> {
        let retain = |list: &str| {
            let items = serde_json::from_str::<Vec<&RawValue>>(list)?.into_iter().zip(&self.details.jobs);
            serde_json::to_string(&Vec::from_iter(items.filter(|(_, job)| !job.is_in(erased)).map(|it| it.0)))
        };
        replace_member(self.stored.record.get(), "value", |batch| {
            replace_member(&replace_member(batch, "jobs", retain)?, "jobKeys", retain)
        })
    }

    /// The new text of a record; `None` to remove it.
    fn redact_record(&self, erased: &Erased, masks: &Masks) -> serde_json::Result<Option<String>> {
        let json = match self.details.jobs.iter().filter(|job| job.is_in(erased)).count() {
            0 => self.stored.record.get().to_owned(),
            count if count == self.details.jobs.len() => return Ok(None),
            _ => self.without_erased_jobs(erased)?,
        };
        let Some(value_type) = self.value_type.filter(|_| !masks.is_empty()) else { return Ok(Some(json)) };
        // Masking reorders the fields, so the text cannot show whether a value was hidden.
        let has_visible_value = match value_type {
            ValueType::Variable | ValueType::VariableItem => {
                let value = self.details.value.and_then(|it| serde_json::from_str::<String>(it.get()).ok());
                self.details.name.as_ref().is_some_and(|name| must_hide(masks.of(name), value.as_deref()))
            }
            _ => {
                masks::apply(masks, value_type, &json)? != masks::apply(&Masks::default(), value_type, &json)?
            }
        };
        if has_visible_value { masks::apply(masks, value_type, &json) } else { Ok(Some(json)) }
    }

    /// Like [`Self::redact_record`], for rows.
    fn redact_rows(
        &self,
        tables: &BTreeMap<String, Vec<Value>>,
        erased: &Erased,
        masks: &Masks,
    ) -> serde_json::Result<Option<String>> {
        let mut redacted = tables.clone();
        redacted.retain(|table, rows| {
            rows.retain(|row| !Owners::of_row(table, row).is_in(erased));
            if table == "variables" {
                rows.retain_mut(|row| mask_row(row, masks));
            }
            !rows.is_empty()
        });
        let json = self.stored.record.get();
        if redacted == *tables {
            Ok(Some(json.to_owned()))
        } else if redacted.is_empty() {
            Ok(None)
        } else {
            replace_member(json, "rows", |_| serde_json::to_string(&redacted)).map(Some)
        }
    }

    fn redact(&self, rules: &Rules<'_>) -> serde_json::Result<Outcome> {
        if self.is_erased(rules) {
            return Ok(Outcome::Removed);
        }
        let position = self.record.position.unwrap_or(0);
        let masks = rules.settings.map(|it| it.masks_at(rules.partition, position)).unwrap_or_default();
        let json = match &self.record.rows {
            Some(tables) => self.redact_rows(tables, rules.erased, &masks)?,
            None => self.redact_record(rules.erased, &masks)?,
        };
        let Some(json) = json else { return Ok(Outcome::Removed) };
        if json == self.stored.record.get() {
            return Ok(Outcome::Unchanged);
        }
        // A reason starts with a status or a code, and continues with the target's text.
        let reason = match self.stored.reason.split_once(':') {
            Some((code, _)) => {
                format!("{code}: the details were removed, because they may quote hidden data")
            }
            None => self.stored.reason.clone(),
        };
        let letter =
            DeadLetter { reason, record: serde_json::from_str(&json)?, request: self.stored.request.clone() };
        serde_json::to_vec(&letter).map(Outcome::Changed)
    }
}

fn must_hide(shown: Shown, value: Option<&str>) -> bool {
    shown == Shown::LeftOut || (shown == Shown::Masked && value != Some(MASKED_VALUE))
}

/// Returns whether the row of a variable remains.
fn mask_row(row: &mut Value, masks: &Masks) -> bool {
    let shown = row["name"].as_str().map_or(Shown::Whole, |name| masks.of(name));
    if must_hide(shown, row["value"].as_str()) {
        (row["value"], row["value_hash"]) = (MASKED_VALUE.into(), Value::Null);
    }
    shown != Shown::LeftOut
}

impl Rules<'_> {
    /// A line that cannot be parsed may have anyone's data, so any rule removes it. A crash has left it incomplete, and its
    /// record was exported again afterwards.
    pub fn apply(&self, letter: Option<&Letter<'_>>) -> Outcome {
        let has_rules = self.settings.is_some()
            || !self.erased.subjects.is_empty()
            || self.erased.purges.contains_key(&self.partition);
        if !has_rules {
            return Outcome::Unchanged;
        }
        letter.and_then(|letter| letter.redact(self).ok()).unwrap_or(Outcome::Removed)
    }
}
