"""The masks, the mode and the retention of the history belong to the cluster.

  python -m tests.cluster.history_settings [WORD...]

WORDs select checks by title.
"""

import sys

from tests.cluster.metadata import PROCESS, wait_for_problems, wipe
from tests.harness import (
    TIMEOUT_SECONDS,
    Broker,
    Cluster,
    Suite,
    contains,
    eventually,
    expect,
    same,
    temporary_directory,
)
from tests.sinks.exports import add, wait_until_exported

suite = Suite("history settings")
MASK, DAY_MS = ["--history-mask", "card"], 86_400_000


def create(broker, **variables):
    return broker.create(PROCESS.stem, {"type": "work", **variables})


def values(broker, name):
    return [item["value"] for item in broker.search_page("variables", {"filter": {"name": name}})["items"]]


def effective(broker, name):
    return {it["shared"][name] for it in broker.get("/config")["brokers"]}


def restart(broker, flags):
    broker.stop()
    broker.flags = list(flags)
    broker.start()
    broker.run("status", "--wait", TIMEOUT_SECONDS)


@suite.check("a mask on any broker holds on all, and a rolling restart changes the flags")
def differing_flags():
    with Cluster(partitions=1, start=False) as cluster:
        first, second, third = cluster.brokers
        first.flags += ["--history-days", 1]
        third.flags += MASK
        cluster.start()
        first.run("status", "--wait", TIMEOUT_SECONDS)
        cluster.transfer(1, first)
        first.run("deploy", PROCESS)
        add(first, "out", {"type": "file", "path": "out"})
        create(first, card="SECRET")
        same((values(first, "card"), list(first.records("SECRET"))), (['"***"'], []))
        wait_until_exported(first, "out", 1)
        exported = "".join(path.read_text() for path in first.data_dir.glob("sinks/files/out/*/*.jsonl"))
        expect('"card"' in exported and "SECRET" not in exported, exported[-500:])
        wait_for_problems(second, "settings")
        second.fails("history-days", "status")
        same(effective(first, "history-days"), {"36500"})

        for broker in cluster.brokers:
            restart(broker, ["--history-days", 7, "--history", "off", "--history-mask", ""])
        wait_for_problems(first)
        eventually("the new flags", lambda: (effective(first, "history-days"), effective(first, "history-mask")) == ({"7"}, {""}))
        same(first.request("POST", "/v2/variables/search", {}).status, 403)


@suite.check("replaced disks inherit the settings, and `config set` adds a mask")
def replaced_disks():
    with Cluster(partitions=1, flags=[*MASK, "--history-days", 365, "--history", "sampled"]) as cluster:
        first = cluster.brokers[0]
        first.run("deploy", PROCESS)
        create(first, card="SECRET")
        eventually("the stored values", lambda: "sampled" in (first.data_dir / "tidemill.toml").read_text())
        for broker in cluster.brokers:
            wipe(broker)
            broker.flags = []
            broker.start()
            cluster.wait_until_healthy()
        cluster.transfer(1, first)
        same(values(first, "card"), ['"***"'])
        same((effective(first, "history-days"), effective(first, "history")), ({"365"}, {"sampled"}))
        wait_for_problems(first)
        cluster.brokers[1].run("config", "set", "history-mask", "card,iban")
        eventually("the new mask", lambda: effective(first, "history-mask") == {"card,iban"})
        create(first, iban="SECRET")
        same(values(first, "iban"), ['"***"'])


@suite.check("a restored broker inherits the masks, also after a restart")
def restored():
    with temporary_directory() as directory:
        store = ["--backup-store", f"file://{directory}"]
        with Broker(partitions=2, flags=[*store, *MASK, "--history-leave-out", "pin"]) as broker:
            broker.run("deploy", PROCESS)
            create(broker, card="SECRET")
            broker.run("backup", "create", 1)
            broker.kill()
            broker.data_dir, broker.flags = broker.directory / "restored", store
            broker.run("backup", "restore", 1, *store, "--data-dir", broker.data_dir)
            for count in (3, 5):
                broker.start()
                for _ in range(2):
                    create(broker, card="SECRET", pin="SECRET")
                same((values(broker, "card"), values(broker, "pin")), (['"***"'] * count, []))
                same(list(broker.records("SECRET")), [])
                broker.stop()


@suite.check("an omitted flag keeps the masks and the history, and only a weaker value ends them")
def omitted_flags():
    with Broker(partitions=1, flags=[*MASK, "--history-days", 90]) as broker:
        broker.run("deploy", PROCESS)
        for _ in range(2):
            eventually("the stored values", lambda: "card" in (broker.data_dir / "tidemill.toml").read_text())
            restart(broker, [])
            create(broker, card="SECRET")
            same((set(values(broker, "card")), effective(broker, "history-days")), ({'"***"'}, {"36500"}))
        restart(broker, ["--history-mask", "", "--history-days", 7])
        same((effective(broker, "history-mask"), effective(broker, "history-days")), ({""}, {"7"}))
        eventually("the stored values", lambda: 'history-mask = "card"' not in (broker.data_dir / "tidemill.toml").read_text())
        restart(broker, [])
        same((effective(broker, "history-mask"), effective(broker, "history-days")), ({""}, {"36500"}))


@suite.check("after a mask is removed, a rebuild, a new replica, a sink and the records still hide the values from before")
def removed_mask():
    with Cluster(partitions=1) as cluster:
        first, second, _ = cluster.brokers
        first.run("deploy", PROCESS)
        first.run("config", "set", "history-mask", "card")
        eventually("the mask", lambda: effective(first, "history-mask") == {"card"})
        key = create(first, card="SECRET")
        first.run("config", "unset", "history-mask", "--yes")
        eventually("the removal", lambda: create(first, card="plain") and values(first, "card")[-1] == '"plain"')
        same((list(first.records("SECRET")), bool(list(first.records("plain")))), ([], True))
        for path in (f"process-instances/{key}/records", "/records/tail"):
            expect("SECRET" not in str(first.get(path)), path)
        wipe(second)
        second.start()
        cluster.wait_until_healthy()
        first.stop()
        (first.data_dir / "history/1/open.db").unlink()
        first.start()
        for broker in (second, first):
            cluster.wait_until_healthy()
            cluster.transfer(1, broker)
            eventually("the history", lambda: set(values(broker, "card")) == {'"***"', '"plain"'})  # noqa: B023
        add(first, "out", {"type": "file", "path": "out"})
        wait_until_exported(first, "out", 1)
        exported = "".join(path.read_text() for path in first.data_dir.glob("sinks/files/out/*/*.jsonl"))
        expect("plain" in exported and "SECRET" not in exported, exported[-500:])


@suite.check("a removed mask ends at a position of each partition, whatever the clock showed")
def removed_mask_and_clock():
    with Cluster(partitions=3, flags=["--controlled-clock"]) as cluster:
        first = cluster.brokers[0]
        first.run("deploy", PROCESS)
        first.run("config", "set", "history-mask", "card")
        eventually("the mask", lambda: effective(first, "history-mask") == {"card"})
        first.call("PUT", "clock", {"timestamp": 4_000_000_000_000})
        keys = [create(first, card="SECRET") for _ in range(6)]
        first.call("PUT", "clock", {"timestamp": 1_000_000_000_000})
        first.run("config", "unset", "history-mask", "--yes")

        def unmasked_partitions():
            create(first, card="plain")
            return {int(it["variableKey"]) >> 51 for it in first.search_page("variables", {"filter": {"value": '"plain"'}})["items"]}

        eventually("the removal", lambda: unmasked_partitions() == {1, 2, 3})
        same(list(first.records("SECRET")), [])
        same([key for key in keys if "SECRET" in str(first.get(f"process-instances/{key}/records"))], [])


@suite.check("a backfill hides the values of a removed mask")
def removed_mask_backfill():
    with Broker(partitions=1, flags=[*MASK, "--snapshot-log-bytes", "1MiB", "--log-retention-bytes", "1MiB"]) as broker:
        broker.run("deploy", PROCESS)
        create(broker, card="SECRET")
        restart(broker, [*broker.flags[2:], "--history-mask", ""])
        eventually("the compaction", lambda: create(broker, text="x" * 500_000) and next(iter(broker.records()))["position"] > 20, pause=0.05)
        broker.stop()
        (broker.data_dir / "history/1/open.db").unlink()
        broker.start()
        same(eventually("the backfill", lambda: values(broker, "card")), ['"***"'])


@suite.check("a change that deletes history needs confirmation")
def confirmation():
    def count():
        return broker.search_page("process-instances", {})["page"]["totalItems"]

    with Broker(partitions=1, flags=["--controlled-clock"]) as broker:
        broker.fails("between 1 and", "config", "set", "history-days", 0)
        broker.fails("sampled", "config", "set", "history", "none")
        broker.run("config", "set", "history", "counts")
        broker.run("config", "unset", "history")
        broker.run("deploy", PROCESS)
        for day in (0, 10):
            broker.call("PUT", "clock", {"timestamp": 1_700_000_000_000 + day * DAY_MS})
            broker.run("cancel", create(broker))
        broker.run("config", "set", "history-days", 20)
        contains(broker.run("config", "set", "history-days", 5, "--dry-run").stdout, "would delete 1 instance(s)")
        broker.fails(["1 instance(s)", "--yes"], "config", "set", "history-days", 5)
        broker.fails("--yes", "config", "set", "history", "off")
        same((count(), broker.json("config")["cluster"]), (2, {"history-days": 20}))
        broker.run("config", "set", "history-days", 5, "--yes")
        eventually("the expiry", lambda: count() == 1)

        broker.run("config", "set", "history", "off", "--yes")
        same(broker.request("POST", "/v2/variables/search", {}).status, 403)
        broker.stop()
        broker.start()
        contains(broker.run("config", "set", "history", "full").stderr, "restart")
        wait_for_problems(broker, "settings")
        broker.stop()
        broker.start()
        same((count(), broker.health()["problems"]), (1, []))


if __name__ == "__main__":
    sys.exit(suite.main())
