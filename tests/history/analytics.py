"""Process analytics, duration targets and metrics by process, compared with SQL over the tables of the PostgreSQL sink.

The sink exports only finished instances. The running ones are therefore canceled after their reports were taken, at the same
pinned time, so that their duration in PostgreSQL is the age that the reports must have shown.

  python -m tests.history.analytics [--seeds N] [WORD...]
"""

import argparse
import datetime
import json
import random
import sys
import time

from tests.harness import PASSWORD, Broker, Cluster, Suite, contains, eventually, expect, same
from tests.harness.models import definitions
from tests.history.files import files_with
from tests.history.model import milliseconds
from tests.sinks.exports import add
from tests.sinks.postgres_server import Database, Server

ROUTE = "process-definitions/statistics/analytics"
MINUTE, HOUR, DAY = 60_000, 3_600_000, 86_400_000
# In hours, by version and element. The process has an empty ID.
TARGETS = {1: {"": 9, "check": 2, "item": 3}, 2: {"": 30, "check": 1, "item": 3}}
COUNTRIES = ["DE", "DE", "NO", 'ä"👍', 7, 7.0, None, True, {"a": 1}, "x" * 300]
suite = Suite("analytics")


def target(text):
    return f'<zeebe:properties><zeebe:property name="io.tidemill:durationTarget" value="{text}"/></zeebe:properties>'


def model(process, version):
    targets = {element: target(f"PT{hours}H") for element, hours in TARGETS[version].items()}
    return f"""<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" xmlns:zeebe="http://camunda.org/schema/zeebe/1.0"
      targetNamespace="t"><process id="{process}" isExecutable="true"><extensionElements>{targets[""]}</extensionElements>
      <startEvent id="start"/><exclusiveGateway id="choice" default="d"/><endEvent id="paid" name="Paid"/><endEvent id="refused"/>
      <userTask id="check" name="Check {version}"><extensionElements><zeebe:userTask/>{targets["check"]}</extensionElements></userTask>
      <subProcess id="item"><extensionElements>{targets["item"]}</extensionElements><multiInstanceLoopCharacteristics>
        <extensionElements><zeebe:loopCharacteristics inputCollection="=[1, 2]"/></extensionElements></multiInstanceLoopCharacteristics>
        <startEvent id="in"/><userTask id="pay"><extensionElements><zeebe:userTask/></extensionElements></userTask><endEvent id="out"/>
        <sequenceFlow id="f" sourceRef="in" targetRef="pay"/><sequenceFlow id="g" sourceRef="pay" targetRef="out"/></subProcess>
      <sequenceFlow id="a" sourceRef="start" targetRef="check"/><sequenceFlow id="b" sourceRef="check" targetRef="choice"/>
      <sequenceFlow id="c" sourceRef="choice" targetRef="item"><conditionExpression>=ok</conditionExpression></sequenceFlow>
      <sequenceFlow id="d" sourceRef="choice" targetRef="refused"/><sequenceFlow id="e" sourceRef="item" targetRef="paid"/>
      </process></definitions>"""


def date(time_ms):
    return datetime.datetime.fromtimestamp(time_ms / 1000, datetime.UTC).isoformat(timespec="milliseconds")


def report(api, **request):
    def complete():
        response = api.post(ROUTE, {"processDefinitionId": "claim", **request})
        return not {"incompletePartitions", "missingPartitions"} & set(response["page"]) and response

    return eventually("a complete report", complete)


class Workload:
    def __init__(self, broker, seed):
        self.broker, self.random = broker, random.Random(seed)
        self.first = self.now = (int(time.time() * 1000) // DAY + 1) * DAY
        self.keys = [broker.deploy({"p.bpmn": model(*it)})["deployments"][0]["processDefinition"]["processDefinitionKey"]
                     for it in (("claim", 1), ("claim", 2), ("other", 1))]
        self.advance(0)

    def advance(self, ms):
        self.now += ms
        self.broker.call("PUT", "clock", {"timestamp": self.now})
        for partition in self.broker.topics()["default"][1:]:
            eventually("the clock", lambda p=partition: any(
                it["intent"] == "PINNED" for it in self.broker.records(f'"time":{self.now}', p)))

    def step(self, count, ms_max, padding=0):
        broker, draw = self.broker, self.random
        for _ in range(count):
            variables = {"ok": draw.random() < 0.3, "padding": "x" * padding}
            variables |= {"country": draw.choice(COUNTRIES)} if draw.random() < 0.9 else {}
            # They are more than a rollup groups by, and come before `country`.
            variables = {f"a{number}": 1 for number in range(210 * (draw.random() < 0.02))} | variables
            broker.post("process-instances", {"processDefinitionKey": draw.choice([*self.keys, self.keys[0]]), "variables": variables})
        self.advance(draw.choice([HOUR, draw.randrange(1, ms_max), draw.randrange(1, ms_max)]))
        for key, task in {it["processInstanceKey"]: it for it in broker.search("user-tasks", state="CREATED")}.items():
            choice, others = draw.random(), [it for it in self.keys if it != task["processDefinitionKey"]]
            if choice < 0.05:
                broker.post(f"process-instances/{key}/cancellation")
            elif choice < 0.15 and task["elementId"] == "check":
                broker.post(f"process-instances/{key}/migration", {"targetProcessDefinitionKey": draw.choice(others),
                            "mappingInstructions": [{"sourceElementId": "check", "targetElementId": "check"}]})
            elif choice < 0.7:
                broker.post(f"user-tasks/{task['userTaskKey']}/completion", {})

    def requests(self):
        yield {"groupBy": "country"}
        for _ in range(10):
            start, end = sorted(self.first + self.random.randrange(self.random.choice([DAY, self.now - self.first])) for _ in range(2))
            options = {"from": date(start), "to": date(end), "processDefinitionVersion": self.random.choice([1, 2]),
                       "timeZone": self.random.choice(["Asia/Kathmandu", "America/New_York"]), "groupBy": "country"}
            yield {name: value for name, value in options.items() if self.random.random() < 0.6}


def distribution(condition):
    members = [f"'{name}', percentile_disc({share}) WITHIN GROUP (ORDER BY ms) FILTER (WHERE {condition})"
               for name, share in (("p50", 0.5), ("p95", 0.95), ("p99", 0.99), ("max", 1))]
    return f"CASE WHEN bool_or({condition}) THEN jsonb_build_object('mean', floor(avg(ms) FILTER (WHERE {condition})), {', '.join(members)}) END"


def in_sql(database, workload, request, unit):
    """The report, with objects by name in place of the lists."""
    quarter = 15 * MINUTE
    start = date(milliseconds(request["from"]) // quarter * quarter) if "from" in request else "-infinity"
    end = date(-(-milliseconds(request["to"]) // quarter) * quarter) if "to" in request else "infinity"
    targets = ", ".join(f"({workload.keys[v - 1]}, '{e}', {hours * HOUR})" for v, own in TARGETS.items() for e, hours in own.items())
    columns = f"""extract(epoch FROM x.ended_at - x.started_at) * 1000 AS ms, t.target,
                  CASE WHEN x.ended_at = '{date(workload.now)}' THEN 'RUNNING' ELSE x.state END AS s"""
    figures = f"""count(*) FILTER (WHERE s = 'COMPLETED') completed, count(*) FILTER (WHERE s = 'TERMINATED') canceled,
      count(*) FILTER (WHERE s = 'COMPLETED' AND ms > target) late, count(*) FILTER (WHERE s = 'RUNNING') running,
      {distribution("s = 'COMPLETED'")} duration, {distribution("s = 'RUNNING'")} age"""
    outcomes = """(SELECT coalesce(jsonb_object_agg(element_id, count), '{{}}') FROM (SELECT element_id, count(DISTINCT owner) FROM e
                   WHERE type = 'END_EVENT' AND scope_key = owner AND {} GROUP BY 1) o) outcomes"""
    by_name = "(SELECT coalesce(jsonb_object_agg(name, to_jsonb(r) - 'name'), '{{}}') FROM ({}) r)".format
    steps = f"SELECT element_id name, min(type) type, {figures}, count(*) FILTER (WHERE s = 'RUNNING' AND ms > target) overdue FROM e GROUP BY 1"
    groups = f"SELECT grp name, {figures}, {outcomes.format('e.grp = i.grp')} FROM i GROUP BY 1"
    volume = f"""SELECT (extract(epoch FROM greatest(date_trunc('{unit}', at, '{request.get("timeZone", "UTC")}'), '{start}')) * 1000)::bigint name,
      count(*) FILTER (WHERE s = 'STARTED') started, count(*) FILTER (WHERE s = 'COMPLETED') completed,
      count(*) FILTER (WHERE s = 'TERMINATED') canceled, floor(avg(ms) FILTER (WHERE s = 'COMPLETED')) "meanDuration" FROM events GROUP BY 1"""
    return json.loads(database.sql(f"""SET jit = off; WITH t (definition, element, target) AS (VALUES {targets}),
      own AS (SELECT x.*, {columns},
          CASE WHEN v.key IS NULL THEN 'MISSING' WHEN jsonb_typeof(v.value) = 'object' OR length(v.value::text) > 200 THEN 'OTHER'
               WHEN jsonb_typeof(v.value) = 'number' THEN trim_scale(v.value::numeric)::text ELSE v.value::text END grp
        FROM process_instances x LEFT JOIN t ON definition = x.process_definition_key AND element = ''
        LEFT JOIN variables v ON v.scope_key = x.key AND v.name = 'country'
        WHERE process_id = 'claim' AND process_version = {request.get("processDefinitionVersion", "process_version")}),
      i AS (SELECT * FROM own WHERE s = 'RUNNING' OR (ended_at >= '{start}' AND ended_at < '{end}')),
      e AS (SELECT x.*, i.key AS owner, grp, {columns} FROM element_instances x JOIN i ON i.key = x.process_instance_key
        LEFT JOIN t ON definition = x.process_definition_key AND element = element_id
        WHERE type <> 'MULTI_INSTANCE_BODY' AND x.process_definition_key <> {workload.keys[2]} AND (i.s <> 'RUNNING' OR x.ended_at = i.ended_at)),
      events AS (SELECT ended_at AS at, s, ms FROM i WHERE s <> 'RUNNING'
        UNION ALL SELECT started_at, 'STARTED', 0 FROM own WHERE started_at >= '{start}' AND started_at < '{end}')
      SELECT to_jsonb(r) FROM (SELECT {figures}, {outcomes.format("true")}, (SELECT count(*) FROM events WHERE s = 'STARTED') started,
        count(*) FILTER (WHERE s = 'RUNNING' AND (ms > target OR key IN (SELECT owner FROM e WHERE e.ms > e.target))) overdue,
        {by_name(steps)} steps, {by_name(volume)} volume {f", {by_name(groups)} AS groups" * ("groupBy" in request)} FROM i) r"""))


def compare(actual, expected, path):
    if isinstance(actual, list):
        actual = {
            "outcomes": lambda items: {it["elementId"]: it["count"] for it in items},
            "steps": lambda items: {it["elementId"]: it for it in items},
            "groups": lambda items: {json.dumps(json.loads(it["value"]), ensure_ascii=False) if it["value"] else it["kind"]: it for it in items},
            "volume": lambda items: {str(milliseconds(it["from"])): it for it in items if it["started"] + it["completed"] + it["canceled"]},
        }[path[-1]](actual)
        same((path, sorted(actual)), (path, sorted(expected)))
    if isinstance(expected, dict) and actual is not None:
        for name, value in expected.items():
            compare(actual[name], value, [*path, name])
    elif path[-1] in ("p50", "p95", "p99", "max"):
        expect(0.99 * expected <= actual <= expected, f"{path}: {actual} instead of {expected}")
    else:
        same((path, actual), (path, expected))


def check_links(broker, figures):
    def count(**conditions):
        return len(broker.search("process-instances", processDefinitionId="claim", **conditions))

    running = ["ACTIVE", "SUSPENDED"]
    check = next(it for it in figures["steps"] if it["elementId"] == "check")
    same((check["elementName"], check["target"], figures["target"]), ("Check 2", HOUR, 30 * HOUR))
    expect(0 < figures["overdue"] < figures["running"] and 0 < figures["late"] < figures["completed"], f"a trivial workload: {figures}")
    same(count(isOverdue=True), figures["overdue"])
    same(count(isOverdue=False, state=running), figures["running"] - figures["overdue"])
    same(count(exceedsTarget=True, state="COMPLETED"), figures["late"])
    same(count(elementId="check", elementInstanceState="ACTIVE", elementExceedsTarget=True), check["overdue"])
    for field, longest, conditions in (
        ("duration", figures["duration"]["max"], {"state": "COMPLETED"}), ("duration", figures["age"]["max"], {"state": running}),
        ("elementDuration", check["age"]["max"], {"elementId": "check", "elementInstanceState": "ACTIVE"}),
    ):
        same([count(**{field: {"$gte": int(longest * factor)}}, **conditions) > 0 for factor in (1, 1.011)], [True, False])


def check_metrics(brokers, figures):
    oldest = max(it["age"]["max"] for it in figures["steps"] if it["type"] == "USER_TASK" and it["age"]) // 1000
    for expected, name, *labels in (
        (figures["overdue"], "overdue_instances"), (figures["running"], "running_instances"), (figures["completed"], "duration_seconds_count"),
        *((figures[action], "instance_events_total", action) for action in ("completed", "canceled")),
    ):
        series = [f"tidemill_process_{name}", 'process="claim"', *labels]
        eventually(f"{series} to be {expected}", lambda s=series, e=expected: sum(it.metric(*s) for it in brokers) == e)
    ages = [("tidemill_process_oldest_user_task_seconds", 'process="claim"', f'partition="{it}"') for it in (1, 2)]
    eventually("the oldest task", lambda: oldest <= max(it.metric(*age) for it in brokers for age in ages) <= 1.011 * oldest)


def check_workload(brokers, workload, disturb):
    broker = workload.broker
    for _ in range(10):
        workload.step(8, DAY, padding=workload.random.choice([0, 0, 0, 270_000]) * (len(brokers) == 1))
    broker.post(f"process-instances/{broker.create('claim')}/suspension")
    workload.advance(90 * MINUTE)
    # This task is exactly at its target, which is not overdue.
    broker.create("claim")
    workload.advance(HOUR)
    check_links(broker, report(broker))
    check_metrics(brokers, report(broker))
    disturb()
    reports = [(request, report(broker, **request)) for request in workload.requests()]
    for instance in broker.search("process-instances", state=["ACTIVE", "SUSPENDED"]):
        broker.post(f"process-instances/{instance['processInstanceKey']}/cancellation")
    with Server(settings=["fsync=off"]) as server:
        database = Database(server, **{"from": "oldest"})
        add(broker, database.name, database.settings())
        keys = sorted(int(it["processInstanceKey"]) for it in broker.search("process-instances"))
        eventually("the export", lambda: database.sql("SELECT to_regclass('process_instances')") and database.keys() == keys)
        for request, actual in reports:
            compare(actual, in_sql(database, workload, request, actual["interval"]), [request])


@suite.check("reports from rollups and blocks equal SQL, after a deletion and a crash")
def single():
    for seed in range(arguments.seeds):
        with Broker(partitions=1, flags=["--controlled-clock"]) as broker:
            workload = Workload(broker, seed)
            secret = broker.create("claim", {"country": "Erewhon"})
            broker.post(f"process-instances/{secret}/cancellation")
            # A few of these instances fill a block, so the first day has several runs of blocks.
            for _ in range(11):
                workload.step(10, 2 * HOUR, padding=270_000)

            def disturb(broker=broker, secret=secret):
                eventually("sealed segments", lambda: len(list(broker.data_dir.glob("history/1/ended/*.seg"))) > 1)
                contains(json.dumps(report(broker, groupBy="country")), "Erewhon")
                broker.post(f"process-instances/{secret}/deletion")
                eventually("the deletion", lambda: "Erewhon" not in json.dumps(report(broker, groupBy="country")))
                broker.kill()
                broker.start()
                eventually("the erasure", lambda: not files_with(broker.data_dir, "Erewhon"))

            check_workload([broker], workload, disturb)


@suite.check("reports from three brokers equal SQL, after the loss of a leader")
def replicated():
    for seed in range(arguments.seeds):
        with Cluster(partitions=2, flags=["--controlled-clock"]) as cluster:
            cluster.wait_until_healthy()
            lost = cluster.leader(2)

            def disturb(cluster=cluster, lost=lost):
                lost.kill()
                cluster.wait_for_leaders(cluster.running())

            check_workload(cluster.running(), Workload(cluster.others(lost)[0], 100 + seed), disturb)


@suite.check("permissions and masks apply, and invalid targets and requests are refused by name")
def refusals():
    with Broker(users={"root": "--role admin"}, flags=["--history-mask", "iban"]) as broker:
        broker.log_in("root")
        for text in ("4 hours", "P1M", "PT0S", "-PT1H", "=limit", "P99999999999999999D"):
            files = {"p.bpmn": model("claim", 1).replace('"PT2H"', f'"{text}"')}
            contains(broker.deploy(files, 400)["detail"], "check", "io.tidemill:durationTarget", text)
        broker.deploy({"claim.bpmn": model("claim", 1).replace('"PT9H"', '" p1dt1h "'), "brief.bpmn": definitions("brief", '<task id="e"/>')})
        broker.create("claim")
        same((report(broker)["target"], report(broker, tenantId="acme")["running"]), (25 * HOUR, 0))
        client = broker.client("root", keep_alive=True)
        for number in range(501):
            client.create("brief", {"id": number, "most": number % 500})
        same(len(report(broker, processDefinitionId="brief", groupBy="most")["groups"]), 500)
        for request, text in (({"groupBy": "id"}, "more than 500 values"), ({"groupBy": "iban"}, "masks"), ({"timeZone": "Mars"}, "timeZone"),
                              ({"from": date(DAY), "to": date(0)}, "later"), ({"processDefinitionId": None}, "processDefinitionId"), ({"x": 1}, "[x]")):
            contains(broker.post(ROUTE, {"processDefinitionId": "brief"} | request, 400)["detail"], text)
        same(report(broker, **{"from": "0001-01-01T00:00:00Z", "to": "9999-12-31T23:59:59Z"})["started"], 1)
        broker.post("users", {"username": "owner", "password": PASSWORD})
        broker.post("roles", {"roleId": "owner", "name": "Owner"})
        broker.post("authorizations", {"ownerId": "owner", "ownerType": "ROLE", "resourceType": "PROCESS_DEFINITION", "resourceId": "claim",
                                       "permissionTypes": ["READ_PROCESS_DEFINITION", "READ_PROCESS_INSTANCE", "READ_USER_TASK"]})
        broker.call("PUT", "roles/owner/users/owner")
        same([report(broker.client("owner"), processDefinitionId=it)["started"] for it in ("claim", "brief")], [1, 0])
        same(broker.client("owner").search("process-instances", isOverdue=True), [])


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("--seeds", type=int, default=1)
    arguments, words = parser.parse_known_args()
    sys.exit(suite.main(only=words))
