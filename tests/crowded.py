"""Measures what a crowd at the REST address costs others: 10,000 connections that say nothing and 1,000 uploads that stop in
the middle, while instances begin and end at a fixed rate by REST.

  python -m tests.crowded [--tidemill target/release/tidemill] [--rounds 5]

Each round measures without the crowd and with it, in turn. The crowd is a process of its own. It needs a file for each
connection (`ulimit -n`), and the broker half as many again.
"""

import argparse
import multiprocessing
import resource
import select
import socket
import statistics
import sys
import threading
import time

from tests.harness import ROOT, Broker, Http

UPLOAD = (b"POST /v2/deployments HTTP/1.1\r\nhost: x\r\ncontent-type: multipart/form-data; boundary=b\r\n"
          b"content-length: 4000000\r\n\r\n") + b"x" * 10_000


def hold(port, idle, uploads, told):
    """Holds connections open until it is told to end; says how many the broker has closed meanwhile."""
    connections = []
    for number in range(idle + uploads):
        connection = socket.create_connection(("127.0.0.1", port), timeout=60)
        if number < uploads:
            connection.sendall(UPLOAD)
        connections.append(connection)
    told.send("open")
    told.recv()
    poll = select.poll()
    for connection in connections:
        poll.register(connection, select.POLLIN)
    told.send(len(poll.poll(0)))


class Crowd:
    """Clients that hold connections open."""

    def __init__(self, port, idle, uploads):
        self.told, theirs = multiprocessing.Pipe()
        self.process = multiprocessing.Process(target=hold, args=(port, idle, uploads, theirs))
        self.process.start()
        theirs.close()
        self.told.recv()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.told.send("end")
        if closed := self.told.recv():
            print(f"the broker has closed {closed} connections of the crowd", file=sys.stderr)
        self.process.join()


class Probe:
    """Asks /health ten times a second, each time on a connection of its own."""

    def __init__(self, address):
        self.client, self.times, self.is_over = Http(address), [], False
        self.thread = threading.Thread(target=self.run)
        self.thread.start()

    def run(self):
        while not self.is_over:
            began = time.monotonic()
            self.client.get("/health")
            self.times.append((time.monotonic() - began) * 1000)
            time.sleep(0.1)

    def end(self):
        self.is_over = True
        self.thread.join()
        return max(self.times)


def measure(broker, options):
    probe = Probe(broker.rest)
    try:
        latency = broker.json("load", "--rest", f"http://{broker.rest}", "--quiet", "--mode", "open", "--rate", options.rate,
                              "--duration", options.duration, "--warmup", 1)["latency_ms"]
    finally:
        slowest = probe.end()
    return latency["p50"], latency["p99"], slowest


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--tidemill", default=str(ROOT / "target/release/tidemill"))
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--rate", type=float, default=50)
    parser.add_argument("--duration", type=float, default=5)
    parser.add_argument("--idle", type=int, default=10_000)
    parser.add_argument("--uploads", type=int, default=1_000)
    options = parser.parse_args()
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    if hard < 1.6 * (options.idle + options.uploads):
        sys.exit(f"crowded: the limit of open files is {hard}; raise it (ulimit -n) to 1.6 times the crowd")
    rows = {"alone": [], "crowded": []}
    with Broker(partitions=None, binary=options.tidemill) as broker:
        for _ in range(options.rounds):
            rows["alone"].append(measure(broker, options))
            with Crowd(int(broker.rest.split(":")[1]), options.idle, options.uploads):
                rows["crowded"].append(measure(broker, options))
    for index, figure in enumerate(("p50 ms", "p99 ms", "slowest /health ms")):
        alone, crowded = ([row[index] for row in rows[name]] for name in ("alone", "crowded"))
        ratio = statistics.median(there / here for here, there in zip(alone, crowded))
        print(f"{figure}: {statistics.median(alone):.2f} alone, {statistics.median(crowded):.2f} crowded, ratio {ratio:.2f}")


if __name__ == "__main__":
    main()
