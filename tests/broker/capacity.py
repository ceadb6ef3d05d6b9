"""What exceeds a broker's open files, memory or threads is refused, and changes nothing.

  python -m tests.broker.capacity [WORD...]

WORDs select checks by title.
"""

import os
import resource
import sys
import time

from tests.broker.dense_requests import REQUESTS, prepare
from tests.broker.scarcity import descriptors
from tests.broker.start_refused import MACHINE
from tests.harness import Broker, Cluster, Skipped, Suite, contains, eventually, expect, free_address, same

NOBODY = 65534

suite = Suite("capacity")


@suite.check("a topic or further partitions beyond the open files are refused")
def files():
    with Broker(popen={"preexec_fn": descriptors(256, 256)}, standalone=True) as broker:
        broker.fails(["42 partitions", "256 open files", "at least 840"], "topic", "create", "large", "--partitions", 40)
        broker.fails(["13 partitions", "256 open files"], "cluster", "change", "--partitions", 13)
        same(broker.topics(), {"default": [1, 2]})
        broker.run("topic", "create", "largest", "--partitions", 10)
        broker.kill()
        broker.start()
        broker.run("topic", "create", "largest", "--partitions", 10)
        broker.run("topic", "delete", "largest", "--force", "--yes")
        broker.run("topic", "create", "next")


@suite.check("partitions beyond the memory budget are refused, also for a new data directory")
def memory():
    with Broker(partitions=26, flags=["--memory", "128M"], start=False, standalone=True) as broker:
        same(broker.fails_to_start("--partitions 26", "--memory to at least 130M"), MACHINE)
        expect(not broker.data_dir.exists(), "the data directory was created")
        broker.partitions = 2
        broker.start()
        broker.fails(["budget of 128 MiB allows 25"], "topic", "create", "large", "--partitions", 24)


@suite.check("the limits of the other brokers count too")
def other_brokers():
    with Cluster(2, partitions=2, replicas=1, start=False) as cluster:
        large, small = cluster.brokers
        small.flags += ["--memory", "128M"]
        cluster.start()
        cluster.wait_for_leaders()

        def is_refused():
            return "broker 1 would hold 26" in large.run("cluster", "change", "--partitions", 52, "--dry-run", check=False).stderr

        eventually("the registration of the limits", is_refused)
        large.fails(["broker 1 would hold 26"], "topic", "create", "large", "--partitions", 25, "--replication-factor", 2)
        eventually("a cluster without problems", lambda: all(it.health()["status"] == "UP" for it in cluster.brokers))


@suite.check("a topic that cannot start can be deleted")
def failed_topic():
    with Broker(standalone=True) as broker:
        # Files are in the place of the directories of its logs.
        for partition in range(3, 11):
            (broker.data_dir / f"partitions/{partition}").mkdir()
            (broker.data_dir / f"partitions/{partition}/journal").touch()
        broker.spawn("topic", "create", "broken", "--partitions", 8)
        eventually("the failure", lambda: broker.log_lines("cannot apply a change"))
        prepare(broker)
        key = broker.create("task")
        broker.run("topic", "delete", "broken", "--force", "--yes")
        broker.run("topic", "create", "next")
        broker.kill()
        broker.start()
        same((list(broker.topics()), broker.is_active(key)), (["default", "next"], True))


@suite.check("a search is refused at the limit for threads, and works again afterwards")
def threads():
    if sys.platform != "linux":
        raise Skipped("only Linux can change the limits of a running process")
    # The limit does not apply to root.
    user = {"user": NOBODY, "group": NOBODY} if os.geteuid() == 0 else {}
    with Broker(popen=user, start=False, standalone=True) as broker:
        broker.directory.chmod(0o777)
        try:
            broker.start()
        except PermissionError:
            raise Skipped("other users cannot run the binary") from None
        hard = resource.getrlimit(resource.RLIMIT_NPROC)[1]

        def limit(count):
            if (child := os.fork()) == 0:
                try:
                    if user:
                        os.setgid(NOBODY)
                        os.setuid(NOBODY)
                    resource.prlimit(broker.process.pid, resource.RLIMIT_NPROC, (count, hard))
                finally:
                    os._exit(0)
            os.waitpid(child, 0)

        limit(1)
        # A helper thread of an earlier request ends after it has been idle for ten seconds.
        for _ in range(3):
            if broker.request("POST", "process-instances/search", {}).status == 200:
                time.sleep(11)
        for _ in range(10):
            contains(broker.post("process-instances/search", {}, 503, retry_on={})["detail"], "cannot start a thread")
        limit(hard)
        same(broker.search("process-instances"), [])


@suite.check("dense variables are accepted, and other dense requests are refused")
def dense():
    expected = {
        "search: objects in a field named variables": 400, "variables: objects": 200, "MCP: objects in variables": 200,
        "gRPC: variables": "OK", "gRPC: compressed instructions": "INVALID_ARGUMENT", "form: objects": 400,
        "webhook: zeros": 200, "webhook: objects": 413,
    }
    with Broker(flags=["--mcp", "--connectors", "webhook", "--webhook-addr", free_address()]) as broker:
        prepare(broker)
        same({name: REQUESTS[name](broker) for name in expected}, expected)
        same(len(broker.search("process-instances")), 4)


if __name__ == "__main__":
    sys.exit(suite.main())
