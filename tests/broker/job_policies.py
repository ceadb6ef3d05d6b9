"""Job policies through the command line and the APIs, together with topics, tenants, connectors, searches and metrics."""

import concurrent.futures
import itertools
import json
import sys
import threading
import time
from urllib.parse import quote

from tests.broker.rest_connector import JOB_TYPE, Mock, connectors
from tests.broker.rest_connector import model as connector_model
from tests.harness import Broker, Cluster, Suite, contains, eventually, expect, same
from tests.harness.rpc import Client

suite = Suite("job_policies")


def model(process="p", job_type="work", properties=()):
    """A process with one task, which has five attempts."""
    entries = "".join(f'<z:property name="io.tidemill:{name}" value="{value}"/>' for name, value in dict(properties).items())
    return {f"{process}.bpmn": f"""<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" targetNamespace="t"
      xmlns:z="http://camunda.org/schema/zeebe/1.0"><process id="{process}" isExecutable="true">
      <extensionElements><z:properties>{entries}</z:properties></extensionElements>
      <startEvent id="start"/><sequenceFlow id="f" sourceRef="start" targetRef="task"/>
      <serviceTask id="task"><extensionElements><z:taskDefinition type="{job_type}" retries="5"/></extensionElements></serviceTask>
      </process></definitions>"""}


def wait_for_counts(broker, active, held, ready):
    def counts():
        return broker.json("job-policy", "list")["items"][0]["jobs"]

    eventually(lambda: f"other counts than {counts()}", lambda: counts() == {"active": active, "held": held, "ready": ready})


def events(broker, value_type, intent):
    found = broker.records(f'"intent":"{intent}"')
    return [it for it in found if (it["valueType"], it["recordType"]) == (value_type, "EVENT")]


@suite.check("a held job says so in searches, the instance and the metrics, also after a crash")
def held_jobs():
    with Broker(partitions=3) as broker:
        broker.deploy(model())
        contains(broker.run("job-policy", "set", "work", "--concurrency", 2).stdout, "work: concurrency 2")
        instances = [broker.create("p") for _ in range(9)]
        jobs = broker.wait_for_jobs("work", 2)
        broker.kill()
        broker.start()
        wait_for_counts(broker, 2, 7, 0)
        same(broker.activate("work"), [])
        holds = {job["jobKey"]: job.get("waitsFor") for job in broker.search("jobs")}
        same(([holds[job["jobKey"]] for job in jobs], list(holds.values()).count("LIMIT")), ([None, None], 7))
        held = next(key for key in instances if key not in [job["processInstanceKey"] for job in jobs])
        contains(broker.run("instance", held).stdout, "waiting for the limit of its type")
        [wait] = broker.search("element-instances/wait-states", processInstanceKey=held)
        same(wait["details"]["waitsFor"], "LIMIT")
        eventually("the metric", lambda: broker.leader_metric("tidemill_held_jobs", 'type="work"') == 7)
        same(broker.leader_metric("tidemill_waiting_jobs"), 0)
        broker.run("job-policy", "pause", "work")
        broker.post(f"jobs/{jobs[0]['jobKey']}/completion")
        same((broker.activate("work", requestTimeout=300), broker.search("jobs", processInstanceKey=held)[0]["waitsFor"]), ([], "PAUSE"))
        broker.run("job-policy", "resume", "work")
        broker.wait_for_jobs("work")
        broker.run("job-policy", "remove", "work")
        same((len(broker.activate("work")), broker.json("job-policy", "list")["items"]), (6, []))


@suite.check("every end of an activation frees its permit and wakes a waiting poll")
def permits_return():
    with Broker(partitions=3) as broker, Client(broker.grpc) as client, concurrent.futures.ThreadPoolExecutor() as pool:
        broker.deploy(model())
        broker.call("PUT", "job-policies/work", {"concurrency": 1})
        broker.create("p")
        [job] = client.activate("work", wait_ms=100_000)
        for end in (
            lambda job: client.complete(job),
            lambda job: client.cancel(job.processInstanceKey),
            lambda job: broker.post(f"jobs/{job.key}/failure", {"retries": 0}),
            lambda job: broker.post(f"jobs/{job.key}/failure", {"retries": 1, "retryBackOff": 3_600_000}),
            lambda job: broker.post(f"jobs/{job.key}/error", {"errorCode": "uncaught"}),
            lambda job: broker.call("PATCH", f"jobs/{job.key}", {"changeset": {"timeout": 1}}),
        ):
            broker.create("p")
            poll = pool.submit(client.activate, "work", wait_ms=100_000)
            expect(not concurrent.futures.wait([poll], 0.3).done, "a second job was activated")
            end(job)
            [job] = poll.result()


@suite.check("the connector and a poll share a limit, and keys have their own")
def connector():
    lock, running, peaks = threading.Lock(), [], {"all": 0, "key": 0}

    def work(customer):
        with lock:
            running.append(customer)
            peaks.update(all=max(peaks["all"], len(running)), key=max(peaks["key"], running.count(customer)))
        time.sleep(0.2)
        with lock:
            running.remove(customer)
        return 200, [], {}

    mock = Mock(lambda request: work(request.path))
    with Broker(partitions=3, flags=connectors()) as broker:
        inputs = {"method": "GET", "url": f'="{mock.url}/" + customer'}
        broker.deploy({"call.bpmn": connector_model("rest", inputs)})
        broker.run("job-policy", "set", JOB_TYPE, "--concurrency", 3, "--key", "=customer", "--key-concurrency", 2)
        broker.run("job-policy", "pause", JOB_TYPE)
        instances = [broker.create("rest", {"customer": customer}) for customer in "a" * 20 + "bbbbcccc"]
        broker.post(f"job-policies/{quote(JOB_TYPE)}/resume")

        def is_done():
            for job in broker.activate(JOB_TYPE, requestTimeout=100):
                work("/" + job["variables"]["customer"])
                broker.post(f"jobs/{job['jobKey']}/completion")
            return not any(map(broker.is_active, instances))

        eventually("all calls", is_done)
        same(peaks, {"all": 3, "key": 2})
        expect(mock.requests, "the connector has made no call")


@suite.check("the log has no more activations in any window than the rate allows")
def rate():
    with Broker(partitions=3) as broker:
        broker.deploy(model())
        broker.run("job-policy", "set", "work", "--rate", "20/s", "--burst", 3)
        for _ in range(40):
            broker.create("p")
        broker.run("worker", "work", "--jobs", 40)
        times = sorted(it["timestamp"] for it in events(broker, "JOB_BATCH", "ACTIVATED") for _ in it["value"]["jobKeys"])
        same(len(times), 40)
        for first, last in itertools.combinations(range(len(times)), 2):
            expect(last - first + 1 <= 3 + (times[last] - times[first] + 2) / 50, f"{first} to {last} in {times}")


@suite.check("retries back off, and timeouts end in an incident that can be resolved")
def retries():
    with Broker() as broker, Client(broker.grpc) as client:
        broker.deploy(model() | model("slow", "slow", {"maxTimeouts": 2}))
        broker.run("job-policy", "set", "work", "--retry-backoff", "40ms", "--retry-backoff-max", "100ms", "--retry-jitter", 0)
        broker.create("p")
        for _ in range(5):
            [job] = client.activate("work", wait_ms=100_000)
            broker.post(f"jobs/{job.key}/failure", {"retries": job.retries - 1})
        same([it["value"]["retryBackoff"] for it in events(broker, "JOB", "FAILED")], [40, 80, 100, 100, 0])
        instance = broker.create("slow")
        for _ in range(2):
            client.activate("slow", wait_ms=100_000, timeout_ms=1)
        [incident] = broker.find("incidents", processInstanceKey=instance)
        contains(incident["errorMessage"], "timed out 2 time(s)")
        broker.run("resolve", incident["incidentKey"])
        broker.run("worker", "slow", "--jobs", 1)
        contains(broker.deploy(model(properties={"retryBackoff": "soon"}), 400)["detail"], "'io.tidemill:retryBackoff' is 'soon'")


@suite.check("settings are merged, replaced and refused by name")
def settings():
    with Broker() as broker:
        job_type = "a/b ü?"
        path = f"job-policies/{quote(job_type, safe='')}"
        broker.run("job-policy", "set", job_type, "--concurrency", 5, "--rate", "1.5/min")
        changed = broker.json("job-policy", "set", job_type, "--rate", "none", "--key", "=1")
        same(changed, {"type": job_type, "settings": {"concurrency": 5, "key": "=1"}, "jobs": {"active": 0, "held": 0, "ready": 0}})
        broker.post(f"{path}/pause")
        same(broker.call("PUT", path, {"maxTimeouts": 3})["settings"], {"maxTimeouts": 3, "paused": True})
        for words, text in (
            (["--concurrency", -1], "'concurrency' is '-1'"),
            (["--rate", "10"], "'rate' is '10'"),
            (["--key", "=(a"], "'key' is invalid"),
            (["--key-concurrency", 1], "'keyConcurrency' needs the setting 'key'"),
        ):
            broker.fails(text, "job-policy", "set", job_type, *words)
        for body, text in (({"limits": 1}, "'limits' is not a setting"), ({"rate": []}, "'rate' must be"), ({"key": "=" * 2000}, "1024")):
            contains(broker.call("PATCH", path, body, 400)["detail"], text)
        contains(broker.call("PUT", f"job-policies/{'x' * 257}", {"concurrency": 1}, 400)["detail"], "256 bytes")
        broker.call("DELETE", "job-policies/other", status=404)
        same(broker.get("job-policies")["items"][0]["settings"], {"maxTimeouts": 3, "paused": True})


@suite.check("each tenant's topic has its own policies, and changes need a permission and are audited")
def tenants():
    users = {"root": "--role admin", "acme": "--role operator --tenant acme", "worker": "--role worker"}
    with Broker(users=users) as broker:
        broker.run("topic", "create", "acme", "--tenant", "acme")
        acme = broker.client("acme", "acme")
        for api in (broker, acme):
            api.deploy(model())
            api.create("p")
        acme.post("job-policies/work/pause")
        same((len(broker.activate("work")), acme.activate("work"), broker.get("job-policies")["items"]), (1, [], []))
        broker.client("worker").post("job-policies/work/pause", status=403)
        broker.client("acme", "default").post("job-policies/work/pause", status=(403, 404))
        entries = broker.find("audit-logs", actorId="acme", result="SUCCESS", operationType="UPDATE")
        contains(json.dumps(entries), "job policy work")
        broker.run("topic", "delete", "acme", "--yes", "--force")
        broker.run("topic", "create", "acme", "--tenant", "acme")
        same(acme.get("job-policies")["items"], [])


@suite.check("tenants share a named limit, and commands say what they affect")
def named_limit():
    with Broker(users={"root": "--role admin", "acme": "--role operator --tenant acme"}) as broker:
        broker.run("topic", "create", "acme", "--tenant", "acme")
        acme = broker.client("acme", "acme")
        broker.fails("does not exist", "job-limit", "pause", "bank")
        contains(broker.run("job-limit", "set", "bank", "--concurrency", 3).stdout, "No job type has used it yet")
        for api in (broker, acme):
            api.deploy(model())
            for _ in range(4):
                api.create("p")
        acme.call("PATCH", "job-policies/work", {"limit": "bank"}, 403)
        acme.post("job-limits/bank/pause", status=403)
        contains(broker.run("job-policy", "pause", "work").stdout, "Topic default: 4 waiting jobs", "Not changed in the topics acme")
        contains(broker.run("job-policy", "set", "work", "--limit", "bank", "--all-topics").stdout, "Topic acme: 0 active and 4 waiting")
        broker.run("job-policy", "resume", "work")
        jobs = acme.wait_for_jobs("work", 3)
        same(broker.activate("work", requestTimeout=300), [])
        contains(broker.run("job-limit", "pause", "bank").stdout, "work in default", "work in acme", "3 active and 5 waiting")
        acme.post(f"jobs/{jobs[0]['jobKey']}/completion")
        same(broker.activate("work", requestTimeout=300), [])
        eventually("the reason", lambda: [job.get("waitsFor") for job in broker.search("jobs", tenantId="<default>")] == ["PAUSE"] * 4)
        broker.run("job-limit", "resume", "bank")
        broker.fails("uses it", "job-limit", "remove", "bank")
        broker.run("topic", "delete", "acme", "--yes", "--force")
        [job, *_] = broker.wait_for_jobs("work", 3)
        broker.post(f"jobs/{job['jobKey']}/return", {"deadline": job["deadline"] + 1}, 409)
        broker.post(f"jobs/{job['jobKey']}/return", {"deadline": job["deadline"]})
        same(broker.wait_for_jobs("work")[0]["retries"], 5)
        broker.run("job-policy", "remove", "work", "--all-topics")
        broker.run("job-limit", "remove", "bank")
        same(broker.json("job-limit", "list")["items"], [])


@suite.check("removing the connector's policy does not free its backlog from a named limit")
def removed_host_limit():
    held, other = Mock(), Mock()
    with Broker(flags=connectors()) as broker:
        broker.deploy({"call.bpmn": connector_model("rest", {"method": "GET", "url": "=address"})})
        broker.run("job-limit", "set", "api", "--hosts", held.address)
        broker.run("job-limit", "pause", "api")
        instances = [broker.create("rest", {"address": held.url}) for _ in range(5)]
        for _ in range(2):
            eventually("the limit", lambda: broker.json("job-limit", "list")["items"][0].get("jobs") == {"active": 0, "waiting": 5})
            broker.run("job-policy", "remove", JOB_TYPE)
        [job] = broker.search("jobs", processInstanceKey=instances[0])
        broker.call("PUT", f"element-instances/{job['elementInstanceKey']}/variables", {"variables": {"url": other.url}, "local": True})
        eventually("the corrected call", lambda: other.requests)
        same(held.requests, [])


@suite.check("an invalid key holds its jobs, and is reported")
def invalid_key():
    with Broker() as broker:
        broker.deploy(model())
        instance = broker.create("p", {"customer": {"id": 7}})
        contains(broker.run("job-policy", "set", "work", "--key", "=customer").stdout, "1 jobs are held", "'customer'")
        contains(broker.run("instance", instance).stdout, "its key cannot be evaluated")
        same((broker.activate("work"), broker.search("incidents")), ([], []))
        broker.run("job-policy", "set", "work", "--key", "=custmer.id")
        contains(broker.run("job-policy", "list").stdout, "1 waiting jobs share one key")
        broker.wait_for_jobs("work")


@suite.check("while a partition is down, a change applies or is refused")
def partition_down():
    with Cluster(2, partitions=2, replicas=1) as cluster:
        cluster.wait_until_healthy()
        first, second = cluster.leader(1), cluster.leader(2)
        first.deploy(model())
        first.run("job-policy", "set", "work", "--concurrency", 4)
        for _ in range(20):
            first.create("p")
        second.kill()
        first.fails("Nothing was changed", "job-policy", "set", "work", "--concurrency", 1)
        same(first.json("job-policy", "list")["items"][0]["settings"], {"concurrency": 4})
        contains(first.run("job-policy", "set", "work", "--concurrency", 9).stdout, "available again: 2")
        first.wait_for_jobs("work", 5)


if __name__ == "__main__":
    sys.exit(suite.main())
