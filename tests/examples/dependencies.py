"""Downloads what the examples need, so that their documented commands also work without a network.

Python and npm packages go to .cache/examples. Maven and Go use their usual local caches.
"""

import fcntl
import hashlib
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from tests.harness import ROOT, TARGET

CACHE = ROOT / ".cache" / "examples"
WHEELS, VENV, NPM = CACHE / "wheels", CACHE / "venv", CACHE / "npm"
# The language packages, which `python -m tests.examples.run package` makes from the binary under test.
PACKAGES = TARGET / "test-packages"
FIXTURES = ROOT / "packaging" / "fixtures"
# A registry can be unavailable for a moment.
RETRY_PAUSES_SECONDS = (5, 20, 60, 120)

PROGRAMS = {"python": ["python3"], "typescript": ["node", "npm"], "java": ["java", "mvn"], "go": ["go", "gofmt"]}
MANIFESTS = {"python": "requirements.txt", "typescript": "package-lock.json", "java": "pom.xml", "go": "go.sum"}
INSTALL_COMMANDS: dict[str, list[list[str | Path]]] = {
    "python": [
        [sys.executable, "-m", "venv", "--clear", VENV],
        [VENV / "bin" / "pip", "--quiet", "download", "--dest", WHEELS, "-r", "requirements.txt"],
        [
            VENV / "bin" / "pip",
            "--quiet",
            "install",
            "--no-compile",
            "--no-index",
            "-f",
            WHEELS,
            "-r",
            "requirements.txt",
        ],
    ],
    "typescript": [
        ["npm", "ci", "--cache", NPM, "--ignore-scripts"],
        # A project without a lock file also needs the metadata of the packages.
        ["npm", "install", "--cache", NPM, "--ignore-scripts", "--prefix", "empty", "@camunda8/orchestration-cluster-api@9.1.5"],
    ],
    # No test has this tag, so Maven downloads the test runner and runs nothing.
    "java": [
        ["mvn", "--batch-mode", "--quiet", "package", "-Dgroups=none"],
        ["mvn", "--batch-mode", "--quiet", "compiler:compile", "-f", "../../packaging/fixtures/java"],
    ],
    "go": [["go", "mod", "download"], ["go", "test", "-c", "-o", os.devnull]],
}
# These settings save CPU time in short runs.
TOOL_SETTINGS = {
    "JAVA_TOOL_OPTIONS": "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData",
    "PIP_COMPILE": "false",
    "PIP_DISABLE_PIP_VERSION_CHECK": "true",
    "npm_config_audit": "false",
    "npm_config_fund": "false",
    "npm_config_update_notifier": "false",
}
OFFLINE_SETTINGS = {
    "PIP_NO_INDEX": "true",
    "PIP_FIND_LINKS": str(WHEELS),
    "npm_config_offline": "true",
    "npm_config_cache": str(NPM),
    "GOPROXY": "off",
    "GOSUMDB": "off",
}


def missing_programs(language: str) -> list[str]:
    return [program for program in PROGRAMS[language] if not shutil.which(program)]


def source_files(*directories: str) -> list[Path]:
    """The tracked and new files in these directories, without build output."""
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", *directories]
    names = subprocess.check_output(command, cwd=ROOT, text=True).split("\0")
    return sorted(ROOT / name for name in set(names) if (ROOT / name).is_file())


def copy_sources(destination: Path) -> None:
    """Copies the examples and samples, so that builds do not write to the repository."""
    for path in source_files("examples", "samples", "packaging/fixtures"):
        copy = destination / path.relative_to(ROOT)
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(path, copy)


def run_with_retries(command: list[str | Path], directory: Path) -> None:
    environment = {**os.environ, **TOOL_SETTINGS}
    for pause in RETRY_PAUSES_SECONDS:
        if subprocess.run(command, cwd=directory, env=environment).returncode == 0:
            return
        time.sleep(pause)
    subprocess.run(command, cwd=directory, env=environment, check=True)


def inline_java_fixture(project: Path) -> None:
    """Replaces the dependency on the fixture, which is not packaged yet, with its sources."""
    pom = project / "pom.xml"
    pom.write_text(re.sub(r"(?s)<dependency>\s*<groupId>io.tidemill<.*?</dependency>", "", pom.read_text()))
    shutil.copytree(FIXTURES / "java/src/main/java", project / "src/test/java", dirs_exist_ok=True)


def link_maven_repository(repository: Path) -> None:
    """Makes a local Maven repository with the user's downloads, but without any Tidemill package."""
    own = Path.home() / ".m2" / "repository"
    (repository / "io").mkdir(parents=True)
    for path in [*own.glob("*"), *own.glob("io/*")]:
        if path.name not in ("io", "tidemill"):
            (repository / path.relative_to(own)).symlink_to(path)


def install(language: str) -> None:
    """Does nothing if the same dependencies are already installed. Concurrent runs wait for each other."""
    manifest = (ROOT / "examples" / language / MANIFESTS[language]).read_bytes()
    digest, stamp = hashlib.sha256(manifest + repr(INSTALL_COMMANDS[language]).encode()).hexdigest(), CACHE / f"{language}.installed"
    CACHE.mkdir(parents=True, exist_ok=True)
    with open(CACHE / f"{language}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if stamp.exists() and stamp.read_text() == digest:
            return
        with tempfile.TemporaryDirectory(prefix="tidemill-examples-") as directory:
            copy_sources(Path(directory))
            if language == "java":
                inline_java_fixture(Path(directory) / "examples" / "java")
            for command in INSTALL_COMMANDS[language]:
                run_with_retries(command, Path(directory) / "examples" / language)
        stamp.write_text(digest)
