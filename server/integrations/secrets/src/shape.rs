//! The positions of placeholders in a value, as far as they follow from the text of the model.

use std::collections::BTreeMap;

use crate::limits::SECRET_TEXT_VARIANT_COUNT_MAX;

/// A reference to a secret.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Reference {
    /// The text that stands for the secret in a variable.
    pub placeholder: String,
    pub name: String,
}

/// How often the model contains each reference.
pub type Counts = BTreeMap<Reference, usize>;

/// A part of a string.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Part {
    /// Text from the model.
    Literal(String),
    Secret(Reference),
    /// Text that is known only at run time.
    Data,
}

/// How variables can affect the placeholders in the result of a function.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Influence {
    /// The function has only text from the model. It may be known to keep all placeholders.
    None { is_complete: bool },
    /// Variables can add placeholders, which shows in their number.
    Adds,
    /// Variables can also remove those of the model, so no placeholder can be trusted.
    Replaces,
}

/// The statically known structure of a value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Shape {
    /// Any value from a variable.
    #[default]
    Data,
    /// A literal that has no text, such as null.
    Constant,
    Text(Vec<Part>),
    /// One of several shapes, none of which is a choice.
    Choice(Vec<Self>),
    /// The known entries, and whether a variable can have supplied further ones.
    Context(BTreeMap<String, Self>, bool),
    List(Vec<Self>),
    /// A list whose items all have the same shape.
    Repeated(Box<Self>),
    /// A computed value that can have these references anywhere.
    Computed(Counts, Influence),
}

impl Shape {
    /// The result of an operation that contains the operands in `kept`, and possibly parts of the others.
    pub fn computed(kept: &[Self], others: &[Self]) -> Self {
        let (operands, mut counts) = (kept.iter().chain(others), Counts::new());
        for operand in operands.clone() {
            operand.for_each_reference(&mut |reference, count| {
                *counts.entry(reference.clone()).or_default() += count
            });
        }
        // If the only operand is null, so is the result.
        let is_complete = kept.iter().all(|operand| operand.is_complete(kept.len() == 1));
        let is_counted = is_complete && !others.iter().any(Self::has_references);
        if !operands.clone().any(Self::has_data) {
            return Self::Computed(counts, Influence::None { is_complete: is_counted });
        }
        if counts.is_empty() {
            return Self::Data;
        }
        Self::Computed(counts, if is_counted { Influence::Adds } else { Influence::Replaces })
    }

    /// Whether the value always has all of its placeholders. With `or_null`, it may be null instead.
    fn is_complete(&self, or_null: bool) -> bool {
        match self {
            Self::Text(parts) if or_null || !parts.contains(&Part::Data) => true,
            Self::Computed(_, Influence::Adds | Influence::None { is_complete: true }) if or_null => true,
            Self::Context(..) | Self::List(_) => self.children().iter().all(|child| child.is_complete(false)),
            _ => !self.has_references(),
        }
    }

    /// The result of `+`.
    pub fn concatenation(operands: &[Self]) -> Self {
        let mut joined = vec![Vec::new()];
        for operand in operands {
            match operand.alternatives().iter().map(Self::parts).collect::<Option<Vec<_>>>().as_deref() {
                Some([end]) => joined.iter_mut().for_each(|parts| parts.extend_from_slice(end)),
                Some(ends) if joined.len() * ends.len() <= SECRET_TEXT_VARIANT_COUNT_MAX => {
                    joined = joined
                        .iter()
                        .flat_map(|start| ends.iter().map(|end| [&start[..], end].concat()))
                        .collect();
                }
                // One null operand makes the sum null.
                _ => {
                    return match Self::computed(operands, &[]) {
                        Self::Computed(counts, Influence::Replaces)
                            if operands.iter().all(|it| it.is_complete(true)) =>
                        {
                            Self::Computed(counts, Influence::Adds)
                        }
                        shape => shape,
                    };
                }
            }
        }
        Self::choice(joined.into_iter().map(Self::Text))
    }

    /// The value as an operand of `+`, if the positions of its references are known.
    fn parts(&self) -> Option<&[Part]> {
        match self {
            Self::Text(parts) => Some(parts),
            _ => (!self.has_references()).then_some(&[Part::Data]),
        }
    }

    /// A value that has one of these shapes.
    pub fn choice(shapes: impl IntoIterator<Item = Self>) -> Self {
        let mut all = Vec::new();
        for shape in shapes {
            if let Self::Choice(nested) = shape { all.extend(nested) } else { all.push(shape) }
        }
        match all.len() {
            1 => all.remove(0),
            ..=SECRET_TEXT_VARIANT_COUNT_MAX => Self::Choice(all),
            _ => Self::computed(&[], &all),
        }
    }

    pub fn alternatives(&self) -> &[Self] {
        if let Self::Choice(shapes) = self { shapes } else { std::slice::from_ref(self) }
    }

    /// The shape of the property at a path.
    pub fn at(&self, path: &[&str]) -> Self {
        match (self, path) {
            (_, []) => self.clone(),
            (Self::Context(entries, _), [name, rest @ ..]) => {
                entries.get(*name).map_or(Self::Data, |it| it.at(rest))
            }
            (Self::Choice(shapes), _) => Self::choice(shapes.iter().map(|shape| shape.at(path))),
            (Self::Constant | Self::Text(_), _) => Self::Constant,
            _ => Self::computed(&[], std::slice::from_ref(self)),
        }
    }

    /// Sets the property at a path, as an input mapping does.
    pub fn set(&mut self, path: &[&str], shape: Self) {
        match (&mut *self, path) {
            (_, []) => *self = shape,
            (Self::Context(entries, _), [name, rest @ ..]) => {
                entries.entry((*name).to_owned()).or_default().set(rest, shape)
            }
            (previous @ (Self::Computed(..) | Self::Choice(_)), _) if previous.has_references() => {
                *previous = Self::computed(&[], &[std::mem::take(previous), shape]);
            }
            _ => {
                *self = Self::Context(BTreeMap::new(), true);
                self.set(path, shape);
            }
        }
    }

    fn children(&self) -> Vec<&Self> {
        match self {
            Self::Context(entries, _) => entries.values().collect(),
            Self::Choice(shapes) | Self::List(shapes) => shapes.iter().collect(),
            Self::Repeated(item) => vec![item],
            _ => Vec::new(),
        }
    }

    /// Whether the value can contain text from a variable.
    fn has_data(&self) -> bool {
        match self {
            Self::Data | Self::Context(_, true) => true,
            Self::Text(parts) => parts.contains(&Part::Data),
            Self::Computed(_, influence) => !matches!(influence, Influence::None { .. }),
            _ => self.children().into_iter().any(Self::has_data),
        }
    }

    pub fn has_references(&self) -> bool {
        let mut found = false;
        self.for_each_reference(&mut |_, _| found = true);
        found
    }

    pub fn for_each_reference<'a>(&'a self, visit: &mut dyn FnMut(&'a Reference, usize)) {
        match self {
            Self::Text(parts) => {
                for part in parts {
                    if let Part::Secret(reference) = part {
                        visit(reference, 1);
                    }
                }
            }
            Self::Computed(counts, _) => {
                counts.iter().for_each(|(reference, count)| visit(reference, *count))
            }
            _ => self.children().into_iter().for_each(|shape| shape.for_each_reference(visit)),
        }
    }

    /// The approximate memory use in bytes, with each reference counted as often as it can occur, and the nesting depth.
    pub fn size(&self) -> (usize, usize) {
        let own = size_of::<Part>();
        let nested = |(bytes, depth): (usize, usize), (key, shape): (usize, &Self)| {
            let (more, below) = shape.size();
            (bytes + key + more, depth.max(below + 1))
        };
        let part_bytes = |part: &Part| match part {
            Part::Literal(text) | Part::Secret(Reference { placeholder: text, .. }) => own + text.len(),
            Part::Data => own,
        };
        match self {
            Self::Data | Self::Constant => (own, 0),
            Self::Text(parts) => (parts.iter().map(part_bytes).sum(), 0),
            Self::Context(entries, _) => {
                entries.iter().map(|(key, shape)| (key.len(), shape)).fold((own, 0), nested)
            }
            Self::Choice(items) | Self::List(items) => {
                items.iter().map(|shape| (0, shape)).fold((own, 0), nested)
            }
            Self::Repeated(item) => nested((own, 0), (0, item)),
            Self::Computed(counts, _) => {
                (counts.iter().map(|(it, count)| count * (own + it.placeholder.len())).sum(), 0)
            }
        }
    }
}
