//! Expressions and decision tables, parsed once, over variables as the engine has them (MessagePack); the answer is
//! written as MessagePack, too. The limits are compiled code that finds the same variables in the same bytes.

use std::fmt::Write;
use std::hint::black_box;
use std::ops::RangeInclusive;
use std::time::Instant;

use serde_json::{Map, json};
use tidemill_core::histogram::{Histogram, HistogramSnapshot};
use tidemill_core::platform::process_cpu_ns;
use tidemill_dmn::{DecisionEvaluator, Program};
use tidemill_feel::{Environment, Evaluator, Expression, MessagePackMap, Variables};
use tidemill_model::read_dmn;

use tidemill_bench::report::{Figure, Group, Latency, Report, Row};

/// The expression.
pub const EXPRESSION: &str = r#"a + b * 2 > 10 and c = "x""#;
/// `{a: 5, b: 7, c: "x"}`
const VARIABLES: &[u8] = b"\x83\xa1a\x05\xa1b\x07\xa1c\xa1x";
/// `{amount: 777, kind: "k7", days: 3, vip: true, code: "c999"}`
const INPUTS: &[u8] = b"\x85\xa6amount\xcd\x03\x09\xa4kind\xa2k7\xa4days\x03\xa3vip\xc3\xa4code\xa4c999";
/// The columns of the table.
const COLUMNS: [&str; 5] = ["amount", "kind", "days", "vip", "code"];
/// Rules of the table. The last one matches [`INPUTS`].
const RULE_COUNT: u32 = 1_000;

/// What is measured.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// Evaluations of the expression in each round; the table takes its turn for a hundredth of them.
    pub evaluation_count: u32,
    /// Rounds. The best one counts, which other programs have disturbed least.
    pub round_count: usize,
}

/// A decision table of [`RULE_COUNT`] rules as DMN. All cells but the last one of a rule accept [`INPUTS`], so that each
/// rule is looked at as a whole.
pub fn table() -> String {
    let inputs = COLUMNS.map(|name| {
        format!(r#"<input id="{name}"><inputExpression><text>{name}</text></inputExpression></input>"#)
    });
    let mut rules = String::new();
    for rule in 0..RULE_COUNT {
        let cells = ["&lt; 5000", r#""k1", "k7""#, "[1..9]", "true", &format!(r#""c{rule}""#)];
        // Writing to a string cannot fail.
        let _ = write!(rules, r#"<rule id="r{rule}">"#);
        for (column, cell) in cells.iter().enumerate() {
            let _ = write!(rules, r#"<inputEntry id="i{rule}_{column}"><text>{cell}</text></inputEntry>"#);
        }
        let _ = write!(rules, r#"<outputEntry id="o{rule}"><text>{rule}</text></outputEntry></rule>"#);
    }
    let inputs = inputs.concat();
    let begin = r#"<definitions xmlns="https://www.omg.org/spec/DMN/20191111/MODEL/" id="g" name="g" namespace="n">
<decision id="d" name="d"><variable id="v" name="d"/><decisionTable id="t" hitPolicy="UNIQUE">"#;
    let end = "</decisionTable></decision></definitions>";
    format!(r#"{begin}{inputs}<output id="o" name="o"/>{rules}{end}"#)
}

/// The times of one kind of evaluation.
struct Timed {
    /// Processor time in the best round, nanoseconds.
    best_ns: f64,
    latency: HistogramSnapshot,
}

/// Measures the processor time of `count` evaluations in each round, and after that the time of each of as many.
fn timed(settings: &Settings, count: u32, mut evaluate: impl FnMut()) -> Timed {
    assert!(count > 0 && settings.round_count > 0, "something to measure");
    let mut best_ns = f64::INFINITY;
    for _ in 0..settings.round_count {
        let begin = process_cpu_ns();
        (0..count).for_each(|_| evaluate());
        best_ns = best_ns.min((process_cpu_ns() - begin) as f64 / f64::from(count));
    }
    let latency = Histogram::new();
    for _ in 0..count {
        let begin = Instant::now();
        evaluate();
        latency.record(begin.elapsed().as_nanos() as u64);
    }
    Timed { best_ns, latency: latency.snapshot() }
}

fn row(name: &str, timed: &Timed, variables: &[u8]) -> Row {
    Row {
        latency: Latency::of(&timed.latency),
        cpu_us: Some(timed.best_ns / 1e3),
        bytes: Some(variables.len() as f64),
        ..Row::new(name, 1e9 / timed.best_ns)
    }
}

fn measure_expression(settings: &Settings) -> (f64, Group) {
    let expression = Expression::parse(EXPRESSION).expect("it is an expression");
    let (mut evaluator, environment) = (Evaluator::new(), Environment::default());
    let (variables, mut encoded) = (MessagePackMap(VARIABLES), Vec::new());
    let ours = timed(settings, settings.evaluation_count, || {
        encoded.clear();
        let value = evaluator.evaluate(black_box(&expression), black_box(&variables), &environment);
        value.expect("all variables are there").write_message_pack(&mut encoded);
    });
    assert_eq!(encoded, [0xc3], "the expression is true");
    let raw = timed(settings, settings.evaluation_count, || {
        let number = |name| black_box(&variables).get(name).map_or(0, |bytes| u32::from(bytes[0]));
        let is_true = number("a") + number("b") * 2 > 10 && variables.get("c") == Some(b"\xa1x");
        encoded.clear();
        encoded.push(if is_true { 0xc3 } else { 0xc2 });
    });
    assert_eq!(encoded, [0xc3], "the compiled expression is true");
    let limit = Row { is_limit: true, ..row("raw: compiled code", &raw, VARIABLES) };
    let rows = vec![row(EXPRESSION, &ours, VARIABLES), limit];
    (ours.best_ns, Group::new("an expression", None, Figure::Rate, rows))
}

/// A rule in compiled code.
struct Rule {
    amount_below: u32,
    kinds: [&'static str; 2],
    days: RangeInclusive<u32>,
    is_vip: bool,
    code: String,
}

fn measure_table(settings: &Settings) -> (f64, Group) {
    let graph = read_dmn("table.dmn", table().as_bytes()).expect("it is a table");
    let (program, environment) = (Program::new(graph), Environment::default());
    let (mut evaluator, mut encoded) = (DecisionEvaluator::new(), Vec::new());
    let (inputs, count) = (MessagePackMap(INPUTS), (settings.evaluation_count / 100).max(1));
    let ours = timed(settings, count, || {
        encoded.clear();
        let outcome = evaluator.evaluate(black_box(&program), "d", black_box(&inputs), &environment);
        outcome.write_output(&mut encoded);
        assert!(outcome.result.is_ok(), "one rule matches");
    });
    let answer = [0xcd, 0x03, 0xe7];
    assert_eq!(encoded, answer, "the last rule gives its number, 999");
    let rules: Vec<Rule> = (0..RULE_COUNT)
        .map(|rule| Rule {
            amount_below: 5_000,
            kinds: ["k1", "k7"],
            days: 1..=9,
            is_vip: true,
            code: format!("c{rule}"),
        })
        .collect();
    let raw = timed(settings, count, || {
        let [amount, kind, days, vip, code] =
            COLUMNS.map(|name| black_box(&inputs).get(name).expect("all inputs are there"));
        let amount = u32::from(u16::from_be_bytes([amount[1], amount[2]]));
        let matching = black_box(&rules).iter().position(|rule| {
            amount < rule.amount_below
                && rule.kinds.iter().any(|known| known.as_bytes() == &kind[1..])
                && rule.days.contains(&u32::from(days[0]))
                && rule.is_vip == (vip[0] == 0xc3)
                && rule.code.as_bytes() == &code[1..]
        });
        let number = matching.expect("the last rule matches") as u16;
        encoded.clear();
        encoded.push(0xcd);
        encoded.extend_from_slice(&number.to_be_bytes());
    });
    assert_eq!(encoded, answer, "the compiled table gives the same");
    let limit = Row { is_limit: true, ..row("raw: compiled code", &raw, INPUTS) };
    let rows = vec![row("5 inputs, the last rule matches", &ours, INPUTS), limit];
    (ours.best_ns, Group::new("a table of 1,000 rules", None, Figure::Rate, rows))
}

/// Measures the expression, then the table.
pub fn run(settings: &Settings) -> Report {
    let ((expression_ns, expression), (table_ns, table)) =
        (measure_expression(settings), measure_table(settings));
    Report {
        subject: "feel",
        about: "Evaluates pre-parsed expressions and decision tables against MessagePack variables."
            .to_owned(),
        groups: vec![expression, table],
        details: Map::from_iter([
            ("expression".to_owned(), json!(EXPRESSION)),
            ("expression_ns".to_owned(), json!(expression_ns)),
            ("table_us".to_owned(), json!(table_ns / 1e3)),
        ]),
        ..Report::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compiled_code_is_the_limit_of_expressions_and_tables() {
        let report = run(&Settings { evaluation_count: 200, round_count: 1 });
        assert_eq!(report.groups.len(), 2);
        for group in &report.groups {
            assert!(group.rows.iter().all(|row| row.per_second > 0.0 && row.latency.is_some()));
            assert!(group.rows[0].ratio.is_some());
        }
        assert!(report.details["table_us"].as_f64().is_some_and(|us| us > 0.0));
    }
}
