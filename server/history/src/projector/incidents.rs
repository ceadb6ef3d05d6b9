//! INCIDENT.

use tidemill_record::value::{IncidentValue, Value};
use tidemill_record::{IncidentIntent as Intent, RecordHeader, RecordView};

use super::{Projected, Projector, cut, some};
use crate::draft::{Draft, Stored};
use crate::tables::{Incident, incident_state};

impl Projector {
    pub(super) fn incident(&mut self, record: &RecordView<'_>, stored: &Stored<'_>) -> Projected {
        let header = &record.header;
        let value = IncidentValue::take(record.body)?;
        match Intent::from_intent(header.intent) {
            Some(Intent::Created) => self.incident_begins(header, &value, stored),
            Some(Intent::Resolved) => self.incident_ends(header, &value, stored),
            Some(Intent::Migrated) => {
                if let Some(incident) = self.draft.incidents.get(header.key, stored)? {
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
        let Draft { instances, elements, counts, .. } = &mut self.draft;
        let definition = value.process_definition_key;
        if let Some(instance) = instances.get(value.process_instance_key, stored)? {
            instance.incidents += 1;
            if instance.incidents == 1 {
                counts.of_instances(instance.definition).stopped += 1;
            }
        }
        // A job whose error nobody catches names no element.
        let mut element_id = value.element_id.into();
        let mut stops = false;
        if let Some(element) = elements.get(value.element_instance_key, stored)? {
            stops = element.incident == 0;
            element.incident = header.key;
            element_id = element.element_id.clone();
        }
        let count = counts.of(definition, &element_id, header.timestamp);
        count.incidents += 1;
        count.stopped += i64::from(stops);
        self.draft.incidents.put(Incident {
            key: header.key,
            instance: value.process_instance_key,
            definition: value.process_definition_key,
            element: value.element_instance_key,
            element_id,
            error_type: value.error_type as i64,
            message: cut(value.error_message),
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
        let Some(incident) = self.draft.incidents.get(header.key, stored)? else { return Ok(()) };
        (incident.state, incident.resolved) = (incident_state::RESOLVED, header.timestamp);
        let Draft { instances, elements, counts, .. } = &mut self.draft;
        if let Some(instance) = instances.get(value.process_instance_key, stored)?
            && instance.incidents > 0
        {
            instance.incidents -= 1;
            if instance.incidents == 0 {
                counts.of_instances(instance.definition).stopped -= 1;
            }
        }
        if let Some(element) = elements.get(value.element_instance_key, stored)?
            && element.incident > 0
        {
            element.incident = 0;
            counts.of(element.definition, &element.element_id, header.timestamp).stopped -= 1;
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
