//! Turns the total figures into the response.

use std::cmp::Reverse;

use serde_json::{Value as Json, json};
use tidemill_record::BpmnElementType;

use super::{Analytics, Durations, Figures, OTHER_VALUES, QUARTER_MS, Tally, Volume, calendar};
use crate::{SearchError, rfc3339};

fn distribution(durations: &Durations) -> Option<Json> {
    let mean = durations.sum_ms().checked_div(durations.count())?;
    let [p50, p95, p99, max] = [50, 95, 99, 100].map(|percent| durations.percentile(percent));
    Some(json!({"mean": mean, "p50": p50, "p95": p95, "p99": p99, "max": max}))
}

/// Adds the members that the process, its steps and its groups have in common.
fn with_tally(mut json: Json, tally: &Tally) -> Json {
    json["completed"] = tally.completed.into();
    json["canceled"] = tally.canceled.into();
    json["late"] = tally.late.into();
    json["duration"] = distribution(&tally.duration).into();
    json["running"] = tally.running.into();
    json["age"] = distribution(&tally.age).into();
    json
}

impl Figures {
    fn name<'a>(&'a self, element_id: &'a str) -> &'a str {
        self.labels.get(element_id).and_then(|label| label.name.as_deref()).unwrap_or(element_id)
    }

    fn target_ms(&self, element_id: &str) -> Option<i64> {
        self.labels.get(element_id)?.target_ms
    }

    fn outcomes(&self, tally: &Tally) -> Json {
        let mut outcomes = Vec::from_iter(tally.outcomes.iter().filter(|(_, count)| **count > 0));
        outcomes.sort_by_key(|(_, count)| Reverse(**count));
        let item = |(id, count): (&String, _)| json!({"elementId": id, "elementName": self.name(id), "count": count});
        outcomes.into_iter().map(item).collect()
    }

    fn slowest_steps(&self) -> Json {
        let total_ms = |tally: &Tally| tally.duration.sum_ms().saturating_add(tally.age.sum_ms());
        let mut steps = Vec::from_iter(&self.steps);
        steps.sort_by_key(|(_, step)| Reverse(total_ms(&step.tally)));
        Json::from_iter(steps.into_iter().map(|(id, step)| {
            let element_type = u8::try_from(step.element_type).ok().and_then(BpmnElementType::from_number);
            let json = json!({
                "elementId": id, "elementName": self.name(id), "type": element_type.map(BpmnElementType::name),
                "overdue": step.tally.overdue, "target": self.target_ms(id), "totalDuration": total_ms(&step.tally),
            });
            with_tally(json, &step.tally)
        }))
    }

    fn largest_groups(&self) -> Json {
        let (mut missing, mut groups) = (self.instances.clone(), Vec::new());
        for (value, tally) in &self.groups.values {
            missing.add(tally, -1);
            groups.push(if value == OTHER_VALUES {
                ("OTHER", None, tally)
            } else {
                ("VALUE", Some(value), tally)
            });
        }
        groups.push(("MISSING", None, &missing));
        let size = |it: &Tally| it.completed + it.canceled + if self.has_ungrouped { 0 } else { it.running };
        groups.retain(|(.., tally)| size(tally) > 0);
        groups.sort_by_key(|(.., tally)| Reverse(size(tally)));
        Json::from_iter(groups.into_iter().map(|(kind, value, tally)| {
            let mut json =
                with_tally(json!({"kind": kind, "value": value, "outcomes": self.outcomes(tally)}), tally);
            if self.has_ungrouped {
                (json["running"], json["age"]) = (Json::Null, Json::Null);
            }
            json
        }))
    }
}

impl Analytics {
    pub(crate) fn render(&self, figures: &Figures) -> Result<Json, SearchError> {
        if figures.groups.has_overflowed {
            return Err(self.too_many_groups());
        }
        let (from, to) = (Some(self.period.start), Some(self.period.end));
        let (from, to) = (from.filter(|it| *it > i64::MIN), to.filter(|it| *it < i64::MAX));
        let quarters = || figures.volume.range(self.period.clone());
        let first = from.or(quarters().next().map(|(time_ms, _)| *time_ms));
        let end = to.or(quarters().next_back().map(|(time_ms, _)| time_ms.saturating_add(QUARTER_MS)));
        let (unit, intervals) =
            calendar::intervals(first.zip(end).map_or(0..0, |(first, end)| first..end), &self.zone);
        let volume = intervals.into_iter().map(|interval| {
            let (from, to) = (interval.start.max(self.period.start), interval.end.min(self.period.end));
            let mut sum = Volume::default();
            figures.volume.range(from..to.max(from)).for_each(|(_, volume)| sum.add(volume));
            json!({
                "from": rfc3339(from), "to": rfc3339(to), "started": sum.started, "completed": sum.completed,
                "canceled": sum.canceled, "meanDuration": sum.duration_ms.checked_div(sum.timed),
            })
        });
        let mut json = json!({
            "from": from.map(rfc3339), "to": to.map(rfc3339),
            "started": quarters().map(|(_, volume)| volume.started).sum::<i64>(),
            "overdue": figures.instances.overdue, "target": figures.target_ms(""),
            "outcomes": figures.outcomes(&figures.instances),
            "interval": unit, "volume": Json::from_iter(volume), "steps": figures.slowest_steps(),
        });
        if self.group_by.is_some() {
            json["groups"] = figures.largest_groups();
        }
        Ok(with_tally(json, &figures.instances))
    }
}
