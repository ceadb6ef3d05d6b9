//! Groups finished instances by the values of a variable.
//!
//! Many variables are IDs, which have too many values for groups. A group therefore gets a [`Tally`], which takes several
//! allocations, only with its second instance.

use std::rc::Rc;

use tidemill_search::analytics::{Groups, Tally, entry};
use tidemill_search::limits::ANALYTICS_GROUPS_MAX;

use super::collector::{Ending, group_name};
use crate::row::Text;

/// A finished instance.
#[derive(Clone)]
pub struct Member {
    pub ending: Ending,
    /// The end events that it has reached.
    pub outcomes: Rc<Vec<Text>>,
}

impl Member {
    fn add_to(&self, tally: &mut Tally) {
        self.ending.add_to(tally);
        self.outcomes.iter().for_each(|id| *entry(&mut tally.outcomes, id) += 1);
    }
}

/// The instances that have a variable.
#[derive(Default)]
pub struct Members {
    /// For each value, its first instance and the tally of the others.
    by_value: hashbrown::HashMap<Text, (Member, Option<Box<Tally>>)>,
    has_overflowed: bool,
}

impl Members {
    pub fn add(&mut self, json: &str, member: &Member) {
        if self.has_overflowed {
            return;
        }
        let name = group_name(json);
        if let Some((_, others)) = self.by_value.get_mut(&*name) {
            member.add_to(others.get_or_insert_default());
        } else if self.by_value.len() < ANALYTICS_GROUPS_MAX {
            self.by_value.insert(name.into(), (member.clone(), None));
        } else {
            *self = Self { has_overflowed: true, ..Self::default() };
        }
    }

    pub fn into_groups(self) -> Groups {
        let mut groups = Groups::default();
        for (value, (first, others)) in self.by_value {
            let tally = groups.of(&value).expect("the number of values is limited");
            *tally = others.map_or_else(Tally::default, |others| *others);
            first.add_to(tally);
        }
        groups.has_overflowed = self.has_overflowed;
        groups
    }
}
