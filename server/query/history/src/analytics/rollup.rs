//! Rollups: the precomputed statistics of a *run* of blocks, of a whole segment, or of a group of segments.
//!
//! Each entry is JSON:
//!
//! | Subject | Definition | Content |
//! |---|---|---|
//! | `figures` | its key | A [`Rollup`] |
//! | `=` and the name of a variable | its key | Its [`Groups`] |
//! | the name of a table | 0 | Its [`Digest`], unless that would be too large |
//!
//! Rollups are derived data. Searches read the blocks that none covers.

use std::collections::BTreeSet;
use std::ops::Range;

use rusqlite::{Connection, Result};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tidemill_search::analytics::{Figures, Groups};

use super::digest::{Digest, SHAPES, Shape};
use super::{Collected, Collector, Grouping};
use crate::archive::Segment;
use crate::database::corruption;
use crate::limits::ROLLUP_VARIABLES_MAX;

/// The figures of one definition.
#[derive(Default, Serialize, Deserialize)]
pub struct Rollup {
    pub figures: Figures,
    /// The variables that have groups.
    pub variables: BTreeSet<String>,
    /// Whether instances may have other variables too.
    pub has_more_variables: bool,
}

impl Rollup {
    /// Whether it is known which instances have which value of a variable.
    pub fn covers(&self, variable: &str) -> bool {
        !self.has_more_variables || self.variables.contains(variable)
    }
}

/// Stores an entry.
pub type Put<'a> = dyn FnMut(&str, i64, &[u8]) -> Result<()> + 'a;
type Read<'a> = dyn Fn(&str, i64) -> Result<Option<Vec<u8>>> + 'a;

/// The entries that cover the same blocks.
pub struct Rollups<'a> {
    /// The definitions that have figures.
    pub definitions: Vec<i64>,
    pub read: Box<Read<'a>>,
}

fn json(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("figures are plain data")
}

impl Rollups<'_> {
    pub const FIGURES: &'static str = "figures";

    pub fn figures(&self, definition: i64) -> Result<Rollup> {
        self.get(Self::FIGURES, definition).map(Option::unwrap_or_default)
    }

    pub fn groups(&self, definition: i64, variable: &str) -> Result<Groups> {
        self.get(&format!("={variable}"), definition).map(Option::unwrap_or_default)
    }

    pub fn digest(&self, shape: &Shape) -> Result<Option<Digest>> {
        self.get(shape.table, 0)
    }

    fn get<T: DeserializeOwned>(&self, subject: &str, definition: i64) -> Result<Option<T>> {
        (self.read)(subject, definition)?
            .map(|json| serde_json::from_slice(&json).map_err(corruption))
            .transpose()
    }

    /// Computes the entries of some blocks. It reads no large values.
    pub fn build(
        segment: &Segment,
        blocks: Range<u32>,
        definitions: &Connection,
        put: &mut Put<'_>,
    ) -> Result<()> {
        let mut collector = Collector::new(definitions, i64::MIN..i64::MAX, Grouping::All);
        let mut digests = SHAPES.map(|shape| (shape, Some(Digest::default())));
        for number in blocks {
            let mut block = segment.block(number)?;
            for (shape, sum) in digests.iter_mut().filter(|(_, sum)| sum.is_some()) {
                *sum = Digest::sum(sum.take(), Some(shape.digest(&mut block)?));
            }
            collector.add_block(block, |_| true)?;
        }
        for (definition, Collected { figures, groups, has_more_variables }) in collector.take() {
            groups
                .iter()
                .try_for_each(|(name, groups)| put(&format!("={name}"), definition, &json(groups)))?;
            put(
                Self::FIGURES,
                definition,
                &json(&Rollup { figures, variables: groups.into_keys().collect(), has_more_variables }),
            )?;
        }
        digests
            .iter()
            .try_for_each(|(shape, sum)| sum.as_ref().map_or(Ok(()), |sum| put(shape.table, 0, &json(sum))))
    }

    /// Adds rollups up. Only one definition and one variable are in memory at a time.
    pub fn merge(parts: &[Self], put: &mut Put<'_>) -> Result<()> {
        for definition in BTreeSet::from_iter(parts.iter().flat_map(|part| &part.definitions).copied()) {
            let mut whole = Rollup::default();
            for part in parts {
                let part = part.figures(definition)?;
                whole.figures.add(&part.figures);
                let names = whole.variables.union(&part.variables);
                let mut covered = names.filter(|name| whole.covers(name) && part.covers(name)).cloned();
                let variables = covered.by_ref().take(ROLLUP_VARIABLES_MAX).collect();
                whole.has_more_variables |= covered.next().is_some() || part.has_more_variables;
                whole.variables = variables;
            }
            for name in &whole.variables {
                let mut groups = Groups::default();
                for part in parts {
                    if !groups.has_overflowed {
                        groups.add(&part.groups(definition, name)?);
                    }
                }
                put(&format!("={name}"), definition, &json(&groups))?;
            }
            put(Self::FIGURES, definition, &json(&whole))?;
        }
        for shape in SHAPES {
            let sum = parts.iter().try_fold(Some(Digest::default()), |sum, part| {
                part.digest(shape).map(|it| Digest::sum(sum, it))
            })?;
            sum.map_or(Ok(()), |sum| put(shape.table, 0, &json(&sum)))?;
        }
        Ok(())
    }
}
