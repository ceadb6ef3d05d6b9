"""A broker with the defaults of a large host: the costs that do not depend on timing, its threads, and the results of its searches."""

import contextlib
import itertools
import os
import socket
import sys
from concurrent.futures import ThreadPoolExecutor

from bench import order_costs
from tests.harness import Broker, Cluster, Suite, eventually, expect, same
from tests.harness.models import definitions, node
from tests.harness.processes import read_proc, threads_of
from tests.harness.rpc import Client
from tests.sinks import exports
from tests.sinks.targets import Directory

suite = Suite("cores")
MODEL = {"p.bpmn": definitions("p", node("serviceTask", '<zeebe:taskDefinition type="work"/>'))}
JOBS_PER_ORDER = 10


def host(cores, *flags, **options):
    return Broker(partitions=None, flags=["--cores", cores, *flags, *([] if "--memory" in flags else ["--memory", "8G"])], **options)


def shards(broker):
    pid = broker.process.pid
    return [int(thread) for thread in threads_of(pid) if read_proc(pid, f"task/{thread}/comm").startswith("shard-")]


def activations(records):
    return [it for it in records if (it["valueType"], it["intent"]) == ("JOB_BATCH", "ACTIVATED")]


@suite.check("a polled job costs at most one more entry than a streamed one, and its variables are not logged")
def costs():
    results = {}
    for worker in order_costs.WORKERS:
        with host(32) as broker:
            case = order_costs.Case("", worker, 16)
            results[worker] = order_costs.measure(broker, case, "--count", 100, "--warmup", 0, "--duration", 600)
    streamed = results.pop("stream")
    expect(JOBS_PER_ORDER < streamed["entries"] <= 18 and 11_000 < streamed["bytes"] < 35_000, streamed)
    for polled in results.values():
        expect(polled["entries"] <= streamed["entries"] + JOBS_PER_ORDER, (streamed, polled))
        expect(polled["bytes"] <= 1.1 * streamed["bytes"], (streamed, polled))


@suite.check("empty polls write nothing, and a job takes one request while many polls wait")
def waiting_polls():
    with host(32) as broker, Client(broker.grpc) as client, ThreadPoolExecutor(20) as pool:
        broker.deploy(MODEL)
        for timeout in (-1, 50):
            same((broker.activate("work", requestTimeout=timeout), client.activate("work", wait_ms=timeout)), ([], []))
        same(list(broker.records("JOB_BATCH")), [])
        polls = [pool.submit(broker.client().activate, "work", requestTimeout=300_000) for _ in range(20)]
        eventually("waiting polls", lambda: broker.metric("tidemill_gateway_parked_polls") == 20)
        keys, requests = [], []
        for _ in polls:
            before = broker.metric("tidemill_gateway_requests_total")
            keys.append(broker.create("p"))
            eventually("the job", lambda: sum(poll.done() for poll in polls) == len(keys))
            requests.append(broker.metric("tidemill_gateway_requests_total") - before)
        same(sorted(job["processInstanceKey"] for poll in polls for job in poll.result()), sorted(keys))
        same(len(activations(broker.records("JOB_BATCH"))), 20)
        # The creation and the activation. The median ignores the periodic probe of all partitions.
        same(sorted(requests)[10], 2)


@suite.check("activations have their variables for a sink that exports them, and with the setting, on every broker")
def logged_variables():
    numbers = itertools.count()
    with Cluster(partitions=3) as cluster:
        cluster.wait_until_healthy()
        first = cluster.brokers[0]
        first.deploy(MODEL)

        def logged():
            """Polls a job of each partition, and returns whether their records have the variables."""
            variables = {"n": next(numbers)}
            keys = {first.create("p", variables) for _ in range(3)}
            same([job["variables"] for job in first.wait_for_jobs("work", 3)], [variables] * 3)

            def found():
                jobs = [job for it in activations(first.records("JOB_BATCH")) for job in it["value"]["jobs"]]
                jobs = [job for job in jobs if str(job["processInstanceKey"]) in keys]
                return len(jobs) == 3 and {job["variables"] == variables for job in jobs}

            return eventually("the records", found)

        eventually("activations without variables", lambda: logged() == {False})
        for value in (True, False):
            first.run("config", "set", "log-job-variables", str(value).lower())
            eventually(f"the value {value}", lambda value=value: logged() == {value})
        exports.add(first, "incidents", {"type": "file", "path": "incidents", "value-types": ["incident"]})
        eventually("activations without variables", lambda: logged() == {False})
        exports.add(first, "all", {"type": "file", "path": "all"})
        same(logged(), {True})


@suite.check("a sink gets complete activations from the first poll after a start")
def sink_after_restart():
    with host(8, start=False) as broker:
        broker.flags += ["--sink-dir", broker.directory]
        broker.start()
        broker.deploy(MODEL)
        target = Directory(broker.directory / "out")
        exports.add(broker, "out", target.settings())
        for number in range(3):
            broker.create("p", {"n": number})
            broker.post(f"jobs/{broker.wait_for_jobs('work')[0]['jobKey']}/completion")
            broker.kill()
            broker.start()
        eventually("three records", lambda: len(activations(target.read())) == 3)
        same(sorted(it["value"]["jobs"][0]["variables"].get("n", -1) for it in activations(target.read())), [0, 1, 2])


@suite.check("shards start with their first partition, and a data directory keeps its partitions on another host")
def lazy_shards():
    with host(64) as broker:
        order_costs.wait_for_history(broker)
        expect(broker.resident_bytes() < 200 << 20, broker.resident_bytes())
        same((len(broker.topics()["default"]), len(shards(broker))), (16, 16))
        broker.run("topic", "create", "more", "--partitions", 3)
        same(len(shards(broker)), 19)
        broker.deploy(MODEL, topic="more")
        keys, topics = {broker.create("p", topic="more") for _ in range(6)}, broker.topics()
        broker.stop()
        broker.flags = ["--cores", 4]
        broker.start()
        same((broker.topics(), len(shards(broker))), (topics, 4))
        same({job["processInstanceKey"] for job in broker.wait_for_jobs("work", 6, "more")}, keys)


@suite.check("large jobs arrive whole and once, with many cores and little memory")
def small_budget():
    with host(64, "--memory", "512M") as broker:
        broker.deploy(MODEL)
        texts = [f'{number} "naïve"\n' + "x" * (30_000 * number) for number in range(30)]
        expected = {broker.create("p", {"text": text}): text for text in texts}
        jobs = broker.wait_for_jobs("work", 30, requestTimeout=1000)
        expect({job["processInstanceKey"]: job["variables"]["text"] for job in jobs} == expected, "the variables differ")


@suite.check("jobs that are much larger than the earlier ones are activated only if they fit into the response")
def sudden_large_jobs():
    with host(32) as broker:
        broker.deploy(MODEL)
        broker.create("p")
        broker.wait_for_jobs("work")
        keys = {broker.create("p", {"text": "x" * 700_000}) for _ in range(11)}
        while keys:
            jobs = broker.activate("work", 32, requestTimeout=60_000)
            expect(0 < len(jobs) <= 6, len(jobs))
            keys -= {job["processInstanceKey"] for job in jobs}
        same((broker.metric("tidemill_gateway_yielded_jobs_total"), broker.search("incidents")), (0, []))


@suite.check("a REST poll returns its jobs while another partition does not respond")
def frozen_partition():
    with Cluster(replicas=1) as cluster:
        broker, other = cluster.leader(1), cluster.leader(3)
        broker.deploy(MODEL)
        broker.create("p")
        broker.wait_for_jobs("work")
        keys = {broker.create("p") for _ in range(3)}
        other.pause()
        jobs = broker.activate("work", timeout=2000, requestTimeout=60_000)
        same(broker.metric("tidemill_gateway_timeouts_total"), 0)
        other.resume()
        expect(jobs and {job["processInstanceKey"] for job in jobs} < keys, jobs)


@suite.check("the deletion of a topic ends its waiting polls")
def deleted_topic():
    with host(8) as broker, ThreadPoolExecutor(5) as pool:
        broker.run("topic", "create", "short")
        body = {"type": "work", "timeout": 1000, "maxJobsToActivate": 1, "requestTimeout": 3_600_000}
        polls = [pool.submit(broker.client().post, "jobs/activation", body, 404, topic="short") for _ in range(5)]
        eventually("waiting polls", lambda: broker.metric("tidemill_gateway_parked_polls") == 5)
        broker.run("topic", "delete", "short", "--yes")
        expect(all("short" in poll.result()["detail"] for poll in polls), "the error does not name the topic")


@suite.check("two brokers do not pin their shards to the same CPU")
def pinning():
    with Broker() as first, Broker() as second:
        sets = [os.sched_getaffinity(thread) for broker in (first, second) for thread in shards(broker)]
        pinned = [cpu for cpus in sets if cpus != os.sched_getaffinity(0) for cpu in cpus]
        expect(len(sets) >= 2 and len(set(pinned)) == len(pinned), sets)


@suite.check("HTTP connections use all gateway threads, and parallel searches return every instance in order")
def http_threads():
    with host(32) as broker:
        broker.deploy(MODEL)
        clients = [broker.client(keep_alive=True) for _ in range(33)]
        keys = sorted((client.create("p") for client in clients * 5), key=int)
        counts = [broker.metric("tidemill_gateway_requests_total", f'thread="{thread}"') for thread in range(11)]
        expect(min(counts) >= 5, counts)

        def search(order):
            items = broker.client().search("process-instances", sort=[{"field": "processInstanceKey", "order": order}], page_size=17)
            return [item["processInstanceKey"] for item in items]

        with ThreadPoolExecutor(8) as pool:
            same(list(pool.map(search, ["ASC", "DESC"] * 4)), [keys, keys[::-1]] * 4)
        same(broker.search_page("process-instances", {"page": {"limit": 1}})["page"]["totalItems"], len(keys))


@suite.check("searches and idle connections stay within a low limit for open files")
def few_files():
    with host(64, prefix=["prlimit", "--nofile=1024:1024"]) as broker, contextlib.ExitStack() as stack, ThreadPoolExecutor(16) as pool:
        broker.deploy(MODEL)
        for _ in range(32):
            broker.create("p")
        for _ in range(800):
            stack.enter_context(socket.create_connection(broker.http.split(":")))
        same(set(pool.map(lambda _: len(broker.search("jobs")), range(48))), {32})
        same(broker.log_lines("open files"), [])


@suite.check("the load generator runs orders with TLS and a login, over gRPC and REST")
def secured_load():
    with host(8, tls=True, users={"ada": "--role admin"}) as broker:
        for flags in ([], ["--worker-mode", "poll"], ["--rest", f"https://{broker.rest}"]):
            ledger = broker.json("load", "--workload", "order", "--count", 10, "--concurrency", 4, "--quiet", *flags)["ledger"]
            expect(ledger["exactly_once"] and ledger["jobs_completed"] >= 10 * JOBS_PER_ORDER and not ledger["errors"], ledger)


if __name__ == "__main__":
    sys.exit(suite.main())
