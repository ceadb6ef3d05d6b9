//! Selects things and checks assertions. The engine is idle by then, so nothing has to be awaited.

use hashbrown::HashMap;
use tidemill_feel::{Environment, Evaluator, Expression, MessagePackMap, Value, WarningKind};
use tidemill_model::{Element, ElementIndex, Process};
use tidemill_record::message_pack::{put_map_header, put_text};
use tidemill_record::{BpmnElementType, packed_to_json};

use super::format::{Assertion, Expected, Packed, Property, Selector};
use super::view::{Run, Task, View};
use crate::check::wrong_call;
use crate::values::{canonical, excerpt, excerpts};

type Checked = Result<(), String>;

/// The state of a case, with the names from its models.
#[derive(Clone, Copy)]
pub(super) struct Facts<'f> {
    pub view: &'f View,
    pub processes: &'f HashMap<String, Process>,
    pub environment: Environment,
}

fn require(holds: bool, message: impl FnOnce() -> String) -> Checked {
    if holds { Ok(()) } else { Err(message()) }
}

fn word(state: Expected) -> &'static str {
    match state {
        Expected::IsCreated => "created",
        Expected::IsActive | Expected::IsActiveExactly => "active",
        Expected::IsCompleted | Expected::IsCompletedInOrder => "completed",
        Expected::IsTerminated => "terminated",
        Expected::IsNotActive => "not active",
        Expected::IsNotActivated => "never activated",
        Expected::IsCanceled => "canceled",
        Expected::IsFailed => "failed",
        Expected::IsWaiting => "waiting",
        Expected::IsNotWaiting => "not waiting",
        Expected::IsCorrelated => "correlated",
    }
}

/// Refuses a state that does not apply to an assertion.
pub(super) fn check_state(assertion: &Assertion) -> Checked {
    use Expected::*;
    let (state, allowed): (_, &[Expected]) = match *assertion {
        Assertion::AssertProcessInstance { state, .. } => {
            (state, &[IsCreated, IsActive, IsCompleted, IsTerminated])
        }
        Assertion::AssertElementInstance { state, .. } => {
            (Some(state), &[IsActive, IsCompleted, IsTerminated])
        }
        Assertion::AssertElementInstances { state, .. } => (
            Some(state),
            &[
                IsActive,
                IsCompleted,
                IsTerminated,
                IsNotActive,
                IsNotActivated,
                IsActiveExactly,
                IsCompletedInOrder,
            ],
        ),
        Assertion::AssertUserTask { state, .. } => (state, &[IsCreated, IsCompleted, IsCanceled, IsFailed]),
        Assertion::AssertProcessInstanceMessageSubscription { state, .. } => {
            (Some(state), &[IsWaiting, IsNotWaiting, IsCorrelated])
        }
        Assertion::AssertVariables { .. }
        | Assertion::AssertVariable { .. }
        | Assertion::AssertDecision { .. } => return Ok(()),
    };
    let other = state.filter(|state| !allowed.contains(state));
    other.map_or(Ok(()), |state| Err(format!("the state '{}' does not apply to this assertion", word(state))))
}

/// Parses an assertion about the variable `name`. An unknown function or variable would be null, which can make it true.
pub(super) fn parse_expression(text: &str, name: &str) -> Result<Expression, String> {
    let parsed =
        Expression::parse(text.strip_prefix('=').unwrap_or(text)).map_err(|error| error.to_string())?;
    let usage = parsed.usage();
    if let Some(fault) = wrong_call(&usage) {
        return Err(format!("`{text}` {fault}"));
    }
    match usage.variables.iter().find(|it| **it != name) {
        Some(other) => Err(format!("`{text}` reads '{other}', but can only read the variable '{name}'")),
        None => Ok(parsed),
    }
}

fn states(runs: &[&Run]) -> String {
    let count = |state| match runs.iter().filter(|run| run.state == state).count() {
        0 => None,
        1 => Some(word(state).to_owned()),
        count => Some(format!("{} {count} times", word(state))),
    };
    let all: Vec<String> = [Expected::IsActive, Expected::IsCompleted, Expected::IsTerminated]
        .into_iter()
        .filter_map(count)
        .collect();
    if all.is_empty() { "was never activated".to_owned() } else { format!("is {}", all.join(" and ")) }
}

fn equal(what: &str, expected: &[u8], actual: &[u8]) -> Checked {
    let (expected, actual) = (canonical(expected), canonical(actual));
    require(expected == actual, || {
        let [expected, actual] = excerpts(&expected, &actual);
        format!("expected {what} to be {expected}, but it is {actual}")
    })
}

impl<'f> Facts<'f> {
    pub(super) fn element(self, run: &Run) -> Option<&'f Element> {
        let found = self.processes.get(&run.process_id)?.find(&run.element_id)?;
        let is_body = found.element_type == tidemill_model::ElementType::MultiInstanceBody;
        Some(
            found
                .children
                .first()
                .filter(|_| is_body)
                .map_or(found, |inner| self.processes[&run.process_id].element(*inner)),
        )
    }

    fn name(self, run: &Run) -> &'f str {
        self.element(run).and_then(|element| element.name.as_deref()).unwrap_or_default()
    }

    /// Whether a selector matches an element instance, or something with `more` properties that belongs to it.
    pub(super) fn matches(self, selector: &Selector, element_key: i64, more: (Property, &str)) -> bool {
        self.view.runs.get(&element_key).is_some_and(|run| {
            let (process, id, name) = (&*run.process_id, &*run.element_id, self.name(run));
            selector.matches(&[
                (Property::ProcessDefinitionId, process),
                (Property::ElementId, id),
                (Property::ElementName, name),
                more,
            ])
        })
    }

    /// The first process instance that matches.
    pub(super) fn instance(self, selector: &Selector) -> Result<i64, String> {
        let is_match = |run: &Run| {
            run.element_type == BpmnElementType::Process
                && selector.matches(&[(Property::ProcessDefinitionId, &run.process_id)])
        };
        let found = self.view.runs.iter().find(|(_, run)| is_match(run));
        found.map(|(key, _)| *key).ok_or_else(|| format!("no process instance has the {selector}"))
    }

    /// The element instances of a process instance, with a multi-instance body only if it has no items.
    fn elements(self, instance_key: i64) -> impl Iterator<Item = (i64, &'f Run)> {
        let is_element = move |run: &Run| {
            run.instance_key == instance_key
                && run.element_type != BpmnElementType::Process
                && (run.element_type != BpmnElementType::MultiInstanceBody || !run.has_children)
        };
        self.view
            .runs
            .range(instance_key..)
            .filter(move |(_, run)| is_element(run))
            .map(|(key, run)| (*key, run))
    }

    fn selects(self, selector: &Selector, run: &Run) -> bool {
        selector.matches(&[(Property::ElementId, &run.element_id), (Property::ElementName, self.name(run))])
    }

    /// A selector that can match nothing is refused, because it would satisfy every negative assertion.
    fn selected(self, instance_key: i64, selector: &Selector) -> Result<Vec<&'f Run>, String> {
        let process_id = &self.view.runs[&instance_key].process_id;
        let is_match = |it: &Element| {
            selector.matches(&[
                (Property::ElementId, &it.id),
                (Property::ElementName, it.name.as_deref().unwrap_or_default()),
            ])
        };
        let elements = || {
            self.processes.get(process_id).into_iter().flat_map(|it| &it.elements).filter(|it| is_match(it))
        };
        require(elements().next().is_some(), || {
            format!("the process '{process_id}' has no element with the {selector}")
        })?;
        require(elements().any(|it| it.flow.is_none() && it.index != ElementIndex::PROCESS), || {
            format!(
                "the {selector} selects a sequence flow or the process itself, which this assertion cannot check"
            )
        })?;
        Ok(self.elements(instance_key).map(|it| it.1).filter(|run| self.selects(selector, run)).collect())
    }

    /// The process instance, or an instance of one of its elements. An active one is preferred.
    pub(super) fn scope(self, instance: &Selector, element: Option<&Selector>) -> Result<i64, String> {
        let instance_key = self.instance(instance)?;
        let Some(selector) = element else { return Ok(instance_key) };
        let all = self.elements(instance_key).filter(|(_, run)| self.selects(selector, run));
        let first = all.min_by_key(|(key, run)| (run.state != Expected::IsActive, *key));
        first
            .map(|(key, _)| key)
            .ok_or_else(|| format!("the element with the {selector} was never activated"))
    }

    pub(super) fn tasks(self, selector: &Selector) -> impl Iterator<Item = (i64, &'f Task)> {
        let is_match = move |task: &Task| {
            let key = task.value().element_instance_key;
            self.matches(selector, key, (Property::TaskName, self.name(&self.view.runs[&key])))
        };
        self.view.tasks.iter().filter(move |(_, task)| is_match(task)).map(|(key, task)| (*key, task))
    }

    fn variable(self, scope_key: i64, name: &str) -> Result<&'f [u8], String> {
        let scope = self.view.variables.get(&scope_key);
        scope.and_then(|scope| scope.get(name)).map(Vec::as_slice).ok_or_else(|| {
            let names: Vec<&str> =
                scope.into_iter().flat_map(|scope| scope.keys()).map(String::as_str).collect();
            format!("the variable '{name}' does not exist; the scope has [{}]", excerpt(&names.join(", "), 0))
        })
    }

    pub(super) fn check(self, assertion: &Assertion) -> Checked {
        use Expected::{IsCorrelated, IsCreated, IsNotWaiting};
        match assertion {
            Assertion::AssertProcessInstance { process_instance_selector, state, has_active_incidents } => {
                let (key, state) = (self.instance(process_instance_selector)?, state.unwrap_or(IsCreated));
                let actual = self.view.runs[&key].state;
                require(state == IsCreated || state == actual, || {
                    format!("expected the process instance to be {}, but it is {}", word(state), word(actual))
                })?;
                let has_incidents =
                    self.view.incidents.values().any(|element| self.view.runs[element].instance_key == key);
                require(has_active_incidents.is_none_or(|expected| expected == has_incidents), || {
                    format!(
                        "the process instance has {} active incident",
                        if has_incidents { "an" } else { "no" }
                    )
                })
            }
            Assertion::AssertElementInstance {
                process_instance_selector,
                element_selector,
                state,
                amount,
            } => {
                let (runs, amount) = (
                    self.selected(self.instance(process_instance_selector)?, element_selector)?,
                    amount.unwrap_or(1),
                );
                require(runs.iter().filter(|run| run.state == *state).count() == amount, || {
                    let (state, actual) = (word(*state), states(&runs));
                    format!(
                        "expected the element with the {element_selector} to be {state} {amount} time(s), but it {actual}"
                    )
                })
            }
            Assertion::AssertElementInstances { process_instance_selector, element_selectors, state } => {
                self.check_elements(self.instance(process_instance_selector)?, element_selectors, *state)
            }
            Assertion::AssertVariables {
                process_instance_selector,
                element_selector,
                variable_names,
                variables,
            } => {
                let scope_key = self.scope(process_instance_selector, element_selector.as_ref())?;
                variable_names.iter().try_for_each(|name| self.variable(scope_key, name).map(drop))?;
                variables.document().entries().try_for_each(|(name, expected)| {
                    equal(&format!("the variable '{name}'"), expected, self.variable(scope_key, name)?)
                })
            }
            Assertion::AssertVariable {
                process_instance_selector,
                element_selector,
                variable_name,
                satisfies_expression,
            } => {
                let value = self.variable(
                    self.scope(process_instance_selector, element_selector.as_ref())?,
                    variable_name,
                )?;
                satisfies_expression
                    .iter()
                    .try_for_each(|text| self.check_expression(text, variable_name, value))
            }
            Assertion::AssertUserTask { user_task_selector, .. } => {
                let mut outcome = Err(format!("no user task has the {user_task_selector}"));
                for (_, task) in self.tasks(user_task_selector) {
                    outcome = outcome.or_else(|_| self.check_task(task, assertion));
                }
                outcome
            }
            Assertion::AssertProcessInstanceMessageSubscription {
                process_instance_selector,
                message_selector,
                state,
            } => {
                let key = self.instance(process_instance_selector)?;
                let mut all = self.view.subscriptions.values().filter(|it| {
                    let properties = [
                        (Property::MessageName, &*it.name),
                        (Property::CorrelationKey, &*it.correlation_key),
                    ];
                    it.instance_key == key && message_selector.matches(&properties)
                });
                let exists = all.any(|it| if *state == IsCorrelated { it.is_correlated } else { it.is_open });
                require(exists == (*state != IsNotWaiting), || {
                    format!("expected the subscription with the {message_selector} to be {}", word(*state))
                })
            }
            Assertion::AssertDecision {
                decision_selector,
                output,
                matched_rules,
                not_matched_rules,
                no_matched_rules,
            } => {
                let latest = self.view.evaluations.iter().rfind(|it| {
                    decision_selector.matches(&[
                        (Property::DecisionDefinitionId, &it.id),
                        (Property::DecisionDefinitionName, &it.name),
                    ])
                });
                let latest = latest.ok_or_else(|| {
                    format!("the decision with the {decision_selector} was never evaluated")
                })?;
                let (actual, rules) = (latest.output.as_ref().map_err(Clone::clone)?, &latest.rules);
                output.iter().try_for_each(|Packed(expected)| equal("the output", expected, actual))?;
                let holds = matched_rules.iter().all(|rule| rules.contains(rule))
                    && !not_matched_rules.iter().any(|rule| rules.contains(rule))
                    && (!no_matched_rules || rules.is_empty());
                require(holds, || format!("the decision has matched the rules {rules:?}"))
            }
        }
    }

    fn check_elements(self, instance_key: i64, selectors: &[Selector], state: Expected) -> Checked {
        use Expected::{
            IsActive, IsActiveExactly, IsCompleted, IsCompletedInOrder, IsNotActivated, IsNotActive,
        };
        let mut position = 0;
        for selector in selectors {
            let runs = self.selected(instance_key, selector)?;
            let in_state = |state| runs.iter().filter(move |run| run.state == state);
            let holds = match state {
                IsNotActive => in_state(IsActive).next().is_none(),
                IsNotActivated => runs.is_empty(),
                IsActiveExactly => in_state(IsActive).next().is_some(),
                IsCompletedInOrder => {
                    let next =
                        in_state(IsCompleted).map(|run| run.end_position).filter(|end| *end > position).min();
                    next.inspect(|next| position = *next).is_some()
                }
                _ => in_state(state).next().is_some(),
            };
            require(holds, || {
                let order = if state == IsCompletedInOrder { " after the preceding ones" } else { "" };
                format!(
                    "expected the element with the {selector} to be {}{order}, but it {}",
                    word(state),
                    states(&runs)
                )
            })?;
        }
        let is_extra = |run: &&Run| {
            run.state == IsActive && !selectors.iter().any(|selector| self.selects(selector, run))
        };
        match self.elements(instance_key).map(|it| it.1).find(is_extra).filter(|_| state == IsActiveExactly) {
            Some(run) => Err(format!("the element '{}' is active too", run.element_id)),
            None => Ok(()),
        }
    }

    fn check_expression(self, text: &str, name: &str, value: &[u8]) -> Checked {
        let mut document = Vec::new();
        put_map_header(&mut document, 1);
        put_text(&mut document, name);
        document.extend(value);
        let parsed = parse_expression(text, name)?;
        let (mut evaluator, variables) = (Evaluator::new(), MessagePackMap(&document));
        match evaluator.evaluate(&parsed, &variables, &self.environment).map_err(|error| error.to_string())? {
            Value::Boolean(true) => {}
            result => {
                let json = excerpt(&packed_to_json(value), 0);
                return Err(format!("`{text}` is {result}; the variable '{name}' is {json}"));
            }
        }
        // Only the evaluation shows whether a name in a filter is a member of the items.
        match evaluator.warnings().iter().find(|it| it.kind == WarningKind::NoVariableFound) {
            Some(warning) => Err(format!(
                "`{text}` can only read the variable '{name}': {}. Use `item.` for a member that some items lack",
                warning.message
            )),
            None => Ok(()),
        }
    }

    fn check_task(self, task: &Task, assertion: &Assertion) -> Checked {
        let Assertion::AssertUserTask {
            state,
            assignee,
            candidate_groups,
            priority,
            element_id,
            name,
            due_date,
            follow_up_date,
            ..
        } = assertion
        else {
            unreachable!("the caller has matched it")
        };
        let value = task.value();
        if let Some(state) = *state {
            let has_failed =
                self.view.incidents.values().any(|element| *element == value.element_instance_key);
            let actual = if has_failed { Some(Expected::IsFailed) } else { task.state };
            require(actual == Some(state), || {
                let actual = actual.map_or("waiting for a listener", word);
                format!("expected the user task to be {}, but it is {actual}", word(state))
            })?;
        }
        let instant = |text: &str| text.parse::<jiff::Timestamp>().ok();
        for (what, expected, actual) in [
            ("assignee", assignee, value.assignee),
            ("priority", &priority.map(|it| it.to_string()), &value.priority.to_string()),
            ("element ID", element_id, value.element_id),
            ("name", name, self.name(&self.view.runs[&value.element_instance_key])),
            ("due date", due_date, value.due_date),
            ("follow-up date", follow_up_date, value.follow_up_date),
        ] {
            let Some(expected) = expected else { continue };
            let is_same_time =
                what.ends_with("date") && instant(expected).is_some_and(|time| instant(actual) == Some(time));
            require(expected == actual || is_same_time, || {
                format!("expected the {what} '{expected}', but it is '{actual}'")
            })?;
        }
        let groups: Vec<&str> = value.candidate_groups.iter().collect();
        require(candidate_groups.iter().all(|group| groups.contains(&&**group)), || {
            format!("expected the candidate groups {candidate_groups:?}, but they are {groups:?}")
        })
    }
}
