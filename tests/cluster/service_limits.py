"""Measures limits at the services that they protect, while three brokers run the REST connector for two tenants.

  python -m tests.cluster.service_limits [--actions 60] [--seed N]

Instances are canceled, interrupted by timers and suspended, policies change, and brokers are restarted. No service may see more
calls than its limits allow, a call twice, or miss the call of an instance that has completed.
"""

import argparse
import collections
import contextlib
import itertools
import random
import select
import socket
import socketserver
import sys
import threading
import time

from tests.broker.rest_connector import JOB_TYPE, connectors, model
from tests.harness import OUTAGE, Cluster, Suite, default_seed, eventually, expect, retry, same

HOST_CONCURRENCY, RATE, BURST = 4, 20, 5
# The time by which a busy machine may delay one call more than a later one.
JITTER_SECONDS = 0.5
DEADLINE = """<boundaryEvent id="late" attachedToRef="call"><timerEventDefinition><timeDuration>=deadline</timeDuration>
  </timerEventDefinition></boundaryEvent></process>"""


def is_closed(connection, seconds=0.0):
    with contextlib.suppress(OSError, ValueError):
        return bool(select.select([connection], [], [], seconds)[0]) and not connection.recv(1, socket.MSG_PEEK)
    return True


class Call(socketserver.StreamRequestHandler):
    def handle(self):
        line = self.rfile.readline().decode()
        while self.rfile.readline().strip():
            pass
        if not line:
            return
        _, number, seconds = line.split()[1].split("/")
        self.server.ledger.begin(self.server.name, int(number), self.connection)
        is_aborted = is_closed(self.connection, float(seconds))
        self.server.ledger.end(self.connection, is_aborted)
        if not is_aborted:
            self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")


class Service(socketserver.ThreadingTCPServer):
    daemon_threads, request_queue_size = True, 256

    def __init__(self, name, ledger):
        super().__init__(("127.0.0.1", 0), Call)
        self.name, self.ledger, self.address = name, ledger, f"127.0.0.1:{self.server_address[1]}"
        threading.Thread(target=self.serve_forever, daemon=True).start()


class Ledger:
    """What the services have seen. The limit `bank` covers the services `bank1` and `bank2`, and `mail` has a rate."""

    def __init__(self):
        self.lock, self.open, self.calls, self.faults = threading.Lock(), {}, collections.Counter(), []
        self.limit, self.peak, self.aborted_count, self.mail_times = 3, 0, 0, []
        # A call that was permitted before a stricter limit may still be on its way.
        self.earlier_limit, self.changed_at = 0, 0.0

    def begin(self, name, number, connection):
        with self.lock:
            self.open[connection] = name
            self.calls[number] += 1
            names = [name for other, name in self.open.items() if not is_closed(other)]
            count = sum(it.startswith("bank") for it in names) * name.startswith("bank")
            limit = max(self.limit, self.earlier_limit if time.monotonic() < self.changed_at + 2 * JITTER_SECONDS else 0)
            self.peak = max(self.peak, count)
            if count > limit or names.count(name) > HOST_CONCURRENCY:
                self.faults.append(f"call {number} to {name} with {names} open under the limit {limit}")
            if name == "mail":
                self.mail_times.append(time.monotonic())

    def end(self, connection, is_aborted):
        with self.lock:
            del self.open[connection]
            self.aborted_count += is_aborted

    @contextlib.contextmanager
    def changing(self, limit):
        before, self.limit = self.limit, max(self.limit, limit)
        yield
        with self.lock:
            self.limit, self.earlier_limit, self.changed_at = limit, max(before, self.earlier_limit), time.monotonic()


class Run:
    def __init__(self, cluster, ledger, services, chance):
        self.cluster, self.ledger, self.services, self.chance = cluster, ledger, services, chance
        self.numbers, self.expected, self.suspended = itertools.count(), {}, set()

    def broker(self):
        return self.chance.choice(self.cluster.running())

    def create(self, seconds, deadline="PT1H", service=None):
        number, service = next(self.numbers), service or self.chance.choice(self.services)
        base = "{{secrets.BANK}}" if service.name == "bank2" else f"http://{service.address}"
        variables = {"path": f"/{number}/{seconds}", "address": base, "deadline": deadline, "customer": number % 5}
        body = {"processDefinitionId": "secret" if service.name == "bank2" else "plain", "variables": variables}
        options = {"topic": self.chance.choice(["default", "second"]), "headers": {"Idempotency-Key": str(number)}}
        return number, retry(OUTAGE, self.broker().post, "process-instances", body, **options)["processInstanceKey"]

    def burst(self):
        self.expected.update(self.create(self.chance.choice([0, 0.05, 0.3])) for _ in range(15))

    def started(self, seconds):
        number, key = self.create(seconds, service=self.services[0])
        eventually("the call", lambda: self.ledger.calls[number])
        return number, key

    def cancel(self):
        retry(OUTAGE, self.broker().post, f"process-instances/{self.started(600)[1]}/cancellation")

    def time_out(self):
        for _ in range(3):
            self.create(600, "PT1.5S")

    def suspend(self):
        number, key = self.started(1.5)
        self.expected[number] = key
        if self.broker().request("POST", f"process-instances/{key}/suspension").status == 204:
            self.suspended.add(key)

    def change_limit(self):
        limit = self.chance.choice([1, 2, 3, 6])
        with self.ledger.changing(limit):
            self.broker().run("job-limit", "set", "bank", "--concurrency", limit)

    def change_policy(self):
        key = self.chance.choice(["=customer", "none"])
        self.broker().run("job-policy", "set", JOB_TYPE, "--key", key, "--max-timeouts", 1, "--all-topics")

    def pause(self):
        self.broker().run("job-limit", "pause", "bank")
        with self.ledger.changing(0):
            limit = self.ledger.limit
        self.ledger.earlier_limit = limit
        self.burst()
        number, self.expected[number] = self.create(0, service=self.services[-1])
        eventually("a call to another service", lambda: self.ledger.calls[number])
        time.sleep(3 * JITTER_SECONDS)
        with self.ledger.changing(limit):
            self.broker().run("job-limit", "resume", "bank")

    def restart(self):
        number, self.expected[number] = self.started(4)
        self.chance.choice(self.cluster.brokers).stop()
        self.cluster.start()
        self.cluster.wait_until_healthy()


def check(action_count, chance):
    ledger = Ledger()
    services = [Service(name, ledger) for name in ("bank1", "bank2", "mail", "other")]
    flags = connectors("loopback", "--connector-host-concurrency", HOST_CONCURRENCY)
    with Cluster(flags=flags, environment={"TIDEMILL_SECRET_BANK": f"http://{services[1].address}"}) as cluster:
        first, run = cluster.brokers[0], Run(cluster, ledger, services, chance)
        first.run("topic", "create", "second", "--partitions", 2)
        cluster.wait_until_healthy()
        for topic, (name, url) in itertools.product(["default", "second"], {"plain": "=address + path", "secret": '="{{secrets.BANK}}" + path'}.items()):
            xml = model(name, {"method": "GET", "url": url, "readTimeoutInSeconds": "0"}, retries=1).replace("</process>", DEADLINE)
            (cluster.directory / f"{name}.bpmn").write_text(xml)
            first.run("deploy", cluster.directory / f"{name}.bpmn", "--topic", topic)
        first.run("job-limit", "set", "bank", "--concurrency", ledger.limit, "--hosts", ",".join(it.address for it in services[:2]))
        first.run("job-limit", "set", "mail", "--rate", f"{RATE}/s", "--burst", BURST, "--hosts", services[2].address)
        actions = [run.cancel, run.time_out, run.suspend, run.change_limit, run.change_policy, run.pause, run.restart]
        for action in actions + chance.choices(actions, k=max(0, action_count - len(actions))):
            run.burst()
            action()
            same(ledger.faults, [])
        for key in run.suspended:
            first.post(f"process-instances/{key}/resumption")
        for key in run.expected.values():
            eventually(lambda: f"all instances; {first.search('incidents')}", lambda key=key: not first.is_active(key))
        eventually("the end of all calls", lambda: not ledger.open)
        same((ledger.faults, [number for number, count in ledger.calls.items() if count > 1]), ([], []))
        same([number for number in run.expected if not ledger.calls[number]], [])
        for (one, start), (other, end) in itertools.combinations(enumerate(ledger.mail_times), 2):
            expect(other - one < BURST + (end - start + JITTER_SECONDS) * RATE, f"{other - one + 1} calls in {end - start:.2f} s")
        expect(ledger.peak >= 3 and ledger.aborted_count > 0 and run.suspended, f"the run was too easy: {vars(ledger)}")
        return f"{ledger.calls.total()} calls, {ledger.aborted_count} aborted"


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("--actions", type=int, default=10)
    parser.add_argument("--seed", type=int, default=default_seed())
    options, suite = parser.parse_args(), Suite("service_limits")
    suite.one(f"limits hold at the services during {options.actions} actions, seed {options.seed}",
              check, options.actions, random.Random(options.seed))
    sys.exit(suite.tally())
