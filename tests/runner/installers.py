"""How each kind of test tool is installed. An installer fills the empty directory `prefix`."""

import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from tests.harness.ports import free_port
from tests.harness.waiting import eventually

from .step import ROOT

# A registry can be unavailable for a moment. A person would rather see the error than wait.
RETRY_PAUSES_SECONDS = (5, 20, 60, 120) if os.environ.get("CI") == "true" else ()
# The source of each package manager, and the setting that selects a mirror.
REGISTRIES = {
    "cargo": ("crates.io", "a [source] table in ~/.cargo/config.toml"),
    "pip": ("PyPI", "PIP_INDEX_URL"),
    "npm": ("the npm registry", "npm_config_registry"),
    "mvn": ("Maven Central", "a mirror in ~/.m2/settings.xml"),
    "go": ("the Go module proxy", "GOPROXY"),
    "apt-get": ("the system's package archive", "a source in /etc/apt"),
    **dict.fromkeys(("micromamba", "mamba", "conda"), ("conda-forge", "channel_alias in ~/.condarc")),
}
MAVEN = ("mvn", "--batch-mode", "--quiet")
COPY_DEPENDENCIES = "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies"
NPM_OPTIONS = ("--ignore-scripts", "--no-audit", "--no-fund")
# These options save CPU time in short runs.
JAVA_OPTIONS = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData"
# Compiled packages are reused wherever their modules are, and the modules can be deleted.
GO_FLAGS = "-trimpath -modcacherw"


class MissingProgram(Exception):
    """The programs of which an installer needs one."""


def download(*command: str | Path, cwd: Path = ROOT, **variables: str) -> None:
    """Runs a package manager, and exits with advice if it fails."""
    manager = Path(command[0]).name
    environment = {**os.environ, "JAVA_TOOL_OPTIONS": f"{os.environ.get('JAVA_TOOL_OPTIONS', '')} {JAVA_OPTIONS}", **variables}
    for pause in (0, *RETRY_PAUSES_SECONDS):
        time.sleep(pause)
        if subprocess.run(command, cwd=cwd, env=environment).returncode == 0:
            return
    registry, setting = REGISTRIES[manager]
    sys.exit(
        f"error: {manager} could not install packages from {registry}. "
        f"Check the network and the proxy settings, or select a mirror with {setting}, and try again."
    )


def python_environment(prefix: Path, lock: Path) -> None:
    if subprocess.run([sys.executable, "-m", "venv", prefix]).returncode:
        sys.exit("error: Python cannot create a virtual environment. On Debian and Ubuntu, install the package python3-venv.")
    # With PYTHONPATH, pip would take the packages there as installed.
    download(prefix / "bin/pip", "--quiet", "--disable-pip-version-check", "install", "--no-deps", "-r", lock, PYTHONPATH="")


def node_packages(prefix: Path, manifest: Path, lock: Path) -> None:
    for path in (manifest, lock):
        shutil.copy(path, prefix)
    download("npm", "ci", *NPM_OPTIONS, cwd=prefix)


def go_program(prefix: Path, package: str) -> None:
    if not shutil.which("go"):
        raise MissingProgram("go")
    download("go", "install", package, GOBIN=str(prefix / "bin"), GOFLAGS=GO_FLAGS)


def conda_package(prefix: Path, package: str) -> None:
    conda = next(filter(shutil.which, ("micromamba", "mamba", "conda")), None)
    if conda is None:
        raise MissingProgram("micromamba, mamba or conda")
    shutil.rmtree(prefix, ignore_errors=True)
    download(conda, "create", "-y", "-q", "-p", prefix, "--override-channels", "-c", "conda-forge", package)


def cargo_deny(prefix: Path, version: str) -> None:
    """Prefers conda-forge's build, because compiling takes several minutes."""
    try:
        conda_package(prefix, f"cargo-deny={version}")
    except MissingProgram:
        download("cargo", "install", "--quiet", "--locked", "--root", prefix, f"cargo-deny@{version}")


def helm(prefix: Path, version: str) -> None:
    try:
        conda_package(prefix, f"kubernetes-helm={version}")
    except MissingProgram:
        go_program(prefix, f"helm.sh/helm/v4/cmd/helm@v{version}")


def promtool(prefix: Path) -> None:
    """Unpacks Debian's package, because installing it would start a Prometheus server."""
    (prefix / "bin").mkdir()
    if installed := shutil.which("promtool"):
        shutil.copy(installed, prefix / "bin")
        return
    if not shutil.which("apt-get"):
        raise MissingProgram("promtool or apt-get")
    if os.geteuid() == 0:
        download("apt-get", "update", "-qq")
    with tempfile.TemporaryDirectory() as name:
        directory = Path(name)
        download("apt-get", "download", "prometheus", cwd=directory)
        subprocess.run(["dpkg-deb", "--extract", *directory.glob("*.deb"), directory], check=True)
        shutil.copy(directory / "usr/bin/promtool", prefix / "bin")


def java_libraries(prefix: Path, pom: Path, *selection: str) -> None:
    download(*MAVEN, "-f", pom, COPY_DEPENDENCIES, *selection, f"-DoutputDirectory={prefix}")


def java_program(prefix: Path, source: Path, pom: Path, selection: str) -> None:
    """Compiles a file into `classes`, with the libraries in `lib`."""
    java_libraries(prefix / "lib", pom, selection)
    subprocess.run(["javac", "--release", "25", "-cp", f"{prefix}/lib/*", "-d", prefix / "classes", source], check=True)


def java_client(prefix: Path, pom: Path) -> None:
    """Fills Maven's local repository, by a run that selects no test."""
    download(*MAVEN, "-f", pom, f"-Doutput.folder={prefix}", "test", "-Dtest=*#none", "-Dsurefire.failIfNoSpecifiedTests=false")


def go_client(prefix: Path, lock: Path, zbctl: str) -> None:
    go_program(prefix, zbctl)
    download("go", "test", "-c", "-o", os.devnull, cwd=lock.parent, GOFLAGS=GO_FLAGS)


def keycloak(prefix: Path, pom: Path, *realms: Path) -> None:
    """Starts the server once, to import the realms into a database that each test run copies."""
    download(*MAVEN, "-f", pom, "dependency:copy", f"-DoutputDirectory={prefix}")
    (archive,) = prefix.glob("*.zip")
    subprocess.run(["unzip", "-q", archive, "-d", prefix], check=True)
    archive.unlink()
    home = next(prefix.glob("keycloak-*")).rename(prefix / "server")
    (home / "data/import").mkdir(parents=True)
    for realm in realms:
        shutil.copy(realm, home / "data/import")
    environment = os.environ | {
        "JAVA_OPTS": f"-Xmx512m {JAVA_OPTIONS}", "KC_BOOTSTRAP_ADMIN_USERNAME": "admin", "KC_BOOTSTRAP_ADMIN_PASSWORD": "secret",
    }
    script, log = home / "bin/kc.sh", prefix / "import.log"
    subprocess.run([script, "build", "--db=dev-file", "--cache=local"], env=environment, check=True)
    options = ["--optimized", "--cache=local", "--import-realm", "--http-enabled=true", "--hostname-strict=false"]
    options += ["--http-host=127.0.0.1", f"--http-port={free_port()}"]
    with log.open("w") as output, subprocess.Popen([script, "start", *options], env=environment, stdout=output, stderr=output) as server:
        try:
            eventually("the start of Keycloak", lambda: server.poll() is not None or "Listening on" in log.read_text(), 600)
        finally:
            server.terminate()
    if "Listening on" not in log.read_text():
        sys.exit(f"{log.read_text()}\nerror: Keycloak did not start")


def python_example(prefix: Path, requirements: Path, lock: Path) -> None:
    """The examples run without a network, so their installers keep all downloads in `prefix`."""
    python_environment(prefix, lock)
    download(prefix / "bin/pip", "--quiet", "download", "--dest", prefix / "wheels", "-r", requirements, "--constraint", lock)


def typescript_example(prefix: Path, manifest: Path, lock: Path, client: str) -> None:
    with tempfile.TemporaryDirectory() as directory:
        for path in (manifest, lock):
            shutil.copy(path, directory)
        download("npm", "ci", "--cache", prefix, *NPM_OPTIONS, cwd=Path(directory))
        # A project without a lock file also needs the metadata of the packages.
        download("npm", "install", "--cache", prefix, *NPM_OPTIONS, "--prefix", "empty", client, cwd=Path(directory))


def java_example(prefix: Path, pom: Path, fixture_pom: Path) -> None:
    with tempfile.TemporaryDirectory() as directory:
        example, fixture = Path(directory, "example"), Path(directory, "fixture")
        for source, copy in ((pom, example), (fixture_pom, fixture)):
            shutil.copytree(source.parent, copy, ignore=shutil.ignore_patterns("target"))
        # The fixture is not packaged yet, so its sources replace the dependency on it.
        (example / "pom.xml").write_text(re.sub(r"(?s)<dependency>\s*<groupId>io.tidemill<.*?</dependency>", "", pom.read_text()))
        shutil.copytree(fixture / "src/main/java", example / "src/test/java", dirs_exist_ok=True)
        maven = [*MAVEN, f"-Dmaven.repo.local={prefix}/repository"]
        # No test has this tag, so Maven downloads the test runner and runs nothing.
        download(*maven, "package", "-Dgroups=none", cwd=example)
        download(*maven, "compiler:compile", cwd=fixture)


def go_example(prefix: Path, lock: Path, client: str) -> None:
    settings = {"GOMODCACHE": str(prefix / "modules"), "GOFLAGS": GO_FLAGS}
    for arguments in (["mod", "download"], ["test", "-c", "-o", os.devnull]):
        download("go", *arguments, cwd=lock.parent, **settings)
    # A new module gets the versions that the client requires, which are older than those of the example.
    with tempfile.TemporaryDirectory() as directory:
        Path(directory, "go.mod").write_text("module empty\n")
        download("go", "get", client, cwd=Path(directory), **settings)


def check_out(commit: str, directory: Path) -> None:
    archive = subprocess.run(["git", "archive", commit], cwd=ROOT, stdout=subprocess.PIPE, check=True)
    subprocess.run(["tar", "-x", "-C", directory], input=archive.stdout, check=True)
    # Releases up to 0.5 pin an older compiler.
    (directory / "rust-toolchain.toml").unlink(missing_ok=True)


def release(prefix: Path, commit: str) -> None:
    """Builds an earlier release from the repository's history, without optimization."""
    source = prefix / "source"
    source.mkdir()
    check_out(commit, source)
    download("cargo", "fetch", "--quiet", "--locked", cwd=source)
    settings = {"CARGO_TARGET_DIR": str(source / "target"), "CARGO_PROFILE_DEV_DEBUG": "false", "CARGO_INCREMENTAL": "0"}
    subprocess.run(["cargo", "build", "--locked", "--workspace", "--bin", "tidemill"], cwd=source, env=os.environ | settings, check=True)
    (source / "target/debug/tidemill").rename(prefix / "tidemill")
    shutil.rmtree(source)
