"""What the tests of all sinks share: a naive model of the export, and random faults under load.

A target has `name`, `settings()`, `read()` and `deduplicates`, and may have `kill()`, `start()` and `link`.
"""

import collections
import contextlib
import http.client
import json
import pathlib
import random
import socket
import sys
import tempfile
import threading
import time
import urllib.error
import urllib.request

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "broker"))

from checks import eventually, expect
from cluster import Cluster
from common import PATIENCE_SECONDS, ROOT, TIDEMILL
from networks import Loopback

PROCESSES = ROOT / "tests" / "processes"


def call(broker, path, body=None, method="POST", timeout=PATIENCE_SECONDS):
    """The status, and the response as JSON or text."""
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(f"http://{broker.http}{path}", data, {"content-type": "application/json"}, method=method)
    try:
        with urllib.request.urlopen(request, timeout=timeout) as response:
            return response.status, json.loads(response.read() or "null")
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def add(broker, name, settings):
    status, response = call(broker, f"/sinks/{name}", settings)
    expect(status == 200, response)


def statuses(broker, name):
    return [status for status in call(broker, "/sinks", method="GET")[1]["sinks"] if status["sink"] == name]


def create(broker, process="straight", **variables):
    status, response = call(broker, "/v2/process-instances", {"processDefinitionId": process, "variables": variables})
    expect(status == 200, response)
    return int(response["processInstanceKey"])


def log_records(broker, partition, topic="default"):
    position = 0
    while True:
        url = f"http://{broker.http}/records?partition={partition}&from={position}&wait_ms=0&topic={topic}"
        with urllib.request.urlopen(url, timeout=PATIENCE_SECONDS) as response:
            records = [json.loads(line) for line in response.read().split(b"\n")[:-1]]
        if not records:
            return
        yield from records
        position = records[-1]["position"] + 1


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

    try:
        eventually(f"sink {name} catches up", is_done, seconds=PATIENCE_SECONDS)
    except AssertionError as error:
        raise AssertionError(f"{error}: {statuses(broker, name)}") from None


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
        while not done.wait(0.02):
            body = {"processDefinitionId": "straight", "variables": {"text": 'naïve "東京"\n', "n": random.random()}}
            with contextlib.suppress(OSError, http.client.HTTPException):
                call(random.choice(cluster.brokers), "/v2/process-instances", body, timeout=2)

    done = threading.Event()
    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()


def disturb(cluster, targets, rng):
    broker, target = rng.choice(cluster.brokers), rng.choice(targets)
    faults = ["kill broker", "transfer"] + ["kill target"] * hasattr(target, "kill") + ["cut"] * hasattr(target, "link")
    fault = rng.choice(faults)
    if fault == "kill broker":
        broker.kill()
        time.sleep(rng.choice([0, 1.5]))
        broker.start()
    elif fault == "transfer":
        call(broker, f"/cluster/transfer?partition={rng.randint(1, cluster.partitions)}&to={broker.node}")
    elif fault == "kill target":
        target.kill()
        time.sleep(rng.random())
        target.start()
    else:
        target.link.cut()
    cluster.until_led()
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
    with tempfile.TemporaryDirectory(prefix="tidemill-sinks-") as directory:
        with Cluster(pathlib.Path(directory), TIDEMILL, Loopback(), 3, 2, flags=flags) as cluster:
            first = cluster.brokers[0]
            first.run("status", "--wait", PATIENCE_SECONDS)
            first.run("deploy", PROCESSES / "straight.bpmn")
            for target in targets:
                add(first, target.name, target.settings())
            with background_load(cluster):
                faults = collections.Counter(disturb(cluster, targets, rng) for _ in range(round_count))
            first.run("status", "--wait", PATIENCE_SECONDS)
            for target in targets:
                wait_until_exported(first, target.name, 2)
            records = [record for partition in (1, 2) for record in log_records(cluster.leader(partition), partition)]
            counts = {target.name: check_target(target, records) for target in targets}
            return f"seed {seed}: {dict(faults)}; exported {counts}"
