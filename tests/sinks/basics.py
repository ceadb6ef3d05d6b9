"""Sinks on one broker: definitions, filters, masks, dead letters, lag policies, files and webhooks.

  python -m tests.sinks.basics [WORD...]
"""

import contextlib
import json
import os
import pathlib
import shutil
import sys
import tempfile
import threading
import tomllib

from tests.harness import PROCESSES, Broker, Suite, eventually, expect
from tests.harness.certificates import server_certificate
from tests.sinks.exports import (
    add,
    check_documents,
    create,
    dead_letters,
    expected_documents,
    is_event,
    statuses,
    wait_for_failure,
    wait_until_exported,
)
from tests.sinks.targets import Directory, Receiver

suite = Suite("sinks")


@contextlib.contextmanager
def started(*flags, partitions=1, config=""):
    with tempfile.TemporaryDirectory() as name:
        directory = pathlib.Path(name)
        (directory / "tidemill.toml").write_text(config.replace("DIR", name))
        with Broker(partitions=partitions, flags=["--sink-dir", name, "--config", f"{name}/tidemill.toml", *flags]) as broker:
            broker.run("deploy", PROCESSES / "straight.bpmn", PROCESSES / "one_task.bpmn")
            yield broker, directory


@suite.check("filters select by record type, value type, intent, process, topic and tenant")
def filters():
    def of(record):
        return record["value"].get("bpmnProcessId")

    cases = {
        "all": ({"record-types": ["event", "COMMAND", "rejection"]}, lambda it: True),
        "rejections": ({"record-types": ["rejection"]}, lambda it: it["recordType"] == "COMMAND_REJECTION"),
        "types": ({"value-types": ["job", "VARIABLE"]}, lambda it: is_event(it) and it["valueType"] in ("JOB", "VARIABLE")),
        "intents": (
            {"intents": ["element-completed", "JOB.CREATED"]},
            lambda it: it["intent"] == "ELEMENT_COMPLETED" or (it["valueType"], it["intent"]) == ("JOB", "CREATED"),
        ),
        "process": ({"processes": ["one_task"]}, lambda it: is_event(it) and of(it) == "one_task"),
        "topic": ({"topics": ["default"]}, lambda it: is_event(it) and it["partitionId"] <= 2),
        "tenant": ({"tenants": ["acme"]}, lambda it: is_event(it) and it["partitionId"] == 3),
    }
    with started(partitions=2) as (broker, directory):
        for name, (settings, _) in cases.items():
            add(broker, name, Directory(directory / name, **settings).settings())
        broker.run("topic", "create", "other", "--partitions", "1", "--tenant", "acme")
        broker.run("deploy", PROCESSES / "one_task.bpmn", "--topic", "other")
        broker.run("create", "one_task", "--variables", '{"type": "a"}', "--topic", "other")
        for _ in range(2):
            create(broker, "straight", bpmnProcessId="one_task")
            create(broker, "one_task", type="a")
        expect(broker.run("create", "missing", check=False).returncode, "a rejection")
        records = [*broker.records(), *broker.records(topic="other")]
        for name, (_, keeps) in cases.items():
            wait_until_exported(broker, name, {"topic": 2, "tenant": 1}.get(name, 3))
            check_documents(Directory(directory / name).read(), expected_documents(records, keeps))


@suite.check("a file sink skips no record of an older copy of the data directory")
def older_copy():
    with started() as (broker, directory):
        add(broker, "out", Directory(directory / "out", **{"rotate-bytes": 1}).settings())
        wait_until_exported(broker, "out", 1)
        broker.stop()
        shutil.copytree(broker.data_dir, directory / "copy")
        broker.start()
        for _ in range(5):
            create(broker, run="first")
        wait_until_exported(broker, "out", 1)
        broker.stop()
        # The files that could be compared with the new records have been shipped.
        for path in sorted((directory / "out/1").iterdir())[:-1]:
            path.unlink()
        shutil.rmtree(broker.data_dir)
        shutil.copytree(directory / "copy", broker.data_dir)
        broker.start()
        for _ in range(8):
            create(broker, run="second")
        wait_for_failure(broker, "out", "elsewhere")
        (directory / "out/1").rename(directory / "moved")
        wait_until_exported(broker, "out", 1)
        values = [it["value"]["value"] for it in Directory(directory / "out").read() if it["valueType"] == "VARIABLE"]
        expect(values == ['"second"'] * 8, values)


@suite.check("a sink from the configuration file continues after a crash, and another one starts from now")
def configured():
    with started(config='[sinks.out]\ntype = "file"\npath = "DIR/out"\nrotate-bytes = 3000\n') as (broker, directory):
        out, recent = Directory(directory / "out"), Directory(directory / "recent", **{"from": "now", "rotate-bytes": 1, "keep-files": 3})
        create(broker)
        position = max(record["position"] for record in broker.records())
        add(broker, "now", Directory(directory / "now", **{"from": "now"}).settings())
        add(broker, "recent", recent.settings())
        # A kill usually comes before the checkpoint is saved. After a clean stop, the sink must continue from it.
        for end in (broker.kill, broker.stop, broker.kill, broker.kill):
            create(broker)
            wait_until_exported(broker, "out", 1)
            end()
            with out.files()[-1].open("a") as file:
                file.write('{"torn":')
            broker.start()
        create(broker)
        for name in ("out", "now", "recent"):
            wait_until_exported(broker, name, 1)
        check_documents(out.read(), expected_documents(broker.records()))
        # The records with which the sink is added may precede its start.
        documents = Directory(directory / "now").read()
        start = documents[0]["position"]
        expect(start > position and documents[0]["valueType"] == "METADATA", documents[0])
        check_documents(documents, expected_documents(it for it in broker.records() if it["position"] >= start))
        expect(len(out.files()) > 5 and all(path.stat().st_size < 9000 for path in out.files()), "the files rotate")
        expect([it["position"] for it in recent.read()] == [it["position"] for it in out.read()[-4:]], "old files are deleted")
        rewritten = tomllib.loads(broker.run("init", "-", "--config", directory / "tidemill.toml").stdout)
        expect(rewritten["sinks"]["out"]["rotate-bytes"] == 3000, "`tidemill init` keeps sinks")
        status, response = broker.request("POST", "/sinks/out/remove")
        expect(status == 400 and "configuration file" in response, response)
        expect(broker.request("POST", "/sinks/now/remove").status == 200 and not statuses(broker, "now"), "it is removed")
        expect(Directory(directory / "now").files() and 'sink="now"' not in broker.get("/metrics"), "only its files remain")


@suite.check("invalid definitions are refused with their cause, and never quote a secret")
def invalid():
    hook = {"type": "webhook", "url": "http://127.0.0.1:1/"}
    cases = [
        ({}, "type"),
        ([], "object"),
        ({"type": "mail"}, "type must be one of"),
        ({"type": "file"}, "path"),
        ({"type": "file", "path": "a", "rotate": 1}, "rotate"),
        ({"type": "file", "path": "../../x"}, "--sink-dir"),
        ({"type": "file", "path": "a", "intents": ["JOB.ACTIVATING"]}, "not an intent"),
        ({"type": "file", "path": "a", "on-lag": "drop"}, "on-lag"),
        (hook | {"secret": "hunter2"}, "cannot be given directly"),
        (hook | {"secret": {"env": "HOME"}}, "SINK_"),
        (hook | {"secret": {"file": "/users.toml"}}, "--sink-dir"),
        (hook | {"url": "http://user:hunter2@127.0.0.1:1/"}, "credentials"),
        (hook | {"log-bytes": "1M"}, "at least 128 MiB"),
        (hook | {"batch-records": 0}, "batch-records"),
    ]
    with started() as (broker, directory):
        for settings, cause in cases:
            status, response = broker.request("POST", "/sinks/a", settings)
            expect(status == 400 and cause in response and "hunter2" not in response, f"{settings}: {status} {response}")
        for name in ("history", "A", "%2E%2E", "a" * 49):
            expect(broker.request("POST", f"/sinks/{name}", {"type": "file", "path": "a"}).status == 400, name)
        add(broker, "a", {"type": "file", "path": "a"})
        expect("already exists" in broker.request("POST", "/sinks/a", hook).text, "names are unique")
        eventually("relative paths are in the data directory", lambda: Directory(broker.data_dir / "sinks/files/a").files())
        broker.stop()
        (directory / "tidemill.toml").write_text('[sinks.b]\ntype = "webhook"\nurl = "http://127.0.0.1:1"\nsecret = "hunter2"\n')
        broker.fails_to_start("sink 'b': secret")
        expect("hunter2" not in broker.log(), "the error quotes the secret")


@suite.check("the command line adds, tests, lists, pauses, resumes and removes a sink")
def command_line():
    def listed():
        items = json.loads(broker.run("sinks", "list", "--output", "json").stdout)["data"]["items"]
        return [(it["sink"], it["type"], it["state"]) for it in items if it["sink"] != "history"]

    with started() as (broker, directory):
        receiver = Receiver(directory)
        words = ["--type", "webhook", "--url", receiver.url, "--value-types", "process-instance,variable", "--set", "batch-records=2"]
        done = broker.run("sinks", "add", "hook", *words, "--set", f"secret.file={receiver.secret_file}")
        expect("accepted a test message" in done.stderr and "webhook" in done.stdout, done)
        broker.run("sinks", "pause", "hook")
        broker.stop()
        broker.start()
        create(broker, a=1)
        eventually("the pause survives a restart", lambda: listed() == [("hook", "webhook", "paused")])
        expect(not receiver.read(), "nothing is exported")
        broker.run("sinks", "resume", "hook")
        wait_until_exported(broker, "hook", 1)
        count = check_documents(receiver.read(), expected_documents(it for it in broker.records() if it["valueType"] in ("PROCESS_INSTANCE", "VARIABLE")))
        expect(len(receiver.requests) > count / 2, "two records per request")
        receiver.kill()
        expect("failed" in broker.run("sinks", "test", "hook", check=False).stderr, "the test fails")
        expect("set twice" in broker.run("sinks", "add", "b", *words, "--set", "url.env=SINK_URL", check=False).stderr, "a conflict")
        expect("its test failed" in broker.run("sinks", "add", "b", *words).stderr, "a target that is down")
        for name in ("hook", "b"):
            broker.run("sinks", "remove", name, "--yes")
        expect(listed() == [], listed())


@suite.check("masked variables appear in no record")
def masks():
    with started("--history-mask", "card*", "--history-leave-out", "pin") as (broker, directory):
        out = Directory(directory / "out", **{"record-types": ["event", "command", "rejection"]})
        add(broker, "out", out.settings())
        hidden = {"cardNumber": "SECRET", "pin": ["SECRET"]}
        key = create(broker, "one_task", type="a", big=2**63 - 1, nested={"variables": {"pin": 1}}, **hidden)
        broker.call("PUT", f"/v2/element-instances/{key}/variables", {"variables": hidden})
        broker.post("/v2/messages/publication", {"name": "m", "variables": hidden})
        broker.post("/v2/signals/broadcast", {"signalName": "s", "variables": hidden})
        instruction = {"elementId": "missing", "variableInstructions": [{"variables": hidden}]}
        broker.post(f"/v2/process-instances/{key}/modification", {"activateInstructions": [instruction]}, 400)
        (job,) = broker.wait_for_jobs("a")
        broker.post(f"/v2/jobs/{job['jobKey']}/completion", {"variables": hidden})
        wait_until_exported(broker, "out", 1)
        expect(len({it["valueType"] for it in broker.records("cardNumber")}) >= 7, "the log has the variables")
        expect(not list(broker.records("SECRET")), "/records shows a hidden value")
        documents = out.read()
        expect("SECRET" not in json.dumps(documents), [it for it in documents if "SECRET" in json.dumps(it)])
        variables = {it["value"]["name"]: it["value"]["value"] for it in documents if it["valueType"] == "VARIABLE"}
        expect(variables["cardNumber"] == '"***"' and "pin" not in variables, variables)
        created = next(it for it in documents if it["valueType"] == "PROCESS_INSTANCE_CREATION")["value"]["variables"]
        expect(created == {"type": "a", "big": 2**63 - 1, "nested": {"variables": {"pin": 1}}, "cardNumber": "***"}, created)


@suite.check("rejected records go to the dead-letter file, and oversized requests are split")
def rejections():
    def respond(body, size):
        if size > 20_000:
            return 413, {}
        return (400, {}) if any(it["value"].get("name") == "poison" for it in body["data"]) else None

    with started() as (broker, directory):
        receiver = Receiver(directory)
        receiver.respond = respond
        for variables in ({}, {"poison": 1}, {}, {"large": "x" * 30_000}, {}):
            create(broker, **variables)
        add(broker, "hook", receiver.settings())
        wait_until_exported(broker, "hook", 1)
        expected = expected_documents(broker.records())
        letters = dead_letters(broker, "hook")
        expect([it["reason"][:10] for it in letters] == ["status 400", "status 413", "status 413"], [it["reason"] for it in letters])
        expect(all(expected.pop((1, it["record"]["position"])) == it["record"] for it in letters), "the letters have the records")
        check_documents(receiver.read(), expected)
        expect(statuses(broker, "hook")[0]["deadLetters"] == 3, statuses(broker, "hook"))
        eventually("the metric", lambda: broker.metric("tidemill_sink_dead_letters_total") == 3)

        path = broker.data_dir / "sinks/dead-letters/hook/1.jsonl"
        os.truncate(path, 64 << 20)
        create(broker, poison=2)
        eventually("a full file stops the sink", lambda: "dead-letter file" in statuses(broker, "hook")[0]["reason"])
        path.unlink()
        wait_until_exported(broker, "hook", 1)
        expect(len(dead_letters(broker, "hook")) == 1, "the record was not dropped")


@suite.check("a webhook uses TLS and rotated secrets, honors Retry-After and 410, and logs no credentials")
def webhook():
    def failure():
        return statuses(broker, "hook")[0]["reason"]

    with started() as (broker, directory):
        authority, certificate, key = server_certificate(directory, "localhost")
        receiver = Receiver(directory, (certificate, key))
        (directory / "url").write_text(receiver.url + "?token=hunter2")
        (directory / "token").write_text("Bearer hunter2")
        settings = receiver.settings() | {"url": {"file": f"{directory}/url"}, "authorization": {"file": f"{directory}/token"}}
        add(broker, "untrusted", settings)
        # Two concatenated files, each with a byte-order mark.
        (directory / "all.pem").write_text(f"\ufeff# The authority\n\ufeff{(directory / authority).read_text()}")
        add(broker, "hook", settings | {"ca-file": f"{directory}/all.pem"})
        expect("certificate" in broker.request("POST", "/sinks/untrusted/test").text, "the certificate is verified")
        wait_until_exported(broker, "hook", 1)
        expect(receiver.requests[0]["authorization"] == "Bearer hunter2", receiver.requests)

        receiver.secret = "whsec_" + "QUJD" * 8
        create(broker)
        eventually("a wrong secret", lambda: "401" in failure())
        receiver.secret_file.write_text(receiver.secret_file.read_text() + receiver.secret)
        wait_until_exported(broker, "hook", 1)

        for status, headers in ((429, {"retry-after": "3000"}), (410, {})):
            receiver.respond = lambda *_, response=(status, headers): response
            create(broker)
            eventually("the refusal", lambda status=status: f"status {status}" in failure())
            receiver.respond, count, errors = lambda *_: None, len(receiver.requests), statuses(broker, "hook")[0]["errors"]
            eventually("more attempts", lambda errors=errors: statuses(broker, "hook")[0]["errors"] >= errors + 2)
            expect(len(receiver.requests) == count, "no request is sent meanwhile")
            expect(broker.request("POST", "/sinks/hook/test").status == 200, "a successful test ends the suspension")
            wait_until_exported(broker, "hook", 1)
        check_documents(receiver.read(), expected_documents(broker.records()))
        visible = broker.log() + broker.request("GET", "/sinks").text + (broker.data_dir / "sinks/state.json").read_text()
        expect("hunter2" not in visible and receiver.secret not in visible, "secrets stay secret")


@suite.check("a hanging target delays no other sink, and causes a reported gap or backpressure, as configured")
def lag():
    def fill_until(what, condition):
        for _ in range(2000):
            if condition():
                return
            broker.post("/v2/messages/publication", {"name": "filler", "variables": {"x": "x" * 500_000}}, (200, 503))
        raise AssertionError(f"{what}: {broker.get('/sinks')}")

    def has_backpressure():
        return broker.post("process-instances", {"processDefinitionId": "straight"}, (200, 503)).get("title") == "RESOURCE_EXHAUSTED"

    # The log must be compacted to cause a gap.
    with started("--snapshot-log-bytes", "65536", "--log-retention-bytes", "0") as (broker, directory):
        receiver, released = Receiver(directory), threading.Event()
        receiver.respond = lambda *_: released.wait() and None
        common = {"log-bytes": "128MiB", "value-types": ["process-instance"]}
        out = Directory(directory / "out", **{"value-types": ["process-instance"]})
        add(broker, "out", out.settings())
        add(broker, "hook", receiver.settings() | common)
        create(broker)
        eventually("the request hangs", lambda: receiver.requests)
        fill_until("backpressure", has_backpressure)
        expect(statuses(broker, "hook")[0]["appliesBackpressure"], statuses(broker, "hook"))
        wait_until_exported(broker, "out", 1)
        released.set()
        wait_until_exported(broker, "hook", 1)
        check_documents(receiver.read(), {(1, it["position"]): it for it in out.read()}, deduplicates=False)
        create(broker)

        broker.post("/sinks/hook/remove")
        receiver.kill()
        add(broker, "skipping", receiver.settings() | common | {"on-lag": "skip"})
        create(broker)
        first = eventually("the sink fails", lambda: next((it for it in statuses(broker, "skipping") if it["errors"]), None))["nextPosition"]
        fill_until("compaction", lambda: json.loads(broker.record_page(1, 0)[0])["position"] > first)
        eventually("the gap is reported", lambda: broker.metric("tidemill_sink_skipped_records_total") > 0)
        receiver.start()
        key = create(broker)
        eventually("the sink continues", lambda: any(it["key"] == key for it in receiver.read()))


sys.exit(suite.main())
