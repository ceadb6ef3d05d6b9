"""Runs `./test`, `./demo` and the caches in small clones that have no optional test data and their own cache."""

import contextlib
import json
import os
import re
import shutil
import subprocess
import sys

from tests.harness import ROOT, Suite, contains, eventually, expect, free_address, require, same, temporary_directory
from tests.runner import cache, progress

suite = Suite("scripts")
# Each step appends its name to target/ran, and then runs the script target/NAME if it exists.
SMALL_RELEASE_TIER = """
def all_steps():
    script = "echo $0 >>target/ran; [ ! -e target/$0 ] || . target/$0"
    return [Step(name, RELEASE, ["sh", "-c", script, name], is_exclusive=True) for name in "abc"]
"""
# The installer reports each run, and fails halfway if the file `fail` exists.
INSTALL_TOOL = """
from tests.runner.install import ROOT, TOOLS, Tool

def installer(prefix, lock):
    assert not any(prefix.iterdir())
    print("installing")
    (prefix / "version").write_text(lock.read_text())
    assert not (ROOT / "fail").exists()

Tool(installer, ROOT / "lock").install(TOOLS / "tool")
"""


class Clone:
    """The scripts and the runner, with a crate that has one dependency."""

    def __init__(self, directory, name="clone"):
        self.root = directory / name
        for path in ("tests/runner", "tests/harness", "tests/clients/python", ".cargo"):
            shutil.copytree(ROOT / path, self.root / path)
        for path in ("test", "build", "demo", "tests/seeds", ".gitignore"):
            shutil.copy(ROOT / path, self.root / path)
        self.write("Cargo.toml", '[workspace]\nmembers = []\n[package]\nname = "own"\nedition = "2024"\nrust-version = "1.100"\n[dependencies]\nitoa = "1"\n')
        self.write("src/main.rs", f'fn main() {{ println!("from {name}"); }}')
        (itoa,) = re.findall(r'(?s)\[\[package]]\nname = "itoa".*?\n\n', (ROOT / "Cargo.lock").read_text())
        self.write("Cargo.lock", f'version = 4\n{itoa}[[package]]\nname = "own"\nversion = "0.0.0"\ndependencies = ["itoa"]\n')
        self.environment = {name: value for name, value in os.environ.items() if not re.match("CI$|CARGO_TARGET_DIR|TEST_|GIT_", name)}
        self.environment |= {"XDG_CACHE_HOME": str(directory / "cache"), "CARGO_TERM_COLOR": "never"}
        self.environment["PATH"] = f"{os.path.dirname(sys.executable)}:{os.environ['PATH']}"

    def write(self, name, text, mode="w"):
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        with open(self.root / name, mode) as file:
            file.write(text)

    def start(self, *command, **variables):
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
        return subprocess.Popen(command, cwd=self.root, env=self.environment | variables, **pipes)

    def run(self, *command, code=0, **variables):
        process = self.start(*command, **variables)
        output, _ = process.communicate()
        expect(process.returncode == code, f"exit code {process.returncode}: {output}")
        return output

    def steps_run(self, *arguments, **options):
        self.write("target/ran", "")
        self.output = self.run("./test", *arguments, **options)
        return "".join((self.root / "target/ran").read_text().split())


@contextlib.contextmanager
def small_release_tier():
    with temporary_directory() as directory:
        clone = Clone(directory)
        clone.write("tests/runner/steps.py", SMALL_RELEASE_TIER, "a")
        clone.write("build", "#!/bin/sh\n")
        clone.run(require("git"), "init")
        yield clone


@suite.check("the release tier continues after an interruption, and repeats steps that failed or were skipped")
def resume():
    with small_release_tier() as clone:
        clone.write("target/b", "flock target/lock sh -c 'touch target/started; sleep 600'")
        process = clone.start("./test", "release")
        eventually("the second step", (clone.root / "target/started").exists)
        process.kill()
        process.wait()
        # The step does not outlive the runner.
        clone.run("flock", "--timeout", "120", "target/lock", "true")
        clone.write("target/b", "exit 1")
        same(clone.steps_run("release", code=1), "bc")
        clone.write("target/b", "echo 'SKIP b: needs root'")
        same(clone.steps_run("release"), "b")
        clone.write("target/b", "echo '5 passed, 0 failed'")
        same(clone.steps_run("release"), "b")
        same(clone.steps_run("release"), "")
        contains(clone.output, "3 of 3 steps", "7 passed, 0 failed, 0 skipped")
        same(clone.steps_run("release", "--restart"), "abc")
        clone.write("target/a", "touch src/main.rs; exit 1")
        same(clone.steps_run("a", code=1), "a")
        same(clone.steps_run("release", code=1), "a")


@suite.check("progress belongs to the content of the files and to the settings, not to the commit")
def progress_key():
    with small_release_tier() as clone:
        same(clone.steps_run("release", SEEDS="1"), "abc")
        same(clone.steps_run("release"), "abc")
        clone.run("git", "add", ".")
        clone.run("git", "-c", "user.name=a", "-c", "user.email=a@localhost", "commit", "--no-gpg-sign", "-m", "first")
        (clone.root / "src/main.rs").touch()
        same(clone.steps_run("release"), "")
        for path in ("src/main.rs", "untracked", "../shared/case"):
            clone.write(path, "changed")
            same(clone.steps_run("release"), "abc")
        for content in ("old", "new"):
            clone.write("target/binary", content)
            same(clone.steps_run("release", TEST_BINARY="target/binary"), "abc")
        # This edit is undone before the step ends.
        clone.write("target/b", "echo other >untracked; printf changed >untracked")
        same(clone.steps_run("release", "--restart", code=1), "abc")
        same(clone.steps_run("release", code=1), "bc")


@suite.check("only the progress of the oldest tree is evicted at the limit")
def progress_limit():
    with small_release_tier() as clone:
        trees = [clone.root / f"target/test-progress/{number}" for number in range(progress.TREES_MAX)]
        for seconds, tree in enumerate(trees):
            tree.mkdir(parents=True)
            os.utime(tree, (seconds, seconds))
        same([clone.steps_run("release"), clone.steps_run("release")], ["abc", ""])
        same([tree for tree in trees if not tree.exists()], trees[:1])


@suite.check("without the optional test data, CI skips every step that reads it")
def without_shared():
    with temporary_directory() as directory:
        clone = Clone(directory)
        clone.write("build", "#!/bin/sh\n")
        installer = "tests/runner/install.py"
        clone.write(installer, (ROOT / installer).read_text().replace("    main(sys.argv[1])", "    pass"))
        listing = "from tests.runner.steps import *; print(*(it.name for it in all_steps() if it.tier in (QUICK, ALL) and str(SHARED) in repr(it)))"
        names = clone.run(sys.executable, "-c", listing).split()
        expect({"compat/cli", "compat/data"} < set(names), names)
        contains(clone.run("./test", *names, CI="true"), f"0 passed, 0 failed, {len(names)} skipped")


@suite.check("only code that handles the absence of the optional test data knows its path")
def shared_readers():
    pattern = r"""\.\./shared["'/]|(/ |join\(|"\.\.", )["']shared["'/]"""
    sources = ["--include=*.rs", "--include=*.py", "--include=*.mjs", "--include=*.sh"]
    directories = ["cli", "core", "journal", "net", "raft", "server", "tests", "tools", "workflow"]
    lines = subprocess.check_output(["grep", "-rE", "--exclude-dir=node_modules", *sources, pattern, *directories], cwd=ROOT, text=True)
    found = {line.split(":")[0] for line in lines.splitlines() if not re.match(r"[^:]*:\s*(//|#)", line)}
    same(found - {"tests/runner_test.py", "tests/scripts_test.py"},
         {"server/console/web/test/roles/diagrams.mjs", "tests/fuzz_seeds.py", "tests/runner/step.py", "tools/testkit/src/lib.rs"})


@suite.check("clones share a tool with the same lock file, a failed installation starts over, and old entries are evicted")
def tools():
    def installs(clone, version, code=0):
        clone.write("lock", version)
        clone.write("tool.py", INSTALL_TOOL)
        return "installing" in clone.run(sys.executable, "tool.py", code=code)

    with temporary_directory() as directory:
        first, second = Clone(directory, "first"), Clone(directory, "second")
        first.write("fail", "")
        installs(first, "a", code=1)
        (first.root / "fail").unlink()
        same([installs(first, "a"), installs(second, "a"), installs(second, "b")], [True, False, True])
        same([(clone.root / "target/tools/tool/version").read_text() for clone in (first, second)], ["a", "b"])
        for version in range(cache.ENTRIES_MAX - 1):
            installs(second, str(version))
        same([installs(first, "b"), installs(first, "a")], [False, True])
        shutil.rmtree(directory / "cache")
        same(installs(first, "a"), True)


@suite.check("another clone reuses compiled dependencies, but never the project's own crates")
def compiled():
    with temporary_directory() as directory:
        # The second clone's sources are older than the first one's build.
        for clone, crates in [(Clone(directory, "first"), ["itoa", "own"]), (Clone(directory, "second"), ["own"])]:
            clone.write("build", '#!/bin/sh\n[ $1 = fetch ] || cargo run --offline --locked\n')
            output = clone.run("./test", "build", "--cache-dependencies", "--verbose")
            same(re.findall(r"Compiling (\w+)", output), crates)
            contains(output, f"from {clone.root.name}")


@suite.check("steps test the current sources, whatever Cargo's configuration and the modification times")
def current_binary():
    with temporary_directory() as directory:
        clone = Clone(directory)
        for name in ("Cargo.toml", "Cargo.lock"):
            clone.write(name, (clone.root / name).read_text().replace('"own"', '"tidemill"'))
        clone.write("Cargo.toml", "[features]\nsabotage = []\n", "a")
        clone.write("Cargo.toml", (clone.root / "Cargo.toml").read_text().replace("members = []", 'members = ["lab"]'))
        lab = '[package]\nname = "tidemill-lab"\nedition = "2024"\n[features]\nsabotage = []\n'
        clone.write("lab/Cargo.toml", f'{lab}[[bin]]\nname = "tidemill-lab"\npath = "../src/main.rs"\n')
        clone.write("Cargo.lock", '[[package]]\nname = "tidemill-lab"\nversion = "0.0.0"\n', "a")
        clone.write("tests/bench.rs", "")
        clone.run(require("git"), "init")
        host = clone.run("rustc", "--print", "host-tuple").strip()
        for number, variables in enumerate([{}, {}, {"CARGO_BUILD_TARGET_DIR": str(directory / "other")}, {"CARGO_BUILD_TARGET": host}, {}]):
            clone.write("src/main.rs", f'fn main() {{ println!("version {number}"); }}')
            os.utime(clone.root / "src/main.rs", (1, 1))
            contains(clone.run("./test", "simulator/short", "--verbose", **variables), f"version {number}")
        for other_build in ("cargo build", "cp -p src/main.rs old; echo >>src/main.rs; ./build fetch; mv old src/main.rs"):
            clone.write("src/main.rs", f'fn main() {{ std::process::Command::new("sh").args(["-c", "{other_build}"]).status().unwrap(); }}')
            for _ in range(2):
                contains(clone.run("./test", "simulator/short", "--resume", code=1), "ok   simulator/short", "FAIL unchanged files")


@suite.check("steps bypass a proxy only for this machine and for the user's exceptions")
def proxy():
    with small_release_tier() as clone:
        clone.write("target/a", 'echo "[$no_proxy $NO_PROXY]"')
        contains(clone.run("./test", "b", "--verbose", "a/", no_proxy="", NO_PROXY="x"), "[x,127.0.0.1,localhost x,127.0.0.1,localhost]")


@suite.check("a missing or old compiler, a missing Python or registry is reported with a remedy")
def prerequisites():
    with temporary_directory() as directory:
        clone = Clone(directory)
        for absent, remedy in {"cargo": "rustup.rs", "rustc": "rustup default", "cc": "build-essential", "python3": "Python 3.15"}.items():
            (path := directory / f"without-{absent}").mkdir()
            for name in {"bash", "dirname", "sed", "sort", "cargo", "rustc", "cc", "python3"} - {absent}:
                (path / name).symlink_to(os.path.realpath(sys.executable) if name == "python3" else shutil.which(name))
            contains(clone.run("./test", "build", code=1, PATH=str(path)), remedy)
            if absent != "python3":
                contains(clone.run("./demo", code=1, PATH=str(path)), remedy)
        clone.write("old/rustc", "#!/bin/sh\necho 'release: 1.99.0'\n")
        (clone.root / "old/rustc").chmod(0o755)
        contains(clone.run("./demo", code=1, PATH=f"{clone.root}/old:{os.environ['PATH']}"), "needs Rust 1.100 or later, but found 1.99.0")
        closed = f"http://{free_address()}/"
        clone.write(".cargo/config.toml", f'[source]\ncrates-io.replace-with = "closed"\nclosed.registry = "sparse+{closed}"\n')
        contains(clone.run("./demo", code=1, CARGO_NET_RETRY="0", CARGO_HOME=str(directory / "cargo")), "select a mirror")
        clone.write("build", "#!/bin/sh\n")
        pip = {"PIP_INDEX_URL": closed, "PIP_EXTRA_INDEX_URL": closed, "PIP_RETRIES": "0"}
        contains(clone.run("./test", "install/client-python", code=1, **pip), "select a mirror with PIP_INDEX_URL")


@suite.check("builds and tests resolve the same features, so they share their libraries")
def features():
    def resolved(*arguments):
        command = ["cargo", "tree", "--quiet", "--locked", "--prefix", "none", "--format", "{p} {f}", *arguments]
        return set(subprocess.check_output(command, cwd=ROOT, text=True).replace(" (*)", "").splitlines())

    tested = resolved("--workspace")
    same(resolved("--workspace", "--edges", "no-dev") - tested, set())
    same(resolved("-p", "tidemill") - tested, set())
    expect("test-util" not in str(resolved("-p", "tidemill", "--edges", "no-dev")), "a release has Tokio's test clock")


@suite.check("cargo test compiles the libraries of cargo build with the same settings")
def settings():
    def libraries(subcommand):
        # Only this unstable option shows the settings without compiling.
        command = ["cargo", subcommand, "--locked", "--unit-graph", "-Zunstable-options"]
        units = json.loads(subprocess.check_output(command, cwd=ROOT, env=os.environ | {"RUSTC_BOOTSTRAP": "1"}))["units"]
        built = (it for it in units if it["mode"] == "build" and it["target"]["kind"] != ["example"])
        return {(it["pkg_id"], it["target"]["name"], str(it["profile"] | {"name": ""}), *it["features"]) for it in built}

    same(libraries("test") - libraries("build"), set())


sys.exit(suite.main())
