"""Camunda's connector runtime next to the built-in connectors, with the settings of docs/use/camunda-connectors.md.

  python -m tests.broker.camunda_runtime [WORD...]

Needs `./test install/connector-runtime`. The connectors are in tests/clients/connector_runtime.
"""

import re
import shutil
import subprocess
import sys

from tests.broker.rest_connector import Mock, Tasks, connectors
from tests.broker.secret_store import with_start_properties
from tests.harness import PASSWORD, ROOT, TARGET, TIMEOUT_SECONDS, Broker, Suite, contains, eventually, expect, same

RUNTIME = TARGET / "tools" / "connector-runtime"
PAGE = (ROOT / "docs/use/camunda-connectors.md").read_text()
REVERSE = "tests:reverse:1"
RESULT = {"resultExpression": "={out: reversed}"}
suite = Suite("camunda_runtime")
users = {"root": "--role admin", "connectors": " ".join(re.findall(r"--role \w+", PAGE))}
broker = Broker(flags=connectors(), users=users, environment={"TIDEMILL_SECRET_IN_BROKER": "of the broker"})
models, log = Tasks(broker, "root"), broker.directory / "runtime.log"


def start_runtime():
    """Starts it with the page's variables, of which only the addresses and the password are changed."""
    settings = dict(re.findall(r"^export (\w+)=(\S+)$", PAGE, re.MULTILINE))
    own = {
        "CAMUNDA_CLIENT_RESTADDRESS": f"http://{broker.rest}",
        "CAMUNDA_CLIENT_GRPCADDRESS": f"http://{broker.grpc}",
        "CAMUNDA_CLIENT_AUTH_PASSWORD": PASSWORD,
        "SERVER_PORT": "0",
    }
    expect(own.keys() <= settings.keys(), f"the page has the settings {settings}")
    secrets = {"CAMUNDA_CONNECTOR_SECRETPROVIDER_ENVIRONMENT_PREFIX": "SECRET_", "SECRET_IN_RUNTIME": "of the runtime"}
    java = [shutil.which("java"), "-Xmx400m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"]
    program = ["-cp", f"{RUNTIME}/classes:{RUNTIME}/lib/*", "tidemill.tests.Connectors", "--server.address=127.0.0.1"]
    with log.open("wb") as output:
        return subprocess.Popen([*java, *program], env=settings | own | secrets, stdout=output, stderr=output)


@suite.check("an outbound connector gets secrets from the runtime and from the broker")
def outbound():
    found = models.run({"text": '="{{secrets.IN_RUNTIME}}, " + camunda.secrets.IN_BROKER'}, RESULT, job_type=REVERSE)
    same(found["out"][::-1], "of the runtime, of the broker")


@suite.check("its failures become BPMN errors and incidents")
def failures():
    errors = {"errorExpression": '=if error.code = "fail-1" then bpmnError("CAUGHT", "m", {why: error.code}) else null'}
    same(models.run({"text": "fail-1"}, errors, job_type=REVERSE)["caught"], "fail-1")
    contains(models.incident({"text": "fail-2"}, errors, job_type=REVERSE, retries=2), "The input asked for a failure")


@suite.check("an inbound connector starts an instance")
def inbound():
    properties = {"inbound.type": "tests:once:1", "text": "{{secrets.IN_RUNTIME}}"}
    properties["resultExpression"] = "={event: string length(text)}"
    models.deploy({"inbound.bpmn": with_start_properties("inbound", properties)})
    (variable,) = models.find("variables", name="event")
    same(variable["value"], str(len("of the runtime")))


@suite.check("the built-in connector gets the REST jobs")
def built_in():
    same(models.run({"url": Mock().url}, {"resultExpression": "={status: status}"})["status"], 200)
    same({job["worker"] for job in models.search("jobs", type="io.camunda:http-json:1")} - {""}, {"tidemill-connectors"})
    contains(log.read_text(), "has been disabled")


def main():
    with broker:
        runtime = start_runtime()
        try:
            eventually("its start", lambda: runtime.poll() or "Started Connectors" in log.read_text(), 2 * TIMEOUT_SECONDS, 0.3)
            expect(runtime.poll() is None, log.read_text())
            failed = suite.main()
            if failed:
                print(log.read_text()[-8000:])
            return failed
        finally:
            runtime.kill()
            runtime.wait()


if __name__ == "__main__":
    sys.exit(main())
