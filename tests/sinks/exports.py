"""What the tests of all sinks share: a naive model of the export, and random faults under load.

A target has `name`, `settings()`, `read()` and `deduplicates`, and may have `kill()`, `start()` and `link`.
"""

import collections
import contextlib
import json
import random
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from tests.harness import OUTAGE, PROCESSES, Cluster, Refused, default_seed, eventually, expect


def add(broker, name, settings):
    broker.post(f"/sinks/{name}", settings, 200)


def statuses(broker, name):
    return [status for status in broker.get("/sinks")["sinks"] if status["sink"] == name]


def create(broker, process="straight", **variables):
    return int(broker.create(process, variables))


def dead_letters(broker, name):
    return [json.loads(line) for path in broker.data_dir.glob(f"sinks/dead-letters/{name}/*") for line in path.read_text().splitlines()]


def wait_for_failure(broker, name, text):
    eventually(lambda: f"a failure with '{text}': {statuses(broker, name)}",
               lambda: any(text in it["reason"] for it in statuses(broker, name)))


def is_event(record):
    return record["recordType"] == "EVENT"


def expected_documents(records, keeps=is_event):
    """The documents that a sink should export for these records of the log, by partition and position."""
    counts, documents = collections.Counter(), {}
    for record in filter(keeps, records):
        partition = record["partitionId"]
        counts[partition, record["valueType"]] += 1
        documents[partition, record["position"]] = record | {"sequence": (partition << 51) + counts[partition, record["valueType"]]}
    return documents


def check_documents(documents, expected, deduplicates=True):
    """Each expected document is there, unchanged, and first appears in the order of its partition."""
    found, last = {}, {}
    for document in documents:
        key = partition, position = document["partitionId"], document["position"]
        expect(document == expected.get(key), f"{document} instead of {expected.get(key)}")
        expect(key not in found or not deduplicates, f"{key} is duplicated")
        expect(key in found or position > last.get(partition, 0), f"{key} follows position {last.get(partition)}")
        found[key], last[partition] = document, max(position, last.get(partition, 0))
    missing = sorted(expected.keys() - found.keys())
    expect(expected and not missing, f"{len(missing)} of {len(expected)} documents are missing, first {missing[:3]}")
    return len(found)


def wait_until_exported(broker, name, partition_count):
    def is_done():
        found = statuses(broker, name)
        return len(found) == partition_count and all((it["state"], it["lagRecords"]) == ("running", 0) for it in found)

    eventually(lambda: f"the export of sink {name}: {statuses(broker, name)}", is_done)


class Link:
    """A TCP proxy on loopback whose connections can be cut."""

    def __init__(self, port):
        self.listener, self.target_port, self.sockets = socket.create_server(("127.0.0.1", 0)), port, set()
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            client, _ = self.listener.accept()
            try:
                server = socket.create_connection(("127.0.0.1", self.target_port))
            except OSError:
                client.close()
                continue
            self.sockets |= {client, server}
            for pair in ((client, server), (server, client)):
                pair[0].setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                threading.Thread(target=self.copy, args=pair, daemon=True).start()

    def copy(self, source, destination):
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                destination.sendall(data)
        self.close(source, destination)

    def close(self, *sockets):
        for one in sockets:
            self.sockets.discard(one)
            with contextlib.suppress(OSError):
                one.shutdown(socket.SHUT_RDWR)

    def cut(self):
        self.close(*list(self.sockets))


@contextlib.contextmanager
def background_load(cluster):
    def run():
        rng = random.Random(default_seed())
        while not done.wait(0.02):
            body = {"processDefinitionId": "straight", "variables": {"text": 'naïve "東京"\n', "n": rng.random()}}
            try:
                rng.choice(cluster.brokers).post("process-instances", body, timeout=2)
            except Refused as refused:
                expect(refused.matches(OUTAGE), refused)

    done = threading.Event()
    with ThreadPoolExecutor(1) as pool:
        task = pool.submit(run)
        try:
            yield
        finally:
            done.set()
        task.result()


def disturb(cluster, targets, rng):
    broker, target = rng.choice(cluster.brokers), rng.choice(targets)
    faults = ["kill broker", "transfer"] + ["kill target"] * hasattr(target, "kill") + ["cut"] * hasattr(target, "link")
    fault = rng.choice(faults)
    if fault == "kill broker":
        broker.kill()
        time.sleep(rng.choice([0, 1.5]))
        broker.start()
    elif fault == "transfer":
        cluster.transfer(rng.randint(1, cluster.partitions), broker)
    elif fault == "kill target":
        target.kill()
        time.sleep(rng.random())
        target.start()
    else:
        target.link.cut()
    cluster.wait_for_leaders()
    time.sleep(rng.random() / 2)
    return fault


def check_target(target, records):
    """A target that does not store one document per event has a method `check` instead of `read`."""
    if hasattr(target, "check"):
        return target.check(records)
    return check_documents(target.read(), expected_documents(records, getattr(target, "keeps", is_event)), target.deduplicates)


def survive_faults(targets, round_count, seed, flags=()):
    """Kills brokers and targets, moves leaders and cuts connections under load. Then each target must match the log."""
    rng = random.Random(seed)
    with Cluster(partitions=2, flags=flags) as cluster:
        first = cluster.brokers[0]
        cluster.wait_until_healthy()
        first.run("deploy", PROCESSES / "straight.bpmn")
        for target in targets:
            add(first, target.name, target.settings())
        with background_load(cluster):
            faults = collections.Counter(disturb(cluster, targets, rng) for _ in range(round_count))
        cluster.wait_until_healthy()
        for target in targets:
            wait_until_exported(first, target.name, 2)
        records = [record for partition in (1, 2) for record in cluster.leader(partition).records(partition=partition)]
        counts = {target.name: check_target(target, records) for target in targets}
        return f"seed {seed}: {dict(faults)}; exported {counts}"
