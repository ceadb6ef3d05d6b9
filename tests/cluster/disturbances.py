"""What happens to a cluster under load. Each is a function of a cluster and its options that says what it saw."""
import time

from checks import eventually
from common import PATIENCE_SECONDS
from load import Load
from records import ExactlyOnce


def under_load(cluster, options, disturb, reader=0):
    """Load; in its midst `disturb`, which gives what there is to say; then nothing may be lost or done twice."""
    cluster.until_led()
    load = Load(cluster, options.seconds)
    time.sleep(1.5 + options.seconds / 4)
    said = disturb()
    report, keys = load.finish()
    cluster.until_led()
    once = ExactlyOnce(cluster, reader)
    once.told_of(keys)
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
    failover = survivor.first_accepted(began)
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
        return replaced(cluster, victim, victim.pause, victim.go_on)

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
            assert broker.seen()[partition] == last
        broker.run("cluster", "rebalance")
        wanted = {partition: (partition - 1) % cluster.size for partition in range(1, cluster.partitions + 1)}
        assert broker.seen() == wanted, broker.seen()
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
            assert not victim.accepts(timeout=20), f"broker {victim.node} accepts commands alone"
            cluster.until_led(brokers=rest)
            cluster.network.mend()

        return replaced(cluster, victim, end, begin_again)

    return under_load(cluster, options, disturb)


def one_link(cluster, options):
    """Leader and one follower lose sight of each other, another one sees both: nobody is disturbed."""

    def disturb():
        victim = cluster.leader()
        follower, bridge = cluster.others(victim)[:2]
        term = bridge.seen("term")[1]
        cluster.network.isolate([victim.node], [follower.node])
        until, accepted = time.monotonic() + 4, 0
        while time.monotonic() < until:
            accepted += bridge.accepts(timeout=20)
        after = bridge.seen("term")[1]
        assert accepted, "nothing was accepted while one link of three was cut"
        assert after - term <= 1, f"terms went from {term} to {after}: leaders come and go"
        cluster.network.mend()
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
                assert not broker.accepts(timeout=20), f"broker {broker.node} accepts commands in the minority"
            cluster.network.mend()

        began = time.monotonic()
        end()
        failover = rest[0].first_accepted(began)
        time.sleep(1)
        begin_again()
        return f"next command accepted by the majority after {milliseconds(failover)}"

    return under_load(cluster, options, disturb)


def strangers(cluster, options, mine, others):
    """With TLS: a broker that comes back with a certificate of another authority stays outside until it has its own."""

    def disturb():
        victim = cluster.leader()

        def begin_again():
            cluster.flags_of[victim.node] = others
            victim.start()
            survivor = cluster.others(victim)[0]
            eventually("a refusal in the log", lambda: "on the peer port: TLS" in survivor.log_path.read_text())
            assert victim.node not in survivor.seen().values(), "a stranger leads"
            victim.kill()
            cluster.flags_of[victim.node] = mine
            victim.start()

        return replaced(cluster, victim, victim.kill, begin_again)

    return under_load(cluster, options, disturb)


def full_disk(cluster, options, disk, node):
    """The disk of one broker, which leads and follows, is full for a while: it says so, and lives."""

    def disturb():
        broker, others = cluster.brokers[node], cluster.others(cluster.brokers[node])
        leaders = cluster.until_led()
        elsewhere = next(partition for partition, leader in leaders.items() if leader != node)
        disk.ballast(leave_bytes=1 << 20)
        until, accepted = time.monotonic() + 5, 0
        while time.monotonic() < until or not accepted:
            accepted += others[0].accepts(elsewhere)
            assert accepted or time.monotonic() < until + PATIENCE_SECONDS, (
                f"nothing was accepted for partition {elsewhere} while one disk of three was full")
        assert broker.is_running(), f"broker {node} ended with {broker.process.returncode}\n{cluster.logs()}"
        disk.clear()
        eventually("a command for each partition", lambda: all(
            others[0].accepts(partition) for partition in leaders), seconds=PATIENCE_SECONDS)
        return f"{accepted} commands accepted elsewhere meanwhile"

    return under_load(cluster, options, disturb, reader=(node + 1) % cluster.size)
