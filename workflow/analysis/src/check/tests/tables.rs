//! Random decision tables, compared with a search of all inputs.

use super::{Random, seeds};
use crate::File;
use crate::check::{Rule, check};

/// Whether this number of matching rules is a fault.
type IsFault = fn(usize) -> bool;

/// An input entry, and the values that it accepts.
fn entry(random: &mut Random) -> (String, Box<dyn Fn(f64) -> bool>) {
    let (low, width) = (random.below(5) as f64, random.below(3) as f64);
    let high = low + width;
    match random.below(8) {
        0 | 1 => ("-".to_owned(), Box::new(|_| true)),
        2 => (format!("&lt; {low}"), Box::new(move |it| it < low)),
        3 => (format!("&gt;= {low}"), Box::new(move |it| it >= low)),
        4 => (format!("[{low}..{high}]"), Box::new(move |it| low <= it && it <= high)),
        5 => (format!("({low}..{high}]"), Box::new(move |it| low < it && it <= high)),
        6 => (format!("{low}, {high}"), Box::new(move |it| it == low || it == high)),
        _ => (format!("not({low})"), Box::new(move |it| it != low)),
    }
}

#[test]
fn overlaps_and_gaps_are_exactly_those_of_all_inputs() {
    let mut counts = [0; 2];
    for seed in seeds(400) {
        let mut random = Random::new(seed);
        let rules: Vec<_> = (0..=random.below(5)).map(|_| [entry(&mut random), entry(&mut random)]).collect();
        let cell = |tag: &str, text: &str| format!("<{tag}><text>{text}</text></{tag}>");
        let rows = rules.iter().enumerate().map(|(number, [x, y])| {
            format!(
                "<rule id='r{number}'>{}{}{}</rule>",
                cell("inputEntry", &x.0),
                cell("inputEntry", &y.0),
                cell("outputEntry", "1")
            )
        });
        let xml = format!(
            "<definitions xmlns='https://www.omg.org/spec/DMN/20191111/MODEL/' id='g' name='g' namespace='t'>\
             <decision id='d' name='d'><decisionTable><input id='x'>{}</input><input id='y'>{}</input><output id='o'/>{}\
             </decisionTable></decision></definitions>",
            cell("inputExpression", "x"),
            cell("inputExpression", "y"),
            rows.collect::<String>()
        );
        let matches = |x, y| rules.iter().filter(|[first, second]| first.1(x) && second.1(y)).count();
        let values = || (-2..16).map(|half| f64::from(half) / 2.0);
        let all: Vec<usize> = values().flat_map(|x| values().map(move |y| matches(x, y))).collect();
        let findings = check(vec![File { name: "t.dmn".to_owned(), bytes: xml.clone().into_bytes() }]);
        let kinds: [(Rule, IsFault); 2] =
            [(Rule::OverlappingRules, |count| count > 1), (Rule::TableGap, |count| count == 0)];
        for ((rule, is_fault), count) in kinds.into_iter().zip(&mut counts) {
            let found: Vec<_> = findings.iter().filter(|finding| finding.rule == rule).collect();
            assert_eq!(
                !found.is_empty(),
                all.iter().any(|it| is_fault(*it)),
                "seed {seed}: {findings:?}\n{xml}"
            );
            *count += usize::from(found.is_empty());
            for finding in found {
                // A column that accepts everything has a text as its example.
                let [x, y] = [0, 1].map(|column| finding.example[column].1.parse().unwrap_or(0.0));
                assert!(is_fault(matches(x, y)), "seed {seed}: {finding:?}\n{xml}");
            }
        }
    }
    assert!(counts.iter().all(|count| *count > 10), "too few tables are without a fault: {counts:?}");
}
