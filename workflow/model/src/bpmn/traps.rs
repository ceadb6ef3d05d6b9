//! Warns of models that are valid, but probably do not do what their author expects. The [`Violation::kind`] of such a warning
//! is the name of its rule.

use crate::graph::{Element, ElementIndex, ElementType, Process};
use crate::violation::Violation;

/// The extension property that lists the rules whose findings an element accepts.
pub const IGNORE_FINDINGS: &str = "io.tidemill:ignoreFindings";

/// A part of the model has no effect.
pub const IGNORED: &str = "ignored";
/// Two conditions of an exclusive gateway can be true at once.
pub const OVERLAPPING_CONDITIONS: &str = "overlapping-conditions";
/// A called process can return outdated copies of variables.
pub const OVERWRITTEN_VARIABLES: &str = "overwritten-variables";
/// A completion condition may rely on Camunda's count of sequential items.
pub const ITEM_COUNT: &str = "item-count";
/// The completed items of an interrupted multi-instance activity are not compensated.
pub const UNCOMPENSATED_ITEMS: &str = "uncompensated-items";
/// A user task has no assignee and no candidates.
pub const UNASSIGNED_TASK: &str = "unassigned-task";
/// An approval rule is misspelled, misplaced or cannot be enforced.
pub const APPROVAL_RULE: &str = "approval-rule";

/// A rule could not be checked within its limits.
pub const NOT_DECIDED: &str = "not-decided";

/// The number of inputs that are tried for the conditions of one gateway, and for those of one resource.
const GATEWAY_ATTEMPTS_MAX: usize = 8_192;
const ATTEMPTS_MAX: usize = 4 * GATEWAY_ATTEMPTS_MAX;

/// Whether an element, or a scope around it, opts out of a rule.
pub fn is_ignored(process: &Process, element: &Element, rule: &str) -> bool {
    let lists =
        process.scopes(element.index).chain([element]).filter_map(|it| it.own_property("ignoreFindings"));
    lists.flat_map(|list| list.split(',')).any(|name| name.trim() == rule)
}

pub(super) fn warning(
    process: &Process,
    element: &Element,
    rule: &str,
    message: String,
) -> Option<Violation> {
    (!is_ignored(process, element, rule)).then(|| Violation::new(&*element.id, rule, message))
}

pub(super) fn find<'p>(processes: impl Iterator<Item = &'p Process>) -> Vec<Violation> {
    let (mut found, mut attempts_left) = (Vec::new(), ATTEMPTS_MAX);
    for process in processes {
        let is_concurrent = std::cell::LazyCell::new(|| concurrent_elements(process));
        for element in &process.elements {
            let mut warn = |rule, message| {
                found.extend(warning(process, element, rule, message).map(|it| match rule {
                    OVERLAPPING_CONDITIONS => it.into_fault("Make the conditions exclude each other", rule),
                    _ => it,
                }));
            };
            if element.element_type == ElementType::ExclusiveGateway
                && !is_ignored(process, element, OVERLAPPING_CONDITIONS)
            {
                let share = attempts_left.min(GATEWAY_ATTEMPTS_MAX);
                let mut unused = share;
                if let Some((rule, message)) = overlap(process, element, &mut unused) {
                    warn(rule, message);
                }
                attempts_left -= share - unused;
            }
            if returns_copies(element) && is_concurrent[element.index.index()] {
                let message = "The called process returns a copy of every variable, which overwrites the changes that concurrent \
                    elements have made meanwhile. Add output mappings, or turn off the propagation of all variables";
                warn(OVERWRITTEN_VARIABLES, message.to_owned());
            }
            if counts_started_items(process, element) {
                let message = "'numberOfInstances' is the number of all items, whereas Camunda counts only the \
                    started items of a sequential activity. For that number, use 'loopCounter'";
                warn(ITEM_COUNT, message.to_owned());
            }
            if may_skip_its_handler(process, element) {
                let message = "The compensation handler runs only if the whole multi-instance activity has completed, so the \
                    items that complete before an interruption are not undone. To undo each item, put the activity and its \
                    handler into a multi-instance sub-process";
                warn(UNCOMPENSATED_ITEMS, message.to_owned());
            }
        }
    }
    found
}

fn overlap(
    process: &Process,
    gateway: &Element,
    attempts_left: &mut usize,
) -> Option<(&'static str, String)> {
    let flows = gateway.outgoing.iter().filter(|flow| gateway.default_flow != Some(**flow));
    let conditions: Vec<_> = flows
        .filter_map(|flow| {
            Some((*flow, process.flow(*flow).condition.as_ref()?.property().ok()?.as_expression()?))
        })
        .collect();
    let pairs = conditions
        .iter()
        .enumerate()
        .flat_map(|(at, later)| conditions[..at].iter().map(move |earlier| (earlier, later)));
    let found = pairs.take(*attempts_left).find_map(|((first, earlier), (second, later))| {
        let has_other_target = process.flow(*first).target != process.flow(*second).target;
        let example = earlier.overlap_with(later, attempts_left).filter(|_| has_other_target)?;
        let example = if example.is_empty() { example } else { format!(" for {example}") };
        let [first, second] = [first, second].map(|flow| &process.element(*flow).id);
        Some(format!(
            "The conditions of '{first}' and '{second}' are both true{example}. The gateway takes the true flow that comes last \
             in the file"
        ))
    });
    let undecided = || {
        (
            NOT_DECIDED,
            "There are too many conditions to check whether those of this gateway overlap".to_owned(),
        )
    };
    found
        .map(|message| (OVERLAPPING_CONDITIONS, message))
        .or_else(|| (*attempts_left == 0 && conditions.len() > 1).then(undecided))
}

/// Whether a multi-instance activity has a compensation handler, and an event can interrupt it while its scope continues.
fn may_skip_its_handler(process: &Process, body: &Element) -> bool {
    let boundary_events = || body.boundary_events.iter().map(|event| process.element(*event));
    let sub_processes = process.element(body.scope).event_sub_processes.iter();
    let starts = sub_processes.filter_map(|it| Some(process.element(process.element(*it).start_event?)));
    body.multi_instance.is_some()
        && boundary_events().any(|event| event.compensation_handler.is_some())
        && boundary_events()
            .chain(starts)
            .any(|event| event.interrupting && event.compensation_handler.is_none())
}

fn returns_copies(element: &Element) -> bool {
    element.outputs.is_empty()
        && element
            .called_element
            .as_ref()
            .is_some_and(|it| it.propagate_all_child_variables && it.propagate_all_parent_variables)
}

/// Whether an item of a sequential activity compares `numberOfInstances` with something other than its results or its progress.
fn counts_started_items(process: &Process, item: &Element) -> bool {
    let Some(model) = process.element(item.scope).multi_instance.as_ref().filter(|model| model.sequential)
    else {
        return false;
    };
    let names = || model.completion_condition.iter().flat_map(|condition| condition.variable_names());
    let is_progress = |name| {
        matches!(name, "numberOfCompletedInstances" | "loopCounter")
            || model.output_collection.as_deref() == Some(name)
    };
    names().any(|name| name == "numberOfInstances") && !names().any(is_progress)
}

/// The elements that a token reaches next. A non-interrupting boundary event creates an additional token.
fn successors<'p>(process: &'p Process, element: &'p Element) -> impl Iterator<Item = ElementIndex> + 'p {
    let targets = element.outgoing.iter().map(|flow| process.flow(*flow).target);
    targets.chain(element.link_target).chain(element.boundary_events.iter().copied())
}

/// The elements in an order in which only the flows that close a loop lead backward.
fn forward_order(process: &Process) -> Vec<ElementIndex> {
    let is_entry = |it: &&Element| it.incoming.is_empty() && it.attached_to.is_none() && it.link.is_none();
    let mut open: Vec<_> = process.elements.iter().filter(is_entry).map(|it| (it.index, false)).collect();
    let (mut is_seen, mut order) = (vec![false; process.elements.len()], Vec::new());
    while let Some((index, is_finished)) = open.pop() {
        if is_finished {
            order.push(index);
        } else if !std::mem::replace(&mut is_seen[index.index()], true) {
            open.push((index, true));
            open.extend(successors(process, process.element(index)).map(|next| (next, false)));
        }
    }
    order.reverse();
    order
}

/// For each element, whether another token of its process instance can run while it is active. A fork divides the share of its
/// token, and a join adds the shares up again.
fn concurrent_elements(process: &Process) -> Vec<bool> {
    let mut shares: Vec<Option<f64>> = vec![None; process.elements.len()];
    for index in forward_order(process) {
        let element = process.element(index);
        let chooses =
            matches!(element.element_type, ElementType::ExclusiveGateway | ElementType::EventBasedGateway);
        let side_count = element.boundary_events.iter().map(|event| process.element(*event));
        let side_count = side_count.filter(|event| !event.interrupting && !event.outgoing.is_empty()).count();
        let branch_count = side_count + if chooses { 1 } else { element.outgoing.len().max(1) };
        let share = shares[index.index()].unwrap_or(1.0).min(1.0) / branch_count as f64;
        for next in successors(process, element) {
            let joins = matches!(
                process.element(next).element_type,
                ElementType::ParallelGateway | ElementType::InclusiveGateway
            );
            let other = &mut shares[next.index()];
            *other = Some(other.map_or(share, |other| if joins { other + share } else { other.min(share) }));
        }
    }
    let mut is_concurrent = Vec::with_capacity(process.elements.len());
    for (element, share) in process.elements.iter().zip(shares) {
        let own = share.is_some_and(|share| share < 1.0 - 1e-12)
            || element.ad_hoc.is_some()
            || element.multi_instance.as_ref().is_some_and(|model| !model.sequential)
            || element
                .subscriptions
                .iter()
                .chain(&element.catchers)
                .any(|event| !process.element(*event).interrupting);
        is_concurrent.push(own || is_concurrent.get(element.scope.index()) == Some(&true));
    }
    is_concurrent
}

#[cfg(test)]
mod tests {
    /// The warnings for a process whose start event leads to `a`, as `rule element: message`.
    fn warnings(content: &str) -> Vec<String> {
        let text = format!(
            r#"<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" xmlns:z="http://camunda.org/schema/zeebe/1.0"
               id="d" targetNamespace="t"><process id="p" isExecutable="true">
               <startEvent id="s"/><endEvent id="x"/><endEvent id="y"/>
               {}{content}</process></definitions>"#,
            flow("s", "a", "")
        );
        let found = crate::read_bpmn("p.bpmn", text.as_bytes()).unwrap().warnings;
        found.iter().map(|it| format!("{} {}: {}", it.kind, it.element, it.message)).collect()
    }

    fn flow(from: &str, to: &str, condition: &str) -> String {
        let inside = Some(condition)
            .filter(|it| !it.is_empty())
            .map(|it| format!("<conditionExpression><![CDATA[={it}]]></conditionExpression>"));
        format!(
            r#"<sequenceFlow id="{from}{to}" sourceRef="{from}" targetRef="{to}">{}</sequenceFlow>"#,
            inside.unwrap_or_default()
        )
    }

    #[track_caller]
    fn expect(content: &str, part: &str) {
        let found = warnings(content);
        assert!(
            found.len() == usize::from(!part.is_empty()) && found.iter().all(|it| it.contains(part)),
            "{content}: {found:?}"
        );
    }

    #[test]
    fn overlapping_conditions_are_reported_with_an_example() {
        for (first, second, example) in [
            ("amount > 10000", "amount > 1000", "for amount = 10001."),
            ("order.total <= -5", "order.total >= -5", "for order.total = -5."),
            (r#"tier in ("gold", "silver")"#, r#"tier != "gold""#, r#"for tier = "silver"."#),
            ("vip", "amount > 9", "for amount = 10, vip = true."),
            ("a >= b", "a <= b", "for a = 0, b = 0."),
            ("count(items) > 10", "count(items) > 2", "for items = a list of length 11."),
            (
                r#"date(d) > date("2027-01-01")"#,
                r#"date(d) > date("2026-01-01")"#,
                r#"for d = "2999-12-31"."#,
            ),
            (r#"list contains(tags, "a")"#, r#"list contains(tags, "b")"#, r#"for tags = ["a", "b"]."#),
            ("risk > 0.1", "risk < 0.2", "for risk = 0.11."),
            ("count(items) = 0", "count(items) > 0", ""),
            ("amount > 1000", "amount <= 1000", ""),
            ("approved", "not(approved)", ""),
            ("approved", "rejected", ""),
            ("some i in 1..100000000 satisfies i = 0", "true", ""),
        ] {
            expect(
                &format!(r#"<exclusiveGateway id="a"/>{}{}"#, flow("a", "x", first), flow("a", "y", second)),
                example,
            );
        }
    }

    #[test]
    fn a_call_that_returns_all_variables_is_reported_only_beside_other_tokens() {
        let call = |more| {
            format!(
                r#"<callActivity id="c"><extensionElements><z:calledElement processId="q" {more}/>
                   </extensionElements></callActivity>"#
            )
        };
        let fork = r#"<parallelGateway id="a"/><task id="t"/><parallelGateway id="j"/>"#.to_owned()
            + &flow("a", "t", "")
            + &flow("t", "j", "");
        let beside = fork.clone() + &flow("a", "c", "") + &flow("c", "j", "");
        expect(&(call("") + &beside), "overwritten-variables c");
        expect(&(call(r#"propagateAllChildVariables="false""#) + &beside), "");
        expect(&(call("") + &fork + &flow("a", "j", "") + &flow("j", "c", "")), "");
        let partly_joined =
            fork + &flow("a", "j", "") + &flow("j", "c", "") + r#"<task id="u"/>"# + &flow("a", "u", "");
        expect(&(call("") + &partly_joined), "overwritten-variables c");
        let reminder = r#"<task id="a"/><task id="t"/><boundaryEvent id="b" attachedToRef="a" cancelActivity="false">
            <timerEventDefinition><timeDuration>PT1H</timeDuration></timerEventDefinition></boundaryEvent>"#;
        expect(&(call("") + reminder + &flow("b", "t", "") + &flow("a", "c", "")), "overwritten-variables c");
    }

    #[test]
    fn many_conditions_are_checked_or_reported_as_undecided() {
        let gateway = |conditions: Vec<String>| {
            let routes = conditions
                .iter()
                .enumerate()
                .map(|(n, it)| format!(r#"<task id="t{n}"/>"#) + &flow("a", &format!("t{n}"), it));
            r#"<exclusiveGateway id="a"/>"#.to_owned() + &routes.collect::<String>()
        };
        let countries = || (0..60).map(|n| format!(r#"country = "c{n}" and amount < 100"#));
        expect(&gateway(countries().collect()), "");
        expect(
            &gateway(countries().chain([r#"country = "c59""#.to_owned()]).collect()),
            "overlapping-conditions a",
        );
        expect(&gateway((0..60).map(|n| format!("a in [{n}0..{n}5] and b > 1")).collect()), "not-decided a");
    }

    #[test]
    fn a_handler_on_a_multi_instance_activity_is_reported_if_the_activity_can_be_interrupted() {
        let booking = r#"<task id="a"><multiInstanceLoopCharacteristics><extensionElements>
            <z:loopCharacteristics inputCollection="=items"/></extensionElements></multiInstanceLoopCharacteristics></task>
            <boundaryEvent id="b" attachedToRef="a"><compensateEventDefinition/></boundaryEvent>
            <task id="undo" isForCompensation="true"/>"#;
        let link = r#"<association id="l" associationDirection="One" sourceRef="b" targetRef="undo"/>"#;
        for (interrupts, expected) in [(true, "uncompensated-items a"), (false, "")] {
            let deadline = format!(
                r#"<boundaryEvent id="t" attachedToRef="a" cancelActivity="{interrupts}"><outgoing>tx</outgoing>
                   <timerEventDefinition><timeDuration>PT1H</timeDuration></timerEventDefinition></boundaryEvent>"#
            );
            expect(&[booking, &deadline, &flow("t", "x", ""), link].concat(), expected);
        }
    }

    #[test]
    fn parts_without_an_effect_are_reported() {
        let extended =
            |inside| format!(r#"<task id="a"><extensionElements>{inside}</extensionElements></task>"#);
        let output = r#"<z:ioMapping><z:output source="=1" target="v"/></z:ioMapping>"#;
        expect(&extended(output), "output mappings");
        expect(&extended(r#"<z:assignmentDefinition assignee="a"/>"#), "'z:assignmentDefinition' is ignored");
        expect(
            r#"<task id="a"><standardLoopCharacteristics/></task>"#,
            "'standardLoopCharacteristics' is ignored",
        );
        expect(r#"<task id="a" startQuantity="2"/>"#, "'startQuantity' is ignored");
        expect(r#"<task id="a" isForCompensation="1"/>"#, "'isForCompensation' is ignored unless");
        expect(r#"<task id="a" isForCompensation="0"/>"#, "");
        expect(
            r#"<endEvent id="a"><eventDefinitionRef>typo</eventDefinitionRef></endEvent>"#,
            "'typo' is ignored",
        );
        let caught = r#"<boundaryEvent id="b" attachedToRef="a"><errorEventDefinition errorRef="typo"/></boundaryEvent>"#;
        expect(&(extended("") + caught), "'typo' is ignored");
        let on_timer = r#"<subProcess id="a" triggeredByEvent="true"><startEvent id="t">
            <timerEventDefinition><timeDuration>PT1H</timeDuration></timerEventDefinition></startEvent></subProcess>"#;
        expect(&(on_timer.to_owned() + &flow("a", "x", "")), "cannot have sequence flows");
        expect(r#"<task id="a" startQuantity="1"><documentation>text</documentation></task>"#, "");
        expect(&(extended("") + &flow("a", "x", "approved")), "ignored ax: The condition");
        let accepted = format!(
            r#"{output}<z:properties><z:property name="io.tidemill:ignoreFindings" value="ignored"/></z:properties>"#
        );
        expect(&extended(&accepted), "");
    }
}
