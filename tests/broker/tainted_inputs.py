"""Generates FEEL expressions over strings, and evaluates them while tracking which text comes from the model.

A value is None or a list of pieces. A piece is a text and whether the model wrote it.
"""

import collections
import json

Expression = collections.namedtuple("Expression", "source evaluate")
TEXTS, FLAGS = ("a", "b"), ("p", "q")


def literal(text):
    return Expression(text if text.startswith("camunda.") else json.dumps(text), lambda _: [(text, True)])


def variable(name):
    return Expression(name, lambda scope: None if scope[name] is None else [(scope[name], False)])


def add(left, right):
    def evaluate(scope):
        values = [left.evaluate(scope), right.evaluate(scope)]
        return None if None in values else values[0] + values[1]

    return Expression(f"({left.source} + {right.source})", evaluate)


def choose(flag, left, right):
    source = f"(if {flag} then {left.source} else {right.source})"
    return Expression(source, lambda scope: (left if scope[flag] else right).evaluate(scope))


def join(*values):
    return [piece for value in values for piece in value or []]


def with_function(rng, flag, left, right):
    """Functions, filters and loops, some of which drop an operand."""
    both, chosen = f"{left.source}, {right.source}", choose(flag, left, right)
    return Expression(*rng.choice([
        (f"string join([{both}])", lambda scope: join(left.evaluate(scope), right.evaluate(scope))),
        (f"trim({left.source})", left.evaluate),
        (f"get or else({both})", lambda scope: (right if left.evaluate(scope) is None else left).evaluate(scope)),
        (f"[{both}][if {flag} then 1 else 2]", chosen.evaluate),
        (f"{{x: {left.source}, y: {right.source}}}.y", right.evaluate),
        (f"string join(for {flag} in [true, false] return {chosen.source})",
         lambda scope: join(*(chosen.evaluate(scope | {flag: it}) for it in (True, False)))),
    ]))


def generate(rng, leaves, has_functions, depth=3):
    if depth == 0 or rng.random() < 0.15:
        return rng.choice(leaves) if rng.random() < 0.55 else variable(rng.choice(TEXTS))
    left, right = (generate(rng, leaves, has_functions, depth - 1) for _ in range(2))
    if has_functions and rng.random() < 0.3:
        return with_function(rng, rng.choice(FLAGS), left, right)
    return add(left, right) if rng.random() < 0.5 else choose(rng.choice(FLAGS), left, right)


def mappings(rng, texts, has_functions):
    """Returns input mappings, and an expression that can read their result."""
    leaves = [literal(text) for text in texts]
    earlier = generate(rng, leaves, has_functions, depth=1)
    # In a loop, the flags have other values than in the earlier mapping.
    copy = Expression("earlier.value", lambda scope: earlier.evaluate(scope["outer"]))
    result = generate(rng, [*leaves, copy], has_functions)
    inputs = rng.choice([{"earlier.value": f"={earlier.source}"}, {"earlier": f"={{value: {earlier.source}}}"}])
    return inputs, Expression(result.source, lambda scope: result.evaluate(scope | {"outer": scope}))


def ordinary_variables(rng):
    return {name: f"{name}1" for name in TEXTS} | {name: rng.random() < 0.5 for name in FLAGS}


def imitating_variables(rng, expression, texts):
    """Variables that repeat literals of the model, or the result of other branches."""
    other = "".join(text for text, _ in expression.evaluate(ordinary_variables(rng)))
    choices = [None, "", other, other, *texts, f"1{rng.choice(texts)}2"]
    return ordinary_variables(rng) | {name: rng.choice(choices) for name in TEXTS}
