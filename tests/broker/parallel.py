"""Many requests at once, from 1 KiB to 4 MiB each: an idle broker refuses none of them.

  python -m tests.broker.parallel [--io auto|uring|portable] [--count N]

Starts a broker of two partitions. For each size it sends N creations, completions, publications and deployments in
parallel over one connection. In the end all instances are complete.
"""

import argparse
import sys

from tests.harness import PROCESSES, Broker, Suite, expect
from tests.harness.rpc import SERVICE, Client, protocol

KIB = 1 << 10
# Around half of a ring frames begin to take another way; the largest leave room for names.
SIZES_KIB = [1, 15, 60, 120, 130, 1000, 2700, 4080]
# Time for all requests of one kind: a slow disk has to take a gigabyte.
SECONDS_MAX = 600


def variables(size):
    return '{"text":"%s"}' % ("x" * (size - 20))


def send_all(client, name, bodies):
    """Sends all requests before it waits for the first answer. None may be refused."""
    call = client.channel.unary_unary(SERVICE + name)
    answers = [call.future(body, timeout=SECONDS_MAX) for body in bodies]
    refusals = [error for error in (answer.exception() for answer in answers) if error]
    if refusals:
        codes = sorted({error.code().name for error in refusals})
        raise AssertionError(f"{len(refusals)} of {len(answers)} refused ({', '.join(codes)}): {refusals[0].details()}")


def create(client, size, count):
    request = protocol.CreateProcessInstanceRequest(bpmnProcessId="straight", version=-1, variables=variables(size))
    send_all(client, "CreateProcessInstance", [request.SerializeToString()] * count)


def complete(client, size, count):
    for _ in range(count):
        client.create("one_task", type="parallel")
    jobs = []
    while len(jobs) < count:
        jobs += client.activate("parallel", wait_ms=10_000)
    text = variables(size)
    requests = (protocol.CompleteJobRequest(jobKey=job.key, variables=text) for job in jobs)
    send_all(client, "CompleteJob", [request.SerializeToString() for request in requests])


def publish(client, size, count):
    request = protocol.PublishMessageRequest(name="parallel", correlationKey="k", variables=variables(size))
    send_all(client, "PublishMessage", [request.SerializeToString()] * count)


def deploy(client, size, count):
    """The same file each time, so that the broker keeps one version of it."""
    process = (PROCESSES / "straight.bpmn").read_bytes().replace(b'id="straight"', b'id="padded"')
    padding = b"<!-- %s -->" % (b"x" * max(0, size - len(process) - 100))
    resource = protocol.Resource(name="padded.bpmn", content=process + padding)
    request = protocol.DeployResourceRequest(resources=[resource])
    send_all(client, "DeployResource", [request.SerializeToString()] * count)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--io", default="auto")
    parser.add_argument("--count", type=int, default=200, help="requests at once")
    options = parser.parse_args()
    suite = Suite(f"parallel {options.io}")
    with Broker(io=options.io) as broker, Client(broker.grpc) as client:
        client.deploy("straight", "one_task")
        for size_kib in SIZES_KIB:
            for function in (create, complete, publish, deploy):
                title = f"{options.count} requests of {size_kib} KiB at once: {function.__name__}"
                suite.one(title, function, client, size_kib * KIB, options.count)
        suite.one("no job is left", lambda: expect(not client.activate("parallel"), "there are jobs"))
    return suite.tally()


if __name__ == "__main__":
    sys.exit(main())
