"""Installs what the tests need below target/tools. Each installation does nothing if it has already been done.

python3 -m tests.runner.install NAME
python3 -m tests.runner.install release COMMIT
"""

import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from .step import ROOT, TARGET

TOOLS = TARGET / "tools"
# The commits of all releases, oldest first.
RELEASES = {"0.1": "0f8f9bc", "0.2": "c77c8da", "0.3": "1361f0b"}
LINTERS = TOOLS / "linters"
# The runner appends these to the PATH.
PROGRAM_DIRECTORIES = [TOOLS / name / "bin" for name in ("moto", "deny", "helm", "prometheus/usr")]
# A registry can be unavailable for a moment.
RETRY_PAUSES_SECONDS = (5, 20, 60)


def download(*command: str | Path) -> None:
    for pause in RETRY_PAUSES_SECONDS:
        if subprocess.run(command, cwd=ROOT).returncode == 0:
            return
        time.sleep(pause)
    subprocess.run(command, cwd=ROOT, check=True)


def crates() -> None:
    for manifest in ("Cargo.toml", "raft/oracle/Cargo.toml"):
        download("cargo", "fetch", "--quiet", "--locked", "--manifest-path", manifest)


def python_packages(environment: Path, *requirements: str) -> None:
    subprocess.run([sys.executable, "-m", "venv", environment], check=True)
    download(environment / "bin" / "pip", "--quiet", "install", "--no-compile", *requirements)


def linters() -> None:
    python_packages(LINTERS, "ruff==0.17.8", "mypy==2.5.0")


def moto() -> None:
    """An S3 server."""
    if not shutil.which("moto_server"):
        python_packages(TOOLS / "moto", "moto[s3]==5.2.7", "flask", "flask-cors")


def from_conda_forge(prefix: Path, package: str) -> bool:
    """Returns False if there is no conda client, or the installation fails."""
    conda = next(filter(None, map(shutil.which, ("micromamba", "mamba", "conda"))), None)
    create = ["create", "-y", "-q", "-p", str(prefix), "--override-channels", "-c", "conda-forge", package]
    return conda is not None and subprocess.run([conda, *create]).returncode == 0


def cargo_deny() -> None:
    """Prefers conda-forge's build, because compiling takes several minutes."""
    prefix, version = TOOLS / "deny", "0.19.0"
    if not (prefix / "bin" / "cargo-deny").exists() and not from_conda_forge(prefix, f"cargo-deny={version}"):
        download("cargo", "install", "--quiet", "--locked", "--root", prefix, f"cargo-deny@{version}")


def helm() -> None:
    if not shutil.which("helm") and not from_conda_forge(TOOLS / "helm", "kubernetes-helm"):
        download("env", f"GOBIN={TOOLS / 'helm' / 'bin'}", "go", "install", "helm.sh/helm/v3/cmd/helm@v3.16.4")


def opensearch() -> None:
    """conda-forge's package includes a Java runtime."""
    prefix = TOOLS / "opensearch"
    if (prefix / "installed").exists():
        return
    if not any(map(shutil.which, ("micromamba", "mamba", "conda"))):
        print("SKIP install/opensearch: needs micromamba, mamba or conda")
        return
    for pause in (0, *RETRY_PAUSES_SECONDS):
        time.sleep(pause)
        shutil.rmtree(prefix, ignore_errors=True)
        if from_conda_forge(prefix, "opensearch=3.5.0"):
            (prefix / "installed").touch()
            return
    sys.exit("cannot install OpenSearch")


def promtool() -> None:
    """Unpacks Debian's package, because installing it would start a Prometheus server."""
    if shutil.which("promtool"):
        return
    if not shutil.which("apt-get"):
        print("SKIP install/promtool: needs promtool or apt-get")
        return
    with tempfile.TemporaryDirectory() as directory:
        download("env", f"--chdir={directory}", "apt-get", "download", "prometheus")
        subprocess.run(["dpkg-deb", "--extract", *Path(directory).glob("*.deb"), TOOLS / "prometheus"], check=True)


def benchmark_libraries(name: str, *selection: str) -> None:
    """Copies some of the Java libraries that bench/engines uses."""
    pom, installed = ROOT / "bench/engines/java/pom.xml", TOOLS / name / "pom.xml"
    if installed.exists() and installed.read_bytes() == pom.read_bytes():
        return
    shutil.rmtree(installed.parent, ignore_errors=True)
    goal = "org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy-dependencies"
    download("mvn", "-B", "-q", "-f", pom, goal, *selection, f"-DoutputDirectory={installed.parent}")
    shutil.copy(pom, installed)


def kafka() -> None:
    benchmark_libraries("kafka", "-DincludeScope=runtime", "-DexcludeGroupIds=org.operaton,org.springframework,org.junit")


def operaton() -> None:
    """Also compiles the program through which the engine's tests use Operaton."""
    benchmark_libraries("operaton", "-DexcludeGroupIds=org.apache.kafka,org.apache.logging,org.rocksdb,org.junit")
    prefix, source = TOOLS / "operaton", ROOT / "workflow/engine/tests/random_processes/operaton/Oracle.java"
    compiled = prefix / source.name
    if compiled.exists() and compiled.read_bytes() == source.read_bytes() and (prefix / "jdk").exists():
        return
    (prefix / "jdk").unlink(missing_ok=True)
    (prefix / "jdk").symlink_to(jdk(17, TOOLS / "operaton-jdk"))
    subprocess.run([prefix / "jdk/bin/javac", "-proc:none", "-cp", f"{prefix}/*", "-d", prefix / "classes", source], check=True)
    shutil.copy(source, compiled)


def jdk(version: int, fallback: Path) -> Path:
    """The directory of a JDK of this or a later version. If the machine has none, it is installed in `fallback`."""
    on_path = [Path(javac).resolve().parents[1]] if (javac := shutil.which("javac")) else []
    for home in [*on_path, *Path("/usr/lib/jvm").glob("*"), fallback / "lib" / "jvm"]:
        release = (home / "release").read_text() if (home / "release").exists() else ""
        found = re.search(r'JAVA_VERSION="(\d+)', release)
        if found and int(found[1]) >= version and (home / "bin" / "javac").exists():
            return home
    if not from_conda_forge(fallback, f"openjdk={version}"):
        sys.exit(f"cannot install a JDK of version {version}")
    return fallback / "lib" / "jvm"


def connector_runtime() -> None:
    """Copies the libraries of Camunda's connector runtime, and compiles the connectors that the tests run in it."""
    sources, prefix = ROOT / "tests/clients/connector_runtime", TOOLS / "connector-runtime"
    pom, connectors, installed = sources / "pom.xml", sources / "Connectors.java", prefix / "installed"
    content = pom.read_bytes() + connectors.read_bytes()
    if installed.exists() and installed.read_bytes() == content and (prefix / "jdk").exists():
        return
    shutil.rmtree(prefix, ignore_errors=True)
    goal = "org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy-dependencies"
    download("mvn", "-B", "-q", "-f", pom, goal, "-DincludeScope=runtime", f"-DoutputDirectory={prefix / 'lib'}")
    (prefix / "jdk").symlink_to(jdk(21, TOOLS / "jdk"))
    options = ["--release", "21", "-proc:none", "-cp", f"{prefix}/lib/*", "-d", f"{prefix}/classes"]
    subprocess.run([prefix / "jdk/bin/javac", *options, connectors], check=True)
    installed.write_bytes(content)


def console() -> None:
    download("npm", "--prefix", "server/console/web", "ci", "--ignore-scripts", "--no-audit", "--no-fund")


def camunda_schemas() -> None:
    """The Modeler's schema, and the Python client, whose sources are generated from the OpenAPI description of 8.10."""
    prefix = TOOLS / "camunda-schemas"
    if (prefix / "installed").exists():
        return
    shutil.rmtree(prefix, ignore_errors=True)
    prefix.mkdir(parents=True)
    quietly = ["--ignore-scripts", "--no-audit", "--no-fund", "--legacy-peer-deps"]
    download("npm", "install", "--prefix", prefix, *quietly, "zeebe-bpmn-moddle@2.0.0")
    client = ["--no-deps", "--no-compile", "--target", str(prefix / "python"), "camunda-orchestration-sdk==10.0.1"]
    download(sys.executable, "-m", "pip", "--quiet", "install", *client)
    (prefix / "installed").touch()


def node_packages(name: str, *packages: str) -> None:
    prefix = TOOLS / name
    if (prefix / "installed").exists():
        return
    prefix.mkdir(parents=True, exist_ok=True)
    download("npm", "install", "--prefix", prefix, "--ignore-scripts", "--no-audit", "--no-fund", *packages)
    (prefix / "installed").touch()


def mcp_clients() -> None:
    """Both major versions of the official TypeScript client."""
    node_packages("mcp-clients", "@modelcontextprotocol/sdk@1.32.3", "@modelcontextprotocol/client@2.6.0")


def octokit() -> None:
    """GitHub's library for webhook signatures."""
    node_packages("octokit", "@octokit/webhooks-methods@6.0.0")


def azurite() -> None:
    node_packages("azurite", "azurite@3.37.0")


def gcs() -> None:
    if not (TOOLS / "gcs/bin/fake-gcs-server").exists():
        download("env", f"GOBIN={TOOLS / 'gcs/bin'}", "go", "install", "github.com/fsouza/fake-gcs-server@v1.56.1")


def check_out(commit: str, directory: Path) -> None:
    archive = subprocess.run(["git", "archive", commit], cwd=ROOT, stdout=subprocess.PIPE, check=True)
    # With the current time on all files, Cargo does not reuse another release's crates.
    subprocess.run(["tar", "-x", "--touch", "-C", directory], input=archive.stdout, check=True)


def release(commit: str) -> None:
    """Builds an earlier release from the repository's history, without optimisation."""
    binary, build = TOOLS / "releases" / commit, TOOLS / "releases" / "build"
    if binary.exists():
        return
    with tempfile.TemporaryDirectory() as source:
        check_out(commit, Path(source))
        settings = {"CARGO_TARGET_DIR": str(build), "CARGO_PROFILE_DEV_DEBUG": "false", "CARGO_INCREMENTAL": "0"}
        command = ["cargo", "build", "--locked", "--workspace", "--bin", "tidemill"]
        subprocess.run(command, cwd=source, env={**os.environ, **settings}, check=True)
    (build / "debug" / "tidemill").rename(binary)


if __name__ == "__main__":
    if sys.argv[1] == "release":
        release(sys.argv[2])
    else:
        installers = (crates, linters, moto, cargo_deny, helm, kafka, opensearch, promtool, console, camunda_schemas, mcp_clients)
        others = (connector_runtime, operaton, octokit, azurite, gcs)
        {it.__name__.replace("_", "-"): it for it in (*installers, *others)}[sys.argv[1]]()
