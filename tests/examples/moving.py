"""Moves the application in zeebe/leave by the documented commands, and runs Zeebe Process Test in each supported version."""

import os
import re
import shlex
import shutil
import textwrap
import tomllib
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.examples import api, dependencies
from tests.examples.reader import Reader, section
from tests.harness import ROOT, basic, contains, expect, same
from tests.runner.install import TOOLS

PROJECTS = Path(__file__).with_name("zeebe")
GUIDE, MANUAL = ROOT / "docs" / "from-camunda.md", ROOT / "docs" / "use" / "zeebe-process-test.md"
# The application covers Spring with 8.5.
BUILDS = [("plain", "8.5"), ("plain", "8.6"), ("plain", "8.7"), ("spring", "8.6"), ("spring", "8.7")]
TEST_COUNTS = {"plain": 16, "spring": 3}
APACHE_MODULES = [
    "bpmn-model", "client-java", "gateway-protocol-impl", "protocol", "process-test-api", "process-test-assertions", "process-test-filters",
]
# A developer's settings for another broker, which the engine must ignore. Nothing listens here in the namespace.
OTHER_BROKER = {"ZEEBE_GRPC_ADDRESS": "http://127.0.0.1:26500", "ZEEBE_REST_ADDRESS": "http://127.0.0.1:8080"}


@contextmanager
def project(name: str) -> Iterator[Reader]:
    with Reader(own_home=True) as reader:
        repository = reader.home / ".m2" / "repository"
        shutil.rmtree(repository)
        shutil.copytree((TOOLS / "example-zeebe" / "repository").resolve(), repository, copy_function=os.symlink)
        directory = shutil.copytree(PROJECTS / name, reader.directory / "project")
        reader.run(f"cd {shlex.quote(str(directory))}\nPACKAGES={shlex.quote(str(dependencies.PACKAGES))}")
        yield reader


def check_licences() -> None:
    """Only the modules with the Apache-2.0 license may be downloaded. Zeebe's engine has another one."""
    modules = {path.name for path in (TOOLS / "example-zeebe" / "repository" / "io" / "camunda").glob("zeebe-*") if any(path.glob("*/*.jar"))}
    same(sorted(modules), sorted(f"zeebe-{name}" for name in APACHE_MODULES))


def split_manual() -> tuple[str, str, str]:
    """Returns the steps before the dependency, the dependency, and the steps after it."""
    before, dependency, after = re.split(r"(?s)```xml\n(.*?)```", section(MANUAL.read_text(), "Replace the dependency"))
    return before, dependency, after


def check_application() -> None:
    steps = re.split(r"(?m)^\d+\. ", section(GUIDE.read_text(), "Migrate an application"))
    check, convert, tests, trial = steps[1:5]
    contains(tests, "use/zeebe-process-test.md")
    with project("leave") as reader:
        reader.follow(check)
        contains(reader.transcript(), "job-user-task")
        reader.follow(convert)

        before, dependency, after = split_manual()
        reader.follow(before)
        original = r"<dependency>\s*<groupId>io.camunda.spring</groupId>\s*<artifactId>spring-boot-starter-camunda-test<.*?</dependency>"
        reader.save("pom.xml", re.sub(original, dependency, (PROJECTS / "leave" / "pom.xml").read_text(), flags=re.DOTALL))
        reader.follow(after)
        contains(reader.transcript(), "Tests run: 3, Failures: 0, Errors: 0, Skipped: 0")

        reader.follow(trial)
        complete_as_clerk()


def complete_as_clerk() -> None:
    clerk, admin = (api.broker.client() for _ in range(2))
    clerk.headers, admin.headers = basic("maria", "maria-secret"), basic("admin", "admin-secret")
    (task,) = clerk.find("user-tasks", state="CREATED")
    path = f"user-tasks/{task['userTaskKey']}"
    contains(clerk.call("GET", f"/v2/{path}/form")["schema"], "Checked & approved")
    clerk.post(f"{path}/assignment", {"assignee": "maria"}, 204)
    clerk.post(f"{path}/completion", {"variables": {"approved": True}}, 204)
    (job,) = admin.wait_for_jobs("book-leave")
    same(job["variables"], {"days": 10, "approved": True})


def check_library(name: str, version: str) -> None:
    manual = MANUAL.read_text()
    artifact = "tidemill-zeebe-spring-test" if name == "spring" else "tidemill-zeebe-process-test"
    contains(manual, f"`{artifact}-{version}`")
    for source in (PROJECTS / name).rglob("*.java"):
        for example in re.findall(r"(?s)// begin\n(.*?) *// end\n", source.read_text()):
            contains(manual, textwrap.dedent(example))
    release = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
    with project(name) as reader:
        reader.environment |= OTHER_BROKER
        reader.follow(split_manual()[0])
        output = reader.run(f"mvn test -Dzeebe={version} -Dtidemill.version={release}")
        expect(f"Tests run: {TEST_COUNTS[name]}, Failures: 0, Errors: 0, Skipped: 0\n" in output, "the tests did not all run")
