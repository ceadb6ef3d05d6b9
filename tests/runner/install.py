"""The test tools. `./test install/NAME` installs one in the user's cache, and links to it from target/tools/NAME."""

import inspect
import platform
import shutil
import sys
from collections.abc import Callable, Sequence
from pathlib import Path

from . import cache, installers, zeebe_libraries
from .step import GIT_HISTORY, ROOT, TARGET

TOOLS = TARGET / "tools"
# The commits of all releases, oldest first.
RELEASES = {"0.1": "0f8f9bc", "0.2": "c77c8da", "0.3": "1361f0b", "0.4": "3821f2a", "0.5": "af3db85"}
LINTERS = TOOLS / "linters"
CLIENTS, LOCKS, EXAMPLES = ROOT / "tests/clients", ROOT / "tests/tools", ROOT / "examples"
BENCHMARK_POM = ROOT / "bench/engines/java/pom.xml"
JAVA, NODE = ("java", "mvn"), ("node", "npm")
INTERPRETER = f"{sys.base_prefix} {sys.version}"


class Tool:
    """A call of an installer. Its cache key covers the installer's code, its arguments and the files among them.

    `runtime` identifies programs outside the cache that the installation links to.
    """

    def __init__(self, installer: Callable[..., None], *arguments: str | Path, needs: Sequence[str] = (), runtime: str = "") -> None:
        self.installer, self.arguments, self.needs, self.runtime = installer, arguments, needs, runtime

    def install(self, link: Path) -> None:
        # Virtual environments and conda packages contain their own absolute path.
        machine = [str(cache.directory()), platform.machine(), self.runtime]
        with cache.locked_entry(link.name, [*machine, inspect.getsource(self.installer), *self.arguments]) as entry:
            if not cache.is_valid(entry):
                cache.remove(entry)
                entry.mkdir()
                self.installer(entry, *self.arguments)
            cache.commit(entry)
            if link.resolve() != entry.resolve():
                if link.is_dir() and not link.is_symlink():
                    shutil.rmtree(link)
                link.unlink(missing_ok=True)
                link.parent.mkdir(parents=True, exist_ok=True)
                link.symlink_to(entry)


def python(directory: Path) -> Tool:
    return Tool(installers.python_environment, directory / "requirements.txt", runtime=INTERPRETER)


def node(directory: Path) -> Tool:
    return Tool(installers.node_packages, directory / "package.json", directory / "package-lock.json", needs=NODE)


def java(source: Path, pom: Path, selection: str) -> Tool:
    return Tool(installers.java_program, source, pom, selection, needs=[*JAVA, "javac"])


CACHED = {
    **{f"client-{name}": python(CLIENTS / name) for name in ("python", "rest_python")},
    **{name: python(LOCKS / name) for name in ("suites", "linters", "moto")},
    **{f"client-{name}": node(CLIENTS / name) for name in ("node", "rest_node")},
    **{name: node(LOCKS / name) for name in ("azurite", "mcp-clients", "modeler-schema", "node-runners", "octokit", "oidc-provider")},
    **{f"client-{name}": Tool(installers.java_client, CLIENTS / name / "pom.xml", needs=JAVA) for name in ("java", "rest_java")},
    "client-go": Tool(installers.go_client, CLIENTS / "go/go.sum", "github.com/camunda/zeebe/clients/go/v8/cmd/zbctl@v8.5.25", needs=["go"]),
    "keycloak": Tool(installers.keycloak, CLIENTS / "provider/pom.xml", *sorted(CLIENTS.glob("provider/*.json")), needs=[*JAVA, "unzip"]),
    # These versions, and that of OpenSearch, are the latest builds on conda-forge.
    "cargo-deny": Tool(installers.cargo_deny, "0.19.0"),
    "helm": Tool(installers.helm, "4.2.0"),
    "etcd": Tool(installers.conda_package, "etcd=3.4.16"),
    "kubernetes": Tool(installers.conda_package, "kubernetes-server=1.34.3"),
    "runc": Tool(installers.conda_package, "runc=1.4.1"),
    **{f"glibc-{version}": Tool(installers.conda_package, f"sysroot_linux-64={version}") for version in ("2.34", "2.39")},
    "promtool": Tool(installers.promtool),
    "opensearch": Tool(installers.conda_package, "opensearch=3.5.0"),
    "gcs": Tool(installers.go_program, "github.com/fsouza/fake-gcs-server@v1.56.1"),
    "h2spec": Tool(installers.go_program, "github.com/summerwind/h2spec/cmd/h2spec@v2.2.1+incompatible"),
    "kafka": Tool(
        installers.java_libraries, BENCHMARK_POM, "-DincludeScope=runtime", "-DexcludeGroupIds=org.operaton,org.springframework,org.junit",
        needs=JAVA,
    ),
    "operaton": java(
        ROOT / "workflow/engine/tests/random_processes/operaton/Oracle.java", BENCHMARK_POM,
        "-DexcludeGroupIds=org.apache.kafka,org.apache.logging,org.rocksdb,org.junit",
    ),
    "zeebe-timers": java(LOCKS / "zeebe-timers/Timers.java", LOCKS / "zeebe-timers/pom.xml", "-DincludeScope=runtime"),
    "connector-runtime": java(CLIENTS / "connector_runtime/Connectors.java", CLIENTS / "connector_runtime/pom.xml", "-DincludeScope=runtime"),
    "example-python": Tool(
        installers.python_example, EXAMPLES / "python/requirements.txt", CLIENTS / "rest_python/requirements.txt", runtime=INTERPRETER
    ),
    "example-typescript": Tool(
        installers.typescript_example, EXAMPLES / "typescript/package.json", EXAMPLES / "typescript/package-lock.json",
        "@camunda8/orchestration-cluster-api@9.1.5", needs=NODE,
    ),
    "example-java": Tool(installers.java_example, EXAMPLES / "java/pom.xml", ROOT / "packaging/fixtures/java/pom.xml", needs=JAVA),
    "example-zeebe": Tool(
        zeebe_libraries.install, ROOT / "packaging/fixtures/java/variants.json",
        *(ROOT / "tests/examples/zeebe" / name / "pom.xml" for name in ("leave", "plain", "spring")), needs=JAVA,
    ),
    "example-go": Tool(installers.go_example, EXAMPLES / "go/go.sum", "github.com/camunda/zeebe/clients/go/v8/pkg/zbc@v8.5.25", needs=["go"]),
    **{f"release-{name}": Tool(installers.release, commit, needs=[GIT_HISTORY]) for name, commit in RELEASES.items()},
}


def main(name: str) -> None:
    # Cargo and npm have their own caches for the first two.
    if name == "crates":
        installers.download("cargo", "fetch", "--quiet", "--locked")
    elif name == "console":
        installers.download("npm", "ci", "--prefer-offline", *installers.NPM_OPTIONS, cwd=ROOT / "server/console/web")
    else:
        try:
            CACHED[name].install(TOOLS / name)
        except installers.MissingProgram as missing:
            print(f"SKIP install/{name}: needs {missing}")


if __name__ == "__main__":
    main(sys.argv[1])
