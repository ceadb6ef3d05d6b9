"""Compares the search API of real brokers with a naive model of the committed records.

  python -m tests.history.oracle [--seeds FIRST..END] [--per-cluster N] [--postgres] [--tiny] [--power-loss] [--crash-points]

Each seed deploys random processes, runs random operations, and checks random filters, sort orders and page walks. The
operations include restarts, leader changes, deletions, and a clock that moves by days in both directions. Seeds share a
cluster, which has one or three brokers in turn. Every response must also parse as its model in Camunda's Python SDK,
which is generated from the OpenAPI description.

With --postgres, the brokers also export to PostgreSQL, and its tables are compared with the model. The embedded
history then keeps only one day, and the clock moves ahead by days, so most finished instances are found only in PostgreSQL.

With --tiny, a few instances fill a block, a segment or a buffer, so kills interrupt every kind of background work.
With --power-loss, all brokers are killed at once, and lose what they have not flushed.
With --crash-points too, a broker is then killed at each of the CRASH_POINTS, once with and once without a power loss.
"""

import argparse
import collections
import contextlib
import itertools
import json
import pathlib
import random
import time

from camunda_orchestration_sdk import models as sdk

from tests.broker.forgetful_disk import ForgetfulDisk
from tests.harness import PROCESSES, Cluster, Refused, eventually, same
from tests.history import processes
from tests.history.files import files_with
from tests.history.model import ENTITIES, Model
from tests.history.queries import Queries, wire
from tests.history.sqlite_copy import query_copy
from tests.sinks.exports import add, wait_until_exported
from tests.sinks.postgres_server import Database, Server

PARTITIONS = 2
# The operations include purges and clock changes.
FLAGS = ["--controlled-clock", "--allow-purge"]
DAY_MS = 86_400_000
# For each entity: the SDK's prefix of its models, and the field by which one item is fetched.
SCHEMAS = {
    "process-definitions": ("ProcessDefinition", "processDefinitionKey"),
    "process-instances": ("ProcessInstance", "processInstanceKey"),
    "element-instances": ("ElementInstance", "elementInstanceKey"),
    "variables": ("Variable", "variableKey"),
    "jobs": ("Job", None),
    "incidents": ("Incident", "incidentKey"),
    "user-tasks": ("UserTask", "userTaskKey"),
    "message-subscriptions": ("MessageSubscription", None),
    "correlated-message-subscriptions": ("CorrelatedMessageSubscription", None),
    "decision-instances": ("DecisionInstance", "decisionEvaluationInstanceKey"),
}
# For each kind of background step: its operations on the history's files. Evictions and the reclamation of space change only
# memory until the next checkpoint.
CRASH_POINTS = {
    "block": [("write", ".seg"), ("flush", ".seg"), ("flush", "/ended")],
    "checkpoint": [("write", "open.db-journal"), ("flush", "open.db-checksums"), ("flush", "open.db-journal"), ("write", "open.db"),
                   ("resize", "open.db"), ("flush", "open.db"), ("remove", "open.db-journal"), ("resize", "open.db-checksums")],
    "deployment": [("write", "definitions.db"), ("remove", "definitions.db-journal")],
    "merge": [("rename", ".group")],
    "erasure": [("write", ".tmp"), ("rename", ".seg"), ("remove", ".group")],
}


class Unsettled(Exception):
    """A history still lags."""


class Discard:
    """A model that ignores all records."""

    def take(self, _):
        pass


class Run:
    """One cluster, and the model of everything that it has committed."""

    def __init__(self, cluster):
        self.cluster, self.model, self.rng = cluster, Model(), random.Random(0)
        self.positions = dict.fromkeys(range(1, PARTITIONS + 1), 0)
        self.counts, self.process_ids = collections.Counter(), []
        self.leaders = cluster.wait_for_leaders()
        self.deploy("price.dmn", processes.DECISION)

    def any_broker(self):
        return self.rng.choice(self.cluster.brokers)

    def command(self, path, body=None, method="POST"):
        """The model may be behind, so a command can be rejected."""
        return self.any_broker().call(method, path, body or {}, (200, 204, 404, 409))

    def query(self, path, body=None):
        status, response = self.any_broker().request("GET" if body is None else "POST", path, body)
        if status == 503 and "PostgreSQL" in response["detail"]:
            raise Unsettled
        assert status == 200, f"{path} {body}: {status} {response}"
        page = response.get("page", {})
        if "incompletePartitions" in page or "missingPartitions" in page:
            raise Unsettled
        assert page.get("completeSince") is None and "isSampled" not in page, page
        return response

    def deploy(self, name, content):
        self.any_broker().deploy({name: content})

    def read_records(self):
        """Returns whether there were new ones."""
        before = dict(self.positions)
        for partition in self.positions:
            leader = self.cluster.brokers[self.leaders[partition]]
            while lines := leader.record_page(partition, self.positions[partition]):
                for record in map(json.loads, lines):
                    self.model.take(record)
                    self.positions[partition] = record["position"] + 1
        return before != self.positions

    def pick(self, entity, *states):
        rows = [row for row in self.model.rows[entity].values() if not states or row["state"] in states]
        # The newest ones more often, so that most instances end.
        return self.rng.choice(rows[-8:] if self.rng.random() < 0.7 else rows) if rows else {"_key": (1 << 51) + (1 << 40)}

    def create(self):
        rng = self.rng
        body = {"processDefinitionId": rng.choice(self.process_ids[-3:]), "variables": self.variables()}
        named = {"businessId": f"order-{rng.randint(1, 5)}", "tags": rng.sample(["red", "urgent"], rng.randint(0, 2))}
        return self.command("process-instances", body | (named if rng.random() < 0.4 else {}))

    def variables(self):
        return processes.variables(self.rng) | {"n": self.rng.randint(0, 4)}

    def work(self):
        rng = self.rng
        activation = {"type": rng.choice(processes.JOB_TYPES), "worker": rng.choice(processes.PEOPLE), "requestTimeout": -1}
        for job in (self.command("jobs/activation", activation | {"timeout": DAY_MS, "maxJobsToActivate": 4}) or {}).get("jobs", []):
            outcomes = [
                ("completion", {"variables": processes.variables(rng)}),
                ("failure", {"retries": rng.randint(0, 1), "errorMessage": "The card was Declined by the bank"}),
                ("error", {"errorCode": "gone"}),
                (None, None),
            ]
            ((action, body),) = rng.choices(outcomes, [12, 3, 1, 1])
            if action:
                self.command(f"jobs/{job['jobKey']}/{action}", body)

    def resolve(self):
        incident = self.pick("incidents", "ACTIVE")
        if incident.get("jobKey"):
            self.command(f"jobs/{incident['jobKey']}", {"changeset": {"retries": 1}}, "PATCH")
        self.command(f"incidents/{incident['_key']}/resolution")

    def disturb(self):
        rng, cluster = self.rng, self.cluster
        broker = rng.choice(cluster.brokers)
        if cluster.size > 1 and rng.random() < 0.6:
            cluster.transfer(rng.randint(1, PARTITIONS), broker)
        else:
            broker.kill()
            broker.start()
        self.leaders = cluster.wait_for_leaders()
        cluster.wait_until_healthy()

    def purge(self):
        """Afterwards, the cluster must look as if it had only the records after the purge."""
        change = self.any_broker().post("/actuator/cluster/purge", status=202)["changeId"]
        for broker in self.cluster.brokers:
            same(broker.get("topology")["lastCompletedChangeId"], str(change))
        self.model, self.process_ids = Discard(), []
        self.read_records()
        self.model = Model()
        self.disturb()
        self.deploy("price.dmn", processes.DECISION)

    def move_clock(self, offset_ms):
        self.any_broker().call("POST", "/actuator/clock/add", {"offsetMilli": offset_ms})

    def reset_clock(self):
        self.any_broker().call("DELETE", "/actuator/clock")

    def before_checks(self):
        pass

    def operate(self):
        rng, pick, command = self.rng, self.pick, self.command

        def running():
            return pick("process-instances", "ACTIVE")["_key"]

        def of_process():
            return {"filter": {"processDefinitionId": rng.choice(self.process_ids)}}

        def publish(name):
            return command("messages/publication", {"name": name, "correlationKey": str(rng.randint(0, 4)), "variables": {"n": 2}})

        def evaluation():
            return pick("decision-instances").get("decisionEvaluationKey", 1 << 51)

        def delete_definition():
            command(f"resources/{pick('process-definitions')['_key']}/deletion", {"deleteHistory": rng.random() < 0.5})

        operations = [
            (80, self.create),
            (120, self.work),
            (20, self.resolve),
            (8, lambda: command(f"process-instances/{running()}/business-id-assignment", {"businessId": "order-1"})),
            (25, lambda: command(f"user-tasks/{pick('user-tasks', 'CREATED')['_key']}/completion", {"variables": self.variables()})),
            (8, lambda: command(f"user-tasks/{pick('user-tasks', 'CREATED')['_key']}/assignment", {"assignee": "bob"})),
            (25, lambda: publish(processes.MESSAGE)),
            (8, lambda: publish(f"begin{rng.choice(self.process_ids[-3:])}")),
            (20, lambda: command(f"process-instances/{running()}/cancellation")),
            (8, lambda: command(f"process-instances/{running()}/suspension")),
            (6, lambda: command(f"process-instances/{pick('process-instances', 'SUSPENDED')['_key']}/resumption")),
            (12, lambda: command(f"element-instances/{running()}/variables", {"variables": self.variables()}, "PUT")),
            (5, lambda: command("decision-definitions/evaluation", {"decisionDefinitionId": "price", "variables": {"n": 1}})),
            (5, lambda: command(f"process-instances/{pick('process-instances')['_key']}/deletion")),
            (2, lambda: command(f"decision-instances/{evaluation()}/deletion")),
            (3, lambda: command(f"process-instances/{rng.choice(['cancellation', 'incident-resolution', 'deletion'])}", of_process())),
            (2, delete_definition),
            (3, lambda: self.move_clock(rng.choice([DAY_MS, DAY_MS // 2, -DAY_MS]))),
            (1, self.reset_clock),
            (1, self.disturb),
        ]
        weights, actions = zip(*operations, strict=True)
        rng.choices(actions, weights)[0]()

    def seed(self, seed):
        self.rng = rng = random.Random(seed)
        if seed % 8 == 5:
            self.purge()
        callable_ids = []
        # A process only calls those with a lower number, so calls end.
        for number in sorted(rng.sample(range(6), rng.randint(1, 3))):
            self.deploy(f"p{number}.bpmn", processes.Generator(rng, list(callable_ids)).process(f"p{number}"))
            callable_ids.append(f"p{number}")
        self.process_ids += callable_ids
        for step in range(40):
            self.operate()
            # More finished instances keep the background work busy.
            if self.cluster.brokers[0].environment.get("TEST_TINY_HISTORY") and (created := self.create()):
                self.command(f"process-instances/{created.get('processInstanceKey', 1 << 51)}/cancellation")
            if step % 4 == 3:
                self.read_records()
        self.before_checks()
        self.refresh()
        for check in [self.check_search] * 16 + [self.check_item] * 4 + [self.check_instance] * 2 + [self.check_running]:
            self.settled(check, rng.random())

    def refresh(self):
        self.items = self.model.items()

    def settled(self, check, seed):
        """Repeats a comparison only if the response was marked as incomplete, or the log has records that the model lacked."""

        def attempt():
            try:
                check(Queries(random.Random(seed), self.items, self.model.batches))
                return True
            except Unsettled:
                self.read_records()
            except AssertionError:
                self.leaders = self.cluster.wait_for_leaders()
                if not self.read_records():
                    raise
            self.refresh()
            return False

        eventually("a comparison without concurrent changes", attempt)

    def entity(self, queries):
        """A random entity that has items, or None."""
        entities = [entity for entity in [*ENTITIES, "process-instances", "process-instances"] if self.items[entity]]
        return queries.rng.choice(entities) if entities else None

    def compare(self, what, found, rows):
        expected = [{field: wire(field, value) for field, value in row.items() if field[0] != "_"} for row in rows]
        for row in (row for row in expected if "decisionEvaluationKey" in row):
            # A decision that was evaluated outside a process has -1 for the keys of the process.
            for field in ("processDefinitionKey", "processInstanceKey", "elementInstanceKey"):
                row[field] = row[field] or "-1"
        for at, (item, row) in enumerate(zip(found, expected, strict=False)):
            differences = {field: (str(item[field])[:99], str(row[field])[:99]) for field in row if item[field] != row[field]}
            assert not differences, f"{what}: item {at} has (found, expected) {differences}"
        assert len(found) == len(expected), f"{what}: {len(found)} items instead of {len(expected)}"
        self.counts["items"] += len(found)

    def check_empty(self):
        """After a purge, the deletion of the only definition can leave no item from which to derive a query."""
        for entity in ENTITIES:
            self.compare(entity, self.query(f"{entity}/search", {})["items"], [])
        self.counts["checks of an empty history"] += 1

    def check_search(self, queries):
        rng, entity = queries.rng, self.entity(queries)
        if entity is None:
            self.check_empty()
            return
        tests, holds = queries.filter(entity)
        sort, rows = queries.sorted(entity, [row for row in self.items[entity] if holds(row)])
        limit = rng.choice([1, 3, 10, 25])

        def page(start, first, end):
            body = {"filter": tests, "sort": sort, "page": {"limit": limit} | start}
            response, what = self.query(f"{entity}/search", body), f"{entity} {json.dumps(body)}"
            getattr(sdk, SCHEMAS[entity][0] + "SearchQueryResult").from_dict(response)
            self.compare(what, response["items"], rows[max(first, 0) : end])
            total, has_more = response["page"]["totalItems"], response["page"]["hasMoreTotalItems"]
            assert total <= len(rows) if has_more else total == len(rows), f"{what}: total {total} instead of {len(rows)}"
            self.counts["pages"] += 1
            return response["page"]

        at = rng.choice([0, rng.randint(0, len(rows))])
        info = page({"from": at}, at, at + limit)
        for _ in range(2):
            if info["startCursor"] and rng.random() < 0.4:
                info, at = page({"before": info["startCursor"]}, at - limit, at), at - limit
                if at < 0:
                    return
            elif info["endCursor"]:
                info, at = page({"after": info["endCursor"]}, at + limit, at + 2 * limit), at + limit

    def check_item(self, queries):
        entity = self.entity(queries)
        if entity is None:
            self.check_empty()
            return
        (schema, field), row = SCHEMAS[entity], dict(queries.rng.choice(self.items[entity]))
        if field:
            item = self.query(f"{entity}/{row[field]}")
            getattr(sdk, schema + ("GetQueryResult" if entity == "decision-instances" else "Result")).from_dict(item)
            if entity == "variables":
                row.update(value=row["_value"], isTruncated=False)
            self.compare(f"{entity}/{row[field]}", [item], [row])
            assert [rule["ruleId"] for rule in item.get("matchedRules", [])] == row.get("_rules", []), item

    def check_instance(self, queries):
        if not self.items["process-instances"]:
            return
        instance = queries.rng.choice(self.items["process-instances"])
        path, counts = f"process-instances/{instance['_key']}", collections.Counter()
        for element in queries.of_instance("element-instances", instance):
            state = {"ACTIVE": "active", "COMPLETED": "completed", "TERMINATED": "canceled"}[element["state"]]
            if element["hasIncident"] or element["type"] != "MULTI_INSTANCE_BODY":
                counts[element["elementId"], "incidents" if element["hasIncident"] else state] += 1
        found = self.query(f"{path}/statistics/element-instances")["items"]
        found = {(item["elementId"], name): count for item in found for name, count in item.items() if name != "elementId" and count}
        assert found == counts, f"{path}: {found} instead of {counts}"
        flows = {item["elementId"] for item in self.query(f"{path}/sequence-flows")["items"]}
        assert flows == self.model.flows.get(instance["_key"], set()), f"{path}: {flows}"
        tree = {instance["_key"]}
        for row in sorted(self.items["process-instances"], key=lambda row: row["_key"]):
            tree |= {row["_key"]} if row["parentProcessInstanceKey"] in tree else set()
        incidents = sorted((row for row in self.items["incidents"] if row["_instance"] in tree), key=lambda row: row["_key"])
        self.compare(f"{path}/incidents", self.query(f"{path}/incidents/search", {"page": {"limit": 1000}})["items"], incidents)

    def check_running(self, _):
        running = [row for row in self.items["process-instances"] if not row["endDate"]]
        counts = collections.Counter((row["processDefinitionId"], row["hasIncident"]) for row in running)
        found = collections.Counter()
        for item in self.query("process-definitions/statistics/process-instances", {})["items"]:
            for has_incident, word in ((True, "With"), (False, "Without")):
                found[item["processDefinitionId"], has_incident] += item[f"activeInstances{word}IncidentCount"]
        assert found == counts, f"{found} instead of {counts}"


class PowerLossRun(Run):
    def __init__(self, cluster, disk):
        super().__init__(cluster)
        self.disk = disk

    def operate(self):
        super().operate()
        if self.rng.random() < 0.08:
            self.disturb()

    def disturb(self):
        time.sleep(self.rng.expovariate(20))
        for broker in self.cluster.brokers:
            broker.kill()
        self.disk.forget()
        self.counts["power losses"] += 1
        self.cluster.start()
        self.leaders = self.cluster.wait_for_leaders()
        self.cluster.wait_until_healthy()


class CrashPointRun(PowerLossRun):
    def __init__(self, cluster, disk):
        super().__init__(cluster, disk)
        self.numbers, self.finished, self.erased = itertools.count(), [], []

    def cause(self, step):
        """Makes work for the history."""
        number, broker = next(self.numbers), self.cluster.brokers[0]
        if step == "deployment":
            self.deploy("one_task.bpmn", (PROCESSES / "one_task.bpmn").read_text() + " " * number)
        secret = f"secret number {number}."
        key = broker.create("one_task", {"type": "other", "secret": secret, "text": "x" * 3_000})
        if number % 5:
            broker.post(f"process-instances/{key}/cancellation")
            self.finished.append((key, secret))
        if step == "erasure" and number % 2:
            key, secret = self.finished.pop(0)
            broker.post(f"process-instances/{key}/deletion")
            self.erased.append(secret)

    def crash_at(self, step, operation, suffix, loses_power):
        broker = self.cluster.brokers[0]
        self.disk.crash_at(operation, f"/{broker.data_dir.name}/history/*{suffix}")

        def has_crashed():
            try:
                self.cause(step)
            except Refused as refused:
                # Any failure of a request is expected, but only from a broker that has been killed.
                eventually(f"the crash after {refused}", broker.process.poll)
            return broker.process.poll() is not None

        eventually(f"{operation} of {suffix}", has_crashed, pause=0.1)
        broker.kill()
        if loses_power:
            self.disk.forget()
        broker.start()
        self.cluster.wait_until_healthy()
        self.counts["crash points"] += 1

    def check_everything(self, _):
        for entity in ENTITIES:
            rows = sorted(self.items[entity], key=lambda row: row["_key"])
            self.compare(entity, self.query(f"{entity}/search", {"page": {"limit": 10_000}})["items"], rows)

    def seed(self, seed):
        super().seed(seed)
        self.deploy("one_task.bpmn", (PROCESSES / "one_task.bpmn").read_text())
        for step, points in CRASH_POINTS.items():
            for point, loses_power in itertools.product(points, (False, True)):
                self.crash_at(step, *point, loses_power)
                self.read_records()
                self.refresh()
                for check in [self.check_everything, self.check_search, self.check_search, self.check_running]:
                    self.settled(check, self.rng.random())
        data_dir = self.cluster.brokers[0].data_dir
        for secret in self.erased:
            eventually(lambda s=secret: f"the erasure of '{s}' from {files_with(data_dir, s)}", lambda s=secret: not files_with(data_dir, s))
        assert self.erased and files_with(data_dir, self.finished[0][1]), "other values are found in the files"


class ExportingRun(Run):
    """A run whose brokers export to PostgreSQL."""

    def __init__(self, cluster, database):
        self.database, self.offset_ms = database, -3_000 * DAY_MS
        add(cluster.brokers[0], database.name, database.settings())
        super().__init__(cluster)
        self.reset_clock()

    def reset_clock(self):
        """The clock stays in the past, because the history expires nothing that is new by the wall clock."""
        super().reset_clock()
        self.move_clock(self.offset_ms)

    def disturb(self):
        super().disturb()
        self.reset_clock()

    def before_checks(self):
        if self.rng.random() < 0.75:
            wait_until_exported(self.cluster.brokers[0], self.database.name, PARTITIONS)
            self.offset_ms += 3 * DAY_MS
            self.reset_clock()
            for _ in range(4):
                self.create()
        self.read_records()

    def seed(self, seed):
        super().seed(seed)
        self.settled(self.check_tables, 0)
        sql = "SELECT 1 FROM mark WHERE name = 'expired_until' AND number > 0"
        self.counts["seeds after an expiry"] += len(query_copy(self.cluster.brokers[0].data_dir / "history/1/open.db", sql))

    def check_tables(self, _):
        wait_until_exported(self.cluster.brokers[0], self.database.name, PARTITIONS)
        self.database.compare(self.model)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seeds", default="0..20")
    parser.add_argument("--per-cluster", type=int, default=20)
    for flag in ("--postgres", "--tiny", "--power-loss", "--crash-points"):
        parser.add_argument(flag, action="store_true")
    arguments = parser.parse_args()
    (first, end), step, counts = map(int, arguments.seeds.split("..")), arguments.per_cluster, collections.Counter()
    for start in range(first, end, step):
        size = 1 if start // step % 2 == 0 or arguments.crash_points else 3
        with contextlib.ExitStack() as stack:
            server = stack.enter_context(Server(settings=["fsync=off"])) if arguments.postgres else None
            disk = stack.enter_context(contextlib.closing(ForgetfulDisk())) if arguments.power_loss else None
            # The model has no retention, so instances may expire only if PostgreSQL has them.
            flags = [*FLAGS, "--history-days", 1 if server else 36500]
            cluster = Cluster(size, partitions=PARTITIONS, flags=flags, environment={"TEST_TINY_HISTORY": "1"} if arguments.tiny else {})
            for broker in cluster.brokers if disk else ():
                broker.data_dir = pathlib.Path(disk.folder.name, broker.data_dir.name)
            with cluster:
                on_disk = CrashPointRun if arguments.crash_points else PowerLossRun
                run = ExportingRun(cluster, Database(server)) if server else on_disk(cluster, disk) if disk else Run(cluster)
                for seed in range(start, min(start + step, end)):
                    try:
                        run.seed(seed)
                        counts["seeds with merged indexes"] += any(cluster.brokers[0].data_dir.glob("history/*/ended/*.group"))
                    except Exception:
                        print(f"FAIL seed {seed}: repeat it with --seeds {start}..{seed + 1}")
                        raise
                for broker in cluster.brokers:
                    same(broker.log_lines("corrupt") + broker.log_lines("rebuilding the history"), [])
                counts += run.counts + collections.Counter({entity: len(rows) for entity, rows in run.items.items()})
    assert counts["seeds after an expiry"] or not arguments.postgres, "the embedded history has expired nothing"
    assert counts["seeds with merged indexes"] or not arguments.tiny, "the limits were not reached"
    print(", ".join(f"{count} {name}" for name, count in counts.items()))
    print(f"history oracle: {end - first} passed, 0 failed, 0 skipped")


if __name__ == "__main__":
    main()
