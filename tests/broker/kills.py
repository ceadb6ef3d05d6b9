"""kill -9 at random moments of snapshots, backups, log on its way to the store, restores, rows on their way to the disk, and
the first start on an old release's data directory. After each one, all that was answered has to be there.

  python -m tests.broker.kills [--kills 14] [--seed N]

A broker lives for some kills under load. Then its state of a moment is restored, also with kills, and it has to be whole.
"""

import argparse
import collections
import pathlib
import random
import sys
import tempfile
import time

from tests.broker.backups import PROCESS, Traffic, backup, check_waiting, text_of, until_logged
from tests.harness import TIMEOUT_SECONDS, Broker, Events, check_history, default_seed, eventually, expect
from tests.released import released

# Kills of the running broker between two restores, of one restore, of one old data directory, and of a broker with little memory.
LIFE, RESTORES, OPENINGS, SPILLS = 6, 2, 2, 4
# So many instances with a note of so many bytes are more than such a broker keeps in memory.
SPILLED_COUNT, NOTE_BYTES = 1_500, 100_000
# With frequent snapshots, most kills interrupt one.
FLAGS = ["--snapshot-log-bytes", "65536"]


class LongNotes(Traffic):
    """Each instance has a long variable that its order tells."""

    @staticmethod
    def note(order):
        return (f"{order} " * NOTE_BYTES)[:NOTE_BYTES]

    def variables(self, order):
        return {"order": order, "note": self.note(order)}

    def check(self, broker, orders):
        for order in orders:
            instance = broker.get(f"/query/instance/{self.created[order]}")
            expect(self.note(order) in [it["value"] for it in instance["variables"]], f"the note of {order} has changed")


class Kills:
    def __init__(self, count, seed):
        self.count, self.chance, self.done = count, random.Random(seed), collections.Counter()

    @property
    def left(self):
        return self.count - sum(self.done.values())

    def tell(self, what, note=""):
        self.done[what] += 1
        print(f"kills: {sum(self.done.values())}: {what}{note}", flush=True)

    def life(self, folder):
        """Kills a broker under load, and restores a moment of its life."""
        store = f"file://{folder}/store"
        flags = [*FLAGS, "--backup-store", store, "--backup-log"]
        with Broker(partitions=2, flags=flags) as broker:
            broker.run("deploy", PROCESS)
            traffic, events = Traffic([broker], pause=0.02), Events(broker)
            try:
                traffic.until(20)
                backup(broker)
                waiting = traffic.waiting()
                moment = time.time(), waiting
                for number in range(min(LIFE, self.left)):
                    self.kill_running(broker)
                    created, _ = traffic.seen()
                    events.update().check(created.values())
                    if number == LIFE // 2:
                        traffic.until(len(traffic.created) + 20)
                        # What waited before this time has to come back.
                        waiting = traffic.waiting()
                        moment = time.time(), waiting
                until_logged(broker, moment[0])
            finally:
                traffic.end()
            check_history(broker, events.update().activated, events.completed)
            broker.kill()
            self.restore(broker, store, moment)

    def kill_running(self, broker):
        making = broker.spawn("backup", "create") if self.chance.random() < 0.5 else None
        time.sleep(self.chance.uniform(0, 1.5 if making else 6))
        broker.kill()
        if making:
            making.wait(timeout=TIMEOUT_SECONDS)
        seconds = broker.start()
        self.tell("a backup under way" if making else "snapshots and log under way", f" (back after {seconds:.1f} s)")

    def restore(self, broker, store, moment):
        at, waiting = moment
        new = Broker(partitions=2, flags=["--backup-store", store])
        command = ["backup", "restore", "--to", text_of(at), "--backup-store", store, "--data-dir", str(new.data_dir)]
        for _ in range(min(RESTORES, self.left)):
            restoring = broker.spawn(*command)
            time.sleep(self.chance.uniform(0, 1))
            if restoring.poll() is not None:
                # It was quicker: the next one finds data, and leaves it alone.
                expect(restoring.returncode == 0, f"the restore ended with {restoring.returncode}")
                break
            restoring.kill()
            restoring.wait()
            self.tell("a restore")
        done = broker.run(*command, check=False)
        expect(done.returncode == 0 or "is not empty" in done.stderr, done.stderr)
        with new:
            print(f"kills: restored {text_of(at)}: {check_waiting(new, waiting)}", flush=True)

    def spills(self, folder):
        """Kills a broker while rows leave its memory, and while checkpoints are written. Before the last start, one
        copy of every spill file is deleted."""
        # The small budget makes the broker spill.
        with Broker(directory=folder, partitions=1, flags=["--memory", "320M"]) as broker:
            broker.run("deploy", PROCESS)
            traffic = LongNotes([broker], pause=0.005)
            try:
                eventually("rows on the disk", lambda: len(traffic.waiting()) >= SPILLED_COUNT, seconds=5 * TIMEOUT_SECONDS)
                eventually("a checkpoint", lambda: broker.metric("tidemill_checkpoints_total"))
                for number in range(min(SPILLS, self.left)):
                    time.sleep(self.chance.uniform(0, 2))
                    broker.kill()
                    for copy in broker.data_dir.rglob("*.a.rows") if number == SPILLS - 1 else []:
                        copy.unlink()
                    seconds = broker.start()
                    waiting = list(traffic.waiting())
                    traffic.check(broker, waiting[-20:] + self.chance.sample(waiting, 50))
                    self.tell("rows on their way to the disk", f" (back after {seconds:.1f} s)")
            finally:
                traffic.end()
            expect("is_checkpoint=true" in broker.log(), "no start has loaded a checkpoint")
            traffic.check(broker, traffic.waiting())
            check_history(broker, traffic.created.values())

    def old(self, folder):
        """Kills the first starts on an earlier release's data, then runs its instances to completion."""
        for release in released.RELEASES:
            directory = folder / release
            released.unpack(release, directory)
            broker = released.archived_broker(directory)
            for _ in range(min(OPENINGS, self.left)):
                broker.launch()
                time.sleep(self.chance.uniform(0, 2))
                broker.kill()
                self.tell(f"the first start on data of {release}")
            broker.close()
            released.check_data(directory)


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--kills", type=int, default=14)
    parser.add_argument("--seed", type=int, default=default_seed())
    options = parser.parse_args()
    kills = Kills(options.kills, options.seed)
    print(f"kills: {options.kills}, seed {options.seed}", flush=True)
    while kills.left > 0:
        for part in [kills.life, kills.old, kills.spills]:
            if kills.left > 0:
                with tempfile.TemporaryDirectory(prefix="tidemill-kills-") as folder:
                    part(pathlib.Path(folder))
    print(f"kills: {sum(kills.done.values())} kills, all that was answered is whole: {dict(kills.done)}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
