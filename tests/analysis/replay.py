"""`tidemill replay` and `tidemill save-test` on the instances of a broker. The expected instances follow from their variables."""

import gzip
import json
import random
import sys

from tests.analysis.models import END, START, bpmn, call, dmn, element, message, rule_task, save, script, task, timer
from tests.analysis.offline import POLLING
from tests.harness import Broker, Suite, contains, eventually, expect, same, tidemill

suite = Suite("analysis/replay")
EACH = ('<multiInstanceLoopCharacteristics><extensionElements><zeebe:loopCharacteristics inputCollection="=[1, 2, 3]" inputElement="item" '
        'outputCollection="labels" outputElement="=label"/></extensionElements></multiInstanceLoopCharacteristics>')
HEADER = '<zeebe:taskHeaders><zeebe:header key="resultExpression" value="=1"/></zeebe:taskHeaders>'
AMOUNTS = range(10, 410, 10)


def order(limit="amount > 300", wait="PT1H", more=(), last="ship end", key="id"):
    return bpmn(
        START, rule_task("decide", "discount", "discount"), element("exclusiveGateway", "large", default="large-pay"),
        element("userTask", "review", "<zeebe:userTask/>"), element("receiveTask", "pay", messageRef="m-paid"),
        element("boundaryEvent", "late", inner=timer(wait), attachedToRef="pay"), element("endEvent", "expired"),
        call("ship", "shipping"), END, *more, flows=f"start decide large pay {last}, large review pay, late expired",
        conditions={"large-review": limit}, outside=message("paid", key))


def discount(limit=100, columns=("amount",)):
    return dmn("discount", columns, [[f"> {limit}", "5"], ["-", "0"]], "FIRST")


MODELS = {"order.bpmn": order(), "discount.dmn": discount(),
          "shipping.bpmn": bpmn(START, task("pack", inner=EACH), flows="start pack", process="shipping")}


def fill(broker):
    """Runs one order for each amount. Multiples of 50 expire, and multiples of 20 are paid after 40 minutes instead of 10."""
    def pay(minutes, amounts):
        broker.call("PUT", "clock", {"timestamp": 2_000_000_000_000 + minutes * 60_000})
        for amount in amounts:
            broker.post("messages/correlation", {"name": "paid", "correlationKey": str(amount), "variables": {"paid": amount}})

    broker.deploy(MODELS)
    pay(0, [])
    keys = {amount: broker.create("p", {"id": amount, "amount": amount, "weight": amount % 70, "card": "4111"}) for amount in AMOUNTS}
    for review in broker.search("user-tasks"):
        broker.post(f"user-tasks/{review['userTaskKey']}/completion", {"variables": {"approved": True}})
    paid = [amount for amount in AMOUNTS if amount % 50]
    eventually("the subscriptions", lambda: sum(it["intent"] == "CREATED" for it in broker.records('"valueType":"MESSAGE_SUBSCRIPTION"')) == len(keys))
    pay(10, [amount for amount in paid if amount % 20])
    pay(40, [amount for amount in paid if amount % 20 == 0])
    pay(61, [])
    jobs = broker.wait_for_jobs("pack", 3 * len(paid))
    for job in random.Random(1).sample(jobs, len(jobs)):
        broker.post(f"jobs/{job['jobKey']}/completion", {"variables": {"label": job["variables"]["item"] * 7}})
    eventually("the end of the orders", lambda: not broker.search("process-instances", state="ACTIVE"))
    return keys


def replay(broker, files, *flags):
    folder = broker.directory / f"models-{len(list(broker.directory.glob('models-*')))}"
    done = broker.run("replay", *([save(folder, files)] if files else []), *flags, "--examples", 99, "--output", "json", check=False)
    expect(done.stdout, done.stderr)
    result = json.loads(done.stdout)
    expect(result["data"], done.stderr)
    report = result["data"]
    is_unproven = report["different"] + report["failing"] + report["notDecidable"] or report["unreadable"] or "NOT_COMPARED" in effects(report).values()
    expect(done.returncode == 1 or not is_unproven, report)
    return report | {"error": result["error"]["message"] if done.returncode else None}


def await_archive(broker, store):
    eventually("the archived log", lambda: "no archived log" not in broker.run("replay", "--archive", store, check=False).stderr)


def effects(report):
    return {it["elementId"] or it["definitionId"]: it["effect"] for it in report["changes"]}


def groups(report):
    found = {}
    for group in report["groups"]:
        found.setdefault((group["outcome"], group["elementId"]), set()).update(it["processInstanceKey"] for it in group["examples"])
    return found


@suite.check("a change is reported for exactly the affected instances, from every source")
def changes():
    with Broker(partitions=None, flags=["--controlled-clock", "--backup-log"], start=False) as broker:
        store, export = f"file://{broker.directory}/backups", broker.data_dir / "sinks/files/export"
        broker.flags += ["--backup-store", store]
        broker.start()
        broker.run("sinks", "add", "export", "--type", "file", "--path", "export")
        broker.run("backup", "create")
        keys = fill(broker)

        def where(is_affected):
            return {key for amount, key in keys.items() if is_affected(amount)}

        ships = where(lambda amount: amount % 50)
        changed = ({"order.bpmn": order("amount > 250")}, {("DIFFERENT", "large"): where(lambda amount: 250 < amount <= 300)})
        branch = [element("exclusiveGateway", "heavy", default="heavy-ship"), task("insure")]
        branched = order(more=branch, last="heavy ship end, heavy insure ship").replace(
            'targetRef="insure">', 'targetRef="insure"><conditionExpression>=weight = 60</conditionExpression>')
        for files, expected in [
            ({}, {}), (MODELS, {}), changed,
            ({"order.bpmn": order("amount > 350")}, {("DIFFERENT", "large"): where(lambda amount: 300 < amount <= 350)}),
            ({"discount.dmn": discount(150)}, {("DIFFERENT", "decide"): where(lambda amount: 100 < amount <= 150)}),
            ({"discount.dmn": discount(30, ["weight"])}, {("DIFFERENT", "decide"): where(lambda amount: (amount > 100) != (amount % 70 > 30))}),
            ({"order.bpmn": order(wait="PT30M")}, {("DIFFERENT", "pay"): where(lambda amount: amount % 20 == 0 or amount % 50 == 0)}),
            ({"order.bpmn": order(wait="PT2H")}, {("NOT_DECIDABLE", "pay"): set(keys.values()) - ships}),
            ({"order.bpmn": order(key="weight + 1")}, {("DIFFERENT", "pay"): set(keys.values())}),
            ({"order.bpmn": order(more=[task("insure")], last="insure ship end")}, {("NOT_DECIDABLE", "insure"): ships}),
            ({"order.bpmn": order(more=[call("other", "unknown")], last="ship other end")}, {("NOT_DECIDABLE", "other"): ships}),
            ({"order.bpmn": order("amount > camunda.vars.env.limit")}, None),
            ({"shipping.bpmn": MODELS["shipping.bpmn"].replace("</extensionElements><multi", HEADER + "</extensionElements><multi")},
             {("NOT_DECIDABLE", "pack"): ships}),
            ({"order.bpmn": branched}, {("DIFFERENT", "heavy"): ships & where(lambda amount: amount % 70 == 60)}),
            ({"order.bpmn": order("if weight = 0 then 1 else amount > 300")}, {("FAILING", "large"): where(lambda amount: amount % 70 == 0)}),
        ]:
            report = replay(broker, files)
            if expected is None:
                same(report["notDecidable"], len(keys))
            else:
                same((groups(report), report["error"] is None), (expected, not expected))
                same(report["same"] + report["unaffected"], len(keys) - sum(map(len, expected.values())))
        report = replay(broker, {"shipping.bpmn": MODELS["shipping.bpmn"].replace('id="pack"', 'id="pack" name="Pack"')})
        same((report["same"], report["unaffected"]), (len(ships), len(keys) - len(ships)))

        await_archive(broker, store)
        for source in (["--records", export], ["--archive", store]):
            eventually(f"all instances in {source}", lambda source=source: replay(broker, {}, *source)["same"] == len(keys)
                       and not replay(broker, {"order.bpmn": order(more=[task("x")], last="ship end")}, *source)["groups"])
            same(groups(replay(broker, changed[0], *source)), changed[1])
        lines = [line for path in sorted(export.rglob("*.jsonl")) for line in path.read_text().splitlines()]
        hits = [json.dumps({"_index": "zeebe", "_source": json.loads(line)}) for line in random.Random(2).sample(lines * 2, 2 * len(lines))]
        shuffled = save(broker.directory / "shuffled", {
            "a.json": "\ufeff" + "\r\n".join(hits[::2]), "b.NDJSON.gz": gzip.compress("\n".join(hits[1::2]).encode())})
        same(groups(replay(broker, changed[0], "--records", shuffled)), changed[1])

        first = min(keys.values())
        kept = [line for line in lines if not (f'"key":{first},' in line and "ELEMENT_ACTIVATING" in line)]
        damaged = save(broker.directory / "damaged", {"a.jsonl": "\n".join([*kept[:5], "{", *kept[5:]]), "b.jsonl": "{}".encode("utf-16")})
        report = replay(broker, {}, "--records", damaged)
        same((groups(report), report["same"]), ({("INCOMPLETE", ""): {first}}, len(keys) - 1))
        contains("\n".join(report["unreadable"]), "a.jsonl: 1 line(s) are not records; the first is line 6", "b.jsonl: it is encoded in UTF-16")

        models, page = save(broker.directory / "models", changed[0]), broker.directory / "report.html"
        contains(broker.fails("5 instance(s)", "replay", models, "--html", page).stdout, "5 different: p: 'large' continues at 'review' instead of 'pay'")
        contains(page.read_text(), '<tr class="bad"><td>large</td>')
        same(len(broker.search("jobs")), 3 * len(ships))

        folder = save(broker.directory / "tests", MODELS)
        for amount, source in ((20, []), (50, ["--records", shuffled]), (310, ["--archive", store, "--mask", "ca*"]), (270, [])):
            broker.run("save-test", keys[amount], folder / f"{amount}.test.json", *source)
        contains((folder / "310.test.json").read_text(), '"card":"***"')
        contains(tidemill("test", folder).stdout, "4 case(s) passed")
        contains(tidemill("test", save(folder, changed[0]), check=False).stderr, "1 of 4 case(s) failed")
        broker.fails("exists already", "save-test", keys[20], folder / "20.test.json")
        broker.fails("no records of a root process instance", "save-test", broker.search("process-instances", processDefinitionId="shipping")[0]["processInstanceKey"])


@suite.check("the same steps in another order, at another time or for another item are different")
def arrangement():
    def model(flows="start a b wait each", wait="PT1H", condition="item > 1"):
        inside = bpmn(element("startEvent", "first"), element("exclusiveGateway", "g", default="g-low"), element("task", "low"),
                      element("task", "high"), flows="first g low, g high", conditions={"g-high": condition})
        each = element("subProcess", "each", inner=EACH.replace(", 3", "") + inside.split('isExecutable="true">')[1].split("</process>")[0])
        return {"p.bpmn": bpmn(START, task("a"), task("b"), element("intermediateCatchEvent", "wait", inner=timer(wait)), each, flows=flows)}

    with Broker(flags=["--controlled-clock"]) as broker:
        broker.deploy(model())
        key = broker.create("p")
        for job_type in "ab":
            broker.run("worker", job_type, "--jobs", 1)
        broker.call("PUT", "clock", {"timestamp": 4_000_000_000_000})
        broker.find("process-instances", state="COMPLETED")
        for files, element_id in [(model("start b a wait each"), "b"), (model(wait="PT1M"), "wait"), (model(condition="item < 2"), "g")]:
            same(groups(replay(broker, files)), {("DIFFERENT", element_id): {key}})


@suite.check("masks and permissions apply, and what cannot be reproduced is not blamed on a change")
def restrictions():
    def model(condition="amount > 1"):
        return {"p.bpmn": bpmn(START, script("stamp", "uuid()", "token"), element("exclusiveGateway", "g", default="g-end"), task("a"), END,
                               flows="start stamp g a end, g end", conditions={"g-a": condition})}

    with Broker(flags=["--history-mask", "card"], users={"root": "--role admin", "worker": "--role worker"}) as broker:
        broker.deploy(model())
        key = broker.create("p", {"amount": 2, "card": "4111"})
        broker.run("worker", "a", "--jobs", 1, "--variables", '{"card": "4222"}')
        same(replay(broker, model("amount > 0"))["groups"], [])
        same(groups(replay(broker, model("amount > 2"))), {("DIFFERENT", "g"): {key}})
        for name in ("card", "token"):
            [group] = replay(broker, model(f'amount > 1 or {name} = "x"'))["groups"]
            same(group["outcome"], "NOT_DECIDABLE")
            contains(group["summary"], f"the change uses '{name}'")
        same(replay(broker, {}, "--ignore-variable", "token")["same"], 1)
        same([(it["error"], it["variablesNotCompared"][:1]) for it in (replay(broker, {}), replay(broker, model()))], [(None, ["card"]), (None, [])])
        saved = broker.run("save-test", key).stdout
        expect('"card":"***"' in saved and "4111" not in saved.replace(key, "") and '"4222"' not in saved, saved)
        contains(saved, "which it cannot reproduce: token.")
        broker.log_in("worker")
        broker.fails("process:read", "replay")
        broker.fails("process:read", "save-test", key)


def form(*keys):
    return json.dumps({"id": "f", "components": [{"type": "textfield", "key": key} for key in keys]})


@suite.check("each change is accounted for, and a baseline accepts the intended ones")
def accounting():
    def model(condition="amount > 5", rare="rare", last=(), retry="PT1S", schedule="R/P300D"):
        policy = f'<zeebe:properties><zeebe:property name="io.tidemill:retryBackoff" value="{retry}"/></zeebe:properties>'
        return {"p.bpmn": bpmn(
            START, element("userTask", "u", '<zeebe:userTask/><zeebe:formDefinition formId="f"/>'), task("a", policy),
            element("exclusiveGateway", "g", default="g-end"), task("rare", job_type=rare), END, *map(task, last),
            element("startEvent", "timed", inner=timer(schedule).replace("Duration", "Cycle")),
            flows=f"start u {' '.join(last)} a g end, g rare, timed u", conditions={"g-rare": condition})}

    with Broker() as broker:
        broker.deploy(model() | {"f.form": form("a"), "d.dmn": discount()})
        broker.create("p", {"amount": 2})
        broker.post(f"user-tasks/{broker.find('user-tasks')[0]['userTaskKey']}/completion", {})
        broker.run("worker", "a", "--jobs", 1)
        for amount in (20, 120):
            broker.post("decision-definitions/evaluation", {"decisionDefinitionId": "discount", "variables": {"amount": amount}})
        for files, expected, passes in [
            (model("amount > 6", "other"), {"g-rare": "NO_EFFECT", "rare": "NEVER_REACHED"}, True),
            (model("amount > 1"), {"g-rare": "HAD_EFFECT"}, False),
            (model(retry="PT2S"), {"a": "NOT_COMPARED"}, False),
            (model(schedule="R/P301D"), {"timed": "NOT_COMPARED"}, False),
            (model() | {"f.form": form("b")}, {"f": "NOT_COMPARED"}, False),
            (model() | {"copy.bpmn": model()["p.bpmn"].replace('process id="p"', 'process id="copy"')}, {"copy": "NOT_COMPARED"}, False),
            (model() | {"f.form": form("a").replace(" ", "  ")}, {}, True),
            ({"d.dmn": discount(110)}, {"discount": "NO_EFFECT"}, True),
            ({"d.dmn": discount(10)}, {"discount": "HAD_EFFECT"}, False),
        ]:
            report = replay(broker, files)
            same((effects(report), report["error"] is None), (expected, passes))
        for accepted, files, expected, passes in [
            (model("amount > 1"), model("amount > 1"), {}, True),
            (model("amount > 1"), model("amount > 0"), {"g-rare": "NO_EFFECT"}, True),
            (model("amount > 1"), model("amount > 1", "other"), {"rare": "HAD_EFFECT"}, False),
            (model(last=["new"]), model("amount > 6", last=["new"]), {"g-rare": "NOT_COMPARED"}, False),
            (model(retry="PT2S") | {"f.form": form("b")}, model(retry="PT2S") | {"f.form": form("b")}, {}, True),
        ]:
            report = replay(broker, files, "--baseline", save(broker.directory / "baseline", accepted))
            same((effects(report), report["error"] is None), (expected, passes))
        contains(replay(broker, model(), "--process", "p", "--process", "P")["error"], "has the ID 'P'")


@suite.check("a change that leads to a condition on a masked variable is not decidable")
def downstream():
    def model(limit):
        return {"p.bpmn": bpmn(START, element("exclusiveGateway", "g", default="g-end"), element("exclusiveGateway", "risk", default="risk-end"),
                               task("block"), END, flows="start g risk block, g end, risk end",
                               conditions={"g-risk": f"amount > {limit}", "risk-block": 'country = "XX"'})}

    with Broker(flags=["--history-mask", "country"]) as broker:
        broker.deploy(model(1000))
        broker.create("p", {"amount": 500, "country": "XX"})
        same([effects(replay(broker, model(limit))) for limit in (100, 900)], [{"g-risk": "NOT_COMPARED"}, {"g-risk": "NO_EFFECT"}])


@suite.check("start variables are compared, and an unknown value does not hide the other properties of its element")
def hidden_changes():
    people = '<zeebe:userTask/><zeebe:assignmentDefinition assignee="=owner" candidateGroups="clerks"/>'
    cancel = element("boundaryEvent", "cancel", inner='<messageEventDefinition messageRef="m-cancel"/>', attachedToRef="reply")
    model = bpmn(
        START, call("child", "shipping"), element("userTask", "review", people), element("receiveTask", "reply", messageRef="m-reply"), cancel,
        element("exclusiveGateway", "g", default="g-end"), task("extra"), END,
        flows="start child, start review, start reply, start g end, g extra", conditions={"g-extra": "amount > 100"},
        outside=message("reply", "secret") + message("cancel", "order"))
    with Broker(flags=["--history-mask", "owner", "--history-mask", "secret", "--history-leave-out", "scan"]) as broker:
        broker.deploy({"p.bpmn": model, "shipping.bpmn": bpmn(START, task("pack"), flows="start pack", process="shipping")})
        broker.create("p", {"amount": 5, "order": "o", "owner": "ada", "secret": "s", "scan": "x"})
        broker.get("/actuator/idle")
        for old, new, expected in [
            ('processId="shipping"', 'processId="shipping" propagateAllParentVariables="false"', "NOT_COMPARED"),
            ('"=order"', '"=amount"', "HAD_EFFECT"),
            ('"clerks"', '"managers"', "NOT_COMPARED"),
            ("&gt; 100", "&gt; 100 or scan != null", "NOT_COMPARED"),
            ("&gt; 100", "&gt; 200", "NO_EFFECT"),
        ]:
            same((new, list(effects(replay(broker, {"p.bpmn": model.replace(old, new)})).values())), (new, [expected]))
        starts = element("startEvent", "hourly", inner="<timerEventDefinition><timeCycle>R/PT1H</timeCycle></timerEventDefinition>")
        broker.deploy({"p.bpmn": model.replace(START, START + starts)})
        same(effects(replay(broker, {"p.bpmn": model})), {"hourly": "NOT_COMPARED"})


@suite.check("what a baseline computes from a masked value is not trusted, and a copy of such a value is not shown")
def derived_values():
    def model(review="false", *steps):
        mapped = task("a", f'<zeebe:ioMapping><zeebe:input source="={review}" target="review"/></zeebe:ioMapping>')
        return {"p.bpmn": bpmn(START, *steps, mapped, flows="start band a" if steps else "start a")}

    band = element("scriptTask", "band", '<zeebe:script expression="=salary &gt; 10" resultVariable="band"/>')
    for flags in (["--history-mask", "salary"], []):
        with Broker(partitions=1, flags=flags) as broker:
            broker.deploy(model())
            broker.create("p", {"salary": 98765})
            if flags:
                baseline = save(broker.directory / "baseline", model("false", band))
                same(replay(broker, model("band = true", band), "--baseline", baseline)["notDecidable"], 1)
                continue
            shown, hidden = (json.dumps(replay(broker, model("salary"), *more)["groups"]) for more in ([], ["--mask", "salary"]))
            same(("98765" in shown, "98765" in hidden, "DIFFERENT" in hidden), (True, False, True))


@suite.check("after compaction, the starting state comes from the broker or the backup, and missing instances are counted")
def compacted():
    def model(condition="amount > camunda.vars.env.limit"):
        return {"p.bpmn": bpmn(START, element("exclusiveGateway", "g", default="g-end"), call("c", "child"), END,
                               flows="start g end, g c", conditions={"g-c": condition})}

    with Broker(flags=["--log-retention-bytes", "1MiB", "--snapshot-log-bytes", "1MiB"], partitions=1, start=False) as broker:
        store = f"file://{broker.directory}/backups"
        broker.flags += ["--backup-store", store]
        broker.start()
        broker.deploy(model() | {"c.bpmn": bpmn(START, task("a"), flows="start a", process="child"), "f.bpmn": bpmn(START, process="filler")})
        broker.post("cluster-variables/global", {"name": "limit", "value": 5})
        broker.deploy({"d.dmn": discount()})
        broker.post("decision-definitions/evaluation", {"decisionDefinitionId": "discount", "variables": {"amount": 150}})
        first = [broker.create("p", {"amount": amount}) for amount in (1, 7, 9)][-1]
        eventually("the compaction", lambda: broker.create("filler", {"text": "x" * 1_000_000}) and first not in str(broker.record_page(1, 0)[:50])
                   and json.loads(broker.record_page(1, 0)[0])["position"] > 200)
        broker.run("backup", "create")
        broker.run("config", "set", "backup-log", "true")
        keys = [broker.create("p", {"amount": amount}) for amount in (2, 6)]
        since = broker.find("process-instances", processInstanceKey=keys[0])[0]["startDate"]
        harmless = model("camunda.vars.env.limit < amount")
        await_archive(broker, store)
        for source, known in (([], 5), (["--archive", store], 4)):
            flags = ["--process", "p", *source]
            eventually("the instances", lambda flags=flags: replay(broker, {}, *flags)["same"] == 2)
            same(replay(broker, model(), *flags)["error"], None)
            report = replay(broker, harmless, *flags)
            same((report["same"], report["coverage"]["covered"], report["coverage"]["known"]), (2, 2, known))
            contains(report["error"], f"{known - 2} instance(s) are incomplete or missing; use --since 20")
            same(replay(broker, harmless, "--since", since, *flags)["error"], None)
            same(groups(replay(broker, model("amount > camunda.vars.env.limit + 1"), *flags)), {("DIFFERENT", "g"): {keys[1]}})
        broker.post("decision-definitions/evaluation", {"decisionDefinitionId": "discount", "variables": {"amount": 1}})
        contains(replay(broker, {"d.dmn": discount(200)})["error"], "1 instance(s) are incomplete or missing")
        callee = {"c.bpmn": bpmn(START, task("a"), task("b"), flows="start a b", process="child")}
        contains(replay(broker, callee)["error"], "3 instance(s) are incomplete or missing")
        contains(broker.run("save-test", keys[1], "--archive", store).stdout, "SET_CLUSTER_VARIABLE")
        broker.fails("does not repeat it", "save-test", keys[1])
        broker.call("PUT", "cluster-variables/global/limit", {"value": 1})
        same(replay(broker, harmless, "--since", since, "--process", "p")["notDecidable"], 2)


@suite.check("a broker accepts models with findings, and reports them")
def warnings():
    with Broker(subcommand="dev", start=False) as broker:
        broker.flags += ["--deploy", save(broker.directory / "models", {"p.bpmn": POLLING, "d.dmn": dmn("d", ["x"], [["< 5", "1"]])})]
        broker.start()
        eventually("the findings in the output", lambda: "p.bpmn:11: warning [deadlock]" in broker.log())
        [process], [decision] = broker.find("process-definitions"), broker.find("decision-definitions")
        [finding] = broker.get(f"process-definitions/{process['processDefinitionKey']}/findings")["items"]
        same((finding["rule"], finding["elementId"]), ("deadlock", "join"))
        same(broker.get(f"decision-definitions/{decision['decisionDefinitionKey']}/findings")["items"][0]["example"], [["x", "5"]])
        broker.get("process-definitions/1/findings", 404)


if __name__ == "__main__":
    sys.exit(suite.main())
