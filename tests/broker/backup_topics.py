"""Backups, the archived log and a standby follow topics that grow or are deleted.

  python -m tests.broker.backup_topics [WORD...]

WORDs select checks by title.
"""

import concurrent.futures
import json
import sys
import time

from tests.broker.backups import PROCESS, backup, check_restored, in_topic, jobs_in, text_of, until_logged
from tests.broker.standby import Site, catch_up, command, documented_clusters, expect_refusal, restart, result
from tests.harness import Suite, eventually, expect

suite = Suite("backup_topics")


def restore(site, broker, *words, check=True):
    place = ["--backup-store", site.store, "--data-dir", str(broker.data_dir)]
    return broker.run("backup", "restore", *words, *place, check=check)


def restored(site, *words, partitions=2):
    broker = site.broker(partitions=partitions)
    restore(site, broker, *words)
    return broker


def at(ms):
    return "--to", text_of((ms + 0.5) / 1000)


def topic_events(broker):
    return [it for it in broker.records('"TOPIC"', partition=1) if (it["valueType"], it["recordType"]) == ("TOPIC", "EVENT")]


def grow(broker, count, *words):
    broker.run("cluster", "change", "--partitions", count, *words)


def finish_growth(broker, count):
    """Waits until a growth that the broker was restored in is complete, so that all its records can be read."""
    if topic_events(broker):
        eventually("the growth", lambda: topic_events(broker)[-1]["value"].get("stage", "ACTIVE") == "ACTIVE")
        eventually("the new partitions", lambda: len(broker.topics()["default"]) == count)
        broker.run("status", "--wait", "120")


def verify_all(site, broker):
    for made in broker.json("backup", "list", "--backup-store", site.store)["items"]:
        broker.run("backup", "verify", made["id"], "--backup-store", site.store)


@suite.check("a topic that grows under load is restored from every backup, at every stage, and by a standby")
def growth():
    with Site() as site, concurrent.futures.ThreadPoolExecutor() as pool:
        primary = site.primary()
        first, standby, traffic = backup(primary), site.standby(), site.traffic(primary)
        traffic.until(100)
        growing, backups = pool.submit(grow, primary, 4), []
        while not growing.done() and len(backups) < 3:
            backups.append((traffic.seen(), backup(primary)["id"]))
        growing.result()
        traffic.until(len(traffic.created) + 20)
        backups.append((traffic.seen(), backup(primary)["id"]))
        traffic.until(len(traffic.created) + 20)
        traffic.end()
        catch_up([standby])
        events = topic_events(primary)
        primary.kill()
        verify_all(site, primary)
        point = result(command([standby], "promote", "--force", "--output=json"))["recoveryPoint"]
        finish_growth(standby, 4)
        traffic.check(standby, point)
        stages = []
        for seen, number in backups:
            broker = restored(site, number)
            stages.append((broker.data_dir / "topics.toml").read_text().partition("stage = ")[2].strip() or "-")
            with broker:
                finish_growth(broker, 4)
                check_restored(broker, *seen)
        expect(len(events) >= 5, json.dumps(events))
        for event, following in zip(events, events[1:], strict=False):
            time_ms = (event["timestamp"] + following["timestamp"]) // 2
            with restored(site, first["id"], *at(time_ms)) as broker:
                finish_growth(broker, 4)
                traffic.check(broker, {"timeMs": time_ms, "backupMs": first["beganMs"]})
        return f"{len(events) - 1} stages; unfinished stages in backups: {stages}"


@suite.check("a deleted topic is restored before its deletion only, and stops neither the archive nor a standby")
def deletion():
    with Site() as site:
        primary = site.primary(partitions=1)
        in_topic(primary, "old")
        first, standby = backup(primary)["id"], site.standby(partitions=1)
        # The topic is idle at this time, so only a mark shows that its log is complete.
        before = catch_up([standby])["timeMs"]
        in_topic(primary, "brief")
        grow(primary, 2, "--topic", "old")
        # Otherwise a slow deletion could leave time to archive the topic's last second.
        primary.run("sinks", "pause", "backup-log")
        for name in ("old", "brief"):
            primary.run("topic", "delete", name, "--yes", "--force")
        deleted_ms, *_, last_ms = (event["timestamp"] for event in topic_events(primary) if event["intent"] == "DELETED")
        eventually("the deletion", lambda: len(list((primary.data_dir / "partitions").iterdir())) == 1)
        primary.run("sinks", "resume", "backup-log")
        primary.kill()
        primary.start()
        in_topic(primary, "old")
        catch_up([standby])
        command([standby], "status")
        command([standby], "promote", "--force")

        def expect_state(broker, partition):
            expect(list(broker.topics()) == ["default", "old"] and jobs_in(broker, "old") == 1, broker.topics())
            stored = sorted(path.name for path in (broker.data_dir / "partitions").iterdir())
            expect(stored == ["1", str(partition)], stored)

        expect_state(standby, 5)
        expect_refusal(restore(site, site.broker(), *at(deleted_ms - 1), check=False), "a topic was deleted at")
        windows = primary.json("backup", "list")["recoveryWindows"]
        listed = [any(it["fromMs"] <= ms <= it["toMs"] for it in windows) for ms in (deleted_ms - 1, last_ms)]
        expect(listed == [False, True], f"{deleted_ms}: {windows}")
        for words, partition in [([first], 2), (at(before), 2), (["--to", "latest"], 5)]:
            with restored(site, *words, partitions=1) as broker:
                expect_state(broker, partition)
        primary.run("topic", "delete", "old", "--yes", "--force")
        earlier = [it["id"] for it in primary.json("backup", "list")["items"]]
        backup(primary)
        in_topic(primary, "old")
        until_logged(primary, time.time())
        verify_all(site, primary)
        for backup_id in earlier:
            primary.run("backup", "delete", backup_id)
        archived = {path.parent.name for path in site.folder.glob("store/log/*/*/*")}
        expect(archived == {"1", "6"}, f"the store has log of partitions {archived}")
        with restored(site, "--to", "latest", partitions=1) as broker:
            expect_state(broker, 6)


@suite.check("a standby cluster follows growth and concurrent deletions and backups, and a single broker restores them")
def cluster():
    with Site() as site, concurrent.futures.ThreadPoolExecutor() as pool:
        primary_cluster, standby_cluster = documented_clusters(site)
        primary, standby = primary_cluster.brokers, standby_cluster.brokers
        primary_cluster.start()
        primary_cluster.wait_until_healthy()
        first = primary[0]
        first.run("deploy", PROCESS)
        traffic = site.traffic(*primary)
        standby_cluster.start()
        catch_up(standby)
        for _ in range(3):
            first.run("topic", "create", "doomed", "--partitions", "2", "--replication-factor", "3")
            deleting = pool.submit(first.run, "topic", "delete", "doomed", "--yes", "--force")
            made = primary[1].run("backup", "create", check=False)
            expect(made.returncode == 0 or "partition" in made.stderr, made.stderr)
            deleting.result()
        backup(first)
        in_topic(first, "kept")
        first.run("topic", "create", "doomed", "--partitions", "2", "--replication-factor", "3")
        first.run("topic", "delete", "doomed", "--yes", "--force")
        traffic.until(len(traffic.created) + 20)
        before_growth = {"timeMs": int(time.time() * 1000), "backupMs": 0}
        grow(first, 5)
        restart(standby[1])
        traffic.until(len(traffic.created) + 20)
        catch_up(standby)
        for broker in primary:
            broker.kill()
        traffic.end()
        verify_all(site, first)
        point = result(command(standby, "promote", "--force", "--output=json"))["recoveryPoint"]
        standby_cluster.wait_until_healthy()
        finish_growth(standby[0], 5)
        refused = restore(site, site.broker(), "--to", "latest", "--cluster-size", 1, check=False)
        expect_refusal(refused, "were added to topic default")
        with restored(site, *at(before_growth["timeMs"]), "--cluster-size", 1, partitions=3) as single:
            for broker, state in ((single, before_growth), (standby[0], point)):
                expect(list(broker.topics()) == ["default", "kept"] and jobs_in(broker, "kept") == 1, broker.topics())
                note = traffic.check(broker, state)
        return note


if __name__ == "__main__":
    sys.exit(suite.main())
