"""Data directories are restored from copies of different moments: every broker follows again by itself."""
import shutil
import time

from absences import have_same_ends
from checks import eventually
from common import PATIENCE_SECONDS
from load import Load


def restore(cluster, options):
    """Copies the data directories one after the other while the cluster works. The two older copies start first."""
    copies = []
    for broker in cluster.brokers:
        Load(cluster, options.seconds / 6).finish()
        copy = cluster.folder / f"copy-{broker.node}"
        shutil.copytree(broker.data, copy, ignore_dangling_symlinks=True, copy_function=copy_file)
        copies.append(copy)
    Load(cluster, options.seconds / 6).finish()
    for broker, copy in zip(cluster.brokers, copies):
        broker.kill()
        shutil.rmtree(broker.data)
        copy.rename(broker.data)
    *older, newest = cluster.brokers
    for broker in older:
        broker.start()
    cluster.until_led(brokers=older)
    Load(cluster, options.seconds / 6, brokers=older).finish()
    newest.start()
    cluster.until_led()
    eventually("a healthy cluster", lambda: is_well(cluster), seconds=PATIENCE_SECONDS, pause=0.1)
    eventually("equal ends of all copies", lambda: have_same_ends(cluster), seconds=180, pause=0.2)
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


def is_well(cluster):
    healths = [broker.get("/health") for broker in cluster.brokers]
    return all(health["status"] == "UP" and not health["replicas_not_following"] for health in healths)


def check_absence(cluster, broker):
    """Without this broker the others work, and report that it is missing."""
    others = cluster.others(broker)
    broker.kill()
    cluster.until_led(brokers=others)
    others[0].first_accepted(time.monotonic())

    def is_reported():
        missing = [row["broker"] for other in others for row in other.get("/health")["replicas_not_following"]]
        return set(missing) == {broker.node} and others[0].run("status", check=False).returncode != 0

    eventually(f"a report that broker {broker.node} is missing", is_reported, seconds=PATIENCE_SECONDS, pause=0.1)
    broker.start()
    cluster.until_led()
    eventually("a healthy cluster", lambda: is_well(cluster), seconds=PATIENCE_SECONDS, pause=0.1)
