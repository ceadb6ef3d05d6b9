//! The evaluator, which is reused between evaluations.

use crate::audit::{EvaluationFailure, Outcome};
use crate::evaluation::{EvalError, Evaluation};
use crate::program::Program;
use tidemill_feel::{Environment, Evaluator, Scope, Value, Variables};

/// An element that can be evaluated, by its id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Invocable<'n> {
    /// A decision.
    Decision(&'n str),
    /// A decision service whose inputs are variables. With several output decisions the result is a context of their
    /// names.
    Service(&'n str),
    /// A knowledge model whose parameters are variables.
    KnowledgeModel(&'n str),
}

impl<'n> Invocable<'n> {
    fn id(self) -> &'n str {
        match self {
            Invocable::Decision(id) | Invocable::Service(id) | Invocable::KnowledgeModel(id) => id,
        }
    }

    fn missing(self) -> EvalError {
        let (what, id) = match self {
            Invocable::Decision(id) => ("decision", id),
            Invocable::Service(id) => ("decision service", id),
            Invocable::KnowledgeModel(id) => ("knowledge model", id),
        };
        EvalError(format!("no {what} found with id '{id}'"))
    }
}

/// Evaluates decisions. Keeps buffers between evaluations.
#[derive(Debug, Default)]
pub struct DecisionEvaluator {
    feel: Evaluator,
}

impl DecisionEvaluator {
    /// A new evaluator.
    pub fn new() -> DecisionEvaluator {
        DecisionEvaluator::default()
    }

    /// Evaluates the decision with this id. Only variables that an expression uses are read.
    pub fn evaluate<'a>(
        &mut self,
        program: &'a Program,
        decision_id: &str,
        variables: &'a dyn Variables,
        environment: &Environment,
    ) -> Outcome<'a> {
        self.evaluate_in(program, Invocable::Decision(decision_id), variables, &Scope::new(), environment)
    }

    /// Evaluates a decision, service or knowledge model. Values in the scope hide variables.
    pub fn evaluate_in<'a>(
        &mut self,
        program: &'a Program,
        invocable: Invocable<'_>,
        variables: &'a dyn Variables,
        scope: &Scope<'a>,
        environment: &Environment,
    ) -> Outcome<'a> {
        let evaluation = Evaluation::new(program, variables, environment);
        let result = match self.feel.group(|feel| evaluation.invoke(feel, invocable, scope)) {
            Ok(result) => result,
            Err(limit) => return Outcome::exceeded(invocable.id(), limit),
        };
        let id = invocable.id();
        let evaluated = evaluation.into_audit();
        let result = result.map_err(|EvalError(reason)| EvaluationFailure {
            failed_decision_id: evaluated.last().map_or(id, |element| element.id).to_string(),
            message: format!("Expected to evaluate decision '{id}', but {reason}"),
        });
        Outcome { result, evaluated }
    }
}

impl<'a> Evaluation<'a, '_> {
    fn invoke(
        &self,
        feel: &mut Evaluator,
        invocable: Invocable<'_>,
        scope: &Scope<'a>,
    ) -> Result<Value<'a>, EvalError> {
        let graph = self.program.graph();
        match invocable {
            Invocable::Decision(id) => match graph.find(id) {
                Some(decision) => self.decision(feel, decision, scope, &[]),
                None => Err(invocable.missing()),
            },
            Invocable::Service(id) => match graph.services.iter().find(|service| *service.id == *id) {
                Some(service) => self.service_by_names(feel, service, scope),
                None => Err(invocable.missing()),
            },
            Invocable::KnowledgeModel(id) => match graph.knowledge_models.iter().find(|m| *m.id == *id) {
                Some(model) => self.knowledge_model_by_names(feel, model, scope),
                None => Err(invocable.missing()),
            },
        }
    }
}
