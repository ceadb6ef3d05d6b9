//! Derives the positions of placeholders from the properties of a model.

use std::collections::BTreeMap;

use tidemill_feel::{Expression, Outline};
use tidemill_model::input_branches;
use tidemill_model::secret_inputs::{PREFIX, parse_header};

use crate::limits::{INPUT_BRANCHES_BYTES_MAX, SECRET_COPY_BYTES_MAX, SECRET_DEPTH_MAX};
use crate::placeholder;
use crate::shape::{Part, Reference, Shape};

/// The references to secrets in the text of a model, and their positions in the evaluated value.
#[derive(Clone, Debug, Default)]
pub struct References {
    pub(crate) shape: Shape,
    /// Whether the analysis exceeded a limit.
    pub(crate) is_too_complex: bool,
}

impl References {
    /// The references in the variables that input mappings set. Each item is a target and a source, as in the model.
    /// `branches` is the job's [`input_branches::HEADER`], or empty.
    pub fn of_inputs<'a>(inputs: impl IntoIterator<Item = (&'a str, &'a str)>, branches: &str) -> Self {
        Analysis { has_text_placeholders: true, ..Analysis::default() }.inputs(inputs, branches)
    }

    /// The `camunda.secrets.NAME` references in the variables of a job, from its [`tidemill_model::secret_inputs::HEADER`].
    pub fn of_job_headers(inputs: &str, branches: &str) -> Self {
        let branches = if branches.len() <= INPUT_BRANCHES_BYTES_MAX { branches } else { "" };
        Analysis::default().inputs(parse_header(inputs), branches)
    }

    /// The references in the value of one property, which is static or an expression with a leading `=`.
    pub fn of_text(source: &str) -> Self {
        let mut analysis = Analysis { has_text_placeholders: true, ..Analysis::default() };
        Self { shape: analysis.property(source, &[]), is_too_complex: analysis.is_too_complex }
    }

    /// Whether there are no references.
    pub fn is_empty(&self) -> bool {
        !self.is_too_complex && !self.shape.has_references()
    }

    /// Whether the variable that input mappings set under this name has references.
    pub fn are_in(&self, variable: &str) -> bool {
        self.shape.at(&[variable]).has_references()
    }
}

#[derive(Default)]
struct Analysis {
    /// Whether `{{secrets.NAME}}` and `secrets.NAME` in a text are references.
    has_text_placeholders: bool,
    /// The variables that earlier mappings have set.
    variables: Shape,
    /// The earlier entries of the enclosing context literals and the iterators of loops, innermost last.
    contexts: Vec<BTreeMap<String, Shape>>,
    copied_bytes: usize,
    is_too_complex: bool,
}

impl Analysis {
    fn inputs<'a>(
        mut self,
        inputs: impl IntoIterator<Item = (&'a str, &'a str)>,
        branches: &str,
    ) -> References {
        for (target, source) in inputs {
            let taken = input_branches::taken(branches, target, source);
            let (shape, path) = (self.property(source, &taken), target.split('.').collect::<Vec<_>>());
            if path.len() <= SECRET_DEPTH_MAX {
                self.variables.set(&path, if shape.has_references() { shape } else { Shape::Data });
            } else {
                self.is_too_complex |= shape.has_references();
            }
        }
        References { shape: self.variables, is_too_complex: self.is_too_complex }
    }

    fn property(&mut self, source: &str, taken: &[bool]) -> Shape {
        match source.strip_prefix('=').filter(|expression| !expression.is_empty()) {
            Some(expression) => Expression::parse(expression)
                .map_or(Shape::Data, |parsed| self.shape(&parsed.outline_of(taken))),
            None => self.text(source),
        }
    }

    fn text(&self, text: &str) -> Shape {
        Shape::Text(if self.has_text_placeholders {
            placeholder::split(text)
        } else {
            vec![Part::Literal(text.to_owned())]
        })
    }

    fn shapes(&mut self, outlines: &[Outline<'_>]) -> Vec<Shape> {
        outlines.iter().map(|outline| self.shape(outline)).collect()
    }

    fn shape(&mut self, outline: &Outline<'_>) -> Shape {
        match outline {
            Outline::Text(text) => self.text(text),
            Outline::Path(path) => self.path(path),
            Outline::Sum(operands) => Shape::concatenation(&self.shapes(operands)),
            Outline::List(items) => Shape::List(self.shapes(items)),
            Outline::Context(entries) => {
                let level = self.contexts.len();
                self.contexts.push(BTreeMap::new());
                for (key, value) in entries {
                    let shape = self.shape(value);
                    self.contexts[level].insert((*key).to_owned(), shape);
                }
                Shape::Context(self.contexts.remove(level), false)
            }
            Outline::Constant => Shape::Constant,
            Outline::If { branches, .. } => Shape::choice(self.shapes(branches)),
            Outline::For { names, sources, body } => {
                let item = Shape::computed(&[], &self.shapes(sources));
                let bindings =
                    names.iter().map(|name| ((*name).to_owned(), self.copy(item.clone()))).collect();
                self.contexts.push(bindings);
                let body = self.shape(body);
                self.contexts.pop();
                Shape::Repeated(Box::new(body))
            }
            Outline::Preserving { kept, others } => Shape::computed(&self.shapes(kept), &self.shapes(others)),
            Outline::Other(operands) => Shape::computed(&[], &self.shapes(operands)),
        }
    }

    fn path(&mut self, path: &[&str]) -> Shape {
        if let ["camunda", "secrets", name] = path {
            let reference = Reference { placeholder: format!("{PREFIX}{name}"), name: (*name).to_owned() };
            return Shape::Text(vec![Part::Secret(reference)]);
        }
        let Some((name, rest)) = path.split_first().filter(|_| !self.is_too_complex) else {
            return Shape::Data;
        };
        let local = self.contexts.iter().rev().find_map(|entries| entries.get(*name));
        let found = local.map_or_else(|| self.variables.at(path), |shape| shape.at(rest));
        self.copy(found)
    }

    /// Counts a shape that is used again against the limits.
    fn copy(&mut self, shape: Shape) -> Shape {
        if !shape.has_references() {
            return Shape::Data;
        }
        let (bytes, depth) = shape.size();
        self.copied_bytes += bytes;
        self.is_too_complex |= self.copied_bytes > SECRET_COPY_BYTES_MAX || depth > SECRET_DEPTH_MAX;
        if self.is_too_complex { Shape::Data } else { shape }
    }
}
