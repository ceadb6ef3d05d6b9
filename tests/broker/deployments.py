"""Very large models, and extensions that Camunda ignores."""

import sys

from tests.harness import UNAVAILABLE, Broker, Cluster, Suite, contains, eventually, expect, retry, same

suite = Suite("deployments")


def model(name, task_count=0, attributes=""):
    """A process that waits for one job. The other tasks form a chain that is never reached."""
    tasks = "".join(f'<task id="t{at}"/>' for at in range(task_count))
    flows = "".join(f'<sequenceFlow id="f{at}" sourceRef="t{at - 1}" targetRef="t{at}"/>' for at in range(1, task_count))
    return f"""<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" targetNamespace="t"
        xmlns:zeebe="http://camunda.org/schema/zeebe/1.0"><process id="{name}" isExecutable="true"><startEvent id="start"/>
      <serviceTask id="work"><extensionElements><zeebe:taskDefinition type="{name}" {attributes}/></extensionElements></serviceTask>
      <sequenceFlow id="flow" sourceRef="start" targetRef="work"/>{tasks}{flows}</process></definitions>"""


@suite.check("a model of 24,000 elements runs on every partition, in two versions and after the loss of its leader")
def large_model():
    with Cluster(partitions=2) as cluster:
        leader, keys = cluster.leader(), []
        for task_count in (12_000, 12_001):
            leader.deploy({"large.bpmn": model("large", task_count)})
            keys += [leader.create("large") for _ in range(2)]
        leader.kill()
        broker = cluster.leader()
        # A new leader is unavailable until it has compiled the models for the entries that it still has to apply.
        expect(all(retry(UNAVAILABLE, broker.is_active, key) for key in keys), "an instance is missing")
        jobs = []
        eventually("all jobs", lambda: jobs.extend(broker.activate("large")) or len(jobs) == len(keys))
        for job in jobs:
            broker.post(f"jobs/{job['jobKey']}/completion", {})
        found = broker.search("process-instances", state="COMPLETED")
        same(sorted(row["processInstanceKey"] for row in found), sorted(keys))


@suite.check("a warning is reported in the response, by the CLI and in the log")
def warnings():
    text = model("p").replace("</extensionElements>", '<zeebe:assignmentDefinition assignee="a"/></extensionElements>', 1)
    warning = "The element 'zeebe:assignmentDefinition' is ignored"
    for partitions in (1, 2):
        with Broker(partitions=partitions) as broker:
            expect("warnings" not in broker.deploy({"p.bpmn": model("p")}), "a clean model has warnings")
            (reported,) = broker.deploy({"p.bpmn": text})["warnings"]
            contains(reported, "p.bpmn", "work", warning)
            (broker.directory / "p.bpmn").write_text(text)
            contains(broker.run("deploy", broker.directory / "p.bpmn").stderr, "warning: ", warning)
            eventually("the log line", lambda: broker.log_lines("WARN", warning))


@suite.check("a model with an unknown attribute is rejected, unless it accepts that")
def faults():
    text = model("p", attributes='retrys="5"')
    accepted = '<zeebe:properties><zeebe:property name="io.tidemill:ignoreFindings" value="ignored"/></zeebe:properties>'
    with Broker(partitions=1) as broker:
        path = broker.directory / "p.bpmn"
        path.write_text(text)
        broker.fails(("work", "The unknown attribute 'retrys'", "io.tidemill:ignoreFindings"), "deploy", path)
        broker.deploy({"p.bpmn": text.replace("</extensionElements>", accepted + "</extensionElements>", 1)})
        broker.create("p")
        same([job["retries"] for job in broker.activate("p")], [3])


if __name__ == "__main__":
    sys.exit(suite.main())
