//! The parser, which turns a text into an arena of nodes.
//!
//! The parser is a recursive descent parser without a separate lexer, because the meaning of a word depends on the text
//! behind it: `a b (` is a function name, `a b :` a context key. Depth and steps are bounded. A chain of operators
//! becomes one node with a list of links, so that neither the parser nor the interpreter recurses for `1 + 1 + …`.

pub(crate) mod characters;
mod collection;
mod control;
mod error;
mod expression;
mod invocation;
mod literal;
mod name;
mod node;
mod operator;
mod parser;
mod primary;
mod reference_error;
mod type_name;
mod unary;

pub use error::ParseError;
pub use node::TypeName;
pub(crate) use node::{
    Argument, Call, ChainOperator, Comparison, Iterator, Link, Node, NodeId, Slice, Syntax, TextId,
};
pub(crate) use parser::Parser;
