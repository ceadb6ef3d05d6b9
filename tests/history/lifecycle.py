"""The history of one broker: its modes, backpressure, large data, and deletion on request.

  python -m tests.history.lifecycle [WORD...]
"""

import json
import pathlib
import sys

from tests.broker.small_disk import SmallDisk
from tests.harness import PROCESSES, Broker, Suite, eventually, expect
from tests.history.files import files_with

suite = Suite("history lifecycle")
ONE_TASK = PROCESSES / "one_task.bpmn"


def create(broker, variables=None, cancel=False, **more):
    key = broker.create("one_task", {"type": "work", **(variables or {})}, **more)
    if cancel:
        broker.post(f"process-instances/{key}/cancellation", {}, 204)
    return key


@suite.check("a new data directory has the full history, and a directory keeps its mode")
def modes():
    def mode(*flags):
        broker.stop()
        broker.flags = list(flags)
        broker.start()
        status, response = broker.request("POST", "/v2/process-instances/search", {})
        return "off" if status == 403 else "sampled" if response["page"].get("isSampled") else "full"

    with Broker() as broker:
        seen = [mode(), mode("--history", "sampled"), mode(), mode("--history", "off"), mode()]
        expect(seen == ["full", "sampled", "sampled", "off", "off"], seen)


@suite.check("the load generator finds every instance, and notices when the history lacks some")
def verified_load():
    load = ["load", "--duration", "1", "--warmup", "0", "--quiet", "--verify-history"]
    with Broker() as broker:
        broker.run(*load, f"http://{broker.http}")
        expect(not broker.request("GET", "/v2/jobs/statistics/global").body["isIncomplete"], "the statistics are complete")
    with Broker(flags=["--history", "counts"]) as broker:
        done = broker.run(*load, f"http://{broker.http}", check=False)
        expect(done.returncode and "the history is incomplete" in done.stderr, done.stderr)
        expect("does not keep every ended instance" in broker.run("search", "instances").stderr, "the command line says so")


@suite.check("a paused history shows in the metrics, then refuses new instances and loses nothing, unless it is skipped")
def backpressure():
    def try_create():
        return broker.request("POST", "/v2/process-instances", {"processDefinitionId": "one_task", "variables": {"type": "work"}})

    def publish():
        return broker.request("POST", "/v2/messages/publication", {"name": "filler", "correlationKey": "", "variables": {"x": "x" * 1_000_000}}).status

    # Only the paused history may keep the log from being compacted.
    flags = ["--snapshot-log-bytes", "1M", "--log-retention-bytes", "0"]
    with SmallDisk(1 << 30) as disk, Broker(data_dir=disk.path / "data", partitions=1, flags=flags) as broker:
        broker.run("deploy", ONE_TASK)
        broker.run("sinks", "pause", "history", "--seconds", "600")
        eventually("the metric", lambda: broker.metric("tidemill_sink_stopped") == 1)
        keys = {create(broker, cancel=True)}
        expect(broker.metric("tidemill_sink_backpressure") == 0, "the alert comes first")
        eventually("backpressure", lambda: publish() == 503 and broker.metric("tidemill_sink_backpressure") == 1, pause=0.01)
        status, problem = try_create()
        expect(status == 503 and "the history" in problem["detail"], problem)

        broker.run("sinks", "resume", "history")
        eventually("the end of the backpressure", lambda: broker.metric("tidemill_sink_backpressure") == 0)
        found = broker.search_page("process-instances", {})
        expect({item["processInstanceKey"] for item in found["items"]} == keys and not found["page"]["completeSince"], found)

        broker.run("sinks", "pause", "history", "--seconds", "600")
        eventually("backpressure", lambda: publish() == 503 and broker.metric("tidemill_sink_backpressure") == 1, pause=0.01)
        broker.run("sinks", "skip", "history")
        create(broker)


@suite.check("no file is mapped for writing, which would raise SIGBUS on a full disk")
def no_writable_mappings():
    with Broker(partitions=1) as broker:
        broker.run("deploy", ONE_TASK)
        create(broker, cancel=True)
        for entity in ("process-instances", "element-instances"):
            expect(broker.search(entity), entity)
        mappings = pathlib.Path(f"/proc/{broker.process.pid}/maps").read_text().splitlines()
        writable = [line for line in mappings if str(broker.data_dir) in line and " rw-s " in line]
        expect(not writable, writable)


@suite.check("a history that is enabled late has the running instances with their labels and the clock, and reports the gap")
def late():
    # The log must be compacted, so that the history cannot be rebuilt from it.
    flags = ["--history", "off", "--snapshot-log-bytes", "64K", "--log-retention-bytes", "0", "--controlled-clock"]
    with Broker(partitions=1, flags=flags) as broker:
        broker.run("deploy", ONE_TASK)
        broker.call("PUT", "clock", {"timestamp": 1_700_000_000_000})
        create(broker, cancel=True)
        key = create(broker, businessId="B19", tags=["x"])

        def is_compacted():
            broker.request("POST", "/v2/messages/publication", {"name": "filler", "correlationKey": "", "variables": {"x": "x" * 500_000}})
            return json.loads(broker.record_page(1, 0)[0])["position"] > 50

        eventually("the compaction", is_compacted, pause=0)
        broker.stop()
        broker.flags[1] = "full"
        broker.start()
        found = broker.search_page("process-instances", {"filter": {"state": {"$in": ["ACTIVE", "TERMINATED", "SUSPENDED"]}}})
        items = [(item["processInstanceKey"], item["businessId"], item["tags"]) for item in found["items"]]
        expect(items == [(key, "B19", ["x"])] and found["page"]["completeSince"], found)
        expect(broker.request("GET", "/v2/jobs/statistics/global").body["isIncomplete"], "the statistics report the gap")
        report = broker.post("process-definitions/statistics/analytics", {"processDefinitionId": "one_task"})
        expect(found["items"][0]["startDate"].startswith("2023-11-14") and report["age"]["max"] == 0, f"the clock is pinned: {report}")


@suite.check("deleted instances, batches and definitions leave no trace in the files")
def deletion():
    with Broker() as broker:
        broker.run("deploy", ONE_TASK)
        kept, running = create(broker, {"name": "Kept Person"}, cancel=True), create(broker, {"name": "Erika One"}, businessId="Erika")
        broker.search_page("variables", {})
        path = f"/v2/process-instances/{running}/deletion"
        expect(broker.request("POST", path, {}).status == 409, "a running instance stays")
        broker.run("cancel", running)
        broker.search_page("variables", {})
        eventually("the value in the files", lambda: files_with(broker.data_dir, "Erika"))
        expect([broker.request("POST", path, {}).status for _ in range(2)] == [204, 404], "it is deleted once")
        expect(not broker.search("variables", processInstanceKey=running), "searches hide it at once")
        eventually("the erasure", lambda: not files_with(broker.data_dir, "Erika"))

        ended = {create(broker, {"name": "Max Many"}, cancel=True) for _ in range(5)}
        active = create(broker, {"name": "Max Many"})
        by_name = {"variables": [{"name": "name", "value": '"Max Many"'}]}
        batch = broker.request("POST", "/v2/process-instances/deletion", {"filter": by_name}).body["batchOperationKey"]
        eventually("the batch", lambda: broker.request("GET", f"/v2/batch-operations/{batch}").body["state"] == "COMPLETED")
        left = {item["processInstanceKey"] for item in broker.search("process-instances")}
        expect(left == {kept, active}, f"{left}; {ended} were to be deleted")

        path = f"/v2/resources/{broker.search('process-definitions')[0]['processDefinitionKey']}/deletion"
        broker.run("cancel", active)
        expect([broker.request("POST", path, body).status for body in ({}, {"deleteHistory": True})] == [200, 200], "also after its deletion")
        broker.kill()
        broker.start()
        for entity in ("process-definitions", "process-instances", "element-instances", "variables", "jobs"):
            expect(not broker.search(entity), f"{entity} are left")
        eventually("the erasure", lambda: not files_with(broker.data_dir, "Kept Person") + files_with(broker.data_dir, "one_task"))


@suite.check("large values and instances are kept whole, and large pages are complete or refused")
def large():
    with Broker(partitions=1) as broker:
        broker.run("deploy", ONE_TASK)
        key, values = create(broker), {f"v{number:02}": f"{number}" + "x" * (1 << 20) for number in range(20)}
        for name, value in values.items():
            expect(broker.request("PUT", f"/v2/element-instances/{key}/variables", {"variables": {name: value}}).status == 204, name)
        broker.run("cancel", key)
        expect(len(broker.search_page("process-instances", {"filter": {"state": "TERMINATED"}})["items"]) == 1, "too large for the archive")
        path = "/v2/variables/search?truncateValues=false"
        first = broker.request("POST", path, {}).body
        rest = broker.request("POST", path, {"page": {"after": first["page"]["endCursor"]}}).body
        expect(first["page"]["isTruncated"] and "isTruncated" not in rest["page"], first["page"])
        expect({item["name"]: json.loads(item["value"]) for item in first["items"] + rest["items"]} == {"type": "work", **values}, "all values")
        names = [item["name"] for item in broker.request("POST", path, {"page": {"from": 18}}).body["items"]]
        expect(names == ["v17", "v18", "v19"] and broker.request("POST", path, {"page": {"from": 1}}).status == 400, names)
        expect(broker.request("POST", f"/v2/process-instances/{key}/deletion", {}).status == 204 and not broker.search("variables"), key)


if __name__ == "__main__":
    sys.exit(suite.main())
