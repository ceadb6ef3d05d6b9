"""Brokers of two releases in one cluster under load: each is replaced by the new release and by the old one again, many
times over. Then the upgrade is finished, and the old release is refused. A release before 0.5 cannot run beside the new one,
so all its brokers are replaced at once, and only once."""

import json
import subprocess

from tests.cluster.load import Load
from tests.cluster.records import ExactlyOnce
from tests.harness import TIDEMILL, eventually

LOAD_SECONDS = 30
KEY_PARTITION_SHIFT = 51
# What a broker says when it cannot live with what another one writes.
TROUBLE = ("panicked", "no applier", "of two replicas differ", "cannot be read", "cannot decode", "unknown kind")


class Loads:
    """One load after the other, all counted together, and the longest time in which a partition did nothing."""

    def __init__(self, cluster, rate):
        self.cluster, self.rate, self.load = cluster, rate, None
        self.keys, self.longest, self.errors = {"instance": set(), "job": set()}, 0, 0

    def keep_running(self):
        if self.load is None or self.load.process.poll() is not None:
            self.finish()
            self.load = Load(self.cluster, LOAD_SECONDS, rate=self.rate)
            self.load.wait_until_started()

    def finish(self):
        if self.load is None:
            return
        report, keys = self.load.finish()
        for kind, told in self.keys.items():
            told.update(keys[kind])
        self.errors += sum(((report.get("ledger") or report).get("errors") or {}).values())
        self.longest = max(self.longest, longest_pause(self.load.history, self.cluster.partitions))
        self.load = None


def longest_pause(history, partitions):
    """The longest time between two commands that one partition has carried out, seconds."""
    last, longest = {}, 0
    with open(history, encoding="utf-8") as lines:
        calls = [json.loads(line) for line in lines if line.strip()]
    for call in sorted(calls, key=lambda call: call["returned_ns"] or 0):
        partition = call["key"] >> KEY_PARTITION_SHIFT
        if call["returned_ns"] is None or not 1 <= partition <= partitions:
            continue
        longest = max(longest, call["returned_ns"] - last.get(partition, call["returned_ns"]))
        last[partition] = call["returned_ns"]
    return longest / 1e9


def replace(cluster, once, loads, binary):
    """Every broker in turn, as soon as all copies follow."""
    for broker in cluster.brokers:
        loads.keep_running()
        once.wait_for_replicas()
        broker.stop()
        broker.binary = binary
        broker.start()
        cluster.wait_for_leaders()
        assert not broker.log_lines("the contact points have changed"), f"broker {broker.node} has forgotten its peers"
        if len({it.binary for it in cluster.brokers}) > 1:
            for asked in cluster.brokers:
                eventually("the releases", lambda it=asked: len({row["version"] for row in it.get("/cluster")["brokers"]}) > 1)
                asked.fails(["runs Tidemill"], "cluster", "upgrade", "--finish")
        told = cluster.brokers[0].run("cluster", "upgrade").stdout
        print(f"  broker {broker.node} runs {binary}: {told.strip().splitlines()[-1]}", flush=True)


def is_previous(old):
    """Whether a binary can run beside this one."""
    return int(subprocess.check_output([old, "-V"], text=True).split(".")[1]) >= 5


def replace_all(cluster, once, loads, binary):
    """Checks that the new release leaves a directory alone while old brokers run, and then replaces them all."""
    loads.keep_running()
    loads.finish()
    once.wait_for_replicas()
    first, old = cluster.brokers[0], cluster.brokers[0].binary
    first.stop()
    first.binary = binary
    first.fails_to_start("stop all brokers before you start this release")
    first.binary = old
    first.start()
    once.wait_for_replicas()
    for broker in cluster.brokers:
        broker.stop()
    for broker in cluster.brokers:
        # A data directory from before 0.3 keeps its history off until the operator enables it.
        broker.binary, broker.environment = binary, {"TIDEMILL_HISTORY": "full"}
    cluster.start()
    cluster.wait_for_leaders()


def there_and_back(cluster, options):
    switch, count = (replace, options.upgrades) if is_previous(options.old) else (replace_all, 1)
    for broker in cluster.brokers:
        broker.binary = options.old
    cluster.start()
    cluster.wait_for_leaders()
    once, loads = ExactlyOnce(cluster), Loads(cluster, options.upgrade_rate)
    for number in range(count):
        print(f"  round {number + 1}", flush=True)
        switch(cluster, once, loads, TIDEMILL)
        if number + 1 < count:
            switch(cluster, once, loads, options.old)
    loads.keep_running()
    loads.finish()
    cluster.wait_for_leaders()
    for broker in cluster.brokers:
        found = [line for words in TROUBLE for line in broker.log_lines(words)]
        assert not found, f"broker {broker.node}: {found[:3]}"
    # The releases may print records differently: those of one are compared.
    once = ExactlyOnce(cluster)
    once.add_acknowledged(loads.keys)
    told = once.check()
    finish(cluster, options)
    return (f"{count} times there, {count - 1} times back; {told}; the longest pause of a "
            f"partition was {loads.longest:.2f} s; errors told to clients: {loads.errors}")


def finish(cluster, options):
    """If there are new formats, the old release is refused from now on, and says which one it needs."""
    if subprocess.check_output([options.old, "-V"]) == subprocess.check_output([TIDEMILL, "-V"]):
        return
    cluster.brokers[1].run("cluster", "upgrade", "--finish")
    for broker in cluster.brokers:
        formats = broker.get("/cluster")["formats"]
        assert formats["inUse"] == formats["newest"], f"broker {broker.node}: {formats}"
    victim = cluster.brokers[2]
    victim.stop()
    victim.binary, victim.environment = options.old, {}
    victim.fails_to_start("needs Tidemill")
    victim.binary = TIDEMILL
    victim.start()
    cluster.wait_for_leaders()
    Load(cluster, 3).finish()
