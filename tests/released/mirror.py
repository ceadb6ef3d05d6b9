"""Promotes the recorded data directories of a standby. With `record VERSION`, it records those of a release.

One directory is following, and the other has accepted a promotion. Both the backup and the log after it contain a topic
that has grown and one that was deleted.
"""

import shutil
import sys
import tarfile

from tests.broker.backup_topics import grow, restored
from tests.broker.backups import backup, in_topic, jobs_in
from tests.broker.standby import Site, catch_up, command
from tests.harness import Suite, expect
from tests.released.released import HERE

RELEASES = ["0.3"]
TOPICS = ["in-backup", "in-log"]


def record(release):
    with Site() as site, tarfile.open(HERE / f"{release}-standby.tar.xz", "w:xz") as archive:
        primary, standby = site.primary(partitions=1), site.standby(partitions=1)
        for name in TOPICS:
            in_topic(primary, "deleted")
            in_topic(primary, name)
            grow(primary, 2, "--topic", name)
            primary.run("topic", "delete", "deleted", "--yes", "--force")
            if name == TOPICS[0]:
                backup(primary)
        catch_up([standby])
        primary.kill()
        standby.stop()
        shutil.rmtree(site.folder / "store")
        archive.add(standby.data_dir, "following")
        archive.add(standby.data_dir, "accepted")
        standby.start()
        command([standby], "promote", "--force")
        archive.add(standby.data_dir / "standby/promotion.json", "accepted/standby/promotion.json")


def expect_topics(broker):
    expect(list(broker.topics()) == ["default", *TOPICS], broker.topics())
    expect([jobs_in(broker, name) for name in TOPICS] == [1, 1], "an instance is missing")


def promotes(release):
    with Site() as site:
        shutil.unpack_archive(HERE / f"{release}-standby.tar.xz", site.folder)
        for name in ("following", "accepted"):
            broker = site.broker("--standby-of", site.store, partitions=1)
            shutil.copytree(site.folder / name, broker.data_dir)
            broker.start()
            if name == "following":
                command([broker], "promote", "--force")
            else:
                broker.wait_until_ready()
            expect_topics(broker)
        site.store = f"file://{site.folder}/following/standby/store"
        with restored(site, "--to", "latest", partitions=1) as broker:
            expect_topics(broker)


if sys.argv[1:2] == ["record"]:
    record(sys.argv[2])
else:
    suite = Suite("mirror")
    for release in RELEASES:
        suite.one(f"the standby of {release} is promoted, and its mirror restores", promotes, release)
    sys.exit(suite.tally())
