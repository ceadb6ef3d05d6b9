"""Follows docs/use/fixtures.md in an empty project for each language, and checks the fixtures' errors."""

import os
import re
import shlex
import shutil
import subprocess
import sys

from tests.packages.release.image import DEVELOPMENT

from tests.examples import api, dependencies, rest_task
from tests.examples.reader import Reader, section
from tests.harness import ORDER, PROCESSES, ROOT, TIDEMILL, contains, temporary_directory

HEADINGS = {"python": "Python", "typescript": "Node.js", "java": "Java", "go": "Go"}
# The parent selects the same versions as in the example, whose libraries have been downloaded.
POM = """<project xmlns="http://maven.apache.org/POM/4.0.0"><modelVersion>4.0.0</modelVersion>{parent}
<groupId>com.example</groupId><artifactId>orders</artifactId><version>1</version><dependencies>{dependencies}
<dependency><groupId>org.junit.jupiter</groupId><artifactId>junit-jupiter</artifactId><scope>test</scope></dependency>
</dependencies></project>"""
# The operations that neither the page nor the example uses. The second test must find the broker empty.
JUNIT_TEST = """
import static org.junit.jupiter.api.Assertions.*;
import io.camunda.client.CamundaClient;
import io.tidemill.junit.*;
import java.time.Duration;
import org.junit.jupiter.api.*;

@org.junit.jupiter.api.extension.ExtendWith(TidemillExtension.class)
class ExtensionTest {
  @RepeatedTest(2)
  void timerFires(Broker broker) {
    try (var client = CamundaClient.newClientBuilder().restAddress(broker.restAddress()).grpcAddress(broker.grpcAddress()).build()) {
      client.newDeployResourceCommand().addResourceFile("timer_wait.bpmn").execute();
      client.newCreateInstanceCommand().bpmnProcessId("timer_wait").latestVersion().variable("duration", "P1D").execute();
      broker.advanceClock(Duration.ofDays(2));
      var states = client.newProcessInstanceSearchRequest().execute().items().stream().map(it -> it.getState().name());
      assertEquals("[COMPLETED]", states.toList().toString());
    }
  }

  @Test
  void errorsSayWhatToDo() {
    assertTrue(assertThrows(IllegalStateException.class, () -> Broker.start("--memory", "1K")).getMessage().contains("128M"));
    String system = System.getProperty("os.name");
    try {
      System.setProperty("os.name", "Windows 11");
      assertTrue(assertThrows(IllegalStateException.class, Broker::start).getMessage().contains("WSL 2"));
      System.setProperty("os.name", "Mac OS X");
      assertTrue(assertThrows(IllegalStateException.class, Broker::start).getMessage().contains("io.tidemill:tidemill-macos-"));
    } finally {
      System.setProperty("os.name", system);
    }
  }
}
"""
# In each language, a REST task is an ordinary job unless the options turn the connector on. See rest_task.py.
JAVA_CONNECTOR_TEST = """
import static org.junit.jupiter.api.Assertions.*;
import io.camunda.client.CamundaClient;
import io.camunda.process.test.api.CamundaProcessTestExtension;
import io.tidemill.junit.*;
import java.util.HashMap;
import org.junit.jupiter.api.*;
import org.junit.jupiter.api.extension.*;

@ExtendWith(TidemillExtension.class)
class ConnectorTest {
  static final String SPRING_ADDRESS = "camunda.process-test.remote.client.rest-address";

  static void runRestTask(Object restAddress, String outcome) throws Exception {
    var command = new ProcessBuilder("sh", "-c", System.getenv("REST_TASK"), "sh", restAddress.toString(), outcome);
    Process process = command.redirectErrorStream(true).start();
    String output = new String(process.getInputStream().readAllBytes());
    assertEquals(0, process.waitFor(), output);
  }

  @Test
  void taskIsAJob(Broker broker) throws Exception {
    assertNotNull(broker.webhookAddress());
    runRestTask(broker.restAddress(), "job");
  }

  @Test
  void springGetsTheSameBroker(Broker broker) {
    var properties = new HashMap<String, Object>();
    ProcessTestSupport.addSpringProperties((name, value) -> properties.put(name, value.get()));
    assertEquals(broker.restAddress(), properties.get(SPRING_ADDRESS));
  }

  @Nested
  @BrokerOptions({"--connectors", "rest,webhook"})
  class WithConnector {
    @Test
    void taskCallsTheService(Broker broker) throws Exception {
      runRestTask(broker.restAddress(), "call");
    }

    @Nested
    class Inner {
      @Test
      void springGetsTheSameBroker(Broker broker) {
        var properties = new HashMap<String, Object>();
        Broker chosen = Broker.shared("--connectors", "rest,webhook");
        ProcessTestSupport.addSpringProperties((name, value) -> properties.put(name, value.get()), chosen);
        assertEquals(broker.restAddress(), properties.get(SPRING_ADDRESS));
      }
    }
  }
}

class ConnectorTestOfProcessTest {
  @RegisterExtension
  static final CamundaProcessTestExtension EXTENSION = ProcessTestSupport.extension();

  CamundaClient client;

  @Test
  void taskIsAJob() throws Exception {
    ConnectorTest.runRestTask(client.getConfiguration().getRestAddress(), "job");
  }
}

class ConnectorTestOfProcessTestWithOptions {
  @RegisterExtension
  static final CamundaProcessTestExtension EXTENSION = ProcessTestSupport.extension(Broker.shared("--connectors", "rest,webhook"));

  CamundaClient client;

  @Test
  void taskCallsTheService() throws Exception {
    ConnectorTest.runRestTask(client.getConfiguration().getRestAddress(), "call");
  }
}
"""
PYTHON_CONNECTOR_TEST = """
import os, subprocess
from tidemill import Broker

def run_rest_task(broker, outcome):
    assert broker.webhook_url
    subprocess.run(["sh", "-c", os.environ["REST_TASK"], "sh", broker.rest_url, outcome], check=True)

def test_fixture(tidemill, tidemill_options):
    run_rest_task(tidemill, "call" if tidemill_options else "job")

def test_own_broker():
    with Broker(["--connectors", "rest,webhook"]) as broker:
        run_rest_task(broker, "call")
"""
PYTHON_OPTIONS = """
import pytest

@pytest.fixture(scope="session")
def tidemill_options():
    return ["--connectors", "rest,webhook"]
"""
NODE_CONNECTOR_TEST = """
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { after, afterEach, before, describe, test } from "node:test";
import { setupBroker, startBroker } from "tidemill";

function runRestTask(broker, outcome) {
  assert.ok(broker.webhookUrl);
  execFileSync("sh", ["-c", process.env.REST_TASK, "sh", broker.restUrl, outcome]);
}

for (const [outcome, options] of [["job", undefined], ["call", ["--connectors", "rest,webhook"]]]) {
  describe(outcome, () => {
    const broker = setupBroker({ before, afterEach, after, options });
    test("setupBroker", () => runRestTask(broker, outcome));
    test("startBroker", async () => runRestTask(await startBroker({ options }), outcome));
  });
}
"""
GO_CONNECTOR_TEST = """package orders

import (
	"os"
	"os/exec"
	"testing"

	"tidemilltest"
)

func TestRestTask(t *testing.T) {
	run := func(broker *tidemilltest.Broker, outcome string) {
		output, err := exec.Command("sh", "-c", os.Getenv("REST_TASK"), "sh", broker.RESTURL, outcome).CombinedOutput()
		if err != nil || broker.WebhookURL == "" {
			t.Fatalf("%s on %+v: %v: %s", outcome, broker, err, output)
		}
	}
	options := []string{"--connectors", "rest,webhook"}
	run(tidemilltest.Shared(t, options...), "call")
	run(tidemilltest.Shared(t), "job")
	run(tidemilltest.New(t, options...), "call")
	if tidemilltest.Shared(t, options...) != tidemilltest.Shared(t, "--connectors", "rest,webhook") {
		t.Fatal("the same options have started two brokers")
	}
}
"""
REST_TASK = f'cd {shlex.quote(str(ROOT))} && {shlex.quote(sys.executable)} -m tests.examples.rest_task "$@"'
TYPE_CHECK = "--ignoreConfig --noEmit --allowJs --checkJs --strict --skipLibCheck --resolveJsonModule --module nodenext --target es2022 --types node"


def package() -> int:
    """Packages the binary under test without its symbols, which would only take time to compress."""
    with temporary_directory() as directory:
        subprocess.run(["strip", "-o", directory / "tidemill", TIDEMILL], check=True)
        languages = ["python", "node", "go", *([] if dependencies.missing_programs("java") else ["java"])]
        options = ["--binary", directory / "tidemill", "--out", dependencies.PACKAGES, *(f"--only={it}" for it in languages)]
        settings = dependencies.TOOL_SETTINGS | {"MAVEN_OPTS": f"-Dmaven.repo.local={dependencies.MAVEN}/repository"}
        return subprocess.run([sys.executable, ROOT / "package", *options], env=os.environ | settings).returncode


def failure(reader: Reader, command: str) -> str:
    return reader.run(f"if {command}; then exit 1; fi")


def check_python(reader: Reader) -> None:
    contains(reader.run(".venv/bin/tidemill --version"), "tidemill ")
    reader.save("connector.py", PYTHON_CONNECTOR_TEST)
    contains(reader.run(".venv/bin/pytest connector.py"), "2 passed")
    reader.save("connector.py", PYTHON_CONNECTOR_TEST + PYTHON_OPTIONS)
    # The second module must not get the connector of the first.
    output = failure(reader, ".venv/bin/pytest --tb=line connector.py::test_fixture test_order.py")
    contains(output, "1 passed, 1 error", "top-level conftest.py")
    contains(failure(reader, """.venv/bin/python -c 'import tidemill; tidemill.Broker(["--memory", "1K"])'"""), "128M")
    contains(failure(reader, "TIDEMILL_BINARY=/absent .venv/bin/pytest"), "TIDEMILL_BINARY is set to /absent")
    reader.run("TIDEMILL_DATA_DIR=$PWD/real .venv/bin/pytest\n[ ! -e real ]\nrm .venv/bin/tidemill")
    contains(failure(reader, ".venv/bin/pytest"), "reinstall the wheel")


def check_node(reader: Reader) -> None:
    contains(reader.run("npx tidemill --version"), "tidemill ")
    reader.save("connector.mjs", NODE_CONNECTOR_TEST)
    contains(reader.run("node --test connector.mjs"), "pass 4")
    start = 'require("tidemill").startBroker'
    reader.run(f"node -e '{start}().then((broker) => broker.stop()).then(() => console.log(`stopped`))' | grep stopped")
    contains(failure(reader, f"""node -e '{start}({{options: ["--memory", "1K"]}})'"""), "128M")
    contains(failure(reader, f"""node -e 'Object.defineProperty(process, "platform", {{value: "win32"}}); {start}()'"""), "WSL 2")
    reader.run("rm -r node_modules/tidemill-linux-*")
    contains(failure(reader, "npx tidemill status"), "-npm-linux-", "TIDEMILL_BINARY")


def check_java(reader: Reader) -> None:
    reader.save("src/test/java/ExtensionTest.java", JUNIT_TEST)
    reader.save("timer_wait.bpmn", (PROCESSES / "timer_wait.bpmn").read_text())
    reader.save("src/test/java/ConnectorTest.java", JAVA_CONNECTOR_TEST)
    contains(reader.run("mvn test -Dtest='ExtensionTest,ConnectorTest*'"), "Tests run: 9, Failures: 0, Errors: 0")


def check_go(reader: Reader) -> None:
    reader.save("connector_test.go", GO_CONNECTOR_TEST)
    contains(reader.run("go test -v -run TestRestTask\nrm connector_test.go"), "--- PASS: TestRestTask")
    reader.run("sed -i 's/Shared(t)/New(t)/' order_test.go\ngo test\ncd tidemilltest\ngo vet .\ngofmt -d . | diff /dev/null -\ncd ..")
    contains(failure(reader, "TIDEMILL_BINARY=/absent go test"), "add it to the PATH")
    reader.run("""sed -i 's/New(t)/New(t, "--memory", "1K")/' order_test.go""")
    contains(failure(reader, "go test"), "128M")


def check_image_settings() -> None:
    """Runs the binary with the command and the variables of the development image."""
    for variables, expects_call in (({}, False), ({"TIDEMILL_CONNECTORS": "rest,webhook"}, True)):
        with Reader() as reader:
            reader.environment |= DEVELOPMENT.environment | variables
            reader.enter(f"tidemill {DEVELOPMENT.command}")
            rest_task.check(f"http://{api.DEFAULT_ADDRESSES[0]}", expects_call)


def node_lint() -> str:
    """Returns a script that checks the fixture with the tools of the TypeScript example, in that example's directory."""
    copy = f"cp -r {shlex.quote(str(dependencies.FIXTURES / 'node'))} fixture"
    # The type check covers undefined names.
    rules = "--rule '{no-undef: off, \"@typescript-eslint/no-require-imports\": off}'"
    return f"{copy}\nnpx tsc {TYPE_CHECK} fixture/*.js\nnpx eslint {rules} fixture"


def check(language: str) -> None:
    page = section((ROOT / "docs" / "use" / "fixtures.md").read_text(), HEADINGS[language])
    if language == "typescript":
        # node_runners.py runs the examples in the subsections.
        page = page.partition("\n### ")[0]
    with Reader(binary_on_path=language == "go", own_home=language == "java") as reader:
        reader.environment["REST_TASK"] = REST_TASK
        project = reader.directory / "project"
        project.mkdir()
        shutil.copy(ORDER, project)
        reader.run(f"cd {shlex.quote(str(project))}\nPACKAGES={shlex.quote(str(dependencies.PACKAGES))}")
        without_rust = [it for it in reader.environment["PATH"].split(":") if not shutil.which("cargo", path=it) or shutil.which("sh", path=it)]
        reader.run(f"PATH={shlex.quote(':'.join(without_rust))}")
        if fragment := re.search(r"(?s)```xml\n(.*?)```", page):
            (parent,) = re.findall(r"(?s)<parent>.*</parent>", (ROOT / "examples/java/pom.xml").read_text())
            reader.save("pom.xml", POM.format(parent=parent, dependencies=fragment[1]))
            page = page.replace(fragment[0], "")
        reader.follow(page)
        {"python": check_python, "typescript": check_node, "java": check_java, "go": check_go}[language](reader)
