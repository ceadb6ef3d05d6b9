//! INCIDENT.

use tidemill_record::value::{IncidentValue, Value};
use tidemill_record::{IncidentIntent as Intent, RecordHeader, RecordView};

use super::{Projected, Projector, some};
use crate::draft::{Draft, Stored};
use crate::row::Row;
use crate::tables::{Incident, incident_state, state};

impl Projector {
    pub(super) fn incident(&mut self, record: &RecordView<'_>, stored: &Stored<'_>) -> Projected {
        let header = &record.header;
        let value = IncidentValue::take(record.body)?;
        match Intent::from_intent(header.intent) {
            Some(Intent::Created) => self.incident_begins(header, &value, stored),
            Some(Intent::Resolved) => self.incident_ends(header, &value, stored),
            Some(Intent::Migrated) => {
                if let Some(incident) =
                    self.draft.incidents.get(header.key, value.process_instance_key, stored)?
                {
                    incident.definition = value.process_definition_key;
                    incident.element_id = value.element_id.into();
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn incident_begins(
        &mut self,
        header: &RecordHeader,
        value: &IncidentValue<'_>,
        stored: &Stored<'_>,
    ) -> Projected {
        let Some(owner) = self.draft.running(value.process_instance_key, stored)? else { return Ok(()) };
        owner.bytes += (Incident::own_bytes() + value.error_message.len()) as i64;
        owner.is_remarkable = 1;
        // A job whose error nobody catches names no element.
        let mut element_id = value.element_id.into();
        if let Some(element) =
            self.draft.elements.get(value.element_instance_key, value.process_instance_key, stored)?
        {
            element.incident = header.key;
            element_id = element.element_id.clone();
        }
        self.draft.counts.of(value.process_definition_key, &element_id, header.timestamp).incidents += 1;
        self.add_incidents(
            value.process_instance_key,
            value.element_instance_key,
            1,
            header.timestamp,
            stored,
        )?;
        self.draft.incidents.put(Incident {
            key: header.key,
            instance: value.process_instance_key,
            definition: value.process_definition_key,
            element: value.element_instance_key,
            element_id,
            error_type: value.error_type as i64,
            message: value.error_message.into(),
            message_hash: i64::from(hash_code(value.error_message)),
            job: some(value.job_key),
            state: incident_state::ACTIVE,
            created: header.timestamp,
            resolved: 0,
        });
        Ok(())
    }

    fn incident_ends(
        &mut self,
        header: &RecordHeader,
        value: &IncidentValue<'_>,
        stored: &Stored<'_>,
    ) -> Projected {
        let Some(incident) = self.draft.incidents.get(header.key, value.process_instance_key, stored)? else {
            return Ok(());
        };
        (incident.state, incident.resolved) = (incident_state::RESOLVED, header.timestamp);
        if let Some(element) =
            self.draft.elements.get(value.element_instance_key, value.process_instance_key, stored)?
            && element.incident == header.key
        {
            element.incident = 0;
        }
        Ok(self.add_incidents(
            value.process_instance_key,
            value.element_instance_key,
            -1,
            header.timestamp,
            stored,
        )?)
    }

    /// Changes the number of open incidents of an element and its instance, and of all their callers.
    pub(super) fn add_incidents(
        &mut self,
        mut instance: i64,
        mut element: i64,
        change: i64,
        time_ms: i64,
        stored: &Stored<'_>,
    ) -> rusqlite::Result<()> {
        let Draft { instances, elements, counts, .. } = &mut self.draft;
        while change != 0
            && let Some(owner) = instances.get(instance, instance, stored)?.filter(|it| it.is_running())
        {
            if let Some(element) =
                elements.get(element, instance, stored)?.filter(|it| it.state == state::ACTIVE)
            {
                counts.add_running(element, -1, time_ms);
                element.incidents = (element.incidents + change).max(0);
                counts.add_running(element, 1, time_ms);
            }
            let count = counts.of_instances(owner.definition);
            count.leave(owner.incidents > 0);
            owner.incidents = (owner.incidents + change).max(0);
            count.join(owner.incidents > 0);
            (instance, element) = (owner.parent, owner.parent_element);
        }
        Ok(())
    }
}

/// The hash by which Camunda's clients group messages: that of Java's strings.
fn hash_code(text: &str) -> i32 {
    text.encode_utf16().fold(0, |hash: i32, unit| hash.wrapping_mul(31).wrapping_add(i32::from(unit)))
}

#[cfg(test)]
mod tests {
    #[test]
    fn messages_have_the_hash_of_java() {
        assert_eq!(["", "no more", "Ä😀"].map(super::hash_code), [0, 2_051_903_060, 1_961_255]);
    }
}
