"""The same filter, valid or invalid, behaves the same on every search route.

  python -m tests.broker.search_filters

The routes come from the broker's permission table, and the fields from their items, so a new entity is covered without
a change here. Valid filters must return what a naive evaluation of the unfiltered list returns.
"""

import collections
import functools
import json
import re
import sys

from tests.broker import isolation
from tests.harness import Suite, expect

suite = Suite("search filters")


@functools.cache
def lists(world):
    """The path and items of each search route, with a key for which it has items if there is one."""
    found = []
    for rule in world.routes:
        if rule.method == "POST" and rule.path.endswith("/search"):
            responses = [(path, *world.broker.request("POST", path, {"page": {"limit": 1000}})) for path in world.paths(rule)]
            candidates = [(path, body["items"]) for path, status, body in responses if status == 200]
            expect(candidates or responses[0][1] == 501, f"{responses}")
            found += sorted(candidates, key=lambda candidate: -len(candidate[1]))[:1]
    expect(len(found) > 30, f"only {len(found)} routes")
    return found


def text_fields(world, path, items):
    """Up to four properties that are always text, keys or enumerations, and that the route filters by."""
    names = [name for name in items[0] if all(isinstance(item.get(name), str) and item[name] for item in items)]
    names = [name for name in names if world.broker.request("POST", path, {"filter": {name: {"$exists": True}}}).status == 200]
    return names[:: len(names) // 4 + 1]


def like(pattern, text):
    parts = [{"*": ".*", "?": "."}.get(part, re.escape(part[-1])) for part in re.findall(r"\\.|.", pattern, re.S)]
    return re.fullmatch("".join(parts), text, re.S) is not None


def cases(name, one, other, is_free_text):
    """Filters with their predicates."""
    yield {name: one}, lambda value: value == one
    yield {name: None}, lambda value: True
    yield {name: {"$eq": one}}, lambda value: value == one
    yield {name: {"$neq": one}}, lambda value: value != one
    yield {name: {"$in": [one, other]}}, lambda value: value in (one, other)
    yield {name: {"$in": []}}, lambda value: False
    yield {name: {"$notIn": [one]}}, lambda value: value != one
    yield {name: {"$eq": one, "$in": [], "$notIn": []}}, lambda value: value == one
    yield {name: {"$exists": False}}, lambda value: False
    yield {"$or": [{name: one}, {name: other}]}, lambda value: value in (one, other)
    if is_free_text:
        start, end = (re.sub(r"([*?\\])", r"\\\1", part) for part in (one[:3], one[1:]))
        for pattern in ("*", f"{start}*", f"?{end}", f"{start.swapcase()}*", "[a-z]*", "%", "_*", r"\*"):
            yield {name: {"$like": pattern}}, lambda value, pattern=pattern: like(pattern, value)


@suite.check("valid filters return what a naive evaluation returns")
def valid_filters(world):
    wrong, covered = [], set()
    for path, items in lists(world):
        for name in text_fields(world, path, items) if items else []:
            one, other = items[0][name], items[-1][name]
            is_free_text = world.broker.request("POST", path, {"filter": {name: "no such value"}}).status == 200
            # Any string is a valid batch operation key, but keys do not support patterns.
            is_free_text &= name != "batchOperationKey"
            for test, holds in cases(name, one, other, is_free_text):
                status, body = world.broker.request("POST", path, {"filter": test, "page": {"limit": 1000}})
                expected = [item for item in items if holds(item[name])]
                if status != 200 or (body["items"], body["page"]["totalItems"]) != (expected, len(expected)):
                    wrong.append(f"{path} {test}: expected {len(expected)} items, got {status} {body}"[:300])
                covered.add(path)
    expect(len(covered) > 20 and not wrong, f"{len(covered)} routes, {len(wrong)} differences:\n" + "\n".join(wrong[:40]))


@suite.check("cursors and offsets visit every item once")
def pages(world):
    for path, items in lists(world):
        seen, cursor, limit = [], None, len(items) // 3 + 1
        while len(seen) < len(items):
            _, body = world.broker.request("POST", path, {"page": {"limit": limit, "after": cursor}})
            _, by_offset = world.broker.request("POST", path, {"page": {"limit": limit, "from": len(seen)}})
            expect(body["items"] and body["items"] == by_offset["items"], f"{path}: {body} {by_offset}")
            seen, cursor = seen + body["items"], body["page"]["endCursor"]
        expect(seen == items, path)


@suite.check("invalid requests get the same error everywhere")
def invalid_requests(world):
    deep = {}
    for _ in range(20):
        deep = {"$or": [deep]}
    filters = [[], "a", {"meow": 1}, {"$or": {}}, {"$or": [{"meow": 1}]}, deep]
    filters += [{"FIELD": test} for test in ({"$meow": 1}, {"$in": 1}, {"$exists": "yes"}, {"$like": 1})]
    bodies = [[], {"meow": 1}, {"sort": {}}, {"sort": [{}]}, *({"filter": test} for test in filters)]
    bodies += [{"page": page} for page in ({"limit": 0}, {"limit": 10**6}, {"from": -1}, {"after": "x"}, {"meow": 1})]
    routes = []
    for path, items in lists(world):
        names = text_fields(world, path, items) if items else []
        free = [name for name in names if world.broker.request("POST", path, {"filter": {name: "no such value"}}).status == 200]
        routes.append((path, free[0] if free else None))
    for body in map(json.dumps, bodies):
        errors = collections.defaultdict(list)
        for path, name in routes:
            if name or "FIELD" not in body:
                status, problem = world.broker.request("POST", path, json.loads(body.replace("FIELD", name or "")))
                detail = problem.get("detail", "").replace(f"filter.{name}", "filter.FIELD")
                errors[status, problem.get("title"), detail].append(path)
        expect(len(errors) == 1 and next(iter(errors))[0] == 400, f"{body}: {dict(errors)}")


if __name__ == "__main__":
    sys.exit(isolation.run(suite))
