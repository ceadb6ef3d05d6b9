"""A backup of a cluster under load is restored to clusters of other sizes, while the old one still runs."""

import time

from tests.broker.backups import (
    PROCESS,
    Traffic,
    check_moment,
    check_restored,
    in_topic,
    jobs_in,
    text_of,
    until_logged,
)
from tests.harness import Cluster, eventually

# Brokers of the new clusters, with the copies of each partition.
SIZES = [(3, 3), (1, 1), (4, 2)]


def back_up(old, options):
    flags = ["--backup-store", f"file://{old.directory}/store"]
    for broker in old.brokers:
        broker.flags += flags
    old.start()
    old.wait_for_leaders()
    old.brokers[0].run("deploy", PROCESS)
    traffic = Traffic(old.brokers)
    try:
        traffic.until(200)
        in_topic(old.brokers[0], "apart")
        created, published = traffic.seen()
        backup = old.brokers[1].json("backup", "create")
        time.sleep(options.seconds / 6)
    finally:
        traffic.end()
    said = []
    for size, copies in SIZES:
        new = Cluster(size, replicas=copies, flags=flags)
        for node in range(size):
            old.brokers[0].run("backup", "restore", backup["id"], *flags, "--data-dir", new.brokers[node].data_dir,
                               "--node-id", node, "--cluster-size", size, "--replication-factor", copies)
        with new:
            said.append(f"{size} brokers: {check_restored(new, created, published)}")
            assert jobs_in(new.brokers[0], "apart") == 1, "the instance of the topic is gone"
            # Topics go on behind those that were restored.
            in_topic(new.brokers[-1], "new")
            assert jobs_in(new.brokers[0], "new") == 1, "a topic that is made afterwards does not work"
            if copies == 3:
                # The copies that were fed vote as well: any broker can go.
                new.brokers[0].kill()
                others = new.others(new.brokers[0])
                eventually("leaders without broker 0", lambda new=new, others=others: is_led_by(new, others))
    old.wait_for_leaders()
    return "; ".join(said)


def log_back_up(cluster, _):
    """The log of partitions whose leaders end or move comes back from the store to any moment, whoever has sent it."""
    place = ["--backup-store", f"file://{cluster.directory}/store"]
    for broker in cluster.brokers:
        broker.flags += [*place, "--backup-log"]
    cluster.start()
    cluster.wait_for_leaders()
    cluster.brokers[0].run("deploy", PROCESS)
    traffic, wanted = Traffic(cluster.brokers, pause=0.02), []
    try:
        traffic.until(20)
        cluster.brokers[1].run("backup", "create")
        for end in (None, "kill", "stop", "pause"):
            victim = cluster.leader(1)
            if end:
                getattr(victim, end)()
            others = cluster.others(victim) if end else cluster.brokers
            eventually("other leaders", lambda others=others: is_led_by(cluster, others))
            traffic.until(len(traffic.created) + 50)
            seen = traffic.seen()
            wanted.append((end or "before", time.time(), seen))
            traffic.until(len(traffic.created) + 20)
            until_logged(others[0], wanted[-1][1])
            if end == "pause":
                victim.resume()
            elif end:
                victim.start()
            cluster.wait_for_leaders()
    finally:
        traffic.end()
    said = []
    for name, moment, seen in wanted:
        new = Cluster(1, flags=place)
        cluster.brokers[0].run("backup", "restore", "--to", text_of(moment), *place, "--data-dir", new.brokers[0].data_dir,
                               "--cluster-size", 1, "--replication-factor", 1)
        with new:
            said.append(f"{name}: {check_moment(new, traffic, moment, seen)}")
    return "; ".join(said)


def is_led_by(cluster, brokers):
    """Whether these brokers lead the default topic; the others have one copy, which may be gone."""
    nodes, partitions = {broker.node for broker in brokers}, range(1, cluster.partitions + 1)
    return all(seen.get(partition) in nodes for seen in [broker.leaders() for broker in brokers] for partition in partitions)
