//! Applies a submission to the current variables. Values that no path reaches keep their encoding.

use std::collections::BTreeMap;

use super::{Content, Entry, PATH_LENGTH_MAX, Step, Submission};
use crate::Document;
use crate::message_pack::{
    EMPTY_DOCUMENT, NIL, Reader, Token, items, put_array_header, put_map_header, put_text,
};

/// Why a submission does not fit the current variables. Each variant has the path.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum MergeError {
    /// A value differs from the one that was shown.
    #[error("A value has changed since the form was loaded: '{0}'")]
    Changed(String),
    /// An index has no row.
    #[error("The field '{0}' refers to a row that does not exist, or keeps a row twice")]
    NoSuchRow(String),
}

/// Accounts for reading or allocating this many bytes.
type Charge = fn(usize);

/// A value whose parts are decoded when a path enters it.
struct Node<'a> {
    /// The value before any change of its parts.
    encoded: &'a [u8],
    parts: Parts<'a>,
}

enum Parts<'a> {
    Undecoded,
    /// The members with their ranks, which preserve their order.
    Members(BTreeMap<&'a str, (usize, Node<'a>)>),
    Rows(Vec<Node<'a>>),
}

impl<'a> Node<'a> {
    fn new(encoded: &'a [u8]) -> Self {
        Self { encoded, parts: Parts::Undecoded }
    }

    /// Makes it an object that has the member.
    fn member(&mut self, name: &'a str, charge: Charge) -> &mut Self {
        if !matches!(self.parts, Parts::Members(_)) {
            let count = Reader::new(self.encoded).map_length().unwrap_or(0);
            charge(self.encoded.len() + (8 + count) * 2 * size_of::<Self>());
            let mut members = BTreeMap::new();
            for (name, value) in Document(self.encoded).entries() {
                members.insert(name, (members.len(), Self::new(value)));
            }
            self.parts = Parts::Members(members);
        }
        let Parts::Members(members) = &mut self.parts else { unreachable!("they were just decoded") };
        let rank = members.len();
        &mut members.entry(name).or_insert((rank, Self::new(NIL))).1
    }

    /// Makes it a list.
    fn rows(&mut self, charge: Charge) -> &mut Vec<Self> {
        if !matches!(self.parts, Parts::Rows(_)) {
            charge(self.encoded.len() + items(self.encoded).map_or(0, |rows| rows.len()) * size_of::<Self>());
            self.parts = Parts::Rows(items(self.encoded).into_iter().flatten().map(Self::new).collect());
        }
        let Parts::Rows(rows) = &mut self.parts else { unreachable!("they were just decoded") };
        rows
    }

    /// The node at the path of an entry. `self` holds the variables that earlier entries have reached.
    fn find(
        &mut self,
        entry: &Entry<'a>,
        stored: &[(&'a str, &'a [u8])],
        charge: Charge,
    ) -> Option<&mut Self> {
        let is_new = !matches!(&self.parts, Parts::Members(members) if members.contains_key(entry.variable));
        let variable = self.member(entry.variable, charge);
        if is_new && let Ok(at) = stored.binary_search_by_key(&entry.variable, |(name, _)| name) {
            variable.encoded = stored[at].1;
        }
        entry.path[1..].iter().try_fold(variable, |node, step| match *step {
            Step::Member(name) => Some(node.member(name, charge)),
            Step::Row(index) => {
                let rows = node.rows(charge);
                rows.extend((index == rows.len()).then(|| Self::new(NIL)));
                rows.get_mut(index)
            }
        })
    }

    fn set(&mut self, content: &Content<'a>, charge: Charge) -> Option<()> {
        match content {
            Content::Value(value) => *self = Self::new(value),
            Content::Rows(origins) => {
                charge(origins.len() * size_of::<Self>());
                let rows = self.rows(charge);
                let mut previous = Vec::from_iter(rows.drain(..).map(Some));
                for origin in origins {
                    rows.push(match origin {
                        Some(index) => previous.get_mut(*index)?.take()?,
                        None => Self::new(EMPTY_DOCUMENT),
                    });
                }
            }
        }
        Some(())
    }

    fn put(&self, out: &mut Vec<u8>) {
        match &self.parts {
            Parts::Undecoded => out.extend_from_slice(self.encoded),
            Parts::Members(members) => {
                let mut members = Vec::from_iter(members);
                members.sort_by_key(|(_, (rank, _))| *rank);
                put_map_header(out, members.len());
                for (name, (_, node)) in members {
                    put_text(out, name);
                    node.put(out);
                }
            }
            Parts::Rows(rows) => {
                put_array_header(out, rows.len());
                rows.iter().for_each(|row| row.put(out));
            }
        }
    }
}

impl<'a> Submission<'a> {
    /// Returns the whole variables that the fields belong to. `stored` has the current names and values.
    ///
    /// # Errors
    /// See [`MergeError`].
    pub fn merge(&self, mut stored: Vec<(&'a str, &'a [u8])>, charge: Charge) -> Result<Vec<u8>, MergeError> {
        stored.sort_by_key(|(name, _)| *name);
        let mut current = Node::new(EMPTY_DOCUMENT);
        for entry in &self.shown {
            let value = current.find(entry, &stored, charge).map_or(NIL, |node| node.encoded);
            if !matches!(entry.content, Content::Value(shown) if is_same_value(shown, value, charge)) {
                return Err(MergeError::Changed(entry.path_text()));
            }
        }
        let (mut merged, mut out) = (Node::new(EMPTY_DOCUMENT), Vec::new());
        for entry in &self.fields {
            let node = merged.find(entry, &stored, charge);
            node.and_then(|node| node.set(&entry.content, charge))
                .ok_or_else(|| MergeError::NoSuchRow(entry.path_text()))?;
        }
        merged.put(&mut out);
        Ok(out)
    }
}

/// Compares as a browser does: 1.0 equals 1, and the order of members does not matter.
pub fn is_same_value(one: &[u8], other: &[u8], charge: Charge) -> bool {
    is_same_at(one, other, PATH_LENGTH_MAX, charge)
}

fn is_same_at(one: &[u8], other: &[u8], depth_left: usize, charge: Charge) -> bool {
    if one == other || depth_left == 0 {
        return one == other;
    }
    charge(one.len() + other.len());
    let is_same = |one, other| is_same_at(one, other, depth_left - 1, charge);
    let integer = |token| match token {
        Token::Signed(number) => Some(i128::from(number)),
        Token::Unsigned(number) => Some(i128::from(number)),
        Token::Float(number) if number.fract() == 0.0 && number.abs() < 1e20 => Some(number as i128),
        _ => None,
    };
    match Reader::new(one).token().zip(Reader::new(other).token()) {
        Some((Token::Map(_), Token::Map(_))) => {
            let [one, other] = [one, other].map(|it| BTreeMap::from_iter(Document(it).entries()));
            one.keys().eq(other.keys())
                && one.into_values().zip(other.into_values()).all(|(one, other)| is_same(one, other))
        }
        Some((Token::Array(length), Token::Array(other_length))) => {
            let [one, other] = [one, other].map(|it| items(it).into_iter().flatten());
            length == other_length && one.zip(other).all(|(one, other)| is_same(one, other))
        }
        Some((one, other)) => one == other || integer(one).is_some_and(|it| Some(it) == integer(other)),
        None => false,
    }
}
