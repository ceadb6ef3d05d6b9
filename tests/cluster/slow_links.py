"""gRPC, REST and peer traffic through small socket buffers and short writes, with and without TLS.

Loopback has segments of 64 KiB and buffers of megabytes, so a write there rarely finds the socket full. This suite
runs in a network namespace of its own, where all sockets have small buffers.

Usage: python -m tests.cluster.slow_links [WORD...]. Needs curl, openssl, ip, and unshare with root or user namespaces.
"""

import contextlib
import functools
import json
import os
import random
import socket
import sys
import threading
import time

from tests.harness import (
    BACKPRESSURE,
    PROCESSES,
    Authority,
    Broker,
    Cluster,
    Refused,
    Skipped,
    Suite,
    curl,
    eventually,
    expect,
    retry,
    temporary_directory,
)
from tests.harness.certificates import P256
from tests.harness.networks import IN_PRIVATE_NETWORK, Loopback, enter_private_network
from tests.harness.rpc import Client, protocol

NARROW_NETWORK = (
    "ip link set lo up mtu 1500"
    " && echo 4096 8192 8192 > /proc/sys/net/ipv4/tcp_wmem && echo 4096 49152 49152 > /proc/sys/net/ipv4/tcp_rmem"
)
# Around the limits of TLS records, of the direct path for requests, and of the buffers of TLS and HTTP/2.
SIZES = [100, 17_000, 70_000, 100_000, 130_000, 190_000, 300_000, 700_000]


class SlowLink:
    """Relays connections to a local port in small pieces of random size."""

    def __init__(self, target):
        self.target = ("127.0.0.1", int(target.split(":")[1]))
        self.byte_count = 0
        self.bytes_per_second = None
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            threading.Thread(target=self.relay, args=[self.listener.accept()[0]], daemon=True).start()

    def relay(self, client):
        with client, socket.socket() as server, contextlib.suppress(OSError):
            server.connect(self.target)
            back = threading.Thread(target=self.copy, args=[server, client], daemon=True)
            back.start()
            self.copy(client, server)
            back.join()

    def copy(self, source, sink):
        sizes = random.Random(1)
        with contextlib.suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while piece := source.recv(sizes.choice([1, 7, 100, 1000, 4000])):
                sink.sendall(piece)
                self.byte_count += len(piece)
                if self.bytes_per_second:
                    time.sleep(len(piece) / self.bytes_per_second)
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_WR)


class SlowNetwork(Loopback):
    """Brokers reach each other through slow links only."""

    def __init__(self):
        self.links = []

    def advertised(self, peer):
        self.links.append(SlowLink(peer))
        return f"127.0.0.1:{self.links[-1].port}"


def variables(size):
    """Not repetitive, so that bytes in the wrong order show."""
    return {"type": "large", "text": random.Random(size).randbytes(size // 2).hex()}


def curl_target(address, authority):
    return (f"https://{address}", ["-4", "--cacert", authority.pem]) if authority else (f"http://{address}", ["-4"])


def grpc_round_trip(address, authority, sent):
    """Uploads with grpcio. Downloads with curl, because the pings of grpcio would release a stalled response."""
    with Client(address, ca=authority and authority.pem) as client:
        client.create("one_task", **sent)
    url, options = curl_target(address, authority)
    request = protocol.ActivateJobsRequest(type="large", worker="w", timeout=3_600_000, maxJobsToActivate=1)
    (message,) = eventually("the job", lambda: list(curl.call(url, "ActivateJobs", request, *options).messages()))
    return json.loads(protocol.ActivateJobsResponse.FromString(message).jobs[0].variables)


def rest_round_trip(address, authority, sent):
    url, options = curl_target(address, authority)

    def post(path, body):
        header = ["-H", "content-type: application/json"]
        response = curl.request(f"{url}/v2/{path}", *options, *header, body=json.dumps(body).encode())
        document = json.loads(response.body)
        if response.status != 200:
            raise Refused(document["title"], document["detail"], path)
        return document

    creation = {"processDefinitionId": "one_task", "variables": sent}
    retry(BACKPRESSURE, post, "process-instances", creation)
    activation = {"type": "large", "timeout": 3_600_000, "maxJobsToActivate": 1}
    return retry(BACKPRESSURE, post, "jobs/activation", activation)["jobs"][0]["variables"]


def clients(api, has_tls):
    with Broker(partitions=1, tls=has_tls) as broker:
        authority = broker.authority if has_tls else None
        broker.run("deploy", PROCESSES / "one_task.bpmn")
        target, round_trip = (broker.grpc, grpc_round_trip) if api == "gRPC" else (broker.rest, rest_round_trip)
        address = f"localhost:{SlowLink(target).port}"
        for size in SIZES:
            expect(round_trip(address, authority, variables(size)) == variables(size), f"{size} bytes were changed")


def peers(io, has_tls):
    """Commands are forwarded and replicated over slow links, and are intact after the leader is gone."""
    network, sizes = SlowNetwork(), SIZES[:5]
    with temporary_directory() as directory:
        flags = Authority(directory, "authority", P256).peer_flags() if has_tls else []
        with Cluster(partitions=1, network=network, io=io, flags=flags) as cluster:
            cluster.wait_until_healthy()
            leader = cluster.leader()
            with Client(cluster.others(leader)[0].grpc) as client:
                client.deploy("one_task")
                missing = {client.create("one_task", **variables(size)): size for size in sizes}
                leader.stop()
                cluster.wait_for_leaders()

                def has_all_jobs():
                    for job in client.activate("large", timeout_ms=600_000):
                        size = missing.pop(job.processInstanceKey)
                        expect(json.loads(job.variables) == variables(size), f"{size} bytes were changed")
                    return not missing

                eventually("all jobs", has_all_jobs)
    expect(sum(link.byte_count for link in network.links) > 2 * sum(sizes), "the brokers bypassed the slow links")


def congestion(size, has_tls):
    """Replicating the entry takes several election timeouts. A leader change would abort the request."""
    network = SlowNetwork()
    with temporary_directory() as directory:
        flags = Authority(directory, "authority", P256).peer_flags() if has_tls else []
        with Cluster(partitions=1, network=network, flags=flags) as cluster:
            cluster.wait_until_healthy()
            leader = cluster.leader()
            leader.run("deploy", PROCESSES / "one_task.bpmn")
            for link in network.links:
                link.bytes_per_second = size // 2
            leader.create("one_task", variables(size))


def run(check, argument, has_tls):
    if IN_PRIVATE_NETWORK not in os.environ:
        raise Skipped("a network namespace needs `ip`, and `unshare` with root or user namespaces")
    check(argument, has_tls)


def main():
    enter_private_network(NARROW_NETWORK, needs_root=False)
    suite = Suite("slow links")
    checks = [(api, clients, api) for api in ["gRPC", "REST"]]
    checks += [(f"peers with --io {io}", peers, io) for io in ["auto", "portable"]]
    checks += [("a large entry causes no election", congestion, 600_000)]
    for title, check, argument in checks:
        for name, has_tls in [("plain", False), ("TLS", True)]:
            suite.check(f"{title}, {name}")(functools.partial(run, check, argument, has_tls))
    return suite.main()


if __name__ == "__main__":
    sys.exit(main())
