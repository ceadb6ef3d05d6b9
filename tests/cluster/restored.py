"""Data directories are restored from copies of different moments: every broker follows again by itself, and reports the loss."""

import shutil
import time

from tests.cluster.absences import wait_for_equal_ends
from tests.cluster.availability import seconds_until_accepted
from tests.cluster.load import Load
from tests.cluster.surroundings import problems
from tests.harness import OUTAGE, eventually


def restore(cluster, options):
    """Copies the data directories one after the other while the cluster works. The two older copies start first."""
    copies = []
    for broker in cluster.brokers:
        Load(cluster, options.seconds / 6).finish()
        copy = cluster.directory / f"copy-{broker.node}"
        shutil.copytree(broker.data_dir, copy, ignore_dangling_symlinks=True, copy_function=copy_file)
        copies.append(copy)
    Load(cluster, options.seconds / 6).finish()
    for broker, copy in zip(cluster.brokers, copies):
        broker.kill()
        shutil.rmtree(broker.data_dir)
        copy.rename(broker.data_dir)
    *older, newest = cluster.brokers
    cluster.start(older)
    cluster.wait_for_leaders(brokers=older)
    Load(cluster, options.seconds / 6, brokers=older).finish()
    newest.start()
    cluster.wait_for_leaders()
    lost = [f"partition {number} " for number in range(1, cluster.partitions + 1)]
    eventually("the reported loss", lambda: all(it in problems(older[0]).get("data-loss", "") for it in lost))

    def is_acknowledged():
        """A replica repeats its report until it has seen that the report is stored."""
        newest.run("cluster", "acknowledge-loss")
        time.sleep(1)
        return not any("data-loss" in problems(broker) for broker in cluster.brokers)

    eventually("the end of the report", is_acknowledged, retry_on=OUTAGE)
    cluster.wait_until_healthy()
    wait_for_equal_ends(cluster)
    for broker in cluster.brokers:
        check_absence(cluster, broker)
    outvoted = len(newest.log_lines("a majority of the group committed a different entry"))
    return f"{outvoted} of {cluster.partitions} partitions of the newest copy gave their logs up"


def copy_file(source, target):
    """A file that is renamed while its folder is copied is missing in the copy."""
    try:
        shutil.copy2(source, target)
    except FileNotFoundError:
        pass


def check_absence(cluster, broker):
    """Without this broker the others work, and report that it is missing."""
    others = cluster.others(broker)
    broker.kill()
    cluster.wait_for_leaders(brokers=others)
    seconds_until_accepted(others[0], time.monotonic())

    def is_reported():
        missing = [row["broker"] for other in others for row in other.get("/health")["replicas_not_following"]]
        return set(missing) == {broker.node} and others[0].run("status", check=False).returncode != 0

    eventually(f"a report that broker {broker.node} is missing", is_reported)
    broker.start()
    cluster.wait_for_leaders()
    cluster.wait_until_healthy()
