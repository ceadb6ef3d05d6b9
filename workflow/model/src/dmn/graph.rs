//! Decision requirements graphs with parsed decision logic.

use std::collections::HashMap;
use std::sync::Arc;
use tidemill_feel::{Expression, SimpleTest, UnaryTests};

/// The index of a decision in [`DecisionRequirements::decisions`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct DecisionIndex(pub u32);

/// The content of a DMN resource.
#[derive(Debug)]
pub struct DecisionRequirements {
    /// The name of the resource.
    pub resource_name: Arc<str>,
    /// Id of the `definitions`.
    pub id: Arc<str>,
    /// Name of the `definitions`.
    pub name: Arc<str>,
    /// Target namespace.
    pub namespace: Arc<str>,
    /// Decisions in document order.
    pub decisions: Vec<Decision>,
    /// Business knowledge models in document order.
    pub knowledge_models: Vec<KnowledgeModel>,
    /// Decision services in document order.
    pub services: Vec<DecisionService>,
    /// Input data in document order.
    pub input_data: Vec<InputData>,
    /// Item definitions at the top level.
    pub item_definitions: Vec<ItemDefinition>,
    /// Decisions by id.
    pub(super) by_id: HashMap<Arc<str>, DecisionIndex>,
}

impl DecisionRequirements {
    /// The decision with this index. Panics if the index belongs to another graph.
    pub fn decision(&self, index: DecisionIndex) -> &Decision {
        &self.decisions[index.0 as usize]
    }

    /// For each knowledge model whether a decision may call it, directly or through others.
    pub fn used_knowledge(&self) -> Vec<bool> {
        let mut used = vec![false; self.knowledge_models.len()];
        let mut open: Vec<usize> =
            self.decisions.iter().flat_map(|decision| &decision.required_knowledge).copied().collect();
        while let Some(at) = open.pop() {
            if !std::mem::replace(&mut used[at], true) {
                open.extend(&self.knowledge_models[at].required_knowledge);
            }
        }
        used
    }

    /// The decision with this id.
    pub fn find(&self, id: &str) -> Option<&Decision> {
        self.by_id.get(id).map(|index| self.decision(*index))
    }
}

/// The name and the type of a result or parameter.
#[derive(Debug, Clone)]
pub struct Variable {
    /// The name to which the value is bound.
    pub name: Arc<str>,
    /// Type name without `feel:` prefix, if given.
    pub type_ref: Option<Arc<str>>,
}

/// A decision.
#[derive(Debug)]
pub struct Decision {
    /// Id.
    pub id: Arc<str>,
    /// Name; the id if there is none.
    pub name: Arc<str>,
    /// `zeebe:versionTag`.
    pub version_tag: Option<Arc<str>>,
    /// Name and type of the result. Without a name of its own it has that of the decision.
    pub variable: Variable,
    /// Decisions to evaluate first, in document order.
    pub required_decisions: Vec<DecisionIndex>,
    /// Indices of the required input data.
    pub required_inputs: Vec<usize>,
    /// Indices of the required knowledge models.
    pub required_knowledge: Vec<usize>,
    /// The declared type of the logic.
    pub logic_type: Option<Arc<str>>,
    /// The decision logic.
    pub logic: Logic,
}

/// A business knowledge model: a function that decisions can call.
#[derive(Debug)]
pub struct KnowledgeModel {
    /// Id.
    pub id: Arc<str>,
    /// Name; the id if there is none.
    pub name: Arc<str>,
    /// Name under which it is called, and the type of its result.
    pub variable: Variable,
    /// Parameters in order.
    pub parameters: Vec<Variable>,
    /// Indices of the required knowledge models.
    pub required_knowledge: Vec<usize>,
    /// The declared type of the body.
    pub logic_type: Option<Arc<str>>,
    /// Body.
    pub logic: Logic,
}

/// A decision service. Its ids are as written, without `#`.
#[derive(Debug)]
pub struct DecisionService {
    /// Id.
    pub id: Arc<str>,
    /// Name; the id if there is none.
    pub name: Arc<str>,
    /// Name under which it is called, and the type of its result.
    pub variable: Variable,
    /// The decisions whose results are the result of the service.
    pub output_decisions: Vec<Arc<str>>,
    /// The decisions whose results the caller passes.
    pub input_decisions: Vec<Arc<str>>,
    /// The input data that the caller passes.
    pub input_data: Vec<Arc<str>>,
}

/// Input data.
#[derive(Debug)]
pub struct InputData {
    /// Id.
    pub id: Arc<str>,
    /// Name and type.
    pub variable: Variable,
}

/// A type definition.
#[derive(Debug)]
pub struct ItemDefinition {
    /// Name.
    pub name: Arc<str>,
    /// The base type, if there is one.
    pub type_ref: Option<Arc<str>>,
    /// Whether values of this type are lists.
    pub is_collection: bool,
    /// Allowed values.
    pub allowed_values: Option<UnaryTests>,
    /// The result type, if values of this type are functions.
    pub function_result: Option<Arc<str>>,
    /// Components of a context type.
    pub components: Vec<ItemDefinition>,
}

/// Decision logic: a boxed expression.
#[derive(Debug)]
pub enum Logic {
    /// No logic given.
    None,
    /// An expression.
    Literal(Expression),
    /// A decision table.
    Table(Box<DecisionTable>),
    /// A call of a function by name with bound arguments.
    Invocation {
        /// The function.
        function: Expression,
        /// Arguments by parameter name.
        bindings: Vec<(Variable, Logic)>,
    },
    /// Context entries. An entry can use the entries before it. A last entry without a name is the result.
    Context(Vec<(Option<Variable>, Logic)>),
    /// Items in order.
    List(Vec<Logic>),
    /// Rows of named columns.
    Relation {
        /// Columns.
        columns: Vec<Variable>,
        /// Rows, one cell a column.
        rows: Vec<Vec<Logic>>,
    },
    /// A function definition. Its kind is `FEEL`, `Java` or `PMML`.
    Function {
        /// Kind.
        kind: Arc<str>,
        /// Parameters in order.
        parameters: Vec<Variable>,
        /// Body.
        body: Box<Logic>,
    },
    /// Boxed conditional (DMN 1.4).
    Conditional {
        /// Condition.
        condition: Box<Logic>,
        /// Value when true.
        then: Box<Logic>,
        /// Value otherwise.
        otherwise: Box<Logic>,
    },
    /// Boxed filter (DMN 1.4).
    Filter {
        /// List filtered.
        input: Box<Logic>,
        /// Predicate or index.
        matches: Box<Logic>,
    },
    /// A boxed `for`, `some` or `every` (DMN 1.4).
    Iteration {
        /// The kind.
        kind: IterationKind,
        /// Variable of the current item.
        variable: Arc<str>,
        /// List iterated.
        input: Box<Logic>,
        /// `return` or `satisfies`.
        body: Box<Logic>,
    },
}

/// Kinds of boxed iteration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names are the documentation")]
pub enum IterationKind {
    For,
    Some,
    Every,
}

/// A decision table.
#[derive(Debug)]
pub struct DecisionTable {
    /// Hit policy.
    pub hit_policy: HitPolicy,
    /// Input columns.
    pub inputs: Vec<Input>,
    /// Output columns.
    pub outputs: Vec<Output>,
    /// Rules in order.
    pub rules: Vec<Rule>,
    /// The input entries of all rules, one for each input column.
    pub entries: Vec<InputEntry>,
}

/// An input entry.
#[derive(Debug)]
pub enum InputEntry {
    /// Tests that need no interpreter and use little memory.
    Simple(SimpleTest),
    /// Other tests.
    Tests(Box<UnaryTests>),
}

/// The hit policy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names are those of DMN")]
pub enum HitPolicy {
    Unique,
    First,
    Any,
    Priority,
    OutputOrder,
    RuleOrder,
    Collect(Aggregation),
}

/// Aggregation of the hit policy COLLECT.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names are those of DMN")]
pub enum Aggregation {
    List,
    Sum,
    Min,
    Max,
    Count,
}

/// An input column.
#[derive(Debug)]
pub struct Input {
    /// Id, empty when absent.
    pub id: Arc<str>,
    /// The label, or the text of the expression: the name in results.
    pub name: Arc<str>,
    /// Type name of the expression.
    pub type_ref: Option<Arc<str>>,
    /// The expression that provides the input value.
    pub expression: Expression,
    /// Allowed values.
    pub values: Option<UnaryTests>,
}

/// An output column.
#[derive(Debug)]
pub struct Output {
    /// Id, empty when absent.
    pub id: Arc<str>,
    /// The name. It can be empty for a single output.
    pub name: Arc<str>,
    /// The label, or the name.
    pub label: Arc<str>,
    /// Type name.
    pub type_ref: Option<Arc<str>>,
    /// The possible values in order of priority.
    pub values: Vec<Expression>,
    /// The value if no rule matches.
    pub default: Option<Expression>,
}

/// A rule.
#[derive(Debug)]
pub struct Rule {
    /// Id, empty when absent.
    pub id: Arc<str>,
    /// One expression for each output column.
    pub outputs: Box<[Expression]>,
}
