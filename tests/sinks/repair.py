"""What an operator does after a target has misbehaved: reads the lag, replays dead letters and changes the sink."""

import json
import shutil
import sys
import tempfile
import urllib.parse

from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from tests.broker.rest_connector import Mock
from tests.harness import PROCESSES, Broker, Cluster, Suite, contains, eventually, expect, same
from tests.sinks.exports import add, create, dead_letters, statuses, wait_for_failure, wait_until_exported
from tests.sinks.targets import Receiver

suite = Suite("sink repair")
VARIABLES = {"value-types": ["variable"]}


def names(documents):
    return sorted({document["value"]["name"] for document in documents})


def reject(word):
    return lambda body, _: (400, {}) if word in json.dumps(body) else None


@suite.check("a target that rejects everything costs no record, and the lag survives a restart")
def bad_target():
    with tempfile.TemporaryDirectory() as folder, Broker(partitions=1, flags=["--sink-dir", folder]) as broker:
        receiver = Receiver(folder)
        receiver.respond = reject("type")
        broker.run("deploy", PROCESSES / "straight.bpmn")
        add(broker, "hook", receiver.settings() | VARIABLES)
        create(broker, a=1)
        wait_for_failure(broker, "hook", "even for a test message")
        eventually("a growing lag", lambda: statuses(broker, "hook")[0]["lagSeconds"] > 2)
        broker.stop()
        broker.start()
        expect(eventually("a lag", lambda: statuses(broker, "hook")[0]["lagSeconds"]) > 2, "the lag has started again")

        # This receiver accepts test messages, but no record.
        create(broker, **{f"v{number}": 1 for number in range(150)})
        receiver.respond = reject("position")
        wait_for_failure(broker, "hook", "100 consecutive records")
        expect(len(dead_letters(broker, "hook")) <= 1, "the long series was blamed")
        broker.run("sinks", "change", "hook", "--set", "check-target=false")
        wait_until_exported(broker, "hook", 1)
        same(broker.json("sinks", "dead-letters", "hook")["total"], 151)
        broker.run("sinks", "change", "hook", "--unset", "check-target")

        # This one knows no test messages.
        receiver.respond = lambda body, size: reject("bad")(body, size) or reject("tidemill.test")(body, size)
        same(broker.json("sinks", "replay", "hook")["delivered"], 151)
        create(broker, bad=1, c=1)
        wait_until_exported(broker, "hook", 1)
        same((len(names(receiver.read())), names(it["record"] for it in dead_letters(broker, "hook"))), (152, ["bad"]))


@suite.check("the removal of a broker completes when it has handed over its dead letters")
def removed_broker():
    with tempfile.TemporaryDirectory() as folder, Cluster(partitions=1, flags=["--sink-dir", folder]) as three:
        receiver, (first, second, last) = Receiver(folder), three.brokers
        receiver.respond = reject("bad")
        first.run("deploy", PROCESSES / "straight.bpmn")
        add(first, "hook", receiver.settings() | VARIABLES | {"check-target": False})
        three.transfer(1, last)
        # More than a batch, by number and by size.
        bad = {f"bad{number}": number for number in range(250)}
        create(last, **bad, good=1)
        last.call("POST", "process-instances", {"processDefinitionId": "straight", "variables": {"badlarge": "x" * 2_000_000}})
        wait_until_exported(last, "hook", 1)

        def stored():
            return {it["broker"]: it["count"] for it in first.get("/sinks")["deadLetters"]}

        def is_blocked():
            moves = [broker.get("/cluster")["moves"] for broker in three.brokers]
            return all([move["lacks"] for move in it] == ["the dead letters of broker 2"] for it in moves)

        first.run("cluster", "change", "--remove", 2, "--replication-factor", 2, "--dry-run")
        same(stored(), {2: 251})
        # The receivers cannot create their files yet.
        obstacles = [broker.data_dir / "sinks/dead-letters/hook" for broker in (first, second)]
        for path in obstacles:
            path.parent.mkdir(parents=True, exist_ok=True)
            path.touch()
        first.call("PATCH", "/actuator/cluster", {"brokers": {"remove": [2]}, "partitions": {"replicationFactor": 2}})
        eventually("a blocked move", is_blocked)
        same(first.get("/actuator/cluster")["pendingChange"]["status"], "IN_PROGRESS")
        last.pause()
        same([move["lacks"] for move in first.get("/cluster")["moves"]], ["a response from broker 2"])
        last.kill()
        # An operator's copy is not the directory of a sink.
        shutil.copytree(last.data_dir / "sinks/dead-letters/hook", last.data_dir / "sinks/dead-letters/a.copy")
        last.start()
        eventually("a blocked move after a restart", is_blocked)
        for path in obstacles:
            path.unlink()
        second.run("cluster", "change", "--remove", 2)
        last.kill()
        same(stored(), {0: 251})

        # The next broker receives them from the first one.
        second.run("cluster", "change", "--remove", 0, "--replication-factor", 1)
        first.kill()
        eventually("the loss of both is noticed", lambda: all(second.log_lines(f"is unreachable broker={it}") for it in (0, 2)))
        receiver.respond = reject("nothing")
        same(second.json("sinks", "replay", "hook")["delivered"], 251)
        same(set(names(receiver.read())), {*bad, "badlarge", "good"})
        receiver.kill()


@suite.check("dead letters of all brokers are listed and replayed, and a changed sink keeps its position")
def cluster():
    with tempfile.TemporaryDirectory() as folder, Cluster(partitions=1, flags=["--sink-dir", folder]) as three:
        receiver, first = Receiver(folder), three.brokers[0]
        receiver.respond = reject("bad")
        first.run("deploy", PROCESSES / "straight.bpmn")
        add(first, "hook", receiver.settings() | VARIABLES)
        for number, broker in enumerate(three.brokers):
            three.transfer(1, broker)
            create(broker, **{f"bad{number}": 1, f"good{number}": 1})
            wait_until_exported(broker, "hook", 1)
        listed = first.json("sinks", "dead-letters", "hook")
        same(({it["broker"] for it in listed["items"]}, listed["errors"]), ({0, 1, 2}, []))
        contains(first.run("sinks", "dead-letters", "hook").stdout, "VARIABLE", "status 400")

        receiver.kill()
        first.fails("delivered 0, then stopped", "sinks", "replay", "hook")
        receiver.start()
        receiver.respond = reject("bad1")
        first.fails("remain", "sinks", "replay", "hook")
        same(names(receiver.read()), ["bad0", "bad2", "good0", "good1", "good2"])
        same({it["broker"] for it in first.json("sinks", "dead-letters", "hook")["items"]}, {1})

        # Records that arrive while the old target is down go to the new one.
        receiver.kill()
        create(first, later=1)
        wait_for_failure(first, "hook", "127.0.0.1")
        (second := Receiver(tempfile.mkdtemp(dir=folder))).respond = lambda body, _: replays.append("replay" in body)
        replays = []
        first.run("sinks", "change", "hook", "--url", second.url, "--set", f"secret.file={second.secret_file}")
        wait_until_exported(first, "hook", 1)
        same((names(second.read()), any(replays)), (["later"], False))
        first.run("sinks", "replay", "hook")
        same((names(second.read()), replays[-1]), (["bad1", "later"], True))
        first.run("sinks", "change", "hook", "--unset", "value-types")
        three.leader().kill()
        three.wait_for_leaders(three.running())
        key = create(first)
        eventually("other records", lambda: any(document["key"] == key for document in second.read()))
        first.fails("broker 2", "sinks", "dead-letters", "hook")
        first.fails("batch-records", "sinks", "change", "hook", "--set", "batch-records=0")
        first.fails("type", "sinks", "change", "hook", "--set", "type=file")
        first.fails("does not exist", "sinks", "change", "other", "--url", second.url)


@suite.check("requests to OpenSearch have the signature that botocore computes, against a mock")
def aws_signatures():
    def respond(request):
        names = request.headers["authorization"].split("SignedHeaders=")[1].split(",")[0].split(";")
        copy = AWSRequest(request.method, mock.url + request.path, {name: request.headers[name] for name in names}, request.body)
        copy.context["timestamp"] = request.headers["x-amz-date"]
        del copy.headers["x-amz-content-sha256"]
        copy.headers["x-amz-content-sha256"] = signer.payload(copy)
        # The service compares the decoded query, and encodes it again.
        copy.params, copy.url = dict(urllib.parse.parse_qsl(copy.url.partition("?")[2])), copy.url.partition("?")[0]
        if not request.headers["authorization"].endswith(signer.signature(signer.string_to_sign(copy, signer.canonical_request(copy)), copy)):
            return 403, [], {}
        same(request.headers["x-amz-security-token"], "session")
        if request.method == "GET" and ("tidemill_owner" in request.path):
            stored = [json.loads(it.body) for it in mock.requests if it.method == "PUT" and "tidemill_owner" in it.path]
            return (200, [], {"component_templates": [{"component_template": stored[0]}]}) if stored else (404, [], {})
        items = [{"index": {"status": 201}} for _ in request.body.splitlines()[::2]]
        return 200, [], {"version": {"number": "2.19.0", "distribution": "opensearch"}, "acknowledged": True, "items": items}

    mock, signer = Mock(respond), SigV4Auth(Credentials("id", "key"), "es", "eu-north-1")
    environment = {"SINK_ID": "id", "SINK_KEY": "key", "SINK_TOKEN": "session"}
    with Broker(partitions=1, environment=environment) as broker:
        settings = {"type": "opensearch", "url": mock.url, "aws-region": "eu-north-1"} | VARIABLES
        contains(broker.post("/sinks/search", settings, 400), "configuration file")
        secrets = {"access-key-id": "SINK_ID", "secret-access-key": "SINK_KEY", "session-token": "SINK_TOKEN"}
        add(broker, "search", settings | {f"aws-{name}": {"env": variable} for name, variable in secrets.items()})
        broker.run("deploy", PROCESSES / "straight.bpmn")
        create(broker, a="ü")
        broker.run("sinks", "test", "search")
        wait_until_exported(broker, "search", 1)
        expect(any("/_bulk" in request.path for request in mock.requests), "nothing was exported")
        broker.run("sinks", "change", "search", "--set", "aws-region=us-east-1")
        broker.fails("403", "sinks", "test", "search")


if __name__ == "__main__":
    sys.exit(suite.main())
