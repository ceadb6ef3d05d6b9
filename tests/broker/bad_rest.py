"""Requests by REST that cannot be taken, at every route below `/v2`: each is a problem that names the field, and
none changes anything. What is wrong with a field comes from its OpenAPI description, so that a new route is asked as well.
"""

import json
import re

from tests.harness import Api, expect

MIB = 1 << 20
# A key that nothing has, on a partition that there is.
UNKNOWN = str((1 << 51) + 10**12)
JSON = {"content-type": "application/json"}
# Batch operations are not asked: what a filter may hold depends on a history, and the document does not tell it.
BATCHES = re.compile(r"/batch-operation|/process-instances/(cancellation|migration|modification)$|/incident-resolution$|/batch-update$")
# Users, roles and the like have names, and any text may be one.
NAMED = re.compile(
    r"^/v2/(authorizations|groups|mapping-rules|roles|tenants|users|global-task-listeners|job-limits|job-policies|cluster-variables/\w+)/\{"
)
# These routes check the ranges of fields only if the other fields are valid.
VALID_FIELDS = {"/v2/global-task-listeners": {"id": "a", "type": "a", "eventTypes": ["all"]}}
METHODS = ("get", "post", "put", "patch", "delete")
SOME = {"string": "x", "integer": 1, "number": 1, "boolean": True, "array": [], "object": {}, "null": None}
# What cannot stand where one of these is expected.
WRONG = {
    "string": [7, {"a": 1}],
    "integer": ["7", 1.5, 1 << 70, {"a": 1}],
    "number": ["7", {"a": 1}],
    "boolean": ["true", 1],
    "array": [7, {"a": 1}],
    "object": [7, "x"],
}
# The least and the most of an integer.
BOUNDS = {"int32": (-(1 << 31), (1 << 31) - 1), "int64": (-(1 << 63), (1 << 63) - 1)}


class DescribedApi(Api):
    """The API with its OpenAPI document. Like real clients, it reuses the connection after an error."""

    def __init__(self, address):
        super().__init__(address, keep_alive=True)
        self.document = self.get("openapi.json")

    def schema(self, schema):
        """A description without references, and without the choice of having none."""
        while True:
            choices = [one for one in schema.get("oneOf", []) if one.get("type") != "null"]
            if "$ref" in schema:
                schema = self.document["components"]["schemas"][schema["$ref"].rsplit("/", 1)[1]]
            elif len(choices) == 1:
                schema = choices[0]
            else:
                return schema

    def routes(self):
        for path, operations in self.document["paths"].items():
            for method in METHODS:
                if method in operations and path.startswith("/v2/"):
                    yield method, path, operations[method]


def types_of(schema):
    types = schema.get("type", [])
    return [types] if isinstance(types, str) else types


def sample(api, schema):
    """Something that may stand in a field."""
    schema = api.schema(schema)
    if "pattern" in schema:
        return "1"
    if "enum" in schema:
        return schema["enum"][0]
    if "properties" in schema:
        return {name: sample(api, schema["properties"][name]) for name in schema.get("required", [])}
    return SOME[(types_of(schema) or ["string"])[0]]


def wrong_values(schema):
    """What cannot stand in a field, with the status of its refusal."""
    types = types_of(schema)
    if types == ["null"]:
        yield 501, True
        return
    real = [name for name in types if name != "null"]
    if not real:
        return
    allowed = {type(SOME[name]) for name in real} | ({float, int} if "number" in real else set())
    for value in WRONG[real[0]]:
        if type(value) not in allowed or (type(value) is int and value > 1 << 64):
            yield 400, value
    if "enum" in schema:
        yield 400, "nobody's word"
    if "pattern" in schema:
        yield 400, "no!key"
    least, most = BOUNDS.get(schema.get("format"), (None, None))
    if schema.get("minimum") == 0 and schema.get("format") == "int64":
        # It may be one without a sign.
        most = None
    for bound, step in ((schema.get("minimum", least), -1), (schema.get("maximum", most), 1)):
        if bound is not None and real == ["integer"]:
            yield 400, int(bound) + step


def field_faults(api, schema, wrap, name):
    """Bodies with one field that is wrong, each with the status and the name that have to be told."""
    for field, description in schema.get("properties", {}).items():
        inner = api.schema(description)

        def around(value, field=field):
            return wrap({field: value})

        for status, value in wrong_values(inner):
            yield status, field, around(value)
        if "properties" in inner:
            yield from field_faults(api, inner, around, field)
        if "array" in types_of(inner):
            item = api.schema(inner.get("items", {}))
            for status, value in wrong_values(item):
                yield status, field, around([value])
            if "properties" in item:
                yield from field_faults(api, item, lambda value, around=around: around([value]), field)
    if schema.get("properties") and schema.get("additionalProperties") is False:
        yield 400, "nobodys", wrap({"nobodys": 1})
    # Those of the whole body are asked for by the route.
    if name:
        for field in schema.get("required", []):
            others = {other: sample(api, schema["properties"][other])
                      for other in schema["required"] if other != field}
            yield 400, field, wrap(others)


def search_faults():
    """Searches take all the same form."""
    yield 400, "nobodys", {"nobodys": 1}
    yield 400, "filter", {"filter": 7}
    yield 400, "nobodys", {"filter": {"nobodys": 1}}
    yield 400, "sort", {"sort": 7}
    yield 400, "nobodys", {"sort": [{"field": "nobodys"}]}
    yield 400, "order", {"sort": [{"field": "tenantId", "order": "UP"}]}
    yield 400, "page", {"page": 7}
    yield 400, "limit", {"page": {"limit": "7"}}
    yield 400, "limit", {"page": {"limit": 0}}
    yield 400, "limit", {"page": {"limit": 1 << 40}}
    yield 400, "after", {"page": {"after": "!"}}


def broken_bodies(valid):
    """Title, bytes, headers, status and a word, at each route that takes JSON."""
    yield "broken JSON", b'{"a": ', JSON, 400, "request"
    yield "no object", b"[1]", JSON, 400, "request"
    yield "more than an object", json.dumps(valid).encode() + b" {}", JSON, 400, "request"
    yield "Latin-1", '{"ä": 1}'.encode("latin-1"), JSON, 400, "UTF-8"
    yield "UTF-16", '{"a": 1}'.encode("utf-16"), JSON, 400, "UTF-8"
    yield "100,000 levels", b'{"a":' + b"[" * 100_000, JSON, 400, ""
    yield "another media type", b"{}", {"content-type": "text/plain"}, 415, "text/plain"
    yield "a compressed body", b"{}", dict(JSON, **{"content-encoding": "gzip"}), 415, "gzip"
    yield "5 MiB", b'{"a": "' + b"x" * 5 * MIB + b'"}', JSON, 413, str(4 * MIB)


def broken_forms():
    """The same for a form of files."""
    form = {"content-type": "multipart/form-data; boundary=b"}

    def part(head, content="<x/>"):
        return f'--b\r\ncontent-disposition: form-data; {head}\r\n\r\n{content}\r\n--b--\r\n'.encode()

    yield "no form", b"{}", JSON, 415, "application/json"
    yield "no boundary", part('name="resources"'), {"content-type": "multipart/form-data"}, 400, "request"
    yield "a form that breaks off", b"--b\r\ncontent-disposition: form-data", form, 400, "request"
    yield "no files", part('name="tenantId"', ""), form, 400, "resources"
    yield "a file without a name", part('name="resources"'), form, 400, "filename"
    yield "an unknown part", part('name="nobodys"'), form, 400, "nobodys"
    yield "XML that is not a model", part('name="resources"; filename="a.xml"'), form, 400, "a.xml"
    yield "5 MiB", part('name="resources"; filename="a.bpmn"', " " * 5 * MIB), form, 413, str(4 * MIB)


def refused(api, method, path, wanted, word, body, headers=None):
    status, problem = response = api.request(method.upper(), path, body, headers)
    expect(response.headers.get_content_type() == "application/problem+json", f"{method} {path} {body!r:.200}: {response!r:.300}")
    if status == 404 and path.endswith("/search"):
        # What it is to be looked for in comes first.
        return
    if status == 403 and "nobody logs in" in problem["detail"]:
        # So does whether there is anything to look in.
        return
    shown = repr(body)[:200]
    expect(status == wanted, f"{method} {path} {shown}: {status} {str(problem)[:300]}, not {wanted}")
    wrong = f"{method} {path} {shown}: {str(problem)[:300]} does not tell of '{word}'"
    expect(word.lower() in problem["detail"].lower(), wrong)
    expect((problem["status"], problem["instance"]) == (status, path) and problem["title"], f"{path}: {problem}")


def route(api, method, path, operation):
    """All that can be wrong at one route; gives how many requests that were."""
    known, count = path, 0
    for name in [part[1:-1] for part in path.split("/") if part.startswith("{")]:
        if name != "decisionEvaluationInstanceKey":
            refused(api, method, path.replace(f"{{{name}}}", "order"), 400, name, None)
            count += 1
        known = known.replace(f"{{{name}}}", UNKNOWN)
    content = operation.get("requestBody", {}).get("content", {})
    if "multipart/form-data" in content:
        for _, body, headers, status, word in broken_forms():
            refused(api, method, known, status, word, body, headers)
            count += 1
        return count
    if "application/json" not in content:
        return count
    schema = api.schema(content["application/json"]["schema"])
    for _, body, headers, status, word in broken_bodies(sample(api, schema) if "properties" in schema else {}):
        refused(api, method, known, status, word, body, headers)
        count += 1
    faults = list(field_faults(api, schema, lambda body: VALID_FIELDS.get(path, {}) | body, ""))
    if path.endswith("/search"):
        faults += search_faults()
    for status, word, body in faults:
        refused(api, method, known, status, word, body)
        count += 1
    if schema.get("required"):
        for name in schema["required"]:
            others = VALID_FIELDS.get(path, {}) | sample(api, schema)
            refused(api, method, known, 400, name, {other: value for other, value in others.items() if other != name})
        if operation["requestBody"].get("required") and schema.get("additionalProperties") is False:
            refused(api, method, known, 400, "body is missing", None)
            refused(api, method, known, 400, "body is missing", b" \n", JSON)
        count += len(schema["required"])
    return count


def ends_of(broker):
    """Behind the last record of each partition."""
    ends = []
    for partition in range(1, broker.partitions + 1):
        position = 0
        while lines := broker.record_page(partition, position):
            position = json.loads(lines[-1])["position"] + 1
        ends.append(position)
    return ends


def at_every_route(broker):
    api, total, failures, ends = DescribedApi(broker.rest), 0, [], ends_of(broker)
    for method, path, operation in api.routes():
        # Documents have other forms and no keys; documents.py sends them bad requests.
        if BATCHES.search(path) or NAMED.search(path) or path.startswith("/v2/documents"):
            continue
        try:
            total += route(api, method, path, operation)
        except AssertionError as failure:
            failures.append(str(failure))
    expect(not failures, "\n".join(failures))
    for partition, end in enumerate(ends, 1):
        while lines := broker.record_page(partition, end):
            records = [json.loads(line) for line in lines]
            events = [record for record in records if record["recordType"] == "EVENT"]
            expect(not events, f"they changed something: {events[:1]}")
            end = records[-1]["position"] + 1
    return f"{total} requests"


def add(suite, broker):
    suite.one("bad requests at every route of the REST API are named and change nothing", at_every_route, broker)
