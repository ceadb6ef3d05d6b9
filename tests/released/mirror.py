#!/usr/bin/env python3
"""Promotes the recorded data directories of a standby. `mirror.py record VERSION` records those of a release.

One directory is following, and the other has accepted a promotion. Both the backup and the log after it contain a topic
that has grown and one that was deleted.
"""

import pathlib
import shutil
import sys
import tarfile

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "broker"))

from backup_topics import grow, restored, topic_names  # noqa: E402
from backups import backup, in_topic, jobs_in  # noqa: E402
from checks import Suite, expect  # noqa: E402
from standby import Site, catch_up, command, launched  # noqa: E402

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
        command([launched(standby)], "promote", "--force")
        archive.add(standby.data_dir / "standby/promotion.json", "accepted/standby/promotion.json")


def expect_topics(broker):
    expect(topic_names(broker) == ["default", *TOPICS], topic_names(broker))
    expect([jobs_in(broker, name) for name in TOPICS] == [1, 1], "an instance is missing")


def promotes(release):
    with Site() as site:
        shutil.unpack_archive(HERE / f"{release}-standby.tar.xz", site.folder)
        for name in ("following", "accepted"):
            broker = site.broker("--standby-of", site.store, partitions=1)
            shutil.copytree(site.folder / name, broker.data_dir)
            if name == "following":
                command([launched(broker)], "promote", "--force")
            else:
                broker.start()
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
