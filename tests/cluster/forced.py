"""A majority of the brokers is lost for good: an operator has the one that is left go on, and the others come back."""

import shutil
import time

from tests.cluster.availability import accepts, seconds_until_accepted
from tests.cluster.disturbances import milliseconds
from tests.cluster.load import Load
from tests.cluster.membership import rejoined, until_votes_again
from tests.cluster.records import ExactlyOnce


def force(cluster, options):
    """Twice: first one of the others comes back without its disk, then both with what they had."""
    acknowledged, said = [], []
    for survivor, wiped in ((cluster.brokers[2], cluster.brokers[0]), (cluster.brokers[0], None)):
        acknowledged.append(everywhere(cluster, options, acknowledged))
        lost = cluster.others(survivor)
        for broker in lost:
            broker.kill()
        survivor.fails("in use by another broker", *command(survivor, lost))
        assert not accepts(survivor, timeout=15), "one of three goes on by itself"
        survivor.kill()
        order(survivor, lost)
        began = time.monotonic()
        survivor.start()
        for partition in range(1, cluster.partitions + 1):
            seconds_until_accepted(survivor, began, partition)
        said.append(f"broker {survivor.node} served alone {milliseconds(time.monotonic() - began)} after its start")
        acknowledged.append(Load(cluster, options.seconds / 4, brokers=[survivor]).finish()[1])
        come_back(cluster, lost, wiped)
        acknowledged.append(everywhere(cluster, options, acknowledged))
        # It is a cluster like any other: it goes on without the one that saved it.
        survivor.kill()
        cluster.wait_for_leaders(brokers=lost)
        acknowledged.append(Load(cluster, options.seconds / 4, brokers=lost).finish()[1])
        survivor.start()
        cluster.wait_for_leaders()
    everywhere(cluster, options, acknowledged)
    return "; ".join(said)


def command(survivor, lost, *words):
    nodes = ",".join(str(broker.node) for broker in lost)
    return ["cluster", "force", "--data-dir", survivor.data_dir, "--lost", nodes, *words]


def everywhere(cluster, options, before):
    """Some work, after which all copies are the same and hold all that was ever acknowledged; its keys."""
    cluster.wait_for_leaders()
    keys = Load(cluster, options.seconds / 4).finish()[1]
    once = ExactlyOnce(cluster)
    for those in [*before, keys]:
        once.add_acknowledged(those)
    once.check()
    return keys


def verdicts(survivor, lost, *words):
    plan = survivor.json(*command(survivor, lost, *words))["plan"]
    return {item["verdict"] for item in plan}


def order(survivor, lost):
    """Looks first, which changes nothing; then does it, twice, which is the same as once."""
    survivor.fails(f"broker {survivor.node} cannot be declared lost", *command(survivor, [survivor]))
    assert verdicts(survivor, lost[:1]) == {"goesOn"}, "two of three are left"
    assert verdicts(survivor, lost) == {"force"}
    told = survivor.run(*command(survivor, lost)).stdout
    assert "Nothing has been changed" in told and " UTC" in told, told
    assert verdicts(survivor, lost) == {"force"}
    assert verdicts(survivor, lost, "--yes") == {"ordered"}
    assert verdicts(survivor, lost, "--yes") == {"ordered"}


def come_back(cluster, lost, wiped):
    """Both by themselves: with an empty disk as after any loss; with an old one, what is there is put aside."""
    before = {broker.node: rejoined(broker) for broker in lost}
    if wiped:
        shutil.rmtree(wiped.data_dir)
    cluster.start(lost)
    for broker in lost:
        until_votes_again(cluster, broker, before[broker.node])
        assert broker.is_running(), f"broker {broker.node} has exited"
        aside = broker.data_dir / "partitions" / "1" / "superseded-journal"
        assert broker is wiped or list(aside.iterdir()), "the superseded journal is kept"
    victim = next(broker for broker in lost if broker is not wiped)
    victim.stop()
    superseded = ["--journal", victim.data_dir / "partitions" / "1" / "superseded-journal"]
    assert victim.json("journal", "inspect", "--data-dir", victim.data_dir, *superseded)["records"] > 0
    victim.start()
    cluster.wait_for_leaders()
