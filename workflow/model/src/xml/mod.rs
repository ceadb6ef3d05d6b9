//! Parses XML into a tree that contains what validation needs: namespaces, attributes, children, text and line numbers.
//! There is no support for DTDs or external entities.
//!
//! The input is untrusted. Everything is bounded by [`crate::limits`], and each error has a line number.

mod attributes;
mod error;
mod parse;
mod position;

pub use error::XmlError;
pub use parse::{PartialDocument, parse, read};

use std::cell::Cell;
use std::collections::HashSet;
use std::ops::Range;
use tidemill_feel::budget;

/// The namespaces that this crate knows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Namespace {
    /// No namespace.
    None,
    /// `http://www.omg.org/spec/BPMN/20100524/MODEL`
    Bpmn,
    /// `http://www.omg.org/spec/BPMN/20100524/DI`
    BpmnDi,
    /// `http://www.omg.org/spec/DD/20100524/DC`
    Dc,
    /// `http://www.omg.org/spec/DD/20100524/DI`
    Di,
    /// `http://camunda.org/schema/zeebe/1.0`
    Zeebe,
    /// `http://www.w3.org/2001/XMLSchema-instance`
    Xsi,
    /// The model namespace of any version of DMN.
    Dmn,
    /// Any other namespace.
    Foreign,
}

impl Namespace {
    /// The namespace with this URI.
    pub fn of(uri: &str) -> Self {
        match uri {
            "" => Self::None,
            "http://www.omg.org/spec/BPMN/20100524/MODEL" => Self::Bpmn,
            "http://www.omg.org/spec/BPMN/20100524/DI" => Self::BpmnDi,
            "http://www.omg.org/spec/DD/20100524/DC" => Self::Dc,
            "http://www.omg.org/spec/DD/20100524/DI" => Self::Di,
            "http://camunda.org/schema/zeebe/1.0" => Self::Zeebe,
            "http://www.w3.org/2001/XMLSchema-instance" => Self::Xsi,
            _ if is_dmn(uri) => Self::Dmn,
            _ => Self::Foreign,
        }
    }
}

/// Whether this is the URI of a version of DMN. Tools use many forms: the folder of the version, with `MODEL` behind
/// it, or the name of the schema (`dmn.xsd`, `dmn11.xsd`, `DMN13.xsd`), with `http` and `https`.
fn is_dmn(uri: &str) -> bool {
    const DATE_DIGITS: usize = 8;
    let address = uri.strip_prefix("https://").or_else(|| uri.strip_prefix("http://"));
    let Some(version) = address.and_then(|address| address.strip_prefix("www.omg.org/spec/DMN/")) else {
        return false;
    };
    let (date, part) = version.split_once('/').unwrap_or((version, ""));
    let part = part.to_ascii_lowercase();
    let schema = part.strip_prefix("dmn").and_then(|part| part.strip_suffix(".xsd"));
    let is_model = matches!(&*part, "" | "model" | "model/")
        || schema.is_some_and(|number| number.bytes().all(|byte| byte.is_ascii_digit()));
    date.len() == DATE_DIGITS && date.bytes().all(|byte| byte.is_ascii_digit()) && is_model
}

impl Namespace {
    /// The URI, if the namespace has only one.
    pub fn uri(self) -> Option<&'static str> {
        match self {
            Self::Bpmn => Some("http://www.omg.org/spec/BPMN/20100524/MODEL"),
            Self::BpmnDi => Some("http://www.omg.org/spec/BPMN/20100524/DI"),
            Self::Dc => Some("http://www.omg.org/spec/DD/20100524/DC"),
            Self::Di => Some("http://www.omg.org/spec/DD/20100524/DI"),
            Self::Zeebe => Some("http://camunda.org/schema/zeebe/1.0"),
            Self::Xsi => Some("http://www.w3.org/2001/XMLSchema-instance"),
            Self::None | Self::Dmn | Self::Foreign => None,
        }
    }
}

/// The index of a node in its document.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct NodeId(u32);

/// An attribute. Namespace declarations are not included.
#[derive(Debug, Clone)]
pub struct Attribute {
    /// Namespace; `None` for an attribute without prefix.
    pub namespace: Namespace,
    /// Local name.
    pub name: Box<str>,
    /// The name with its prefix, for messages.
    pub written: Box<str>,
    /// Unescaped value.
    pub value: Box<str>,
    /// See [`Document::forget_reads`].
    pub(crate) is_read: Cell<bool>,
}

/// An XML element.
#[derive(Debug)]
pub struct Node {
    /// Namespace of the element's name.
    pub namespace: Namespace,
    /// Local name.
    pub name: Box<str>,
    /// The name with its prefix, for messages.
    pub written: Box<str>,
    /// Attributes in order.
    pub attributes: Vec<Attribute>,
    /// The parent; `None` for the root.
    pub parent: Option<NodeId>,
    /// Child elements in order.
    pub children: Vec<NodeId>,
    /// The character data of the element, without that of its children.
    pub text: String,
    /// The line of the start tag's end.
    pub line: u32,
    /// The line of the end tag; `None` if there is none because of a syntax error.
    pub end_line: Option<u32>,
    /// The bytes of the start tag in the decoded text.
    pub start_tag: Range<u32>,
    /// The bytes of the end tag. The range is empty if the start tag closes itself.
    pub end_tag: Range<u32>,
    /// See [`Document::forget_reads`].
    pub(crate) is_read: Cell<bool>,
}

/// A parsed document; the root is node 0.
#[derive(Debug)]
pub struct Document {
    nodes: Vec<Node>,
    /// The URI of the root's namespace, for messages; empty for none.
    root_uri: Box<str>,
    /// All declared namespace prefixes.
    prefixes: HashSet<Box<str>>,
}

impl Document {
    /// The root element.
    pub fn root(&self) -> NodeId {
        assert!(!self.nodes.is_empty(), "a parsed document has a root");
        NodeId(0)
    }

    /// The URI of the root's namespace, empty for none.
    pub fn root_uri(&self) -> &str {
        &self.root_uri
    }

    /// Whether a namespace prefix is declared anywhere in the document.
    pub fn declares_prefix(&self, prefix: &str) -> bool {
        prefix == "xml" || self.prefixes.contains(prefix)
    }

    /// The node with this id. All validation reads the document through this function and those below, which therefore
    /// charge the budget of a deployment.
    pub fn node(&self, id: NodeId) -> &Node {
        budget::charge(4);
        &self.nodes[id.0 as usize]
    }

    /// Clears the marks of all nodes and attributes. Looking one up by its name marks it as read.
    pub(crate) fn forget_reads(&self) {
        for node in &self.nodes {
            node.is_read.set(false);
            node.attributes.iter().for_each(|attribute| attribute.is_read.set(false));
        }
    }

    /// Marks a node that was found in another way.
    pub(crate) fn mark_read(&self, id: NodeId) {
        self.nodes[id.0 as usize].is_read.set(true);
    }

    /// All nodes in document order.
    pub fn ids(&self) -> impl Iterator<Item = NodeId> + use<> {
        (0..self.nodes.len() as u32).map(NodeId)
    }

    /// The value of an attribute without namespace.
    pub fn attribute(&self, id: NodeId, name: &str) -> Option<&str> {
        let attributes = &self.node(id).attributes;
        let found = attributes.iter().find(|a| a.namespace == Namespace::None && *a.name == *name);
        // Callers hash or copy the value.
        budget::charge(3 * attributes.len() + found.map_or(0, |a| 16 + a.value.len()));
        found.inspect(|a| a.is_read.set(true)).map(|a| &*a.value)
    }

    /// Whether the node has this namespace and local name.
    pub fn is(&self, id: NodeId, namespace: Namespace, name: &str) -> bool {
        let node = self.node(id);
        node.namespace == namespace && *node.name == *name
    }

    /// The children with this namespace and local name, in order.
    pub fn children<'a>(
        &'a self,
        id: NodeId,
        namespace: Namespace,
        name: &'a str,
    ) -> impl Iterator<Item = NodeId> + 'a {
        self.node(id)
            .children
            .iter()
            .copied()
            .filter(move |c| self.is(*c, namespace, name))
            .inspect(|c| self.mark_read(*c))
    }

    /// The first child with this namespace and local name.
    pub fn child(&self, id: NodeId, namespace: Namespace, name: &str) -> Option<NodeId> {
        self.children(id, namespace, name).next()
    }

    /// The character data of the element, trimmed.
    pub fn text(&self, id: NodeId) -> &str {
        let text = &self.node(id).text;
        budget::charge(text.len());
        text.trim()
    }
}

/// The characters of XML 1.0.
fn is_xml_char(c: char) -> bool {
    matches!(c, '\t' | '\n' | '\r' | '\u{20}'..='\u{D7FF}' | '\u{E000}'..='\u{FFFD}' | '\u{10000}'..)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Deployed models are parsed again at each start, so the parser must accept whatever a release has accepted, even
    /// if it is not well-formed. If a count changes with a new version of the library, compare the documents.
    #[test]
    fn the_parser_accepts_the_same_edits_as_release_0_5() {
        const TEXT: &str = r#"<?xml version="1.0" encoding="UTF-8" standalone="no"?><!--c--><?p i?>
<a xmlns="u" xmlns:b="v" b:c='&lt;' xml:lang="en"><b:d e="&#65;"/>t&amp;&#x41;<![CDATA[x]]><f></f></a> "#;
        let words = [
            " xmlns='u'",
            " xmlns=''",
            " xmlns:b='v'",
            " xmlns:b=''",
            " xmlns:xml='v'",
            " b:c=''",
            " z:e=''",
            "--",
            "]]>",
        ];
        let characters =
            (0..=255_u8).map(char::from).chain(['\u{2028}', '\u{FEFF}', '\u{FFFE}']).map(String::from);
        let spans = |length_max: usize| {
            (0..=TEXT.len())
                .flat_map(move |from| (from..=TEXT.len().min(from + length_max)).map(move |to| (from, to)))
        };
        let accepts = |(from, to): (usize, usize), middle: &str| {
            parse([&TEXT[..from], middle, &TEXT[to..]].concat().as_bytes()).is_ok()
        };
        let inserted = characters.chain(words.map(String::from));
        let counts = [
            inserted.map(|text| spans(0).filter(|span| accepts(*span, &text)).count()).sum(),
            spans(20).filter(|span| accepts(*span, "")).count(),
            spans(20).filter(|span| accepts(*span, &TEXT[span.0..span.1].repeat(2))).count(),
        ];
        assert_eq!(counts, [24_415, 1_399, 1_620], "insertions, deletions and repetitions");
    }

    #[test]
    fn all_forms_of_the_dmn_namespace_are_known() {
        for part in [
            "20151101/dmn.xsd",
            "20151101/dmn11.xsd",
            "20151101",
            "20151101/",
            "20180521/MODEL/",
            "20180521/DMN12.xsd",
            "20191111/MODEL",
            "20191111/DMN13.xsd",
            "20240513/MODEL/",
        ] {
            for scheme in ["http", "https"] {
                let uri = format!("{scheme}://www.omg.org/spec/DMN/{part}");
                assert_eq!(Namespace::of(&uri), Namespace::Dmn, "{uri}");
            }
        }
        for part in
            ["20191111/DMNDI/", "20191111/FEEL/", "20180521/DI/", "20191111/DMNDI13.xsd", "latest/MODEL/"]
        {
            let uri = format!("https://www.omg.org/spec/DMN/{part}");
            assert_eq!(Namespace::of(&uri), Namespace::Foreign, "{uri}");
        }
    }
}
