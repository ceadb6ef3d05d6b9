"""The opensearch and elasticsearch sinks, against a real OpenSearch server.

  python -m tests.sinks.opensearch [--golden FOLDER]... [--rounds N] [--seed N] [WORD...]

FOLDER is the output of tests.records.check, which contains the documents of the golden scenarios. The server is killed
only if --rounds is given, because it is slow to restart.
"""

import argparse
import base64
import collections
import contextlib
import datetime
import functools
import json
import pathlib
import sys
import tempfile
import time

from tests.harness import PROCESSES, Broker, Skipped, Suite, eventually, expect
from tests.harness.certificates import server_certificate
from tests.sinks.exports import (
    Link,
    add,
    check_documents,
    create,
    dead_letters,
    expected_documents,
    is_event,
    survive_faults,
    wait_for_failure,
    wait_until_exported,
)
from tests.sinks.opensearch_proxy import Proxy, error
from tests.sinks.opensearch_server import Server, bulk_lines

EXCLUDED_BY_DEFAULT = {"JOB_BATCH", "MESSAGE_BATCH", "PROCESS_EVENT", "PROCESS_INSTANCE_BATCH", "PROCESS_INSTANCE_RESULT"}
REQUEST_BYTES_MAX = 1 << 20

suite, resources = Suite("opensearch"), contextlib.ExitStack()


@functools.cache
def server():
    return resources.enter_context(Server(settings={"http.max_content_length": f"{REQUEST_BYTES_MAX}b"}))


class Sink:
    """The indices of one prefix. Without `value_types`, the sink has its defaults."""

    deduplicates = True

    def __init__(self, name, *value_types, **settings):
        self.name, self.value_types = name, value_types
        self.more = {"type": "opensearch", "url": server().url, "prefix": name, "value-types": value_types} | settings

    def settings(self):
        return {name: value for name, value in self.more.items() if value is not None}

    def keeps(self, record):
        return is_event(record) and (record["valueType"] in self.value_types if self.value_types else record["valueType"] not in EXCLUDED_BY_DEFAULT)

    def read(self):
        """It reads through the aliases, as consumers do."""
        return [hit["_source"] for hit in server().hits(f"{self.name}-*")]

    def verify(self, broker, dead_letter_count=0):
        """Each record is either indexed or in the dead-letter file. Returns the reasons of the dead letters."""
        wait_until_exported(broker, self.name, broker.partitions)
        expected = expected_documents(broker.records(), self.keeps)
        letters = dead_letters(broker, self.name)
        reasons = [letter["reason"] for letter in letters]
        expect(len(letters) == dead_letter_count, reasons)
        expect(all(expected.pop((1, it["record"]["position"])) == it["record"] for it in letters), "the letters have the records")
        check_documents(self.read(), expected)
        return reasons


@contextlib.contextmanager
def started(partitions=1):
    """The checks control the clock, because it determines the names of the indices."""
    with tempfile.TemporaryDirectory() as directory, Broker(partitions=partitions, flags=["--sink-dir", directory, "--controlled-clock"]) as broker:
        broker.run("deploy", PROCESSES / "straight.bpmn", PROCESSES / "one_task.bpmn")
        yield broker, pathlib.Path(directory)


def day_of(document):
    return datetime.datetime.fromtimestamp(document["timestamp"] // 1000, datetime.UTC).date()


def pin_clock(broker, time_ms=4_102_444_799_999):
    """By default, to the last millisecond of 2099. This keeps a test's documents in one index, even at midnight."""
    broker.call("PUT", "/v2/clock", {"timestamp": time_ms})


@suite.check("indices, aliases, ids, routing, settings and mappings have the format of Zeebe's exporter")
def zeebe_format():
    with started(partitions=2) as (broker, _):
        sink, batches = Sink("zeebe-record", prefix=None), Sink("batches", "JOB_BATCH", shards=2, replicas=1)
        add(broker, sink.name, sink.settings())
        add(broker, batches.name, batches.settings())
        variables = {"type": "a", "long": "東" * 20_000, "a.b": {"": [1, "x", None]}, "line\nbreak": '"\u2028'}
        for _ in range(2):
            broker.post("/v2/process-instances", {"processDefinitionId": "one_task", "variables": variables, "tags": ["urgent"]})
        eventually("a job", lambda: broker.post("/v2/jobs/activation", {"type": "a", "timeout": 10**14, "maxJobsToActivate": 2})["jobs"])
        for time_ms in (4_102_444_799_999, 4_102_444_800_000):
            pin_clock(broker, time_ms)
            broker.post("/v2/messages/publication", {"name": "m", "timeToLive": 10**6})
        sink.verify(broker)
        batches.verify(broker)
        expect("OpenSearch 3.5.0" in str(broker.post(f"/sinks/{sink.name}/test")), "the connection test")

    for hit in server().hits("zeebe-record_*"):
        action = json.loads(bulk_lines("zeebe-record", hit["_source"], day_of(hit["_source"])).split(b"\n")[0])["index"]
        expect(action == {"_index": hit["_index"], "_id": hit["_id"], "routing": hit["_routing"]}, hit)
    indices = server().call("GET", "/zeebe-record_*,batches_*")
    expect({"zeebe-record_message_8.6.0_2099-12-31", "zeebe-record_message_8.6.0_2100-01-01"} <= indices.keys(), list(indices))
    for name, index in indices.items():
        prefix, value_type = name.split("_")[:2]
        settings, mappings = index["settings"]["index"], index["mappings"]
        copies = {"job": ("3", "0"), "process-instance": ("3", "0"), "job-batch": ("2", "1")}.get(value_type, ("1", "0"))
        expect((settings["number_of_shards"], settings["number_of_replicas"]) == copies, f"{name}: {settings}")
        expect(list(index["aliases"]) == [f"{prefix}-{value_type}"] and settings["queries"]["cache"]["enabled"] == "false", index)
        expect(mappings["dynamic"] == mappings["properties"]["value"]["dynamic"] == "strict", mappings)
    (template,) = server().call("GET", "/_index_template/zeebe-record_user-task_8.6.0")["index_templates"]
    expected = {"index_patterns": ["zeebe-record_user-task_8.6.0_*"], "priority": 20, "version": 1}
    # Zeebe's own component template, `zeebe-record`, must not be overwritten.
    expected["composed_of"] = ["zeebe-record_tidemill_8.6.0"]
    expect(expected.items() <= template["index_template"].items(), template)
    for alias, query in (("process-instance-creation", {"term": {"value.tags": "urgent"}}), ("variable", {"term": {"value.value": '"a"'}})):
        expect(server().call("POST", f"/zeebe-record-{alias}/_count", {"query": query})["count"] == 2, query)


@suite.check("the strict templates accept the documents of all golden scenarios")
def golden():
    if not options.golden:
        raise Skipped("it needs --golden")
    paths = [path for folder in options.golden for path in folder.glob("documents/*.jsonl")]
    documents = [json.loads(line) for path in paths for line in path.read_bytes().split(b"\n")[:-1]]
    expect(documents, f"there are no documents in {options.golden}")
    value_types = {document["valueType"] for document in documents}
    with started() as (broker, _):
        # The sink installs its templates with its first record, the deployment.
        add(broker, "golden", Sink("golden", "PROCESS", *value_types, shards=1).settings())
        wait_until_exported(broker, "golden", 1)
    # The scenarios ran on several brokers, so their positions are not unique.
    lines = [bulk_lines("golden", document | {"position": number}, "all") for number, document in enumerate(documents)]
    for start in range(0, len(lines), 300):
        response = server().call("POST", "/_bulk?filter_path=items.*.error", b"".join(lines[start : start + 300]))
        expect(not response, str(response)[:1000])
    mappings = server().call("GET", "/golden_*_all/_mapping")
    expect([it["mappings"].get("dynamic") for it in mappings.values()] == ["strict"] * len(value_types), list(mappings))
    server().call("POST", "/golden_*_all/_refresh")
    expect(server().call("GET", "/golden_*_all/_count")["count"] == len(documents), "all documents are indexed")
    server().call("DELETE", "/golden_*")
    return f"{len(documents)} documents of {len(value_types)} value types from {len(paths)} scenarios"


@suite.check("invalid and oversized documents go to the dead-letter file, and oversized requests are split")
def rejections():
    with started() as (broker, _):
        for name, size in (("a", 1), ("n" * 40_000, 1), *[("b", REQUEST_BYTES_MAX // 3)] * 4, ("c", REQUEST_BYTES_MAX), ("d", 1)):
            create(broker, **{name: "x" * size})
        sink = Sink("rejections", "VARIABLE")
        add(broker, sink.name, sink.settings())
        invalid, oversized = sink.verify(broker, dead_letter_count=2)
        expect(invalid.startswith("status 400") and "immense term" in invalid and oversized.startswith("status 413"), (invalid, oversized))


@suite.check("a shard limit, a full disk, a closed index and a missing pipeline stop the sink without dead letters")
def blocked():
    index = "/blocked_variable_8.6.0_2099-12-31"
    obstacles = [
        ("this action would add", "/_cluster/settings", [{"transient": {"cluster.max_shards_per_node": it}} for it in (1, None)]),
        ("status 429: cluster_block_exception", f"{index}/_settings", [{"index.blocks.read_only_allow_delete": it} for it in (True, None)]),
        ("status 403: cluster_block_exception", f"{index}/_settings", [{"index.blocks.write": it} for it in (True, None)]),
        ("pipeline", f"{index}/_settings", [{"index.default_pipeline": it} for it in ("missing", None)]),
    ]
    with started() as (broker, _):
        pin_clock(broker)
        sink = Sink("blocked", "VARIABLE", shards=2)
        add(broker, sink.name, sink.settings())
        for text, path, (obstacle, remedy) in obstacles:
            server().call("PUT", path, obstacle)
            try:
                create(broker, a=1)
                wait_for_failure(broker, sink.name, text)
            finally:
                server().call("PUT", path, remedy)
            sink.verify(broker)
        server().call("POST", f"{index}/_close")
        create(broker, a=1)
        wait_for_failure(broker, sink.name, "index_closed_exception")
        server().call("POST", f"{index}/_open")
        sink.verify(broker)


@suite.check("deleted templates are created again, and an index from an earlier release gets the new fields")
def templates():
    with started() as (broker, _):
        pin_clock(broker)
        sink = Sink("templates", "VARIABLE")
        add(broker, sink.name, sink.settings())
        create(broker, a=1)
        sink.verify(broker)
        (index,) = server().call("GET", "/templates_*/_mapping").values()
        server().call("DELETE", "/_index_template/templates_*")
        server().call("DELETE", "/_component_template/templates_tidemill_8.6.0")
        # The sink checks its templates at most once per second.
        time.sleep(1.1)
        pin_clock(broker, 4_102_444_800_000)
        create(broker, a=2)
        sink.verify(broker)

        fields = index["mappings"]["properties"]["value"]["properties"]
        del fields["tenantId"]
        for day, name_type, dead_letter_count in ((2, "keyword", 0), (3, "long", 1)):
            name, fields["name"] = f"templates_variable_8.6.0_2100-01-0{day}", {"type": name_type}
            # An index gets the fields of its template, unless a template with a higher priority hides it.
            template = {"index_patterns": [name], "priority": 21, "template": index | {"aliases": {"templates-variable": {}}}}
            server().call("PUT", "/_index_template/earlier", template)
            pin_clock(broker, 4_102_444_800_000 + (day - 1) * 86_400_000)
            create(broker, a=day)
            sink.verify(broker, dead_letter_count)


@suite.check("failed items are retried, and missing permissions or a wrong server cause no dead letters")
def retries():
    with started() as (broker, _):
        proxy, attempts = Proxy(server()), collections.Counter()
        sink = Sink("retries", "VARIABLE", url=proxy.url)

        def fail_first_attempt(document):
            name = document["value"]["name"]
            attempts[name] += 1
            return error(int(name[1:]), "busy", "try later") if name != "fine" and attempts[name] == 1 else None

        proxy.fail_item = fail_first_attempt
        create(broker, s429=1, fine=1, s500=1, s503=1)
        add(broker, sink.name, sink.settings())
        sink.verify(broker)
        expect(attempts == {"s429": 2, "fine": 1, "s500": 2, "s503": 2}, f"only the failed items are sent again: {attempts}")

        for text, item, response in (
            ("unavailable_shards_exception", error(503, "unavailable_shards_exception", "source[hunter2]"), None),
            ("no permissions for [create]", error(403, "security_exception", "no permissions for [create]"), None),
            ("no permissions for [bulk]", None, error(403, "security_exception", "no permissions for [bulk]")),
            ("status 400", None, error(400, "bad_request", "hunter2")),
            ("invalid response", None, (200, {"items": []})),
        ):
            proxy.fail_item = lambda _, item=item: item
            proxy.intercept = lambda _, path, __, response=response: response if path == "/_bulk" else None
            create(broker, secret="hunter2")
            wait_for_failure(broker, sink.name, text)
            proxy.fail_item, proxy.intercept = lambda *_: None, lambda *_: None
            sink.verify(broker)
        expect("hunter2" not in broker.log(), "variables are not logged")

        proxy.intercept = lambda _, path, __: None if path == "/_bulk" else error(403, "security_exception", "no permissions for [template]")
        add(broker, "denied", sink.settings())
        wait_for_failure(broker, "denied", "no permissions for [template]")
        add(broker, "unmanaged", sink.settings() | {"create-templates": False})
        wait_until_exported(broker, "unmanaged", 1)


@suite.check("TLS is verified, passwords and API keys can be rotated, and no credentials are logged")
def authentication():
    def encoded(text):
        return base64.b64encode(text.encode()).decode()

    with started() as (broker, directory):
        authority, *tls = server_certificate(directory, "localhost")
        path = directory / "secret"
        secret = {"file": str(path)}
        for name, product, credentials, secrets in (
            ("basic", "opensearch", {"username": "exporter", "password": secret}, {"pä:ss": f"Basic {encoded('exporter:pä:ss')}"}),
            ("key", "elasticsearch", {"api-key": secret}, {encoded("a:b"): f"ApiKey {encoded('a:b')}", "id:key": f"ApiKey {encoded('id:key')}"}),
        ):
            proxy = Proxy(server(), product, tls)
            sink = Sink(name, "VARIABLE", type=product, url=proxy.url, **credentials, **{"ca-file": authority})
            path.write_text("hunter2")
            add(broker, name, sink.settings())
            for content, header in secrets.items():
                proxy.authorization = header
                create(broker, a=1)
                wait_for_failure(broker, sink.name, "status 401")
                expect("status 401" in broker.request("POST", f"/sinks/{name}/test").text, "the test reports wrong credentials")
                path.write_text(content + "\n")
                sink.verify(broker)
                broker.post(f"/sinks/{name}/test")
            other = "opensearch" if product == "elasticsearch" else "elasticsearch"
            for change, cause in (({"ca-file": None}, "certificate"), ({"type": other}, f"use the type {product}")):
                add(broker, "wrong", sink.settings() | change | {"from": "now"})
                expect(cause in broker.request("POST", "/sinks/wrong/test").text, cause)
                broker.post("/sinks/wrong/remove")
            broker.post(f"/sinks/{name}/remove")
        log = broker.log()
        expect(not any(it in log for it in ("hunter2", "pä:ss", encoded("exporter:hunter2"), encoded("a:b"))), log)


@suite.check("retention creates and updates an ISM or ILM policy, and applies it to existing indices")
def retention():
    with started() as (broker, _):
        pin_clock(broker)
        create(broker, a=1)
        for product in ("opensearch", "elasticsearch"):
            proxy, template = Proxy(server(), product), f"{product}_variable_8.6.0"
            for age in (None, "30d", "12h"):
                sink = Sink(product, "VARIABLE", type=product, url=proxy.url, retention=age)
                add(broker, product, sink.settings())
                sink.verify(broker)
                broker.post(f"/sinks/{product}/remove")
                if age is None:
                    expect(not proxy.policies and not any(proxy.managed.values()), "retention is off by default")
                    continue
                name = f"{product}-retention-policy"
                policy = proxy.policies[name]["policy"]
                if product == "elasticsearch":
                    expect(policy == {"phases": {"delete": {"min_age": age, "actions": {"delete": {}}}}}, policy)
                    expect(proxy.managed == {template: name, f"{template}_2099-12-31": name}, proxy.managed)
                    continue
                states = {state["name"]: state for state in policy["states"]}
                (transition,) = states[policy["default_state"]]["transitions"]
                expect(transition["conditions"] == {"min_index_age": age} and not states[policy["default_state"]]["actions"], policy)
                expect(states[transition["state_name"]]["actions"] == [{"delete": {}}], policy)
                expect([it["index_patterns"] for it in policy["ism_template"]] == [["opensearch_*"]], policy)
                expect(proxy.managed == {f"{template}_2099-12-31": policy}, proxy.managed)


@suite.check("invalid settings are refused with their cause")
def invalid():
    secret = {"env": "SINK_SECRET"}
    with started() as (broker, _):
        for settings, cause in (
            *(({"prefix": prefix}, "prefix must") for prefix in ("", "a_b", "Zeebe", "a*", "a/b", ".a", 'a"', "a" * 129)),
            *(({"retention": age}, "retention must") for age in ("", "30", "0d", "+1d", "1w", "é")),
            ({"retention": "1d", "retention-policy": "a/b"}, "retention-policy must"),
            ({"retention-policy": "a"}, "requires retention"),
            ({"retention": "1d", "create-templates": False}, "create-templates"),
            ({"shards": 0}, "shards"),
            ({"batch-records": 10_001}, "batch-records"),
            ({"username": "a"}, "both username and password"),
            ({"username": "a", "password": secret, "api-key": secret}, "only api-key"),
            ({"username": "a:b", "password": secret}, "username must"),
            ({"username": "a", "password": "hunter2"}, "cannot be given directly"),
            ({"index": "a"}, "unknown field"),
        ):
            status, response = broker.request("POST", "/sinks/a", Sink("a", **settings).settings())
            expect(status == 400 and cause in response and "hunter2" not in response, f"{settings}: {status} {response}")


@suite.check("no document is lost or duplicated under random faults")
def random_faults():
    link = Link(server().port)
    sink = Sink("faults", "PROCESS_INSTANCE", "PROCESS_INSTANCE_CREATION", "VARIABLE", url=f"http://127.0.0.1:{link.port}")
    sink.link = link
    if options.rounds:
        sink.kill, sink.start = server().kill, server().start
    return survive_faults([sink], options.rounds or 4, options.seed)


parser = argparse.ArgumentParser()
parser.add_argument("--golden", type=pathlib.Path, action="append")
parser.add_argument("--rounds", type=int)
parser.add_argument("--seed", type=int, default=1)
parser.add_argument("words", nargs="*")
options = parser.parse_args()
with resources:
    sys.exit(suite.main(only=options.words))
