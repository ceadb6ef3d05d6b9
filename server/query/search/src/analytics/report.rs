//! Turns the total figures into the response.

use std::cmp::Reverse;

use tidemill_record::BpmnElementType;

use super::{Analytics, Durations, Figures, OTHER_VALUES, QUARTER_MS, Tally, Volume, calendar};
use crate::responses::*;
use crate::{SearchError, rfc3339};

fn distribution(durations: &Durations) -> Option<Distribution> {
    let mean = durations.sum_ms().checked_div(durations.count())?;
    let [p50, p95, p99, max] = [50, 95, 99, 100].map(|percent| durations.percentile(percent));
    Some(Distribution { mean, p50: p50?, p95: p95?, p99: p99?, max: max? })
}

impl Tally {
    fn report(&self) -> ReportTally {
        let &Self { completed, canceled, late, running, .. } = self;
        let [duration, age] = [&self.duration, &self.age].map(distribution);
        ReportTally { completed, canceled, late, duration, running: Some(running), age }
    }
}

impl Figures {
    fn name(&self, element_id: &str) -> String {
        self.labels.get(element_id).and_then(|label| label.name.as_deref()).unwrap_or(element_id).to_owned()
    }

    fn target_ms(&self, element_id: &str) -> Option<i64> {
        self.labels.get(element_id)?.target_ms
    }

    fn outcomes(&self, tally: &Tally) -> Vec<ReportOutcome> {
        let mut outcomes = Vec::from_iter(tally.outcomes.iter().filter(|(_, count)| **count > 0));
        outcomes.sort_by_key(|(_, count)| Reverse(**count));
        let item = |(id, &count): (&String, _)| ReportOutcome {
            element_id: id.clone(),
            element_name: self.name(id),
            count,
        };
        outcomes.into_iter().map(item).collect()
    }

    fn slowest_steps(&self) -> Vec<ReportStep> {
        let total_ms = |tally: &Tally| tally.duration.sum_ms().saturating_add(tally.age.sum_ms());
        let mut steps = Vec::from_iter(&self.steps);
        steps.sort_by_key(|(_, step)| Reverse(total_ms(&step.tally)));
        Vec::from_iter(steps.into_iter().map(|(id, step)| {
            let element_type = u8::try_from(step.element_type).ok().and_then(BpmnElementType::from_number);
            ReportStep {
                element_id: id.clone(),
                element_name: self.name(id),
                r#type: element_type.map(|it| it.name().to_owned()),
                overdue: step.tally.overdue,
                target: self.target_ms(id),
                total_duration: total_ms(&step.tally),
                tally: step.tally.report(),
            }
        }))
    }

    fn largest_groups(&self) -> Vec<ReportGroup> {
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
        Vec::from_iter(groups.into_iter().map(|(kind, value, tally)| {
            let (outcomes, mut tally) = (self.outcomes(tally), tally.report());
            if self.has_ungrouped {
                (tally.running, tally.age) = (None, None);
            }
            ReportGroup { kind: kind.to_owned(), value: value.cloned(), outcomes, tally }
        }))
    }
}

impl Analytics {
    pub(crate) fn render(&self, figures: &Figures) -> Result<ProcessReport, SearchError> {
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
            let Volume { started, completed, canceled, duration_ms, timed } = sum;
            let mean_duration = duration_ms.checked_div(timed);
            ReportVolume { from: rfc3339(from), to: rfc3339(to), started, completed, canceled, mean_duration }
        });
        Ok(ProcessReport {
            from: from.map(rfc3339),
            to: to.map(rfc3339),
            started: quarters().map(|(_, volume)| volume.started).sum(),
            overdue: figures.instances.overdue,
            target: figures.target_ms(""),
            outcomes: figures.outcomes(&figures.instances),
            interval: unit.to_owned(),
            volume: volume.collect(),
            steps: figures.slowest_steps(),
            tally: figures.instances.report(),
            groups: self.group_by.is_some().then(|| figures.largest_groups()),
        })
    }
}
