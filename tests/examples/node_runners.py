"""Runs the Node.js examples of docs/use/fixtures.md and the tests in node/ under each test runner that the page lists."""

import json
import re
import shlex
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from tests.examples import dependencies
from tests.examples.fixtures import failure
from tests.examples.reader import BLOCK, FILE_BLOCK, Reader, section
from tests.harness import ORDER, ROOT, TIMEOUT_SECONDS, Skipped, contains, expect, same
from tests.runner.install import TOOLS

SOURCES = Path(__file__).with_name("node")
LIBRARIES = TOOLS / "node-runners" / "node_modules"
# The tests of the two examples and of fixture.test.mjs. Jest also runs the first example as CommonJS.
SUMMARIES = {"Node.js": r"pass 9\n", "Vitest": r"Tests +9 passed \(9\)", "Jest": r"Tests: +11 passed, 11 total"}
# A developer's settings for another broker, which the fixture must override. Nothing listens here in the namespace.
OTHER_BROKER = {
    "CAMUNDA_REST_ADDRESS": "http://127.0.0.1:8080",
    "ZEEBE_REST_ADDRESS": "http://127.0.0.1:8080",
    "ZEEBE_GRPC_ADDRESS": "grpcs://127.0.0.1:26500",
    "CAMUNDA_AUTH_STRATEGY": "OAUTH",
    "CAMUNDA_OAUTH_URL": "http://127.0.0.1:8080/token",
    **dict.fromkeys(("CAMUNDA_CLIENT_ID", "CAMUNDA_CLIENT_SECRET", "ZEEBE_CLIENT_ID", "ZEEBE_CLIENT_SECRET"), "other"),
}


@dataclass(frozen=True)
class Runner:
    """A row of the page's table."""

    module: str
    hooks: str
    command: str

    def adapt(self, example: str) -> str:
        """Changes an ES module to this runner, as the page describes."""
        names = f"{{ beforeEach, test, {self.hooks.lstrip('{ ')}"
        example, imports = re.subn(r'import \{.*\btest \} from ".*"', f'import {names} from "{self.module}"', example)
        example, calls = re.subn(r"setupBroker\(\{.*\}\)", f"setupBroker({self.hooks})", example)
        same((imports, calls), (1, 1))
        return example


def as_module(source: str) -> str:
    return re.sub(r'(?m)^const (.*) = require\((".*")\);', r"import \1 from \2;", source)


def as_commonjs(source: str) -> str:
    return re.sub(r'(?m)^import (.*) from (".*");', r"const \1 = require(\2);", source)


def page() -> str:
    return section((ROOT / "docs" / "use" / "fixtures.md").read_text(), "Node.js")


def examples() -> dict[str, str]:
    return {file[1]: content for _, kind, content in BLOCK.findall(page()) if (file := FILE_BLOCK.fullmatch(kind))}


@contextmanager
def project() -> Iterator[Reader]:
    """A project with the packaged fixture. Node.js finds the other libraries in the directory above it."""
    if not LIBRARIES.exists():
        raise Skipped("needs ./test install/node-runners")
    with Reader(binary_on_path=False) as reader:
        (reader.directory / "node_modules").symlink_to(LIBRARIES.resolve())
        directory = shutil.copytree(SOURCES, reader.directory / "project")
        shutil.copy(ORDER, directory)
        reader.environment |= OTHER_BROKER | {"NO_COLOR": "1", "TIDEMILL_BINARY": str(reader.repository / "target/debug/tidemill")}
        reader.run(f"cd {shlex.quote(str(directory))}\nmkdir -p node_modules/tidemill")
        reader.run(f"tar xzf {shlex.quote(str(dependencies.PACKAGES))}/tidemill-*-npm.tgz --strip-components 1 -C node_modules/tidemill")
        limit = TIMEOUT_SECONDS * 1000
        reader.save("package.json", json.dumps({"jest": {"testTimeout": limit, "maxWorkers": 1, "transform": {}}}))
        reader.save("vitest.config.mjs", f"export default {{ test: {{ testTimeout: {limit}, hookTimeout: {limit}, maxWorkers: 1 }} }};")
        yield reader


def check_runner(name: str) -> None:
    row = re.search(rf"(?m)^\| {re.escape(name)} \| `(.*)` \| `(.*)` \| `(.*)` \|$", page())
    if not row:
        raise AssertionError(f"the page's table has no row for {name}")
    runner, files = Runner(*row.groups()), examples()
    same(sorted(files), ["order.test.mjs", "sdk.test.js"])
    order, sdk = runner.adapt(files["order.test.mjs"]), runner.adapt(as_module(files["sdk.test.js"]))
    with project() as reader:
        reader.save("order.test.mjs", order)
        # Vitest has no CommonJS interface.
        reader.save(*(("sdk.test.mjs", sdk) if name == "Vitest" else ("sdk.test.js", as_commonjs(sdk))))
        if name == "Jest":
            reader.save("commonjs.test.js", as_commonjs(order))
        reader.save(
            "runner.mjs",
            f'import {runner.hooks} from "{runner.module}";\nexport const hooks = {runner.hooks};\n'
            f'export {{ afterEach, describe, test }} from "{runner.module}";\n',
        )
        output = reader.run(runner.command)
        expect(re.search(SUMMARIES[name], output), "the tests did not all run")
        reader.run("mv late_hook.mjs late_hook.test.mjs")
        message = "Hooks must be defined synchronously" if name == "Jest" else "would never be purged"
        contains(failure(reader, f"{runner.command} late_hook.test.mjs"), message)


def check_plain_jest() -> None:
    with project() as reader:
        reader.save("sdk.test.js", examples()["sdk.test.js"])
        reader.run("rm fixture.test.mjs\ncp leftover.cjs first.test.js\ncp leftover.cjs second.test.js")
        output = reader.run("npx jest --globalSetup ./global_setup.cjs")
        expect(re.search(r"Tests: +4 passed, 4 total", output), "the tests did not all run")


def check_types() -> None:
    with project() as reader:
        reader.run("npx tsc --noEmit --strict --skipLibCheck --module nodenext --target esnext --types node types.mts")
