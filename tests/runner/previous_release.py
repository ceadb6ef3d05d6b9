"""Runs suites of the previous release against the current binary, with that release's own runner and clients.

python3 -m tests.runner.previous_release BINARY STEP...
"""

import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import NamedTuple

from .install import RELEASES, check_out


class Correction(NamedTuple):
    """An intended change of behaviour, as the edit that one of the previous release's tests needs."""

    reason: str
    path: str
    old: str
    new: str


CORRECTIONS = [
    Correction("a DELETE request has its body", "tests/broker/rest_connector.py", 'method.startswith("P")', 'method != "get"'),
    Correction(
        "a response that is not text raises an incident instead of losing characters",
        "tests/broker/rest_connector.py",
        ', result("/text")["body"][:2]], [None, [1], "gr"])',
        "], [None, [1]])",
    ),
    Correction(
        "a response with a secret in its data raises an incident instead of being changed",
        "tests/broker/secret_store.py",
        'json.dumps(models.run(inputs(200), {"resultVariable": "all"}, {"note": forged})["all"]), "***"',
        'models.incident(inputs(200), {"resultVariable": "all"}, {"note": forged}), "cannot be stored"',
    ),
    Correction(
        "so does a file",
        "tests/broker/secret_store.py",
        '''document = models.run(inputs(200, storeResponse="true"), {"resultExpression": "={file: document}"})["file"]
    contains(models.get(document)[1].decode(), "***")''',
        'contains(models.incident(inputs(200, storeResponse="true")), "cannot be stored")',
    ),
    Correction(
        "a short password is accepted unless --password-min-length is set",
        "tests/cluster/identities.py",
        '("planted first", "short", 400)',
        '("planted first", "", 400)',
    ),
    Correction(
        "the wait state search reports the called instance that a caller waits for",
        "tests/broker/camunda_surface.py",
        " and not waits(processInstanceKey=root)",
        "",
    ),
    Correction(
        "a draining definition is reported as draining",
        "tests/broker/suspension.py",
        'is_refused("NOT_FOUND", "old", client.create',
        'is_refused("FAILED_PRECONDITION", "draining", client.create',
    ),
    Correction(
        "an agent definition is accepted, and does not change the execution",
        "tests/broker/camunda_surface.py",
        """            status, problem = try_deploy({"p.bpmn": case.xml("rejected")})
            expect(status == 400 and f"'zeebe:{case.element}' is not supported" in problem["detail"], f"{problem}")
""",
        '            expect(behavior(case) == behavior(case, "agentType"), "the agent type has an effect")\n',
    ),
    Correction(
        "the new route for analytics needs a process",
        "tests/broker/isolation.py",
        'r"statistics/durations":',
        'r"statistics/analytics": [{"processDefinitionId": name} for name, _ in owners], r"statistics/durations":',
    ),
    Correction("the new route /config has no data of tenants", "tests/broker/isolation.py", "|/sinks|", "|/sinks|/config|"),
    Correction("there is no sink with settings or dead letters", "tests/broker/isolation.py", "|/sinks|", "|/sinks|/sinks/.*/(dead-letters|settings)|"),
    Correction("the name in /config/{name} has no owner", "tests/broker/isolation.py", "clients console", "clients config console"),
    Correction(
        "the new redirects and routes for tasks have no marker",
        "tests/broker/isolation.py",
        "|/sinks|",
        "|/sinks|/(operate|tasklist|task-documents|query/task-variables|v2/start-forms).*|.*/actions|",
    ),
    Correction(
        "their keys are tested by the current suite",
        "tests/broker/isolation.py",
        "clients config",
        "clients processes tasklist task-documents task-variables start-forms config",
    ),
    Correction(
        "the new route for start forms needs a request",
        "tests/broker/isolation.py",
        'r"}/failure":',
        'r"start-forms/submission": [{"processDefinitionKey": "1"}], r"}/failure":',
    ),
    Correction("these models have no findings", "tests/broker/isolation.py", "|/sinks|", "|/sinks|.*/findings|/v2/job-policies.*|"),
    Correction("a job type is not a key", "tests/broker/isolation.py", "documents global", "documents job-policies global"),
    Correction("a job type can be any text", "tests/broker/bad_rest.py", "|users|global", "|users|job-policies|global"),
    Correction(
        "the new route for job policies needs a request",
        "tests/broker/isolation.py",
        'r"}/failure":',
        'r"job-policies/{type}": [{"maxTimeouts": 9}], r"}/failure":',
    ),
    Correction("the redirects are public", "tests/broker/isolation.py", 'public = r"/|', 'public = r"/|/(operate|tasklist).*|'),
    Correction("/records applies the masks", "tests/sinks/basics.py", 'broker.records("SECRET")', 'broker.records("cardNumber")'),
    Correction("the new dry runs take the same request", "tests/broker/isolation.py", 'r"}/migration":', 'r"}/migration(/plan)?":'),
    Correction(
        "there are new MCP tools for migrations and modifications",
        "tests/broker/mcp.py",
        "    same(set(tools), CHANGES",
        '    tools = {name: tool for name, tool in tools.items() if not name.startswith(("plan", "migrate", "modify"))}\n'
        "    same(set(tools), CHANGES",
    ),
    Correction(
        "adding a sink writes METADATA records, and the first two may precede the sink's start",
        "tests/sinks/basics.py",
        'for it in broker.records() if it["position"] > position))',
        'for it in broker.records()\n'
        '            if it["position"] >= min(position + 3, Directory(directory / "now").read()[0]["position"])))',
    ),
    Correction(
        "random IDs can put the large document into a group that changes, which a backup then sends again",
        "tests/broker/documents.py",
        "references = [first.upload(content) for content in contents]",
        'references = [first.upload(content, f"?documentId={len(content)}") for content in contents]',
    ),
    Correction("so can this one", "tests/broker/documents.py", "upload(contents[1])", 'upload(contents[1], "?documentId=later")'),
]

# Scenarios whose outcome was corrected; see tests/records/corrected/README.md. Their current versions are used.
CORRECTED_SCENARIOS = [
    "boundary_key_incident", "delete_process", "event_sub_error", "event_sub_error_outer", "listener_again", "listener_gateways",
    "multi_changed", "refused_models",
]


def main(binary: str, *steps: str) -> int:
    with tempfile.TemporaryDirectory(prefix="tidemill-previous-") as directory:
        source = Path(directory)
        check_out(list(RELEASES.values())[-1], source)
        for reason, path, old, new in CORRECTIONS:
            text = (source / path).read_text()
            assert text.count(old) == 1, f"the correction does not apply to {path}: {reason}"
            (source / path).write_text(text.replace(old, new))
        scenarios = [path for name in CORRECTED_SCENARIOS for path in (f"scenarios/{name}.json", f"corrected/{name}.jsonl")]
        # The normalisation leaves out the records and fields that were added.
        for path in [*scenarios, "normalise.py"]:
            shutil.copy(Path(__file__).parents[1] / "records" / path, source / "tests" / "records" / path)
        # The current binary takes the place of that release's development build.
        (source / "build").write_text("#!/bin/sh\n")
        (source / "target" / "debug").mkdir(parents=True)
        (source / "target" / "debug" / "tidemill").symlink_to(Path(binary).resolve())
        settings = {"CARGO_TARGET_DIR": str(source / "target")}
        return subprocess.run([source / "test", *steps], cwd=source, env=os.environ | settings).returncode


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
