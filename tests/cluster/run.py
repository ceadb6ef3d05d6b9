"""Real clusters under load while brokers are killed and paused, links are cut, and a disk is full.

  python -m tests.cluster.run [--seconds 12] [PART...]
  python -m tests.cluster.run quick                 a selection that fits into two minutes
  python -m tests.cluster.run failover [--rounds 50] [--kind kill|pause]

Brokers are processes, on loopback or each in a network namespace of its own. Each part checks that nothing that was
acknowledged is lost and nothing happened twice (from the load tool's ledger and the committed records), that the
history of its clients has an order, and that all copies hold the same records. What the machine does not allow
(root, namespaces, loop devices) is skipped by name; with CI=true that is a failure.
"""

import argparse
import os
import sys

from tests.cluster import (
    absences,
    audits,
    backed_up,
    bulk,
    failover,
    forced,
    members,
    membership,
    restored,
    searches,
    upgrades,
)
from tests.cluster import disturbances as what
from tests.harness import Cluster, Skipped, Suite
from tests.harness.networks import Loopback, Namespaces, enter_private_network


def cut(sending, receiving):
    return lambda cluster, options: what.cut(cluster, options, sending, receiving)


# Groups share one cluster: name, network, brokers, [(part, function)].
GROUPS = [
    ("3 on loopback", Loopback, 3, [("plan", what.plan), ("stop", absences.stop), ("kill", what.kill),
                                   ("pause", what.pause), ("election", failover.command_waits)]),
    ("3 in namespaces", Namespaces, 3, [
        ("kill-remote", what.kill), ("cut", cut(True, True)), ("cut-sending", cut(True, False)),
        ("cut-receiving", cut(False, True)), ("one-link", what.one_link),
    ]),
    ("5 on loopback", Loopback, 5, [("kill-two", what.kill_two), ("pause-five", what.pause)]),
    ("5 in namespaces", Namespaces, 5, [("minority", what.minority), ("cut-five", cut(True, True))]),
]
# The log is compacted early, so that a broker that was away needs a snapshot.
COMPACTING = ["--snapshot-log-bytes", 1 << 20, "--log-retention-bytes", 0]
STOPPED = {"start": False}
# Parts with their own cluster: title, function and the options of the cluster.
SEPARATE = {
    "disk": ("disk, 3 on loopback", what.full_disk, STOPPED),
    "tls": ("tls, 3 on loopback", what.strangers, STOPPED),
    "behind": ("behind, 3 on loopback", absences.behind, {"flags": COMPACTING}),
    "late": ("late, 3 on loopback", membership.late, STOPPED),
    "wipe": ("wipe, 3 on loopback", membership.wipe, {}),
    "grow": ("grow, 3 on loopback", members.grow, {"size": 4, "initial_size": 3}),
    "stuck": ("stuck, 4 on loopback", members.stuck, {"size": 5, "initial_size": 4, "replicas": 3}),
    "force": ("force, 3 on loopback", forced.force, {}),
    "restore": ("restore, 3 on loopback", restored.restore, {}),
    "backup": ("backup, 3 on loopback", backed_up.back_up, STOPPED),
    "moments": ("moments, 3 on loopback", backed_up.log_back_up, STOPPED),
    "search": ("search, 3 copies on 3 brokers", searches.searches, {}),
    "search-alone": ("search, 1 copy on 3 brokers", searches.searches, {"replicas": 1}),
    "batch": ("batch, 3 copies on 3 brokers", bulk.cancellations, {}),
    "audit": ("audit, 3 brokers with logins", audits.audits, STOPPED),
    "upgrade": ("upgrade, 3 on loopback", absences.upgrade, {}),
    "search-behind": ("search behind a snapshot, 3 on loopback", searches.behind, {"partitions": 1, "flags": COMPACTING}),
}
UPGRADE_FROM_OLD = ("upgrade from an earlier release and back, 3 on loopback", upgrades.there_and_back, STOPPED)
PARTS = [*(name for group in GROUPS for name, _ in group[3]), *SEPARATE]
QUICK = ["stop", "kill", "pause", "election", "cut", "cut-sending", "kill-two", "disk", "tls", "behind", "search",
         "search-alone", "batch", "audit"]


def run_group(suite, options, group, selected):
    title, network, size, parts = group
    parts = [(name, function) for name, function in parts if name in selected]
    if not parts:
        return
    try:
        with Cluster(size, network=Namespaces(size) if network is Namespaces else None) as cluster:
            for name, function in parts:
                if not suite.one(f"{name}, {title}", function, cluster, options):
                    print(*(f"--- log of broker {it.node}\n{it.log()[-3000:]}" for it in cluster.brokers), sep="\n")
                    cluster.repair()
    except Skipped as reason:
        for name, _ in parts:
            suite.one(f"{name}, {title}", reraise, reason)
    except AssertionError as error:
        suite.one(f"a cluster of {title}", reraise, error)


def reraise(error):
    raise error


def run_separately(function, cluster_options, options):
    with Cluster(**cluster_options) as cluster:
        return function(cluster, options)


def main(options):
    suite = Suite("cluster")
    selected = [name for word in options.parts or PARTS for name in (QUICK if word == "quick" else [word])]
    index, count = map(int, options.share.split("/"))
    selected = selected[index - 1 :: count]
    for group in GROUPS:
        run_group(suite, options, group, selected)
    separate = SEPARATE | {"failover": (f"failover, {options.kind}", failover.run, {})}
    if options.old:
        separate["upgrade"] = UPGRADE_FROM_OLD
    for name, (title, function, cluster_options) in separate.items():
        if name in selected:
            suite.one(title, run_separately, function, cluster_options, options)
    return suite.tally()


if __name__ == "__main__":
    enter_private_network()
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=12, help="seconds of load of each part")
    parser.add_argument("--share", default="1/1", metavar="K/N", help="run every Nth part, starting with the Kth")
    parser.add_argument("--old", default=os.environ.get("TIDEMILL_OLD"),
                        help="an earlier release for `upgrade`, which goes there and back [default: $TIDEMILL_OLD]")
    parser.add_argument("--upgrades", type=int, default=2, help="how often `upgrade` goes there with --old")
    parser.add_argument("--upgrade-rate", type=float, default=50, help="instances per second beside it")
    parser.add_argument("--rounds", type=int, default=50, help="rounds of failover")
    parser.add_argument("--kind", choices=["kill", "pause"], default="kill", help="how leaders end in failover")
    parser.add_argument("--rate", type=float, default=200, help="instances per second beside failover")
    parser.add_argument("parts", nargs="*", choices=[[], *PARTS, "quick", "failover"], metavar="PART")
    sys.exit(main(parser.parse_args()))
