//! Special cases in which the reference implementation has a result of its own.

use tidemill_feel::{Environment, Evaluator, Expression, NoVariables, Scope, UnaryTests, Value};

#[track_caller]
fn check(cases: &[(&str, &str)]) {
    for (source, expected) in cases {
        let expression = Expression::parse(source).expect("it parses");
        let mut evaluator = Evaluator::new();
        let answer = match evaluator.evaluate(&expression, &NoVariables, &Environment::default()) {
            Ok(value) => value.to_string(),
            Err(failure) => format!("failure: {}", failure.cause()),
        };
        assert_eq!(answer, *expected, "{source}");
    }
}

#[test]
fn only_range_literals_test_for_inclusion() {
    check(&[
        ("2 in [1..3]", "true"),
        ("2 in range(\"[1..3]\")", "false"),
        ("{r: [1..3], x: 2 in r}.x", "false"),
        ("null in range(\"[1..3]\")", "true"),
    ]);
}

#[test]
fn literals_are_parsed_more_leniently_than_strings() {
    check(&[
        ("date and time(\"01211-12-31T11:22:33\")", "1211-12-31T11:22:33"),
        ("date and time(\"-0001211-12-31T11:22:33.\")", "-1211-12-31T11:22:33"),
        ("date and time(string(\"01211-12-31T11:22:33\"))", "null"),
        ("date and time(\"0000001211-12-31T11:22:33\")", "null"),
        ("date and time(\"01211-12-31T11:22:33Z\")", "null"),
        ("date(\"01211-12-31\")", "null"),
        ("duration(\"pt+1h\")", "PT1H"),
        ("duration(string(\"pt+1h\"))", "null"),
        ("duration(\"P+-1D\")", "null"),
    ]);
}

#[test]
fn lists_never_contain_contexts() {
    check(&[
        ("{a: 1} in [{a: 1}]", "false"),
        ("list contains([{a: 1}], {a: 1})", "false"),
        ("list contains([[{a: 1}]], [{a: 1}])", "false"),
        ("list contains([[1]], [1.0])", "true"),
        ("index of([{a: 1}], {a: 1})", "[1]"),
        ("{a: 1} = {a: 1.0}", "true"),
    ]);
}

#[test]
fn an_index_is_truncated_after_the_offset_is_computed() {
    check(&[
        ("[1, 2, 3][1.5]", "1"),
        ("[1, 2, 3][0.5]", "null"),
        ("[1, 2, 3][-0.5]", "3"),
        ("[1, 2, 3][-2.5]", "1"),
        ("[1, 2, 3][-3.5]", "null"),
    ]);
}

#[test]
fn one_time_in_two_zones_is_neither_earlier_nor_equal() {
    check(&[
        ("@\"10:30:00Z\" < @\"11:30:00+01:00\"", "false"),
        ("coincides(@\"10:30:00Z\", @\"11:30:00+01:00\")", "false"),
        ("coincides([1..3], 1)", "false"),
    ]);
}

#[test]
fn arithmetic_on_durations_keeps_fractions_and_does_not_wrap() {
    check(&[
        (r#"@"PT90M" / @"PT1H""#, "1.5"),
        (r#"@"PT6H" / @"P1D""#, "0.25"),
        (r#"@"P1Y" / @"P5M""#, "2.4"),
        (r#"@"PT10H" * 0.8"#, "PT8H"),
        (r#"@"PT3H" * (1 / 3)"#, "PT1H"),
        (r#"@"P1Y" * (1 / 3)"#, "P4M"),
        (r#"@"PT1H" * 1e100"#, "failure: A date or a duration is out of range"),
        (r#"string(@"PT1S" / -8)"#, "-PT0.125S"),
        (r#"@"08:00:00+01:00" - @"10:00:00+01:00""#, "-PT2H"),
        (r#"time(@"2027-07-01T09:30:00@Europe/Berlin") > time("09:00:00@Europe/Berlin")"#, "true"),
        (r#"cycle(3, @"PT72H")"#, "R3/PT72H"),
        ("@\"P10D\" / 4", "P2DT12H"),
        ("@\"P60D\" / 2", "P30D"),
    ]);
}

#[test]
fn the_first_number_determines_the_precision() {
    let long = "12345678901234567890123456789012345";
    let rounded = "1.234567890123456789012345678901234E+34";
    check(&[
        (&format!("sum({long})"), long),
        (&format!("sum([{long}, 0])"), long),
        (&format!("sum([0, {long}])"), rounded),
        (&format!("mean([{long}])"), long),
        (&format!("product([{long}, 1])"), long),
        ("modulo(0, 3.00)", "0.00"),
    ]);
}

#[test]
fn arguments_of_other_types_are_errors() {
    check(&[
        ("assert(1, true, 2)", "1"),
        ("assert(1, false, 2)", "failure: Illegal arguments: '1', 'false', '2'"),
        ("min(list: 1)", "null"),
        ("string join(\"a\")", "null"),
        ("duration(@\"PT1H\")", "null"),
        ("date and time(@\"2020-01-01T10:00:00\")", "null"),
        ("matches(\"a\", \"a\", null)", "null"),
        ("(function(x) x) in 3", "false"),
        ("null instance of Null", "false"),
    ]);
}

#[test]
fn values_are_formatted() {
    check(&[
        ("string(@\"12020-01-31\")", "+12020-01-31"),
        ("string(@\"12020-01-31T10:00:00\")", "12020-01-31T10:00:00"),
        ("to json(@\"12020-01-31T10:00:00\")", "\"+12020-01-31T10:00:00\""),
        ("{\"a\\nb\": 1}.`a\\nb`", "1"),
        ("from json(\"1 2\")", "1"),
        ("from json(\"1,2\")", "null"),
        ("from json(\"1.\")", "null"),
        ("date and time(@\"2020-01-31T10:30:00\", \"+0230\")", "2020-01-31T10:30:00+02:30"),
    ]);
}

#[test]
fn regular_expressions_behave_like_in_java() {
    check(&[
        ("replace(\"ab\", \"a*\", \"X\")", "XXbX"),
        ("extract(\"aab\", \"a*\")", "[\"aa\", \"\", \"\"]"),
        ("split(\"a1b\", \"[0-9]*\")", "[\"a\", \"\", \"b\", \"\"]"),
        ("replace(\"ab\", \"a\", \"${n}\")", "null"),
        ("matches(\"ab\", \"a{,2}\")", "null"),
        ("matches(\"ab\", \"(?#c)a\")", "null"),
        ("matches(\"ab\n\", \"^ab$\")", "true"),
        ("matches(\"ab\n\n\", \"^ab$\")", "false"),
        ("extract(\"a\r\nb\", \".+\")", "[\"a\", \"b\"]"),
        ("matches(\"a\rb\", \"^a.b$\", \"s\")", "true"),
        ("matches(\"Ä\", \"ä\", \"i\")", "false"),
        ("matches(\"Ä\", \"(?iu)ä\")", "true"),
        ("is blank(\"\u{2003}\")", "true"),
        ("is blank(\"\u{a0}\")", "false"),
    ]);
}

/// The first evaluation of a test has no value for `?`. In a list or context that is an error, and an error does not
/// match.
#[test]
fn unary_tests() {
    for (source, input, expected) in [
        ("(true)", &b"\x01"[..], "true"),
        ("(< 3)", b"\x01", "true"),
        ("(< 3)", b"\xa1a", "false"),
        ("(< 3)", b"\xc0", "true"),
        ("< 3", b"\xc0", "null"),
        ("? = 1", b"\x01", "true"),
        ("[?]", b"\x01", "false"),
        ("[?, 1][1] = 1", b"\x01", "false"),
        ("{a: ?}.a", b"\xc3", "false"),
        ("count(?) > 0", b"\x01", "null"),
    ] {
        let tests = UnaryTests::parse(source).expect("it parses");
        let (input, environment) = (Value::from_message_pack(input), Environment::default());
        let answer =
            Evaluator::new().evaluate_tests(&tests, input, &NoVariables, &Scope::new(), &environment);
        assert_eq!(answer.map(|value| value.to_string()), Ok(expected.to_string()), "{source}");
    }
}
