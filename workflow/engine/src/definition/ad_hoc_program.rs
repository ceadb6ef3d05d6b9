//! The compiled expressions of ad-hoc sub-processes.

use std::collections::BTreeSet;

use tidemill_model::PropertyText;
use tidemill_model::graph::AdHoc;

use crate::expression::Property;

/// The expressions of an ad-hoc sub-process.
#[derive(Debug)]
pub struct AdHocProgram {
    /// The ids of the elements to activate on entry.
    pub active_elements: Option<Property>,
    /// The result of an inner flow.
    pub output_element: Option<Property>,
    /// The completion condition.
    pub completion_condition: Option<Property>,
    /// The variables that `output_element` reads.
    results: BTreeSet<Box<str>>,
}

impl AdHocProgram {
    /// Compiles the expressions.
    pub fn new(model: &AdHoc) -> Self {
        let read = model.output_element.iter().flat_map(PropertyText::variable_names);
        let collection = model.output_collection.as_deref();
        Self {
            results: read.filter(|name| collection.is_some_and(|it| it != *name)).map(Into::into).collect(),
            active_elements: model.active_elements_collection.as_ref().map(Property::new),
            output_element: model.output_element.as_ref().map(Property::new),
            completion_condition: model.completion_condition.as_ref().map(Property::new),
        }
    }

    /// Whether a variable is part of the result of a flow, so that each flow needs its own.
    pub fn is_result(&self, name: &str) -> bool {
        self.results.contains(name)
    }

    /// All expressions.
    pub fn properties(&self) -> impl Iterator<Item = &Property> {
        self.active_elements.iter().chain(&self.output_element).chain(&self.completion_condition)
    }
}
