"""Follows docs/operate/production.md, with each broker in its own network namespace.

  python -m tests.cluster.production

Only the example's addresses and the path of its backup store are replaced.
"""

import contextlib
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import textwrap

from tests.harness import ROOT, TARGET, TIDEMILL, Suite, contains, eventually, expect, same, temporary_directory
from tests.harness.cli import inherited_environment
from tests.harness.networks import Namespaces, enter_private_network
from tests.runner.installers import MAVEN

suite = Suite("production")
PAGE = ROOT / "docs/operate/production.md"


def blocks(language):
    return [textwrap.dedent(text) for text in re.findall(rf"```{language}\n(.*?) *```", PAGE.read_text(), re.DOTALL)]


@suite.check("five commands start a secure cluster, on which Camunda's Python and Java clients run an order")
def page():
    with temporary_directory() as directory, Namespaces(3) as network, contextlib.ExitStack() as stack:
        (directory / "bin").mkdir()
        (directory / "bin/tidemill").symlink_to(TIDEMILL)
        shutil.copy(ROOT / "samples/order.bpmn", directory)
        (directory / "order.py").write_text(blocks("python")[0])
        path = os.pathsep.join([str(directory / "bin"), str(TARGET / "tools/client-rest_python/bin"), os.environ["PATH"]])
        options = {"cwd": directory, "env": inherited_environment() | {"PATH": path}, "text": True}

        def local(text):
            return re.sub(r"10\.0\.0\.1(\d)", lambda it: network.address(int(it[1])), text).replace("/mnt", str(directory))

        def shell(script, succeeds=True):
            done = subprocess.run(["bash", "-ec", local(script)], capture_output=True, timeout=300, check=False, **options)
            expect((done.returncode == 0) == succeeds, f"{script}: {done.stdout[-3000:]}{done.stderr[-3000:]}")
            return done.stdout if succeeds else done.stderr

        def start(node):
            log = stack.enter_context(open(directory / f"{node}.log", "a"))
            process = subprocess.Popen([*network.prefix(node), *starts.splitlines()[node].split()], stderr=log, **options)
            stack.callback(process.wait)
            stack.callback(process.send_signal, signal.SIGKILL)
            return process

        init, starts, status, deploy, order, renew = blocks("sh")
        same(len(re.findall(r"^tidemill ", init + starts + status, re.MULTILINE)), 5)
        shell(init)
        brokers = [start(node) for node in range(3)]
        shell(status)
        profile, worker = status.splitlines()[0] + "\n", order.splitlines()[0] + "\n"
        shell(profile + deploy)
        contains(shell(order), "shipped A-1")
        maven = [*MAVEN, "--offline", "-f", ROOT / "tests/clients/rest_java/pom.xml", f"-Doutput.folder={directory}/java"]
        shell(worker + " ".join(map(str, maven)) + " test -Dtest=ProductionOrder")

        def admin(command):
            return json.loads(shell(f"{profile}tidemill {command} --output json"))["data"]

        same(len(admin("search instances state=COMPLETED")["items"]), 3)
        same({it["replicationFactor"] for it in admin("topic list")["items"]}, {3})
        eventually("the first backup", lambda: "complete" in shell(profile + "tidemill backup list").lower())
        same([it for it in (directory / "backups").rglob("*") if it.stat().st_mode & 0o007], [])
        anonymous = "tidemill processes --ca tidemill-cluster/admin/ca.pem --address"
        for host in ("10.0.0.10", "10.0.0.12"):
            contains(shell(f"{anonymous} https://{host}:9600", succeeds=False), "credentials")
            shell(f"{anonymous} http://{host}:9600", succeeds=False)
        contains(shell(f"{profile}tidemill processes --address 10.0.0.10:9600", succeeds=False), "clear text")
        contains(shell("tidemill cluster bootstrap --contact-points 10.0.0.10:26502 --wait 1", succeeds=False), "TLS")
        contains(shell(init, succeeds=False), "already exists")

        # A lost disk and new certificates need no other step.
        shell(renew)
        for node in range(3):
            shell(f"cp tidemill-cluster/certificates/broker-{node}.pem tidemill-cluster/broker-{node}")
        brokers[0].kill()
        brokers[0].wait()
        shutil.rmtree(directory / "tidemill-cluster/broker-0/data")
        start(0)
        shell(status)
        contains(shell(order), "shipped A-1")


if __name__ == "__main__":
    enter_private_network()
    sys.exit(suite.main())
