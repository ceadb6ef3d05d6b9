"""Kills a broker under load repeatedly. The log and the history must have all acknowledged work exactly once.

  python -m tests.broker.crash [--rounds 20] [--io auto|uring|portable] [--forget] [--flush-off] [--seed N]

--forget puts the data directory on a filesystem that loses unflushed writes at each kill. It needs FUSE and root.
--flush-off lets the broker acknowledge before it flushes. With --forget, the test then must detect a loss.
"""

import argparse
import contextlib
import pathlib
import random
import re
import sys
import time

from tests.broker.forgetful_disk import ForgetfulDisk
from tests.cluster.load import read_ledger
from tests.harness import Broker, Events, Suite, check_history, default_seed, eventually, expect


def start_load(broker, ledger, seconds, concurrency, rate=1000):
    """With short timeouts, the jobs that were active at a restart soon become available again."""
    return broker.spawn("load", "--create-only", "--warmup", 0, "--duration", seconds, "--mode", "open", "--rate", rate,
                        "--concurrency", concurrency, "--request-timeout", 2, "--job-timeout", 2, "--ledger", ledger,
                        "--output=json", "--quiet")


def check_exactly_once(broker, keys):
    """Completes the remaining jobs, and compares the log and the history with the acknowledged keys."""
    expect(keys["instance"], "no instance was acknowledged")
    events = Events(broker).update()
    events.check(keys["instance"], keys["job"])
    job_type = next(it["value"]["type"] for it in broker.records('"JOB"') if it["intent"] == "CREATED")

    def is_complete():
        for job in broker.activate(job_type, 1000):
            broker.post(f"jobs/{job['jobKey']}/completion")
        return keys["instance"] <= events.update().completed.keys()

    eventually("the completion of all acknowledged instances", is_complete)
    events.check()
    check_history(broker, events.activated, events.completed)
    return f"{len(keys['instance'])} instances and {len(keys['job'])} job completions were acknowledged"


def crash_repeatedly(options):
    rng = random.Random(options.seed)
    flags = ["--flush-may-lose-ms", 600_000] if options.flush_off else []
    with (
        contextlib.closing(ForgetfulDisk()) if options.forget else contextlib.nullcontext() as disk,
        Broker(data_dir=disk and pathlib.Path(disk.folder.name, "data"), io=options.io, flags=flags) as broker,
    ):
        ledgers = [broker.directory / f"ledger-{number}" for number in range(options.rounds)]
        for number, ledger in enumerate(ledgers, 1):
            load = start_load(broker, ledger, seconds=3, concurrency=256, rate=options.rate)
            broker.wait_for_requests(50)
            time.sleep(rng.uniform(0, 2))
            broker.kill()
            forgot = disk.forget() if disk else "the page cache survives"
            if disk:
                # Release 0.5 could store this choice, which the file system does not honor.
                choice = broker.data_dir / "io-method.toml"
                choice.write_text(re.sub(r'(?m)^method = .*', 'method = "rwf-dsync"', choice.read_text()))
            print(f"crash: round {number}: ready after {broker.start():.3f} s ({forgot})", flush=True)
            load.communicate(timeout=300)
        keys = read_ledger(*ledgers)
        if options.flush_off and options.forget:
            events = Events(broker).update()
            try:
                events.check(keys["instance"], keys["job"])
            except AssertionError as loss:
                return f"detected: {loss}"
            raise AssertionError("the loss of unflushed data was not detected")
        note = check_exactly_once(broker, keys)
        broker.stop()
        return note


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--rounds", type=int, default=20)
    parser.add_argument("--io", default="auto")
    parser.add_argument("--forget", action="store_true")
    parser.add_argument("--flush-off", action="store_true")
    parser.add_argument("--rate", type=float, default=1000, help="instances per second")
    parser.add_argument("--seed", type=int, default=default_seed())
    options = parser.parse_args()
    suite = Suite(f"crash {options.io}")
    suite.one(f"{options.rounds} kills under load, seed {options.seed}", crash_repeatedly, options)
    return suite.tally()


if __name__ == "__main__":
    sys.exit(main())
