"""A broker that may open few files, whose log nobody reads, and whose record streams have many readers."""

import os
import resource
import socket
import threading

from tests.broker.start_refused import MACHINE, fresh, refused
from tests.harness import Broker, expect
from tests.harness.rpc import Client


def descriptors(soft, hard):
    """For preexec_fn: so many files may be open."""
    return lambda: resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


def too_few_descriptors(folder):
    refused(MACHINE, ["file limit is 100", "ulimit -n"], *fresh(folder, "few"), preexec_fn=descriptors(100, 100))


def many_clients(io):
    """More clients than the process may have: some are closed at once, the journal goes on."""
    broker = Broker(io=io)
    broker.popen = {"preexec_fn": descriptors(60, 400)}
    with broker, Client(broker.grpc) as client:
        client.deploy("one_task")
        host, port = broker.grpc.rsplit(":", 1)
        idle = [socket.create_connection((host, int(port)), timeout=60) for _ in range(500)]
        try:
            # Several segments' worth: their files have to be opened.
            for _ in range(40):
                client.create("one_task", type="many", text="y" * 500_000)
        finally:
            for connection in idle:
                connection.close()
        broker.stop()


def deaf_log(io):
    """Whoever read the log has gone: lines are lost, nothing else."""
    reader, writer = os.pipe()
    broker = Broker(io=io)
    broker.popen = {"preexec_fn": lambda: os.dup2(writer, 2)}
    with broker, Client(broker.grpc) as client:
        os.close(reader)
        os.close(writer)
        client.deploy("one_task")
        client.create("one_task", type="deaf")
        # Each start of a topic is told in the log.
        broker.run("topic", "create", "deaf", "--partitions", "1")
        client.create("one_task", type="deaf")
        broker.stop()


def many_readers(io):
    """Readers that wait for records keep neither others nor operators waiting."""
    with Broker(io=io) as broker, Client(broker.grpc) as client:
        client.deploy("one_task")
        waiting = [broker.spawn("records", "--follow") for _ in range(12)]
        seen = []
        readers = [threading.Thread(target=lambda one=one: seen.append(any("readers" in line for line in one.stdout))) for one in waiting]
        for reader in readers:
            reader.start()
        expect(len(broker.record_page(1, 0)) > 0, "no records")
        broker.run("cluster", "status")
        for _ in range(4):
            client.create("one_task", type="readers")
        for reader in readers:
            reader.join(timeout=120)
        expect(seen == [True] * len(waiting), f"{len(seen)} of {len(waiting)} readers saw the new records")


def add(suite, io, folder):
    suite.one("too few file descriptors", too_few_descriptors, folder)
    suite.one("more clients than file descriptors", many_clients, io)
    suite.one("a log that nobody reads", deaf_log, io)
    suite.one("many readers of records", many_readers, io)
