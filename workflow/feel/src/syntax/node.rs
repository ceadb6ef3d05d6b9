//! The syntax tree as an arena. Nodes refer to each other by index, so that threads can share the tree and it is
//! dropped without recursion.

use crate::builtins::BuiltinName;
use crate::decimal::Decimal;
use crate::fast_path::Program;
use crate::temporal::Temporal;
use std::num::NonZeroU32;
use std::ops::{Deref, DerefMut};

/// Index of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NodeId(pub u32);

/// Index of a name or string literal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TextId(pub u32);

/// A range of entries in one of the side tables.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Slice {
    pub start: u32,
    pub length: u32,
}

impl Slice {
    pub fn range(self) -> std::ops::Range<usize> {
        self.start as usize..(self.start + self.length) as usize
    }
}

/// A node of the syntax tree. Larger parts are in side tables.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Node {
    Null,
    Boolean(bool),
    Number(u32),
    Text(TextId),
    Temporal(u32),
    /// `?`
    Input,
    Variable(TextId),
    /// A variable in brackets. A path behind it is not part of its name.
    Group(NodeId),
    List(Slice),
    Context(Slice),
    Range(u32),
    /// Left-associative operators of one precedence, or paths and filters on a value.
    Chain {
        base: NodeId,
        links: Slice,
    },
    Negate(NodeId),
    Compare {
        operator: Comparison,
        left: NodeId,
        right: NodeId,
    },
    Between {
        value: NodeId,
        low: NodeId,
        high: NodeId,
    },
    InstanceOf {
        value: NodeId,
        type_name: u32,
    },
    In {
        value: NodeId,
        test: NodeId,
    },
    And(Slice),
    Or(Slice),
    /// Alternating conditions and branches; the last item is the `else` branch.
    If(Slice),
    /// `partial`, the list of previous results, is bound only if the body uses it.
    For {
        iterators: Slice,
        body: NodeId,
        uses_partial: bool,
    },
    Some {
        iterators: Slice,
        body: NodeId,
    },
    Every {
        iterators: Slice,
        body: NodeId,
    },
    Call(u32),
    /// A call of the function that an expression returns.
    Invoke {
        callee: NodeId,
        call: u32,
    },
    /// A call of a function that is an entry of a context.
    CallEntry {
        base: NodeId,
        call: u32,
    },
    Function {
        parameters: Slice,
        body: NodeId,
    },
    /// A bare `true` or `false` as a unary test.
    InputIs(bool),
    InputCompare {
        operator: Comparison,
        operand: NodeId,
    },
    InputInRange(u32),
    /// An expression as a unary test.
    Test(NodeId),
    /// Unary tests, at least one of which has to pass.
    AnyOf(Slice),
    Not(NodeId),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Comparison {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

impl Comparison {
    /// Whether the comparison is true for values in this order.
    pub fn holds(self, found: std::cmp::Ordering) -> bool {
        use std::cmp::Ordering;
        match self {
            Comparison::Less => found == Ordering::Less,
            Comparison::LessOrEqual => found != Ordering::Greater,
            Comparison::Greater => found == Ordering::Greater,
            Comparison::GreaterOrEqual => found != Ordering::Less,
            Comparison::Equal => found == Ordering::Equal,
            Comparison::NotEqual => found != Ordering::Equal,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChainOperator {
    Add,
    Subtract,
    Multiply,
    Divide,
    Power,
    /// A path. Its operand is the index of a name.
    Path,
    Filter,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Link {
    pub operator: ChainOperator,
    pub operand: u32,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Entry {
    pub key: TextId,
    pub value: NodeId,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Iterator {
    pub name: TextId,
    pub list: NodeId,
    /// The end of the range, if the iterator is `list..end`.
    pub end: Option<NodeId>,
    /// Whether the list uses a variable of an earlier iterator of the loop.
    pub dependent: bool,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct RangeNode {
    pub start_closed: bool,
    pub start: NodeId,
    pub end: NodeId,
    pub end_closed: bool,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Argument {
    pub name: Option<TextId>,
    pub value: NodeId,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Call {
    pub name: TextId,
    pub arguments: Slice,
    pub named: bool,
    pub builtin: Option<BuiltinName>,
}

/// A built-in type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the variants are the type names of FEEL")]
pub enum TypeName {
    Any,
    Null,
    Number,
    String,
    Boolean,
    Date,
    Time,
    DateTime,
    DaysTime,
    YearsMonths,
    List,
    Context,
    Function,
    Range,
    /// An unknown type, which the host of the evaluation may define.
    Unknown,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct TypeNode {
    pub name: TypeName,
    /// The name of an unknown type.
    pub written: Option<TextId>,
    /// Element types of lists and ranges, and parameter types of functions: indices into `types`.
    pub members: Slice,
    /// Whether there are angle brackets: `function<>` differs from `function`.
    pub generic: bool,
}

/// A parsed expression. Most expressions of a model are a literal or a name, so rarely used tables are allocated
/// separately.
#[derive(Debug, Default)]
pub(crate) struct Syntax {
    pub nodes: Vec<Node>,
    pub numbers: Vec<Decimal>,
    pub texts: Vec<Box<str>>,
    pub root: u32,
    /// The offset of the first `=` or `!=` without a left operand, plus one.
    pub lone_equality: Option<NonZeroU32>,
    /// The allocated memory, bytes.
    pub heap_bytes: u32,
    tables: Option<Box<Tables>>,
}

/// The rarely used tables of a [`Syntax`], which dereferences to them.
#[derive(Debug)]
pub(crate) struct Tables {
    pub lists: Vec<NodeId>,
    pub links: Vec<Link>,
    pub entries: Vec<Entry>,
    pub iterators: Vec<Iterator>,
    pub ranges: Vec<RangeNode>,
    pub arguments: Vec<Argument>,
    pub calls: Vec<Call>,
    pub types: Vec<TypeNode>,
    /// Members of generic types: a type, and for context entries a name.
    pub type_members: Vec<(Option<TextId>, u32)>,
    pub temporals: Vec<Temporal>,
    /// Names of free variables without duplicates, in order of appearance.
    pub references: Vec<TextId>,
    /// Programs of the fast path for parts of the expression.
    pub programs: Vec<Program>,
    /// For each node the index of its program, or [`u32::MAX`]. Empty when there are no programs.
    pub program_of: Vec<u32>,
}

impl Tables {
    const EMPTY: Tables = Tables {
        lists: Vec::new(),
        links: Vec::new(),
        entries: Vec::new(),
        iterators: Vec::new(),
        ranges: Vec::new(),
        arguments: Vec::new(),
        calls: Vec::new(),
        types: Vec::new(),
        type_members: Vec::new(),
        temporals: Vec::new(),
        references: Vec::new(),
        programs: Vec::new(),
        program_of: Vec::new(),
    };

    fn shrink(&mut self) -> usize {
        size_of::<Tables>()
            + self.programs.iter().map(Program::heap_bytes).sum::<usize>()
            + fit(&mut self.lists)
            + fit(&mut self.links)
            + fit(&mut self.entries)
            + fit(&mut self.iterators)
            + fit(&mut self.ranges)
            + fit(&mut self.arguments)
            + fit(&mut self.calls)
            + fit(&mut self.types)
            + fit(&mut self.type_members)
            + fit(&mut self.temporals)
            + fit(&mut self.references)
            + fit(&mut self.programs)
            + fit(&mut self.program_of)
    }
}

impl Deref for Syntax {
    type Target = Tables;

    fn deref(&self) -> &Tables {
        static EMPTY: Tables = Tables::EMPTY;
        self.tables.as_deref().unwrap_or(&EMPTY)
    }
}

impl DerefMut for Syntax {
    fn deref_mut(&mut self) -> &mut Tables {
        self.tables.get_or_insert_with(|| Box::new(Tables::EMPTY))
    }
}

/// Frees the unused capacity of a table and returns its size in bytes.
fn fit<T>(table: &mut Vec<T>) -> usize {
    table.shrink_to_fit();
    table.capacity() * size_of::<T>()
}

impl Syntax {
    /// Frees unused capacity after parsing and computes `heap_bytes`.
    pub fn shrink(&mut self) {
        let texts: usize = self.texts.iter().map(|text| text.len()).sum();
        let own = texts + fit(&mut self.nodes) + fit(&mut self.numbers) + fit(&mut self.texts);
        let tables = self.tables.as_deref_mut().map_or(0, Tables::shrink);
        self.heap_bytes = u32::try_from(own + tables).unwrap_or(u32::MAX);
    }

    pub fn node(&self, id: NodeId) -> Node {
        self.nodes[id.0 as usize]
    }

    pub fn text(&self, id: TextId) -> &str {
        &self.texts[id.0 as usize]
    }

    pub fn list(&self, slice: Slice) -> &[NodeId] {
        &self.lists[slice.range()]
    }

    /// The program of a node, if it has one.
    #[inline]
    pub fn program(&self, id: NodeId) -> Option<&Program> {
        let index = *self.program_of.get(id.0 as usize)?;
        self.programs.get(index as usize)
    }

    pub fn root(&self) -> NodeId {
        NodeId(self.root)
    }
}
