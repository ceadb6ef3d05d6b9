//! Expensive expressions end with a value or a clear error, even on a small stack.

use std::sync::LazyLock;
use tidemill_feel::budget::{self, Exceeded, Reading};
use tidemill_feel::{Environment, Evaluator, Expression, MessagePackMap, NoVariables, Outline, UnaryTests};

static LARGE: LazyLock<Vec<u8>> = LazyLock::new(crate::large::variables);

const STEPS: &str = "failure: The evaluation takes more than";
const MEMORY: &str = "failure: The evaluation needs more than";
const NESTING: &str = "failure: A value is nested deeper";

/// Evaluates an expression on a thread with a stack of 2 MiB.
fn answer(source: String) -> String {
    const STACK_BYTES: usize = 2 * 1024 * 1024;
    let work = move || match Expression::parse(&source) {
        Err(error) => format!("parse error: {}", error.message),
        Ok(expression) => {
            let mut evaluator = Evaluator::new();
            match evaluator.evaluate(&expression, &MessagePackMap(&LARGE), &Environment::default()) {
                Ok(value) => value.kind().to_string(),
                Err(failure) => format!("failure: {}", failure.cause()),
            }
        }
    };
    let thread = std::thread::Builder::new().stack_size(STACK_BYTES).spawn(work);
    thread.expect("a thread starts").join().expect("no panic")
}

#[track_caller]
fn check(source: impl Into<String>, expected: &str) {
    let source = source.into();
    let answer = answer(source.clone());
    assert!(answer.starts_with(expected), "{source:.200}: expected {expected}, got {answer}");
}

#[test]
fn nesting_is_bounded() {
    const TOO_DEEP: &str = "parse error: The expression is nested deeper than";
    for (open, close) in
        [("(", ")"), ("[", "]"), ("{a:", "}"), ("not(", ")"), ("[1..", "]"), ("a[", "]"), ("f(x: ", ")")]
    {
        check(format!("{}1{}", open.repeat(10_000), close.repeat(10_000)), TOO_DEEP);
    }
    check("if ".repeat(10_000), TOO_DEEP);
    check(format!("{}1", "1 in ".repeat(10_000)), TOO_DEEP);
    check(format!("1 instance of {}", "list<".repeat(10_000)), TOO_DEEP);
    check(format!("{}1", "function(x) ".repeat(10_000)), TOO_DEEP);
}

/// An accepted expression must not overflow the stack when it is evaluated.
#[test]
fn deepest_accepted_nesting_evaluates() {
    for (open, close, kind) in [
        ("(", ")", "NUMBER"),
        ("[", "]", "ARRAY"),
        ("{a:", "}", "OBJECT"),
        ("not(", ")", "NULL"),
        ("1 + (", ")", "NUMBER"),
        ("true and (", ")", "NULL"),
        ("if true then ", " else 0", "NUMBER"),
        ("for x in [1] return ", "", "ARRAY"),
        ("[1][", "]", "N"),
        ("1 in (", ")", "BOOLEAN"),
        ("sum(", ")", "NUMBER"),
    ] {
        check(format!("{}1{}", open.repeat(190), close.repeat(190)), kind);
    }
}

#[test]
fn long_chains_do_not_recurse() {
    check(format!("1{}", "+1".repeat(100_000)), "NUMBER");
    check(format!("true{}", " and true".repeat(100_000)), "BOOLEAN");
    check(format!("a{}", ".b".repeat(100_000)), "NULL");
    check(format!("2{}", " ** 1".repeat(100_000)), "NUMBER");
    check(format!("{}1", "if false then 1 else ".repeat(10_000)), "NUMBER");
    check(format!("[{}1]", "1,".repeat(100_000)), "ARRAY");
    check(format!("f{}", "(1)".repeat(10_000)), "failure: The evaluation is nested deeper");
}

#[test]
fn long_chains_of_calls_are_analyzed() {
    let expression =
        Expression::parse(&format!("f(a){}", "(b)[c].d.g(e)".repeat(50_000))).expect("it parses");
    let variables = expression.usage().variables;
    assert_eq!((&variables[..5], variables.len()), (&["a", "b", "e", "b", "e"][..], 100_001));
    let mut path_count = 0;
    expression.outline().for_each_path(&mut |_| path_count += 1);
    assert_eq!(path_count, 150_002);
}

#[test]
fn an_outline_has_a_bounded_depth() {
    let source = format!("{}b.c{}", "a or 1 and 1 = 1 + 1 * 1 ** -a[".repeat(190), "]".repeat(190));
    let expression = Expression::parse(&source).expect("it parses");
    let (outline, mut paths) = (expression.outline(), Vec::new());
    outline.for_each_path(&mut |path| paths.push(path.join(".")));
    assert_eq!((paths.len(), &*paths[380]), (381, "b.c"));
    let parts = std::iter::successors(Some(&outline), |part| match part {
        Outline::Sum(parts) | Outline::Other(parts) => parts.last(),
        _ => None,
    });
    assert_eq!(parts.count(), 203);
}

#[test]
fn a_variable_is_encoded_whole_or_not_at_all() {
    let nested = |depth: usize| [vec![0x91; depth - 1], vec![0x92, 0xa1, b'a', 1]].concat();
    let encoded = |source: &str, depth: usize| {
        let variables = [&b"\x81\xa1x"[..], &nested(depth)].concat();
        let expression = Expression::parse(source).expect("it parses");
        budget::limited(|| {
            let variables = MessagePackMap(&variables);
            let value = Evaluator::new().evaluate(&expression, &variables, &Environment::default());
            value.expect("it evaluates").to_message_pack()
        })
    };
    assert_eq!(encoded("x", 1_100), Ok(nested(1_100)));
    assert_eq!(encoded("[x]", 899), Ok(nested(900)));
    assert_eq!(encoded("[x]", 900), Err(Exceeded::Nesting));
    assert_eq!(
        encoded("(for i in 1..500 return if i = 1 then x else [partial[-1]])[-1]", 1),
        Ok(nested(500))
    );
}

#[test]
fn loops_are_bounded() {
    check("for x in 1..10000000 return x", "failure: A list of 10000000 items");
    check("for x in 1..1e30 return x", "failure: A list of");
    check("count(for x in 1..1000000 return x)", "NUMBER");
    check("for x in 1..3000, y in 1..3000 return x * y", "failure: The evaluation takes more than");
    check("for x in 1..3000 return for y in 1..3000 return y", MEMORY);
    check("for x in 1..20000 return partial", NESTING);
    check("some x in 1..1000000, y in 1..1000000 satisfies false", "failure: The evaluation takes more than");
}

#[test]
fn recursion_is_bounded() {
    check("(function(f) f(f))(function(f) f(f))", "failure: The evaluation is nested deeper");
}

#[test]
fn patterns_are_bounded() {
    check("matches(\"aaaaaaaaaaaaaaaaaaaaaaaaaaaa!\", \"(a+)+$\")", "BOOLEAN");
    check(
        "matches(\"aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa!\", \"(?=a)(a+)+\\\\1$\")",
        "failure: The evaluation takes more than",
    );
    check("matches(\"a\", \"((a{1000}){1000}){1000}\")", "failure: A regular expression is too large");
    let many = "string join(for i in 1..200000 return \"a\")";
    check(format!("extract({many}, \"a*b|a\")"), "failure: The evaluation takes more than");
    let hard = "matches(\"aaaaaaaaaaaaaaaaaaaaaaaaaaaaaa!\", \"(?=a)(a+)+\\\\1$\")";
    check(format!("for x in 1..1000 return {hard}"), "failure: The evaluation takes more than");
    let sources = "for x in 1..3000 return matches(\"a\", \"(a{100}){50}\" + string(x))";
    check(sources, "failure: The evaluation takes more than");
    check(format!("matches(\"a\", \"{}{}\")", "(".repeat(10_000), ")".repeat(10_000)), "NULL");
}

#[test]
fn numbers_and_strings_are_bounded() {
    check("1e900000000 + 1", "NUMBER");
    check("9.999999 ** 999999999", "N");
    for source in [
        "round up(5.5, 2000000000)",
        "decimal(1 / 3, 20000)",
        "number(\"1e9999999999\")",
        "1e900000000 ** 3",
        "product(1e900000000, 1e900000000, 1e900000000)",
    ] {
        check(source, "failure: A number has more than");
    }
    check("1 / 0", "NULL");
    let long = "9".repeat(9_000);
    check(format!("for x in 1..2000 return {long} * {long}"), "failure: The evaluation takes more than");
    let doubled: String = (1..40).map(|i| format!(", a{i}: a{} + a{}", i - 1, i - 1)).collect();
    check(format!("{{a0: \"xxxxxxxx\"{doubled}}}"), "failure: A string is longer than");
    let nested = "for x in 1..40 return if x = 1 then [1] else [partial[-1], partial[-1]]";
    for use_of_it in ["string(?)", "to json(?)", "distinct values(?)", "? = [1]", "flatten(?)", "?"] {
        check(use_of_it.replace('?', &format!("({nested})")), "failure: A value has more than");
    }
    let long = "9".repeat(9_000);
    for use_of_it in ["n > x", "string(n)", "floor(n)", "n ** 999", "decimal(x, 9000)"] {
        let source = format!("{{n: {long}, r: for x in 1..20000 return {use_of_it}}}");
        check(source, "failure: The evaluation takes more than");
    }
    check(
        format!("from json(\"{}\")", "[".repeat(100_000)),
        "failure: A value that is compared or converted",
    );
}

#[test]
fn only_an_undefined_result_is_null() {
    for source in [
        r#"duration("P1D") * 10 ** 30"#,
        r#"duration("P1Y") / 10 ** -30"#,
        r#"date("2027-01-01") + duration("P999999999Y")"#,
        r#"date and time("2027-01-01T00:00:00Z") - duration("P99999999999999D")"#,
        r#"duration("P2000000000Y") + duration("P2000000000Y")"#,
        r#"duration("P99999999999999999999D")"#,
    ] {
        check(source, "failure: A date or a duration is out of range");
    }
    for source in [
        "exp(1000)",
        "10 ** 400.5",
        "sqrt(10 ** 400)",
        "log(10 ** -400)",
        "stddev(10 ** 200, 3 * 10 ** 200)",
        r#"from json("1e999")"#,
    ] {
        check(source, "failure: A number is out of range");
    }
    for source in [
        "log(0)",
        "log(-1)",
        "0 ** -0.5",
        "(-8) ** 0.5",
        r#"duration("P1D") / 0"#,
        r#"duration("P1D") + duration("P1Y")"#,
        r#"duration("1D")"#,
        r#"number("1e")"#,
        r#"from json("1e")"#,
        r#"decimal(1.55, 1, "UNNECESSARY")"#,
    ] {
        check(source, "NULL");
    }
}

#[test]
fn unary_tests_are_bounded() {
    assert!(UnaryTests::parse(&"not(".repeat(10_000)).is_err());
    assert!(UnaryTests::parse(&"[1..".repeat(10_000)).is_err());
    assert!(UnaryTests::parse(&"1 in (".repeat(10_000)).is_err());
}

/// Each of these takes few nodes, but time in proportion to a large value.
#[test]
fn operators_and_functions_are_charged_for_large_values() {
    check("count(words[contains(text, item)])", STEPS);
    for work in [
        "starts with(same, same)",
        "same in (< same)",
        "same in [same..same]",
        "is(deep, deep)",
        "map = map",
        "all(numbers)",
        "get entries(map)",
        "get value(map, \"none\")",
        "partition(numbers, 1)",
        "date(same)",
        "same + same",
        "matches(same, \"(?:(?=a*)a)*b\")",
        "matches(same, \"a{1000}b\")",
    ] {
        check(format!("every x in 1..20000 satisfies is defined({work}) != null"), STEPS);
    }
}

#[test]
fn ordinary_work_on_large_values_succeeds() {
    for (source, kind) in [
        ("sum(for i in 1..count(order.rows) return order.rows[i].price * order.rows[i].id)", "NUMBER"),
        ("sort(order.rows[price > 10], function(a, b) a.id > b.id)", "ARRAY"),
        (
            "for row in order.rows return {id: row.id, net: decimal(row.price / 1.19, 2), name: upper case(row.name)}",
            "ARRAY",
        ),
        ("order.rows[missing = 1]", "ARRAY"),
        ("[sum(numbers), mean(floats), count(sort(words))]", "ARRAY"),
        ("distinct values(numbers)", "ARRAY"),
        ("from json(to json(order)) = order and map = map", "BOOLEAN"),
        ("string join(split(text, \"\\\\s+\"), \",\")", "STRING"),
        ("replace(text, \"\\\\b0(\\\\w+)\", \"$1\")", "STRING"),
        ("words[matches(item, \"^[0-9a-f]{8}$\")]", "ARRAY"),
        ("sublist(words, 1, 100)[contains(text, item)]", "ARRAY"),
        ("sublist(words, 1, 100)[list contains(words, item)]", "ARRAY"),
        // Temporary values do not add up to the limit of memory.
        ("for x in 1..100 return string length(text + \"!\")", "ARRAY"),
    ] {
        check(source, kind);
    }
}

#[test]
fn memory_is_bounded() {
    check("for x in 1..1000 return text + \"!\"", MEMORY);
    check("for x in 1..1000 return (function(s) function() s)(text + \"!\")", MEMORY);
    check("for x in 1..1000 return context put({}, text + \"!\", 1)", MEMORY);
    check(format!("replace(same, \"a+\", \"{}\")", "$0".repeat(10_000)), MEMORY);
    check(format!("concatenate({}numbers)", "numbers,".repeat(100)), "failure: A list of");
}

/// Freeing these values, or running this loop, would overflow the stack.
#[test]
fn deep_values_are_refused() {
    check("count(for x in 1..100000 return if x = 1 then [] else [partial[-1]])", NESTING);
    check("is defined(context put({}, words, 1))", NESTING);
    check(format!("{{{}b: 1}}.b", "f: function() 1,".repeat(2_000)), NESTING);
    check(
        format!("for {}x in [1] return 1", "x in [1],".repeat(10_000)),
        "failure: The evaluation is nested",
    );
}

/// A new leader has an empty cache, and has to reach the same result.
#[test]
fn steps_do_not_depend_on_earlier_evaluations() {
    let source = "for round in 1..2, x in 1..20 return matches(\"abc\", \"[a-c]+\" + string(x))";
    let (expression, mut evaluator) = (Expression::parse(source).expect("it parses"), Evaluator::new());
    let steps = [(); 3].map(|()| {
        let reading = Reading::now();
        evaluator.evaluate(&expression, &NoVariables, &Environment::default()).expect("it evaluates");
        reading.steps_since()
    });
    assert_eq!(steps, [steps[0]; 3]);
}

#[test]
fn parsing_is_charged() {
    let names: String = (0..20_000).map(|at| format!("v{at}+")).collect();
    let keys: String = (0..20_000).map(|at| format!("k {at}: k,")).collect();
    for source in [format!("{names}1"), format!("{{{keys}a: 1}}")] {
        let parsed = budget::limited(|| Expression::parse(&source).is_ok());
        assert_eq!(parsed, Err(Exceeded::Steps));
    }
}
