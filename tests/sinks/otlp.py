"""Trace contexts and the otlp sink, checked with the OpenTelemetry SDK and against a naive model of the log.

  python -m tests.sinks.otlp [--rounds N] [--seed N] [WORD...]
"""

import argparse
import contextlib
import json
import os
import pathlib
import sys
import tempfile
import time

from opentelemetry import propagate
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceResponse
from opentelemetry.sdk.trace import TracerProvider

from tests.harness import PROCESSES, TIMEOUT_SECONDS, Broker, Cluster, Suite, eventually, expect
from tests.harness.certificates import server_certificate
from tests.harness.rpc import Client, protocol
from tests.sinks.exports import (
    add,
    create,
    dead_letters,
    statuses,
    survive_faults,
    wait_for_failure,
    wait_until_exported,
)
from tests.sinks.otlp_receiver import Receiver, attributes, elements, key_of

suite = Suite("otlp")


def sequence(prefix, *nodes):
    """A start event, the nodes and an end event. Each node is a tag, an ID and its content."""
    nodes = [("startEvent", f"{prefix}_start", ""), *nodes, ("endEvent", f"{prefix}_end", "")]
    flows = [f'<sequenceFlow id="to_{b[1]}" sourceRef="{a[1]}" targetRef="{b[1]}"/>' for a, b in zip(nodes, nodes[1:])]
    return "".join([f'<{tag} id="{name}">{content}</{tag}>' for tag, name, content in nodes] + flows)


def extensions(content):
    return f"<extensionElements>{content}</extensionElements>"


def calling(process):
    return "callActivity", f"call_{process}", extensions(f'<z:calledElement processId="{process}"/>')


def task(name, headers="", more=""):
    return "serviceTask", name, extensions(f'<z:taskDefinition type="{name}"/>{headers}') + more


LOOP = f"""<multiInstanceLoopCharacteristics>{extensions('<z:loopCharacteristics inputCollection="=[1,2]"/>')}</multiInstanceLoopCharacteristics>"""
MODELS = {
    "order": sequence("order", ("subProcess", "scope", sequence("scope", calling("middle"))), task("item", more=LOOP)),
    "middle": sequence("middle", calling("leaf")),
    "leaf": sequence("leaf", task("work")),
    "own_header": sequence("own", task("own", '<z:taskHeaders><z:header key="traceparent" value="mine"/></z:taskHeaders>')),
}


def deploy(broker, directory):
    processes = "".join(f'<process id="{name}" isExecutable="true">{content}</process>' for name, content in MODELS.items())
    namespaces = 'xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" xmlns:z="http://camunda.org/schema/zeebe/1.0"'
    (directory / "traces.bpmn").write_text(f'<definitions {namespaces} id="traces" targetNamespace="test">{processes}</definitions>')
    broker.run("deploy", directory / "traces.bpmn", PROCESSES / "straight.bpmn", PROCESSES / "one_task.bpmn")


@contextlib.contextmanager
def started(*flags, partitions=1):
    with tempfile.TemporaryDirectory() as name:
        with Broker(partitions=partitions, flags=["--sink-dir", name, *flags]) as broker:
            deploy(broker, pathlib.Path(name))
            yield broker, pathlib.Path(name)


def traceparent(flags="01"):
    return f"00-{os.urandom(16).hex()}-{os.urandom(8).hex()}-{flags}"


def create_with(broker, headers, process="order", **fields):
    return int(broker.post("process-instances", {"processDefinitionId": process, **fields}, headers=headers)["processInstanceKey"])


def complete(broker, job_type, count):
    jobs = broker.wait_for_jobs(job_type, count)
    for job in jobs:
        broker.post(f"/v2/jobs/{job['jobKey']}/completion")
    return jobs


def raise_incident(broker, job, message):
    broker.post(f"/v2/jobs/{job['jobKey']}/failure", {"retries": 0, "errorMessage": message})


def resolve_incident(broker, job):
    broker.call("PATCH", f"/v2/jobs/{job['jobKey']}", {"changeset": {"retries": 1}})
    records = broker.records(partition=int(job["jobKey"]) >> 51)
    keys = [it["key"] for it in records if it["valueType"] == "INCIDENT" and it["value"]["jobKey"] == int(job["jobKey"])]
    broker.post(f"/v2/incidents/{keys[-1]}/resolution")


def start_orders(broker):
    """Leaves seven instances waiting in nested calls. Returns the failed jobs to retry and the instances to cancel."""
    stopped = []
    for headers in ({}, {"traceparent": traceparent()}):
        create_with(broker, headers, businessId="Ä-17")
        (twice,) = broker.wait_for_jobs("work", 1)
        raise_incident(broker, twice, "the first failure")
        resolve_incident(broker, twice)
        raise_incident(broker, broker.wait_for_jobs("work", 1)[0], "東" * 1500)
        canceled = create_with(broker, headers)
        raise_incident(broker, broker.wait_for_jobs("work", 1)[0], "never resolved")
        stopped.append((twice, canceled))
    for headers in ({}, {"traceparent": traceparent("03")}, {"traceparent": traceparent("00")}):
        create_with(broker, headers)
    return stopped


def finish_orders(broker, stopped):
    for job, canceled in stopped:
        resolve_incident(broker, job)
        broker.post(f"/v2/process-instances/{canceled}/cancellation")
    complete(broker, "work", 5)
    complete(broker, "item", 10)


def exported(broker, *receivers):
    for receiver in receivers:
        wait_until_exported(broker, receiver.name, broker.partitions)
    return list(broker.records())


@suite.check("the SDK's caller and worker spans join the instance's trace, over REST and gRPC")
def sdk():
    tracer, receiver, callers, workers = TracerProvider().get_tracer("test"), Receiver(), {}, []

    def work(element, headers):
        with tracer.start_as_current_span("work", propagate.extract(headers)) as span:
            workers.append((int(element), span))

    def over_grpc(headers, name, request):
        with Client(broker.grpc, metadata=headers.items()) as client:
            return client.call(name, request).processInstanceKey

    order, straight = (protocol.CreateProcessInstanceRequest(bpmnProcessId=name, version=-1) for name in ("order", "straight"))
    creations = [
        lambda headers: create_with(broker, headers),
        lambda headers: over_grpc(headers, "CreateProcessInstance", order),
        lambda headers: create_with(broker, headers, "straight", awaitCompletion=True),
        lambda headers: over_grpc(headers, "CreateProcessInstanceWithResult", protocol.CreateProcessInstanceWithResultRequest(request=straight)),
    ]
    with started() as (broker, _), Client(broker.grpc) as client:
        add(broker, "otlp", receiver.settings())
        for creation in creations:
            with tracer.start_as_current_span("caller") as span:
                propagate.inject(headers := {})
                callers[creation(headers)] = span.get_span_context()
        stream = client.stub.StreamActivatedJobs(protocol.StreamActivatedJobsRequest(type="item", timeout=3_600_000), timeout=TIMEOUT_SECONDS)
        broker.wait_for_stream("item")
        (job,) = complete(broker, "work", 1)
        work(job["elementInstanceKey"], job["customHeaders"])
        (response,) = client.call("ActivateJobs", protocol.ActivateJobsRequest(type="work", timeout=3_600_000, maxJobsToActivate=1))
        for job in (response.jobs[0], None, None, None, None):
            job = job or next(stream)
            work(job.elementInstanceKey, json.loads(job.customHeaders))
            client.call("CompleteJob", protocol.CompleteJobRequest(jobKey=job.key))
        stream.cancel()
        receiver.check(exported(broker, receiver))
        spans = receiver.by_key()
        for key, caller in callers.items():
            expect((spans[key].trace_id, spans[key].parent_span_id) == (caller.trace_id.to_bytes(16), caller.span_id.to_bytes(8)), spans[key])
        for key, span in workers:
            ids = span.parent and (span.get_span_context().trace_id.to_bytes(16), span.parent.span_id.to_bytes(8))
            expect(ids == (spans[key].trace_id, spans[key].span_id), f"the worker's span is not a child of {spans[key]}")

        valid, task_headers = traceparent(), {"colour": "red", "size": "10"}
        for invalid in ("", "nonsense", valid.upper().replace("00-", "0A-", 1), "ff" + valid[2:], f"00-{'0' * 32}{valid[35:]}", "é" * 2000):
            create_with(broker, {"traceparent": invalid}, "one_task", variables={"type": "plain"})
        with contextlib.closing(broker.connect(TIMEOUT_SECONDS)) as connection:
            body = '{"processDefinitionId":"one_task","variables":{"type":"plain"}}'
            connection.request("POST", "/v2/process-instances", body, {"content-type": "application/json", "traceparent": valid, "TraceParent": valid})
            expect(connection.getresponse().status == 200, "a repeated header is not an error")
        expect(all(job["customHeaders"] == task_headers for job in complete(broker, "plain", 7)), "invalid headers are ignored")
        create_with(broker, {"traceparent": valid}, "one_task", variables={"type": "plain"})
        headers = complete(broker, "plain", 1)[0]["customHeaders"]
        expect(headers.pop("traceparent")[:36] == valid[:36] and headers == task_headers, "the task headers are kept")
        create_with(broker, {"traceparent": valid}, "own_header")
        expect(complete(broker, "own", 1)[0]["customHeaders"] == {"traceparent": "mine"}, "a task header takes precedence")


@suite.check("spans match the log without a history, even after an outage of the receiver")
def outage():
    receiver = Receiver()
    with started("--history", "off", partitions=2) as (broker, _):
        add(broker, "otlp", receiver.settings(service_name="orders", resource_attributes={"deployment.environment.name": "test"}))
        stopped = start_orders(broker)
        exported(broker, receiver)
        # The receiver stores the spans, but the response is lost.
        receiver.respond = lambda spans: receiver.spans.extend(spans) or (503, {}, b"")
        finish_orders(broker, stopped)
        wait_for_failure(broker, "otlp", "503")
        receiver.respond = lambda spans: None
        count = receiver.check(exported(broker, receiver))
        expect(len(receiver.spans) > count, "spans were repeated")
        resource = {"service.name": "orders", "deployment.environment.name": "test", "tidemill.topic": "default", "tidemill.tenant.id": "<default>"}
        expect(all(it in [resource | {"tidemill.partition.id": n} for n in (1, 2)] for it in receiver.resources), receiver.resources[0])


@suite.check("the history supplies what the cache has evicted, or has lost in a restart")
def restart():
    cached, uncached, late = Receiver("cached"), Receiver("uncached"), Receiver("late")
    with started() as (broker, _):
        add(broker, "cached", cached.settings())
        add(broker, "uncached", uncached.settings(cache_bytes=0))
        stopped = start_orders(broker)
        # This sink has not seen any of the instances start.
        time.sleep(0.01)
        add(broker, "late", late.settings() | {"from": "now"})
        exported(broker, cached, uncached, late)
        broker.stop()
        broker.start()
        finish_orders(broker, stopped)
        records = exported(broker, cached, uncached, late)
        cached.check(records)
        uncached.check(records)
        late.check(records, lambda element: not element["span"]["name"].endswith("_start"))


@suite.check("without a history, spans that lost their start in a restart are marked, and stay in the caller's trace")
def restart_without_history():
    receiver = Receiver()
    with started("--history", "off") as (broker, _):
        add(broker, "otlp", receiver.settings())
        create_with(broker, {"traceparent": traceparent()})
        create_with(broker, {}, "middle")
        exported(broker, receiver)
        broker.stop()
        broker.start()
        complete(broker, "work", 2)
        complete(broker, "item", 2)
        expected, spans = elements(exported(broker, receiver)), receiver.by_key()
        expect(spans.keys() == expected.keys(), "no span is missing")
        for key, element in expected.items():
            span, name = spans[key], element["span"]["name"]
            expect(span.trace_id == spans[element["root"]].trace_id, f"{name} has left its trace")
            expect(not element["parent"] or span.parent_span_id == spans[element["parent"]].span_id, f"{name} has lost its parent")
            start, end = element["span"]["times"]
            is_lost = name != "item" and not name.endswith(("_start", "_end"))
            expect((span.start_time_unix_nano, span.end_time_unix_nano) == (end if is_lost else start, end), span)
            expect(not is_lost or attributes(span)["tidemill.incomplete"] is True, span)


@suite.check("sampling keeps or drops whole traces, and follows the caller's decision")
def sampling():
    half, none, filtered = Receiver("half"), Receiver("none"), Receiver("filtered")
    with started() as (broker, _):
        add(broker, "half", half.settings(sample_ratio=0.5, cache_bytes=0))
        add(broker, "none", none.settings(sample_ratio=0))
        add(broker, "filtered", filtered.settings(processes=["straight"]))
        for _ in range(40):
            create(broker, "middle")
        for flags in ("00", "01"):
            create_with(broker, {"traceparent": traceparent(flags)}, "straight")
        exported(broker, half)
        complete(broker, "work", 40)
        records = exported(broker, half, none, filtered)
        roots = {int(attributes(span)["tidemill.root_process_instance.key"]) for span in half.spans}
        # A fair coin fails this less than once in ten million runs.
        expect(4 <= len(roots) - 1 <= 36, f"{len(roots)} traces were sampled")
        half.check(records, lambda element: element["caller"] or element["root"] in roots)
        none.check(records, lambda element: element["caller"])
        filtered.check(records, lambda element: element["caller"])


@suite.check("responses are retried, split or written to the dead-letter file, depending on their status")
def responses():
    def partial(count):
        return 200, {}, ExportTraceServiceResponse(partial_success={"rejected_spans": count, "error_message": "too old"}).SerializeToString()

    def run(name, respond, **settings):
        receiver = Receiver(name)
        receiver.respond = respond
        add(broker, name, receiver.settings(**settings))
        return receiver

    def fail_once(status, headers=None):
        responses = [(status, headers or {}, b"")]
        return lambda spans: responses.pop() if responses else None

    with started() as (broker, _):
        keys = [create(broker) for _ in range(5)]
        retried = [run(f"status-{status}", fail_once(status)) for status in (429, 502, 503, 504, 401, 404)]
        retried.append(run("too-large", lambda spans: (413, {}, b"") if len(spans) > 2 else None))
        retried += [run("warning", lambda spans: partial(0)), run("few", lambda spans: None, batch_records=4)]
        small = run("small", lambda spans: None, batch_bytes=3000, resource_attributes={"padding": "x" * 1000})
        # This is a google.rpc.Status with only a message.
        invalid = run("invalid", lambda spans: (400, {}, b"\x12\x08bad span") if keys[2] in map(key_of, spans) else None)
        broken, partly = run("broken", lambda spans: (500, {"content-type": "text/plain"}, b"oops")), run("partly", lambda spans: partial(1))
        throttled = run("throttled", fail_once(429, {"retry-after": "3600"}))
        run("page", lambda spans: (200, {"content-type": "text/html"}, b"<html>"))
        records = exported(broker, *retried, small, invalid, partly)
        for receiver in [*retried, small]:
            count = receiver.check(records)
            expect(len(receiver.spans) == count and not dead_letters(broker, receiver.name), f"{receiver.name} stored each span once")
        expect(max(it["spans"] for it in retried[-1].requests) == 4 and max(it["bytes"] for it in small.requests) <= 3000, "batch limits")
        letters = [(it["reason"], it["record"]["key"], it["record"]["intent"]) for it in dead_letters(broker, "invalid")]
        expect(letters == [("status 400: bad span", keys[2], "ELEMENT_COMPLETED")] and len(invalid.spans) == count - 1, letters)
        invalid.respond = lambda spans: None
        broker.run("sinks", "replay", "invalid")
        invalid.check(records)
        wait_for_failure(broker, "broken", "status 500")
        expect(not dead_letters(broker, broken.name), "a receiver that rejects everything has cost spans")
        expect(sum(it["spans"] for it in partly.requests) == count, "a partial success was repeated")
        (letter,) = dead_letters(broker, "partly")
        expect((letter["reason"], letter["record"]["spans"], letter["record"]["rejectedSpans"]) == ("partial success: too old", count, 1), letter)
        eventually("further attempts", lambda: statuses(broker, "throttled")[0]["errors"] >= 3)
        expect(len(throttled.requests) == 1, "Retry-After is honored")
        wait_for_failure(broker, "page", "web page")


@suite.check("TLS, secret headers, gzip and invalid settings")
def security():
    with started() as (broker, directory):
        authority, certificate, key = server_certificate(directory, "localhost")
        receiver, token = Receiver(tls=(certificate, key)), directory / "token"
        receiver.respond = lambda spans: None if receiver.requests[-1]["headers"]["x-token"] == "hunter2" else (401, {}, b"")
        token.write_text("hunter1\n")
        settings = receiver.settings(headers={"X-Token": {"file": str(token)}}, compression="gzip")
        add(broker, "untrusted", settings)
        expect("certificate" in broker.request("POST", "/sinks/untrusted/test").text, "the certificate is verified")
        add(broker, "otlp", settings | {"ca-file": str(authority), "url": f"{receiver.url}/own/traces"})
        create(broker)
        wait_for_failure(broker, "otlp", "401")
        token.write_text("hunter3\nhunter3")
        expect("single line" in broker.request("POST", "/sinks/otlp/test").text, "a header cannot have two lines")
        token.write_text("hunter2\n")
        broker.post("/sinks/otlp/test")
        receiver.check(exported(broker, receiver))
        expect({(it["path"], it["headers"]["content-encoding"]) for it in receiver.requests} == {("/own/traces", "gzip")}, "the request")
        expect("hunter" not in broker.log(), "the log has no secret")
        for more, word in [
            ({"sample_ratio": 1.5}, "sample-ratio"),
            ({"headers": {"authorization": "hunter2"}}, "cannot be given directly"),
            ({"headers": {"a b": {"env": "SINK_A"}}}, "header name"),
            ({"headers": {"Content-Type": {"env": "SINK_A"}}}, "cannot be changed"),
            ({"compression": "zip"}, "compression"),
        ]:
            status, response = broker.request("POST", "/sinks/invalid", receiver.settings(**more))
            expect(status >= 400 and word in response and "hunter" not in response, response)


@suite.check("a new leader completes the traces of waiting instances")
def failover():

    receiver = Receiver()
    with Cluster(partitions=1) as cluster:
        cluster.brokers[0].run("status", "--wait", TIMEOUT_SECONDS)
        first = cluster.leader()
        second = next(broker for broker in cluster.brokers if broker is not first)
        deploy(first, cluster.directory)
        add(first, "otlp", receiver.settings())
        stopped = start_orders(first)
        wait_until_exported(first, "otlp", 1)
        cluster.transfer(1, second)
        second.run("status", "--wait", TIMEOUT_SECONDS)
        finish_orders(second, stopped)
        wait_until_exported(second, "otlp", 1)
        receiver.check(list(second.records(partition=1)))


@suite.check("no span is lost or changed under random faults")
def random_faults():
    return survive_faults([Receiver()], options.rounds, options.seed)


parser = argparse.ArgumentParser()
parser.add_argument("--rounds", type=int, default=4)
parser.add_argument("--seed", type=int, default=1)
parser.add_argument("words", nargs="*")
options = parser.parse_args()
sys.exit(suite.main(only=options.words))
