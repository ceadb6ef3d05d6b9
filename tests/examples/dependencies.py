"""What the examples need to run their documented commands without a network. `./test install/example-LANGUAGE` downloads it."""

import shutil
from pathlib import Path

from tests.harness import ROOT, TARGET
from tests.runner.install import TOOLS
from tests.runner.installers import GO_FLAGS, JAVA_OPTIONS
from tests.runner.step import source_names

# Resolved, because the cache of mypy depends on these paths, which are then the same in every clone.
VENV, NPM, MAVEN, GO = ((TOOLS / f"example-{name}").resolve() for name in ("python", "typescript", "java", "go"))
# The language packages, which `python -m tests.examples.run package` makes from the binary under test.
PACKAGES = TARGET / "test-packages"
FIXTURES = ROOT / "packaging" / "fixtures"

PROGRAMS = {"python": ["python3"], "typescript": ["node", "npm"], "java": ["java", "mvn"], "go": ["go", "gofmt"]}
# These settings save CPU time in short runs.
TOOL_SETTINGS = {
    "JAVA_TOOL_OPTIONS": JAVA_OPTIONS,
    "PIP_COMPILE": "false",
    "PIP_DISABLE_PIP_VERSION_CHECK": "true",
    "npm_config_audit": "false",
    "npm_config_fund": "false",
    "npm_config_update_notifier": "false",
}
OFFLINE_SETTINGS = {
    "PIP_NO_INDEX": "true",
    "PIP_FIND_LINKS": str(VENV / "wheels"),
    "npm_config_offline": "true",
    "npm_config_cache": str(NPM),
    "GOMODCACHE": str(GO / "modules"),
    "GOFLAGS": GO_FLAGS,
    "GOPROXY": "off",
    "GOSUMDB": "off",
}


def missing_programs(language: str) -> list[str]:
    return [program for program in PROGRAMS[language] if not shutil.which(program)]


def source_files(*directories: str) -> list[Path]:
    """The tracked and new files in these directories, without build output."""
    return sorted(ROOT / name for name in set(source_names(*directories)) if (ROOT / name).is_file())


def copy_sources(destination: Path) -> None:
    """Copies the examples and samples, so that builds do not write to the repository."""
    for path in source_files("examples", "samples", "packaging/fixtures"):
        copy = destination / path.relative_to(ROOT)
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(path, copy)


def link_maven_repository(repository: Path) -> None:
    """Makes a local Maven repository with the downloads, to which a test can add Tidemill's packages."""
    own = MAVEN / "repository"
    (repository / "io").mkdir(parents=True)
    for path in [*own.glob("*"), *own.glob("io/*")]:
        if path.name != "io":
            (repository / path.relative_to(own)).symlink_to(path)
