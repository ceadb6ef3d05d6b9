"""What happens to a cluster under load. Each is a function of a cluster and its options that says what it saw."""

import contextlib
import time

from tests.broker.small_disk import SmallDisk
from tests.cluster.availability import accepts, seconds_until_accepted
from tests.cluster.load import Load
from tests.cluster.records import ExactlyOnce
from tests.harness import Authority, eventually


def under_load(cluster, options, disturb, reader=0):
    """Load; in its midst `disturb`, which gives what there is to say; then nothing may be lost or done twice."""
    cluster.wait_for_leaders()
    load = Load(cluster, options.seconds)
    load.wait_until_started()
    time.sleep(1 + options.seconds / 4)
    said = disturb()
    report, keys = load.finish()
    cluster.wait_for_leaders()
    once = ExactlyOnce(cluster, reader)
    once.add_acknowledged(keys)
    told = once.check()
    errors = (report.get("ledger") or report).get("errors") or {}
    return f"{said}; {told}; errors told to clients: {sum(errors.values())}"


def milliseconds(seconds):
    return f"{seconds * 1000:.0f} ms"


def replaced(cluster, victim, end, begin_again):
    """Ends the leader of partition 1 in some way, waits for the next one, and lets it come back."""
    survivor = cluster.others(victim)[0]
    began = time.monotonic()
    end()
    failover = seconds_until_accepted(survivor, began)
    time.sleep(1)
    begin_again()
    return f"next command of broker {victim.node}'s partition accepted after {milliseconds(failover)}"


def kill(cluster, options):
    def disturb():
        victim = cluster.leader()
        return replaced(cluster, victim, victim.kill, victim.start)

    return under_load(cluster, options, disturb)


def pause(cluster, options):
    def disturb():
        victim = cluster.leader()
        return replaced(cluster, victim, victim.pause, victim.resume)

    return under_load(cluster, options, disturb)


def kill_two(cluster, options):
    """The leader and another one of five: three are left."""

    def disturb():
        victim = cluster.leader()
        other = cluster.others(victim)[-1]

        def end():
            victim.kill()
            other.kill()

        def begin_again():
            victim.start()
            other.start()

        return replaced(cluster, victim, end, begin_again)

    return under_load(cluster, options, disturb, reader=0)


def plan(cluster, options):
    """Leaders are moved by an operator."""

    def disturb():
        last = cluster.size - 1
        broker = cluster.brokers[0]
        for partition in range(1, cluster.partitions + 1):
            broker.run("cluster", "transfer", "--partition", partition, "--to", last)
            assert broker.leaders()[partition] == last
        broker.run("cluster", "rebalance")
        wanted = {partition: (partition - 1) % cluster.size for partition in range(1, cluster.partitions + 1)}
        assert broker.leaders() == wanted, broker.leaders()
        return f"{cluster.partitions} leaders moved away and back"

    return under_load(cluster, options, disturb)


def cut(cluster, options, sending, receiving):
    """The leader can no longer reach the others, or not be reached, or both; clients reach all."""

    def disturb():
        victim = cluster.leader()
        rest = cluster.others(victim)

        def end():
            nodes = [broker.node for broker in rest]
            cluster.network.isolate([victim.node], nodes, sending, receiving)

        def begin_again():
            # Whoever is cut off takes nothing, neither as leader nor by passing it on.
            assert not accepts(victim, timeout=20), f"broker {victim.node} accepts commands alone"
            cluster.wait_for_leaders(brokers=rest)
            cluster.network.repair()

        return replaced(cluster, victim, end, begin_again)

    return under_load(cluster, options, disturb)


def one_link(cluster, options):
    """Leader and one follower lose sight of each other, another one sees both: nobody is disturbed."""

    def disturb():
        victim = cluster.leader()
        follower, bridge = cluster.others(victim)[:2]
        term = bridge.get("/cluster")["partitions"][0]["term"]
        cluster.network.isolate([victim.node], [follower.node])
        until, accepted = time.monotonic() + 4, 0
        while time.monotonic() < until:
            accepted += accepts(bridge, timeout=20)
            time.sleep(0.1)
        after = bridge.get("/cluster")["partitions"][0]["term"]
        assert accepted, "nothing was accepted while one link of three was cut"
        assert after - term <= 1, f"terms went from {term} to {after}: leaders come and go"
        cluster.network.repair()
        return f"{accepted} commands accepted meanwhile, term {term} to {after}"

    return under_load(cluster, options, disturb)


def minority(cluster, options):
    """Leader and one follower of five on one side, three on the other."""

    def disturb():
        victim = cluster.leader()
        follower, *rest = cluster.others(victim)

        def end():
            cluster.network.isolate([victim.node, follower.node], [broker.node for broker in rest])

        def begin_again():
            for broker in (victim, follower):
                assert not accepts(broker, timeout=20), f"broker {broker.node} accepts commands in the minority"
            cluster.network.repair()

        began = time.monotonic()
        end()
        failover = seconds_until_accepted(rest[0], began)
        time.sleep(1)
        begin_again()
        return f"next command accepted by the majority after {milliseconds(failover)}"

    return under_load(cluster, options, disturb)


def strangers(cluster, options):
    """A broker that restarts with a certificate of another authority is excluded until it has the right one."""
    authority = Authority(cluster.directory, "authority")
    mine, others = authority.peer_flags(), authority.peer_flags(Authority(cluster.directory, "stranger"))
    for broker in cluster.brokers:
        broker.flags = mine
    cluster.start()

    def disturb():
        victim = cluster.leader()

        def begin_again():
            victim.flags = others
            victim.start()
            survivor = cluster.others(victim)[0]
            eventually("a refusal in the log", lambda: "on the peer port: TLS" in survivor.log())
            assert victim.node not in survivor.leaders().values(), "a stranger leads"
            victim.kill()
            victim.flags = mine
            victim.start()

        return replaced(cluster, victim, victim.kill, begin_again)

    return under_load(cluster, options, disturb)


def full_disk(cluster, options, node=1):
    """The disk of a broker that both leads and follows is full for a while."""
    with SmallDisk() as disk, contextlib.closing(cluster.brokers[node]) as broker:
        broker.data_dir = disk.path / "data"
        cluster.start()
        return fill_disk(cluster, options, disk, node)


def fill_disk(cluster, options, disk, node):

    def disturb():
        broker, others = cluster.brokers[node], cluster.others(cluster.brokers[node])
        leaders = cluster.wait_for_leaders()
        elsewhere = next(partition for partition, leader in leaders.items() if leader != node)
        disk.ballast(leave_bytes=1 << 20)
        # The load keeps writing to the full disk during this time.
        time.sleep(5)
        seconds_until_accepted(others[0], time.monotonic(), elsewhere)
        assert broker.is_running(), f"broker {node} ended with {broker.process.returncode}"
        disk.clear()
        eventually("a command for each partition", lambda: all(
            accepts(others[0], partition) for partition in leaders))
        return f"partition {elsewhere} accepted commands meanwhile"

    return under_load(cluster, options, disturb, reader=(node + 1) % cluster.size)
