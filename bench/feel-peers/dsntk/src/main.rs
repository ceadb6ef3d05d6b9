//! Benchmarks one FEEL expression with dsntk-feel-evaluator, for comparison with Tidemill, and prints the result as
//! JSON. The variables are converted to dsntk values before the measurement. `bench/feel-peers/run` runs this program.

use dsntk_feel::values::Value;
use dsntk_feel::{FeelNumber, FeelScope};
use std::hint::black_box;

const ROUNDS: usize = 9;
const COUNT: u32 = 200_000;

/// CPU time of this thread.
fn processor_ns() -> u64 {
    let stat = std::fs::read_to_string("/proc/thread-self/schedstat").expect("Linux tells processor times");
    stat.split(' ').next().and_then(|ns| ns.parse().ok()).expect("a number")
}

fn main() {
    let scope = FeelScope::default();
    scope.set_value(&"a".into(), Value::Number(FeelNumber::from(5)));
    scope.set_value(&"b".into(), Value::Number(FeelNumber::from(7)));
    scope.set_value(&"c".into(), Value::String("x".to_string()));
    let text = std::env::args().nth(1).expect("usage: dsntk-peer EXPRESSION");
    let node = dsntk_feel_parser::parse_expression(&scope, &text, false).expect("it parses");
    let evaluator = dsntk_feel_evaluator::prepare(&node);
    assert_eq!(evaluator(&scope), Value::Boolean(true));
    let mut best = f64::INFINITY;
    for _ in 0..ROUNDS {
        let start = processor_ns();
        for _ in 0..COUNT {
            black_box(evaluator(black_box(&scope)));
        }
        best = best.min((processor_ns() - start) as f64 / f64::from(COUNT));
    }
    println!("{{\"expression_ns\": {best:.1}}}");
}
