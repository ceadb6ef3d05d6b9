"""Dead letters that stay on a disk: their counts, and the erasures and masks that apply to them."""

import json
import shutil
import sys
import tempfile

from tests.harness import PROCESSES, Broker, Cluster, Suite, contains, eventually, expect, same
from tests.sinks.exports import add, create, dead_letters, statuses, wait_until_exported
from tests.sinks.repair import reject
from tests.sinks.targets import Receiver

suite = Suite("dead letters")
METRIC = "tidemill_sink_stored_dead_letters"
EVERYTHING = {"check-target": False, "record-types": ["event", "command"]}


def stored(broker):
    """The text of all files, which the broker may be replacing."""
    while True:
        try:
            return "".join(path.read_text() for path in broker.data_dir.glob("sinks/dead-letters/**/*") if path.is_file())
        except FileNotFoundError:
            continue


def wait_until_gone(broker, word):
    eventually(lambda: f"the removal of {word}: {[it for it in stored(broker).splitlines() if word in it]}",
               lambda: word not in stored(broker))


def erase(broker, key):
    eventually("the deletion", lambda: broker.request("POST", f"/v2/process-instances/{key}/deletion", {}).status < 300)


def rejecting(broker, folder, settings=None):
    receiver = Receiver(folder)
    receiver.respond = reject("secret")
    broker.run("deploy", PROCESSES / "straight.bpmn", PROCESSES / "one_task.bpmn")
    add(broker, "hook", receiver.settings() | (settings or {"value-types": ["variable"]}))
    return receiver


def replay(broker, receiver):
    receiver.respond, receiver.documents = lambda *_: None, []
    broker.run("sinks", "replay", "hook")
    return json.dumps(receiver.read())


@suite.check("counts survive a restart and the removal of the sink, and status succeeds with a warning")
def counts():
    with tempfile.TemporaryDirectory() as folder, Broker(partitions=1, flags=["--sink-dir", folder]) as broker:
        receiver = rejecting(broker, folder)
        create(broker, a="secret", b="secret", c="plain")
        wait_until_exported(broker, "hook", 1)
        broker.stop()
        broker.start()
        same(statuses(broker, "hook")[0]["deadLetters"], 2)
        eventually("the metric", lambda: broker.metric(METRIC, 'sink="hook"') == 2)
        broker.post("/sinks/hook/remove")
        contains(broker.run("status").stderr, "sink hook has 2 dead letter")
        same(broker.json("status")["deadLetters"], [{"sink": "hook", "partition": 1, "broker": 0, "count": 2}])
        add(broker, "hook", receiver.settings() | {"from": "now"})
        replay(broker, receiver)
        same(statuses(broker, "hook")[0]["deadLetters"], 0)
        expect("dead letter" not in broker.run("status").stderr, "the warning remains")
        eventually("the metric", lambda: broker.metric(METRIC) == 0)


@suite.check("an erasure removes an instance's records of all types, and leaves the other jobs of a batch")
def record_types():
    with tempfile.TemporaryDirectory() as folder, Broker(partitions=1, flags=["--sink-dir", folder]) as broker:
        receiver = rejecting(broker, folder, EVERYTHING)
        deep = json.loads("[" * 60 + "18446744073709551" + "]" * 60)
        erased, _ = (create(broker, "one_task", type="work", a=f"secret-{name}", deep=deep) for name in ("erased", "kept"))
        for job in broker.wait_for_jobs("work", 2):
            value = job["variables"]["a"]
            broker.call("PUT", f"/v2/element-instances/{job['elementInstanceKey']}/variables", {"variables": {"b": value}})
            broker.post(f"jobs/{job['jobKey']}/completion", {"variables": {"c": value}})
        wait_until_exported(broker, "hook", 1)
        before = [it for it in dead_letters(broker, "hook") if "secret-erased" not in json.dumps(it)]
        erase(broker, erased)
        wait_until_gone(broker, "secret-erased")
        after = dead_letters(broker, "hook")
        (batch,) = (it["record"]["value"] for it in after if it not in before)
        same((len(after), len(batch["jobs"]), len(batch["jobKeys"])), (len(before) + 1, 1, 1))
        same(batch["jobs"][0]["variables"]["deep"], deep)
        contains(replay(broker, receiver), "secret-kept")


@suite.check("erasures apply to a lagging or removed sink, to an interrupted replay, and across a crash")
def timing():
    with tempfile.TemporaryDirectory() as folder, Broker(partitions=1, flags=["--sink-dir", folder]) as broker:
        receiver = rejecting(broker, folder)
        keys = {name: create(broker, a=f"secret-{name}") for name in ("replayed", "crash", "removed", "kept")}
        wait_until_exported(broker, "hook", 1)

        # The erasure has been applied before the sink rejects the record.
        broker.post("/sinks/hook/pause")
        erase(broker, create(broker, a="secret-late"))
        erase(broker, keys["crash"])
        wait_until_gone(broker, "secret-crash")
        broker.post("/sinks/hook/resume")
        eventually("the rejection", lambda: broker.metric("tidemill_sink_dead_letters_total") == 5)
        wait_until_gone(broker, "secret-late")

        # The state after a replay that was interrupted, and a crash during an append and during a rewrite.
        path = broker.data_dir / "sinks/dead-letters/hook/1.jsonl"
        text = path.read_text()
        erase(broker, keys["replayed"])
        broker.kill()
        path.unlink()
        offset, incomplete = text.index("\n") + 1, '{"reason":"","record":{"a":"secret-replayed'
        path.with_name(f"1.replay-{offset}.jsonl").write_text(text + incomplete)
        (path.parent.parent / "rewrite.tmp").write_text(text)
        broker.start()
        wait_until_gone(broker, "secret-replayed")
        same(statuses(broker, "hook")[0]["deadLetters"], 2)

        broker.post("/sinks/hook/remove")
        erase(broker, keys["removed"])
        wait_until_gone(broker, "secret-removed")
        add(broker, "hook", receiver.settings() | {"from": "now", "value-types": ["variable"]})
        same(replay(broker, receiver).count("secret-"), 1)


@suite.check("deleting a definition, a decision evaluation or a topic, and a purge, remove their dead letters")
def other_erasures():
    with tempfile.TemporaryDirectory() as folder, Broker(partitions=1, flags=["--sink-dir", folder, "--allow-purge"]) as broker:
        receiver = rejecting(broker, folder, {"value-types": ["variable", "decision-evaluation"], "check-target": False})
        receiver.respond = reject("position")
        broker.run("deploy", PROCESSES / "discount.dmn")
        broker.run("topic", "create", "other", "--partitions", 1)
        broker.run("deploy", "--topic", "other", PROCESSES / "straight.bpmn")
        broker.create("straight", {"a": "secret-topic"}, topic="other")
        create(broker, a="secret-definition")
        create(broker, "one_task", type="work", a="secret-purged")
        evaluation = broker.post("decision-definitions/evaluation", {"decisionDefinitionId": "discount"})["decisionEvaluationKey"]
        wait_until_exported(broker, "hook", 2)
        definition = broker.find("process-definitions", processDefinitionId="straight")[0]["processDefinitionKey"]
        for word, erasure in [
            ("DECISION_EVALUATION", lambda: broker.post(f"decision-instances/{evaluation}/deletion", {})),
            ("secret-definition", lambda: broker.post(f"resources/{definition}/deletion", {"deleteHistory": True})),
            ("secret-topic", lambda: broker.run("topic", "delete", "other", "--yes", "--force")),
            ("secret-purged", lambda: broker.post("/actuator/cluster/purge", {})),
        ]:
            contains(stored(broker), word)
            erasure()
            wait_until_gone(broker, word)
        broker.run("deploy", PROCESSES / "straight.bpmn")
        create(broker, a="secret-new")
        wait_until_exported(broker, "hook", 1)
        broker.stop()
        broker.start()
        contains(replay(broker, receiver), "secret-new")


@suite.check("an erasure reaches the records of a message that was correlated from another partition")
def other_partition():
    with tempfile.TemporaryDirectory() as folder, Broker(partitions=2, flags=["--sink-dir", folder]) as broker:
        rejecting(broker, folder, {"value-types": ["message", "message-subscription"], "check-target": False})
        broker.run("deploy", PROCESSES / "message_wait.bpmn")
        for number in range(20):
            key = create(broker, "message_wait", order=f"order-{number}")
            eventually("the subscription", lambda key=key: broker.find("message-subscriptions", processInstanceKey=str(key)))
            message = {"name": "payment", "correlationKey": f"order-{number}", "timeToLive": 60_000}
            published = broker.post("messages/publication", message | {"variables": {"a": f"secret-{number}."}})
            if int(published["messageKey"]) >> 51 != key >> 51:
                break
        else:
            expect(False, "no message was on another partition")
        eventually("the end", lambda: not broker.is_active(key))
        wait_until_exported(broker, "hook", 2)
        contains(stored(broker), f"secret-{number}.")
        erase(broker, key)
        wait_until_gone(broker, f"secret-{number}.")


@suite.check("masks that are added later apply to the files and to a replay")
def masks():
    with tempfile.TemporaryDirectory() as folder, Broker(partitions=1, flags=["--sink-dir", folder]) as broker:
        receiver = rejecting(broker, folder, EVERYTHING)
        create(broker, card="secret-card", scan="secret-scan", name="secret-name", other="secret-other")
        wait_until_exported(broker, "hook", 1)
        broker.run("config", "set", "history-mask", "card")
        wait_until_gone(broker, "secret-card")
        broker.run("config", "set", "history-leave-out", "sc*")
        wait_until_gone(broker, '"scan"')
        broker.run("config", "set", "history-mask", "card,name")
        sent = replay(broker, receiver)
        expect("secret-other" in sent and "***" in sent and "secret-name" not in sent, sent)


@suite.check("a former leader counts and erases its dead letters, also after it was down or has lost the partition")
def cluster():
    with tempfile.TemporaryDirectory() as folder, Cluster(partitions=1, flags=["--sink-dir", folder]) as three:
        former, leader, follower = three.brokers[2], three.brokers[0], three.brokers[1]
        three.transfer(1, former)
        receiver = rejecting(former, folder)
        keys = {name: create(former, a=f"secret-{name}") for name in ("standby", "down", "moved", "racing", "kept")}
        wait_until_exported(former, "hook", 1)
        three.transfer(1, leader)
        same(eventually("the sink on the follower", lambda: statuses(follower, "hook"))[0]["deadLetters"], 5)
        contains(follower.run("status", "--wait", 30).stderr, "5 dead letter(s) on broker(s) 2")
        erase(follower, keys["standby"])
        wait_until_gone(former, "secret-standby")

        former.kill()
        erase(follower, keys["down"])
        former.start()
        wait_until_gone(former, "secret-down")

        three.wait_until_healthy()
        leader.run("cluster", "change", "--replication-factor", 2)
        eventually("the move", lambda: former.log_lines("the partition has moved"))
        erase(follower, keys["moved"])
        wait_until_gone(former, "secret-moved")
        same(statuses(follower, "hook")[0]["deadLetters"], 2)
        erase(follower, keys["racing"])
        sent = replay(follower, receiver)
        expect("secret-kept" in sent and sent.count("secret-") == 1, sent)


@suite.check("letters survive the loss of their broker's disk and its removal")
def copies():
    with tempfile.TemporaryDirectory() as folder, Cluster(4, partitions=1, replicas=3, flags=["--sink-dir", folder]) as cluster:
        cluster.wait_until_healthy()
        owner = cluster.leader()
        other, receiver = cluster.others(owner)[0], rejecting(owner, folder)
        # Its letter exceeds a message between brokers.
        create(owner, a="secret-1", b="secret-2" + '"' * 1_500_000)
        erased = create(owner, a="secret-erased")
        wait_until_exported(owner, "hook", 1)

        def count():
            return sum(it["count"] for it in other.get("/sinks")["deadLetters"])

        owner.kill()
        shutil.rmtree(owner.data_dir)
        cluster.wait_for_leaders()
        erase(other, erased)
        for broker in cluster.running():
            wait_until_gone(broker, "secret-erased")
        owner.start()
        eventually("the return of the letters", lambda: len(dead_letters(owner, "hook")) == 2)
        cluster.wait_until_healthy()
        owner.kill()
        cluster.wait_for_leaders()
        other.run("cluster", "remove-node", "--node", owner.node)
        eventually("the adoption", lambda: count() >= 2 and not any(cluster.directory.glob(f"*/sinks/dead-letters/hook@{owner.node}/*")))
        sent = replay(other, receiver)
        same([word in sent for word in ("secret-1", "secret-2", "secret-erased")], [True, True, False])
        for broker in cluster.running():
            wait_until_gone(broker, "secret")


if __name__ == "__main__":
    sys.exit(suite.main())
