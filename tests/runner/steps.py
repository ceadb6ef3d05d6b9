"""Every check of the project, with its tier. Steps start in this order, so the long ones come first."""

import os
import sys
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path

from . import cargo
from .install import CACHED, RELEASES, TOOLS
from .step import GIT_HISTORY, ROOT, SHARED, TARGET, Step, Tier

QUICK, ALL, RELEASE = Tier.QUICK, Tier.ALL, Tier.RELEASE
DEVELOPMENT_BINARY = TARGET / "debug" / "tidemill"
BINARY = Path(os.environ.get("TEST_BINARY", DEVELOPMENT_BINARY)).absolute()
RELEASE_BINARY = TARGET / "release" / "tidemill"
LAB, RELEASE_LAB = (TARGET / profile / "tidemill-lab" for profile in ("debug", "release"))
PORTABLE_BINARY = TARGET / "portable" / "debug" / "tidemill"
PYTHON = sys.executable
SUITE_PYTHON = TOOLS / "suites" / "bin" / "python"
CLIENTS = ("python", "node", "java", "go", "rest_python", "rest_node", "rest_java")
BUILD_SECONDS_MAX = 7200
CONSOLE = "server/console/web"
# Built by itself, because it enables more features of libraries that the broker uses.
FUSE_FILESYSTEM = ["-p", "tidemill-forgetful", "--features", "mount"]
# Filters for the crates' tests with many seeds or much data. `./test` runs the others.
LONG_CRATE_TESTS = {
    "engine": ["equivalence::", "job_policies::random", "growth::messages", "expensive_expressions::", "large_models::", "memory_limits::"],
    "partition": ["pacing::a_stalled_sink", "checkpoints::", "disk_use::"],
    "history": ["scale::", "recent::", "searches::three", "tasks::random"],
    "analysis": ["the_engine_gets_stuck", "replay::tests"],
}
# These steps use the development build, but belong to the release tier, to keep CI short and reliable.
RELEASE_ONLY = (
    # They have deadlines or rates that a busy machine can miss.
    "findings", "memory", "features/deployments", "fairness", "cores",
    "cluster/remote-results", "cluster/slow-links", "cluster/service-limits",
    # They keep brokers under load or wait for faults for minutes. The simulator and shorter suites cover these areas in `all`.
    "sinks/faults", "history/durability",
    "cluster/quick", "cluster/growth", "cluster/failover", "cluster/surroundings", "cluster/metadata",
    # They read a large corpus or build many projects.
    "analysis/convert-public", "analysis/zeebe", "examples/moving", "examples/node-runners",
    # They drive a large program of another project.
    "logins", "sinks/kafka", "sinks/opensearch", "sinks/postgres-network", "features/camunda_runtime", "operaton", "browser",
    # They repeat a step of `all` with more seeds, another scenario or another backend.
    "seeds", "simulator/clusters", "simulator/losses", "simulator/crash-in-checkpoints",
    "simulator/full", "simulator/job-policies", "crates/analysis/long", "crates/history/long",
    "bad-input/portable", "start-stop/portable",
    "history/oracle-crash-points", "history/oracle-power-loss", "history/oracle-tiny", "history/analytics-tiny",
    # They need a build of their own.
    "loom", "lint/clippy-release",
)


def module(name: str, *arguments: str) -> list[str]:
    return [PYTHON, "-m", f"tests.runner.{name}", *arguments]


def suite(
    name: str,
    path: str,
    *arguments: str | Path,
    cores: float = 0.5,
    after: Sequence[str] = (),
    needs: Sequence[str | Path] = (),
) -> Step:
    """A Python suite that starts real brokers. `path` is its module in the package `tests`."""
    command = [SUITE_PYTHON, "-m", f"tests.{path}", *arguments]
    return Step(name, ALL, command, ["build", "install/suites", *after], needs, cores)


def slow(step: Step) -> Step:
    """The same step in the release tier."""
    return replace(step, tier=RELEASE, prefers_optimised=True)


def optimised(step: Step) -> Step:
    """The same step in the release tier, on the optimized binary even if TEST_BINARY is set."""
    after = ["release-build" if name == "build" else name for name in step.after]
    command = [RELEASE_BINARY if word == BINARY else RELEASE_LAB if word == LAB else word for word in step.command]
    environment = {**step.environment, "TEST_BINARY": str(RELEASE_BINARY), "TEST_LAB": str(RELEASE_LAB)}
    return replace(step, tier=RELEASE, command=command, after=after, environment=environment)


def seed_ranges(seeds: range, count: int) -> Iterator[tuple[int, int, int]]:
    """Divides a long run into parts that pass separately. Yields each part's number, its first seed and its end."""
    for part in range(count):
        yield part + 1, seeds.start + len(seeds) * part // count, seeds.start + len(seeds) * (part + 1) // count


def preparations() -> Iterator[Step]:
    outputs = [DEVELOPMENT_BINARY, LAB, TARGET / "source-checksums"]
    yield Step("build", None, ["./build", "--lab", "dev"], cores=2, seconds_max=BUILD_SECONDS_MAX, outputs=outputs)
    yield Step("build-tests", None, module("cargo", "build"), ["build"], cores=2, seconds_max=BUILD_SECONDS_MAX)
    for name, tool in CACHED.items():
        step = Step(f"install/{name}", None, module("install", name), needs=tool.needs, cores=0.5)
        yield replace(step, cores=2, seconds_max=BUILD_SECONDS_MAX) if name.startswith("release-") else step
    # Unlike `./build fetch`, it includes the dependencies of other platforms.
    yield Step("install/crates", None, module("install", "crates"), cores=0.2)
    yield Step("install/console", None, module("install", "console"), needs=["npm"], cores=0.5)


def crate_tests() -> Iterator[Step]:
    slowest = ["partition", "engine", "history", "gateway", "simulator", "net", "feel", "cli", "journal"]
    for crate in dict.fromkeys([*slowest, *cargo.crates()]):
        if crate not in ("testkit", "test-features"):
            run, long = module("cargo", "run", crate), LONG_CRATE_TESTS.get(crate, [])
            yield Step(f"crates/{crate}", QUICK, [*run, *(f"--skip={name}" for name in long)], ["build-tests"], cores=0.8)
            if long:
                yield Step(f"crates/{crate}/long", ALL, [*run, *long], ["build-tests"])
    yield Step("runner", QUICK, [PYTHON, "-m", "tests.runner_test"], cores=0.2)
    yield Step("scripts", ALL, [PYTHON, "-m", "tests.scripts_test"], needs=["git"])


def client(name: str, options: Sequence[str], client: str) -> Step:
    command = [PYTHON, "-m", "tests.broker.with_broker", *options, "tests/clients/run.sh", client]
    return Step(f"clients/{name}", ALL, command, ["build", f"install/client-{client}"], cores=0.5)


def clients() -> Iterator[Step]:
    for name in CLIENTS:
        yield replace(client(name, [], name), tier=QUICK if name == "python" else ALL)
        # In CI, one client for each protocol uses TLS and a login.
        yield replace(client(f"login/{name}", ["--login"], name), tier=ALL if name in ("node", "rest_java") else RELEASE)
    # The backends differ below the gateway, so one client is enough for the second one.
    yield client("portable/python", ["--io", "portable"], "python")
    for name in CLIENTS:
        if name != "python":
            step = client(f"portable/{name}", ["--io", "portable"], name)
            yield slow(step)


def examples() -> Iterator[Step]:
    """Each runs the commands of its page in a private network namespace."""
    tools = ("python", "typescript", "java", "go")
    run = [PYTHON, "-m", "tests.examples.run"]
    packaging = ["build", "install/example-java"]
    yield Step("test-packages", None, [*run, "package"], packaging)
    for name in (*tools, "docs"):
        after = ["build" if name == "docs" else "test-packages", "install/linters", f"install/example-{name if name in tools else 'python'}"]
        yield Step(f"examples/{name}", ALL, [*run, name], after, ["git", "ip", "unshare"], cores=0.8)
    after = ["test-packages", "install/example-typescript", "install/node-runners"]
    yield Step("examples/node-runners", ALL, [*run, "node-runners"], after, ["git", "ip", "unshare"])
    yield Step("examples/moving", ALL, [*run, "moving"], ["test-packages", "install/example-zeebe"], ["git", "ip", "unshare"])


def history_oracle(name: str, *arguments: str) -> Step:
    """It validates responses with the models of Camunda's Python SDK."""
    python = TOOLS / "client-rest_python" / "bin" / "python"
    return Step(name, ALL, [python, "-m", "tests.history.oracle", *arguments], ["build", "install/client-rest_python"], cores=0.8)


def broker_suites() -> Iterator[Step]:
    yield suite("kills", "broker.kills", "--kills", "20", cores=0.8)
    yield suite("cluster/quick", "cluster.run", "--seconds", "5", "quick", cores=1)
    yield suite("cluster/kill", "cluster.run", "--seconds", "5", "kill", cores=1)
    yield suite("backups", "broker.backups", after=["install/moto"])
    yield suite("backup-topics/quick", "broker.backup_topics", "a deleted", cores=0.3)
    yield slow(suite("backup-topics/long", "broker.backup_topics", "grows", "standby cluster"))
    yield suite("standby/quick", "broker.standby", "a cluster", "each flush", needs=["strace"])
    yield slow(
        suite("standby/long", "broker.standby", "a single", "a bucket", needs=["root", "ip"], after=["install/moto"])
    )
    yield suite("logins", "broker.logins", after=["install/keycloak"], cores=0.8)
    for io in ("auto", "portable"):
        for part in (1, 2):
            arguments: list[str | Path] = ["--io", io, "--part", f"{part}/2", "--out", TARGET / f"records-{io}-{part}"]
            step = suite(f"records/{io}/{part}", "records.check", *arguments, cores=0.15)
            yield step if io == "auto" else replace(step, tier=RELEASE)
        yield suite(f"bad-input/{io}", "broker.bad_input", "--io", io)
        only = ["restart", "machine"] if io == "portable" else []
        yield suite(f"start-stop/{io}", "broker.start_stop", "--io", io, *only)
        for name in ("topics", "history", "fairness"):
            step = suite(f"{name}/{io}", f"broker.{name}", "--io", io)
            yield step if io == "auto" else replace(step, tier=RELEASE)
        yield suite(f"crash/{io}", "broker.crash", "--io", io, "--rounds", "3")
    yield suite("sinks/kafka", "sinks.kafka_sink", after=["install/kafka"], needs=["openssl"], cores=0.8)
    yield suite("sinks/basics", "sinks.basics", needs=["openssl"])
    yield suite("sinks/otlp", "sinks.otlp", needs=["openssl"])
    yield suite("sinks/postgres", "sinks.postgres", needs=["openssl"])
    yield history_oracle("history/oracle-postgres", "--postgres", "--seeds", "0..8", "--per-cluster", "8")
    yield suite("sinks/postgres-network", "sinks.postgres_network", needs=["openssl", "pgbouncer"])
    yield suite("sinks/repair", "sinks.repair")
    yield suite("sinks/letters", "sinks.letters")
    yield suite("sinks/faults", "sinks.faults")
    golden = [f"--golden={TARGET}/records-auto-{part}" for part in (1, 2)]
    after = ["install/opensearch", "records/auto/1", "records/auto/2"]
    yield suite("sinks/opensearch", "sinks.opensearch", *golden, after=after, needs=["openssl"], cores=0.8)
    yield suite("history/analytics", "history.analytics")
    yield suite("history/lifecycle", "history.lifecycle")
    yield suite("history/losses", "history.losses", cores=0.3)
    yield suite("history/durability", "history.durability")
    yield history_oracle("history/oracle", "--seeds", "0..16", "--per-cluster", "8")
    yield history_oracle("history/oracle-tiny", "--tiny", "--seeds", "16..32", "--per-cluster", "8")
    step = suite("history/analytics-tiny", "history.analytics")
    yield replace(step, command=["env", "TEST_TINY_HISTORY=1", *step.command])
    yield suite("cores", "broker.cores", needs=["openssl"])
    yield suite("structural-limits/quick", "broker.structural_limits")
    yield optimised(suite("structural-limits/full", "broker.structural_limits", "--full", cores=1))
    yield suite("hung-workers", "broker.hung_workers", cores=0.5)
    yield suite("capacity", "broker.capacity")
    yield optimised(replace(suite("container", "broker.container"), is_exclusive=True))
    yield suite("sizes/small", "broker.sizes", "--sizes", "10,1000")
    yield slow(suite("sizes/large", "broker.sizes", "--sizes", "10000,100000", cores=2))
    yield slow(suite("shares", "broker.shares", cores=0.6))
    yield slow(suite("parallel", "broker.parallel", cores=0.6))
    for name in ("verbs", "cli_commands", "cli_options", "dev", "tenant_jobs", "dashboards", "batches", "selection",
                 "search_filters", "isolation"):
        yield suite(name, f"broker.{name}")
    # On a share of a slow core, ten large cancellations or the compilation of a large model can exceed the request timeout.
    yield replace(suite("features/deployments", "broker.deployments"), is_exclusive=True)
    yield replace(suite("memory", "broker.memory"), is_exclusive=True)
    features = ("ad_hoc", "called_instances", "conditional_events", "context", "jobs", "plans", "stuck")
    for name in (*features, "suspension", "task_listeners", "job_policies", "idempotency"):
        yield suite(f"features/{name}", f"broker.{name}")
    for name in ("offline", "replay", "zeebe"):
        yield suite(f"analysis/{name}", f"analysis.{name}")
    yield suite("analysis/convert", "analysis.convert", after=["install/modeler-schema"])
    yield suite("analysis/convert-public", "analysis.convert", SHARED / "conformance/bpmn/deployable", after=["install/modeler-schema"])
    yield suite("features/contract", "broker.contract")
    yield suite("features/older_applications", "broker.older_applications")
    yield suite("features/patterns", "feel.patterns", needs=["java"])
    yield suite("features/timer_syntax", "broker.timer_syntax", after=["install/zeebe-timers"])
    yield suite("features/rest_connector", "broker.rest_connector", needs=["openssl"])
    yield suite("features/webhooks", "broker.webhooks", needs=["openssl"])
    for name in ("task_permissions", "task_lists", "clerks", "submissions", "access", "directory"):
        yield suite(f"features/{name}", f"broker.{name}")
    yield suite("features/standard_tokens", "broker.standard_tokens", after=["install/oidc-provider"])
    yield slow(suite("cluster/clerks", "cluster.clerks", needs=["openssl"]))
    yield suite("features/connector_data", "broker.connector_data", needs=["openssl"])
    yield suite("features/webhook_signatures", "broker.webhook_signatures", after=["install/octokit"])
    yield suite("features/secret_store", "broker.secret_store")
    yield suite("features/camunda_runtime", "broker.camunda_runtime", after=["install/connector-runtime"], cores=0.8)
    yield suite("features/documents", "broker.documents", after=["install/moto"])
    yield suite("features/camunda_surface", "broker.camunda_surface", after=["install/modeler-schema", "install/client-rest_python"])
    yield suite("cluster/growth", "cluster.growth", needs=["openssl"], cores=1)
    yield suite("cluster/failover", "cluster.regions", "disconnected", needs=["root", "ip"], cores=0.7)
    yield suite("cluster/partitions", "cluster.partitions", cores=1)
    yield suite("cluster/status", "cluster.status", cores=0.4)
    yield suite("cluster/lost-files", "cluster.lost_files", cores=0.7)
    yield suite("cluster/cancellation", "cluster.cancellation", cores=0.5)
    yield suite("features/mcp", "broker.mcp", after=["install/mcp-clients"], needs=["node"])
    yield suite("cluster/job-limits", "cluster.job_limits", "--kills", "4", cores=0.6)
    yield suite("cluster/service-limits", "cluster.service_limits", cores=0.8)
    yield slow(suite("cluster/service-limits-long", "cluster.service_limits", "--actions", "100", cores=0.8))
    yield slow(suite("cluster/job-limits-long", "cluster.job_limits", "--kills", "50", cores=0.6))
    yield suite("cluster/metadata", "cluster.metadata", cores=0.3)
    yield suite("cluster/security", "cluster.security")
    clients = ["install/client-rest_python", "install/client-rest_java"]
    yield suite("cluster/production", "cluster.production", after=clients, needs=["root", "ip"])
    yield suite("cluster/history-settings", "cluster.history_settings", cores=0.3)
    yield suite("cluster/orchestration", "cluster.orchestration", cores=0.3)
    yield suite("cluster/self-checks", "cluster.self_checks", needs=["openssl"], cores=0.3)
    yield suite("cluster/surroundings", "cluster.surroundings", needs=["strace"], cores=0.4)
    # On a share of a core, encoding its largest page can exceed the timeout for peers.
    yield replace(suite("cluster/remote-results", "cluster.remote_results"), is_exclusive=True)
    yield suite("cluster/joining", "cluster.joining", cores=0.3)
    yield suite("cluster/recoverability", "cluster.recoverability", cores=0.3)
    yield suite("cluster/losses", "cluster.losses", cores=0.4)
    yield slow(suite("cluster/losses-long", "cluster.losses", "--seeds", "5", "--steps", "12", cores=0.4))
    yield suite("safe-defaults", "broker.safe_defaults", cores=0.3)
    yield suite("cluster/identities", "cluster.identities")
    yield suite("cluster/health", "cluster.health", needs=["root"])
    yield suite("cluster/slow-links", "cluster.slow_links", needs=["curl", "openssl", "ip", "unshare"])
    yield suite("cluster/restored", "broker.restored_clusters")
    yield suite("http2-conformance", "broker.http2_conformance", after=["install/h2spec"])
    yield suite("protocols", "broker.protocols", needs=["curl", "nginx", "openssl"])
    yield suite("proxies", "broker.proxies", needs=["nginx"])
    yield suite("backup-stores", "broker.backup_stores", needs=["strace", "openssl"], cores=0.3)
    cloud = suite("cloud-stores", "broker.cloud_stores", after=["install/azurite", "install/gcs"], needs=["openssl"])
    yield replace(cloud, tier=RELEASE)
    yield suite("alerts", "packages.alerts", after=["install/promtool"])
    yield suite("deployment", "packages.deployment", after=["install/helm"], needs=["openssl", "unshare"])
    yield suite("chart-values", "packages.chart_values", after=["install/helm"], needs=["openssl"])
    fuse: list[str | Path] = ["root", Path("/dev/fuse")]
    build = ["cargo", "build", *cargo.SETTINGS, *FUSE_FILESYSTEM]
    yield Step("build-forgetful", None, build, ["build"], fuse)
    for name, more in (("power-loss", []), ("power-loss-unflushed", ["--flush-off"])):
        step = suite(f"crash/{name}", "broker.crash", "--forget", "--rounds", "3", *more, after=["build-forgetful"])
        # Otherwise, a mount namespace that another step creates would copy the mount and keep it from being released.
        yield replace(step, command=["unshare", "--mount", *step.command], needs=["unshare"])
    for name, more in (("power-loss", ["0..13", "--per-cluster", "13"]), ("crash-points", ["0..1", "--crash-points"])):
        step = history_oracle(f"history/oracle-{name}", "--tiny", "--power-loss", "--seeds", *more)
        yield replace(step, command=["unshare", "--mount", *step.command], needs=["unshare"], after=[*step.after, "build-forgetful"])
    browser: list[str | Path] = ["npm", "--prefix", CONSOLE, "run", "--silent", "browser", "--", BINARY]
    yield Step("browser", ALL, browser, ["build", "install/console"], ["chromium"])


def through_follower() -> Iterator[Step]:
    """Repeats suites through a broker that leads no partition, in a cluster of three."""
    steps = {step.name.removeprefix("features/"): step for step in broker_suites()}
    tiers = {
        ALL: ("clerks", "access"),
        RELEASE: ("browser", "task_lists", "task_listeners", "directory", "standard_tokens", "isolation", "history/auto", "batches",
                  "selection", "ad_hoc", "called_instances", "conditional_events", "context", "jobs", "tenant_jobs", "job_policies",
                  "idempotency", "plans", "stuck", "suspension", "mcp", "task_permissions", "submissions", "documents", "search_filters"),
    }
    for tier, names in tiers.items():
        for name in names:
            yield replace(steps[name], name=f"follower/{name}", tier=tier, cores=1, environment={"TEST_FOLLOWER": "1"})


def compatibility() -> Iterator[Step]:
    def shared(name: str, script: str, *arguments: str | Path) -> Step:
        wrapper = ["-m", "tests.runner.findings"] if script == "findings/run.py" else []
        return Step(name, ALL, [PYTHON, *wrapper, SHARED / script, BINARY, *arguments], ["build"], cores=0.3)

    yield suite("compat/mirror", "released.mirror", cores=0.3)
    yield suite("compat/released", "released.check", cores=0.3)
    yield suite("compat/failed-over", "released.failed_over", cores=0.3)
    yield suite("compat/grown", "released.grown", cores=0.3)
    yield suite("compat/restored", "released.restored", cores=0.3)
    yield suite("compat/joined", "released.joined", cores=0.3)
    yield suite("compat/running", "released.running", cores=0.3)
    yield suite("compat/analytics", "released.analytics", cores=0.3)
    interrupted = module("cargo", "run", "history", "--test", "history", "--ignored", "migration::")
    yield Step("compat/interrupted-migration", ALL, interrupted, ["build-tests"], ["strace"], 0.5)
    yield suite("compat/policies", "released.policies", cores=0.3)
    yield suite("compat/schedules", "released.schedules", cores=0.3)
    yield suite("compat/polls", "released.polls", cores=0.3)
    yield suite("compat/segments", "released.segments", cores=0.3)
    yield suite("compat/epochs", "released.epochs", cores=0.3)
    yield suite("compat/clock-errors", "released.clock_errors", cores=0.3)
    yield suite("compat/slots", "released.slots", cores=0.3)
    yield suite("compat/segment-mark", "released.segment_mark", cores=0.3)
    yield suite("compat/unexported-log", "released.unexported_log", cores=0.3)
    yield suite("compat/archived-documents", "released.archived_documents", cores=0.3)
    yield suite("compat/named-limits", "released.named_limits", cores=0.3)
    yield suite("compat/canceled-calls", "released.canceled_calls", cores=0.3)
    yield suite("compat/migrated-messages", "released.migrated_messages", cores=0.3)
    yield suite("compat/submissions", "released.submissions", cores=0.5)
    yield suite("compat/holes", "released.holes", cores=0.5)
    yield suite("compat/redo", "released.redo", cores=0.3)
    yield shared("compat/data", "compat/check.py")
    yield shared("compat/stores", "compat/stores.py")
    # Only the interfaces of the latest release are kept. The changelog names the exceptions.
    *_, commit = RELEASES.values()
    for kind, script in (("cli", "cli.py"), ("http", "http_surface.py")):
        surface = shared(f"compat/{kind}", f"compat/{script}", SHARED / "compat" / f"{commit}.{kind}")
        without_changed = 'grep -vxEf tests/released/changed-names.txt "$3" | "$0" "$1" "$2" /dev/stdin'
        yield replace(surface, command=["sh", "-c", without_changed, *surface.command])
    # One case compares times, which is meaningful only for an optimised binary.
    timed = SHARED / "findings" / "multi_instance_quadratic.py"
    yield shared("findings/fixed", "findings/run.py", *sorted(set(timed.parent.glob("*.py")) - {timed}))
    yield shared("findings/engine", "findings/run.py", timed.parent / "engine")
    yield replace(shared("findings/outcomes", "findings/run.py", timed.parent / "outcomes"), is_exclusive=True)
    yield replace(shared("findings/exposure", "findings/run.py", timed.parent / "exposure"), needs=["root", "ip"])
    yield shared("findings/losses", "findings/run.py", timed.parent / "losses")
    yield shared("findings/order", "findings/run.py", timed.parent / "order")
    yield shared("findings/install", "findings/run.py", timed.parent / "install")
    yield shared("findings/access", "findings/run.py", timed.parent / "access")
    yield shared("findings/moving", "findings/run.py", timed.parent / "moving")
    yield replace(shared("findings/console", "findings/run.py", timed.parent / "console"), needs=["chromium"])
    # These cases allow 2.5 seconds for each step, which other programs can use up.
    yield slow(replace(shared("findings/tasks", "findings/run.py", timed.parent / "tasks"), needs=["chromium"]))
    semantics = shared("findings/semantics", "findings/run.py", timed.parent / "semantics")
    yield replace(semantics, is_exclusive=True, environment={"JOBS": "3"})
    yield optimised(shared("findings/timed", "findings/run.py", timed))
    yield optimised(shared("findings/survival", "findings/run.py", timed.parent / "survival"))
    yield optimised(shared("findings/limits", "findings/run.py", timed.parent / "limits"))
    integrations = shared("findings/integrations", "findings/run.py", timed.parent / "integrations")
    yield slow(replace(integrations, after=["build", "install/helm"]))
    for name in ("safety", "history", "cluster", "operations", "policies", "analysis"):
        step = shared(f"findings/{name}", "findings/run.py", timed.parent / name)
        # One case gives the history a fixed time to catch up, and the history's threads yield to other programs.
        yield slow(replace(step, after=["build", "install/helm"], is_exclusive=name == "history"))


def simulations() -> Iterator[Step]:
    runs = {
        "full": "--full --seeds 1..5",
        "short": "--seeds 1..41 --seconds 5",
        "clusters": "--scenario clusters --seed 3 --seconds 8",
        "losses": "--scenario losses --seed 1 --seconds 8",
        "sinks": "--scenario sinks --seeds 5..9 --seconds 5",
        "checkpoints": "--scenario checkpoints --seeds 9..12 --seconds 30",
        "crash-in-checkpoints": "--scenario crash-in-checkpoints --seed 1",
        "job-policies": "--scenario job-policies --seeds 1..9 --seconds 8",
        "surroundings": "--scenario surroundings --seeds 1..9 --seconds 15",
        "lost-files": "--scenario lost-files --seeds 1..17 --seconds 3",
        "waiting-polls": "--scenario waiting-polls --seeds 1..5 --seconds 8",
    }
    for number, line in enumerate((ROOT / "tests" / "seeds").read_text().splitlines(), 1):
        if line.strip() and not line.startswith("#"):
            runs[f"regression/{number}"] = line.removeprefix("tidemill-lab sim ")
    for name, arguments in runs.items():
        yield Step(f"simulator/{name}", ALL, ["nice", LAB, "sim", *arguments.split()], ["build"])
    long_runs = {"crash-everywhere": "--scenario crash-everywhere --seed 1"}
    long_runs |= {f"fresh/{part}": "--full --fresh 16" for part in (1, 2)}
    for name, arguments, seeds, count in (
        ("full", "--full", range(5, 51), 2),
        ("short", "--seconds 5", range(41, 241), 1),
        ("cluster-changes", "--scenario cluster-changes --seconds 10", range(1, 201), 4),
        ("zone-failover", "--scenario zone-failover --seconds 6", range(1, 101), 2),
        ("careless-operator", "--scenario careless-operator --seconds 10", range(1, 301), 2),
        ("surroundings", "--scenario surroundings --seconds 15", range(9, 301), 4),
        ("lost-files", "--scenario lost-files --seconds 3", range(17, 2001), 8),
        ("backup-restore", "--scenario backup-restore --seconds 8", range(1, 251), 4),
        ("job-policies", "--scenario job-policies --seconds 8", range(1, 2001), 20),
        ("waiting-polls", "--scenario waiting-polls --seconds 8", range(5, 65), 4),
        ("races", "--scenario races --seconds 10", range(1, 301), 4),
    ):
        long_runs |= {f"{name}/{part}": f"{arguments} --seeds {first}..{end}" for part, first, end in seed_ranges(seeds, count)}
    for name, arguments in long_runs.items():
        yield slow(Step(f"simulator-long/{name}", ALL, ["nice", LAB, "sim", *arguments.split()], ["build"]))
    for fault in ("skip-undo", "acknowledge-before-quorum", "retry-after-hand-over", "apply-twice"):
        arguments = f"--sabotage {fault} --seeds 1..201 --seconds 20 --brokers 3"
        # No other build contains the planted faults.
        yield Step(f"sabotage/{fault}", ALL, ["nice", LAB, "sim", *arguments.split()], ["build"])
    arguments = "--sabotage skip-invalidation --scenario waiting-polls --seeds 1..21 --seconds 8"
    yield Step("sabotage/skip-invalidation", ALL, ["nice", LAB, "sim", *arguments.split()], ["build"])
    for fault in ("skip-rivals", "expire-early"):
        arguments = f"--sabotage {fault} --scenario races --seeds 1..41 --seconds 10"
        yield Step(f"sabotage/races/{fault}", ALL, ["nice", LAB, "sim", *arguments.split()], ["build"])
    fencing = ("admit-outdated-disk", "admit-duplicate", "hide-loss", "keep-lost-catalog")
    for fault in (*fencing, "trust-own-clock", "skip-rewind", "skip-relay", "expire-early"):
        arguments = f"--sabotage {fault} --scenario surroundings --seeds 1..61 --seconds 15"
        yield Step(f"sabotage/{fault}", RELEASE, ["nice", LAB, "sim", *arguments.split()], ["build"])
    for fault in ("ignore-lost-segment", "ignore-short-segment", "ignore-commit-index", "vote-at-once"):
        arguments = f"--sabotage {fault} --scenario lost-files --seeds 1..201 --seconds 3"
        yield Step(f"sabotage/{fault}", RELEASE, ["nice", LAB, "sim", *arguments.split()], ["build"])
    raft = ["nice", *module("cargo", "run", "raft", "--test", "raft", "simulation::seeds")]
    yield Step("seeds/raft", ALL, raft, ["build-tests"], environment={"SEEDS": "5000"})
    engine = ["nice", *module("cargo", "run", "engine", "--test", "engine", "properties::")]
    yield Step("seeds/engine", ALL, engine, ["build-tests"], environment={"SEEDS": "25"})
    for name, tests, last, count in (
        ("processes", "random_processes::agreement", 20_000, 4),
        ("limits", "equivalence::limits", 20_000, 4),
        ("partitions", "equivalence::transit", 20_000, 4),
        ("earlier-events", "earlier_events_model", 4_000, 2),
        ("suspensions", "equivalence::suspension", 4_000, 2),
        ("migrations", "equivalence::migration", 4_000, 2),
        ("incidents", "equivalence::incidents", 4_000, 2),
        ("spilling", "equivalence::spilling", 4_000, 2),
        ("replays", "equivalence::replay", 20_000, 4),
        ("growth", "growth::messages", 500, 2),
        ("job-limits", "job_policies::random", 500, 2),
    ):
        command = ["nice", *module("cargo", "run", "engine", "--test", "engine", tests)]
        for part, first, end in seed_ranges(range(1, last + 1), count):
            environment = {"FIRST_SEED": str(first), "SEEDS": str(end - 1)}
            yield Step(f"seeds/{name}/{part}", RELEASE, command, ["build-tests"], environment=environment)
    command = ["nice", *module("cargo", "run", "engine", "--test", "engine", "--ignored", "--nocapture", "operaton::")]
    home = {"OPERATON": str(TOOLS / "operaton")}
    operaton = Step("operaton", ALL, command, ["build-tests", "install/operaton"], environment=home)
    yield operaton
    for part, first, end in seed_ranges(range(1, 5_001), 2):
        environment = {**home, "FIRST_SEED": str(first), "SEEDS": str(end - 1)}
        yield replace(operaton, name=f"operaton-long/{part}", tier=RELEASE, environment=environment)
    # The modules with a fixed number of seeds would only repeat `crates/partition`.
    fixed = [path.stem for path in sorted(ROOT.glob("server/partition/tests/replicas/*.rs")) if "seed_count" not in path.read_text()]
    replicas = ["nice", *module("cargo", "run", "partition", "--test", "replicas", *(f"--skip={name}::" for name in fixed))]
    yield Step("seeds/replicas", ALL, replicas, ["build-tests"], environment={"TIDEMILL_SEEDS": "120"})


def static_checks() -> Iterator[Step]:
    clippy = ["nice", "cargo", "clippy", *cargo.SETTINGS, "--all-targets"]
    fuzz_targets = ["--features", "targets"]
    workspace = [*clippy, *cargo.WORKSPACE, *fuzz_targets, "--", "-D", "warnings"]
    yield Step("lint/clippy", ALL, workspace, ["build-tests"], cores=1.3)
    # A release has no planted faults. The test program keeps the libraries' features as they are above.
    released = ["nice", "cargo", "clippy", *cargo.SETTINGS, "-p", "tidemill", "--bin", "tidemill", "--test", "bench"]
    yield Step("lint/clippy-release", ALL, [*released, "--", "-D", "warnings"], ["lint/clippy"])
    portable = ["nice", "cargo", "clippy", *cargo.SETTINGS, "-p", "tidemill-core", "--features", "portable", "--", "-D", "warnings"]
    yield Step("lint/clippy-portable", ALL, portable, ["lint/clippy-fuse"])
    # Cargo locks the build directory, so concurrent runs would only wait for each other.
    yield Step("lint/clippy-fuse", ALL, [*clippy, *FUSE_FILESYSTEM, "--", "-D", "warnings"], ["lint/clippy"])
    yield Step("lint/format", ALL, ["cargo", "fmt", "--all", "--check"])
    for tool in ("ruff", "mypy"):
        yield Step(f"lint/{tool}", ALL, module("python_lint", tool), ["install/linters"], ["git"])
    yield Step("lint/console", ALL, ["npm", "--prefix", CONSOLE, "run", "--silent", "check"], ["build", "install/console"])
    deny: list[str | Path] = [TOOLS / "cargo-deny" / "bin" / "cargo-deny", "--log-level", "error"]
    libraries = ["install/crates", "install/cargo-deny"]
    yield Step("lint/licences", ALL, [*deny, "check", "bans", "licenses", "sources"], libraries)
    yield Step("lint/advisories", ALL, ["tests/advisories"], libraries, ["git"])
    doctests = ["cargo", "test", *cargo.SETTINGS, "--doc", *cargo.WORKSPACE, "--exclude", "*-fuzz"]
    yield Step("doctests", RELEASE, doctests, ["build-tests"])
    plain: list[str | Path] = [PYTHON, "-m", "tests.plain_cargo"]
    yield Step("plain-cargo", RELEASE, plain, needs=["git"], cores=2, seconds_max=BUILD_SECONDS_MAX)
    loom = {"RUSTFLAGS": "--cfg loom", "CARGO_TARGET_DIR": str(TARGET / "loom")}
    models = ["nice", "cargo", "test", *cargo.SETTINGS, "-p", "tidemill-core", "--test", "core"]
    yield Step("loom", ALL, models, environment=loom)
    oracle = ["nice", "cargo", "test", "--locked", "--manifest-path", "raft/oracle/Cargo.toml"]
    yield Step("raft-oracle", RELEASE, oracle, environment={"CARGO_TARGET_DIR": str(TARGET / "oracle")})
    yield Step("benchmark-scripts", ALL, [PYTHON, "-m", "tests.benchmarks"], needs=["git"], cores=0.3)


def release_checks() -> Iterator[Step]:
    yield Step("release-build", None, ["./build", "--lab"], cores=2, seconds_max=BUILD_SECONDS_MAX, outputs=[RELEASE_BINARY, RELEASE_LAB])
    instructions: list[str | Path] = [RELEASE_LAB, "bench", "instructions", "--baseline", "bench/instructions.json"]
    yield Step("instructions", RELEASE, instructions, ["release-build"], ["valgrind"])
    packages: list[str | Path] = [PYTHON, "-m", "tests.packages.check", RELEASE_BINARY]
    yield Step("packages", RELEASE, packages, ["release-build"], ["root", "debootstrap", "go"])
    for kind, tools, programs in (("unit", [], ["debootstrap", "systemd-nspawn", "nsenter"]), ("image", ["install/runc"], ["git"])):
        needs = ["root", "ip", "unshare", "openssl", *programs]
        yield optimised(suite(f"restricted/{kind}", "packages.restricted", kind, after=["install/moto", *tools], needs=needs, cores=0.8))
    sysroots = ["install/glibc-2.34", "install/glibc-2.39"]
    yield optimised(suite("other-libc", "packages.other_libc", after=sysroots, needs=["root", "debootstrap", "ip", "unshare"]))
    yield suite("name-lookups", "broker.name_lookups", needs=["ip", "unshare", "getent"], cores=0.2)
    from_git = [PYTHON, "-m", "tests.packages.cargo_install"]
    yield Step("cargo-install", RELEASE, from_git, needs=["root", "ip", "unshare", GIT_HISTORY], cores=2, seconds_max=BUILD_SECONDS_MAX)
    for processor in ("aarch64", "x86_64"):
        # The builds share their tools and their directory.
        command: list[str | Path] = ["flock", TARGET / "macos.lock", PYTHON, "-m", "tests.packages.macos", processor]
        yield Step(f"macos/{processor}", RELEASE, command, ["install/crates"], ["rustup"], cores=2, seconds_max=BUILD_SECONDS_MAX)
    kubernetes = ["install/helm", "install/etcd", "install/kubernetes", "install/release-0.5"]
    yield optimised(suite("kubernetes", "packages.kubernetes", after=kubernetes, needs=["openssl", "root", GIT_HISTORY]))
    yield slow(suite("rest-connector-kills", "broker.rest_connector", "--kills", "50", "kills"))
    yield slow(suite("rest-connector-inputs", "broker.rest_connector", "--models", "1000", "generated"))
    yield optimised(suite("idle-memory", "broker.start_stop", "restart"))
    for part, first, end in seed_ranges(range(2000), 5):
        yield slow(history_oracle(f"history-oracle-long/{part}", "--seeds", f"{first}..{end}"))
    yield slow(history_oracle("history-oracle-postgres-long", "--postgres", "--seeds", "0..200"))
    for part in (1, 2, 3):
        yield slow(suite(f"cluster/full/{part}", "cluster.run", "--seconds", "5", "--share", f"{part}/3", cores=1.5))
    yield slow(suite("cluster/identities-long", "cluster.identities", "--kills", "30"))
    yield slow(suite("cluster/topics", "cluster.topics", cores=1))
    yield slow(suite("cluster/regions", "cluster.regions", needs=["root", "ip"], cores=1))
    for release in RELEASES:
        install = f"install/release-{release}"
        old = TOOLS / f"release-{release}" / "tidemill"
        yield slow(
            suite(f"upgrade/{release}", "cluster.run", "upgrade", "--old", old, after=[install], cores=1)
        )
        if release not in ("0.1", "0.2"):
            # Later releases already give each cluster its own ID. Only 0.5 stores its masks.
            only = {"0.3": ["sinks", "clusters"], "0.4": ["sinks"], "0.5": ["survive", "unfinished", "stale", "serves"]}[release]
            yield slow(suite(f"upgrade/state/{release}", "cluster.upgraded_state", old, *only, after=[install]))
        if release == "0.5":
            yield slow(suite("upgrade/status", "cluster.status", "--old", old, after=[install]))
        if release == "0.2":
            yield slow(suite("upgrade/identities", "cluster.identities", "--old", old, after=[install]))


def portable_platform() -> Iterator[Step]:
    """Runs suites on Linux with the platform code of macOS."""
    build = ["./build", "portable"]
    yield Step("portable-build", None, build, ["build-tests"], cores=2, seconds_max=BUILD_SECONDS_MAX, outputs=[PORTABLE_BINARY])
    core = ["cargo", "test", *cargo.SETTINGS, "-p", "tidemill-core", "--features", "portable", "--tests"]
    yield Step("portable/core", RELEASE, core, ["portable-build"])
    for step in (
        suite("portable/dev", "broker.dev"),
        suite("portable/verbs", "broker.verbs"),
        suite("portable/bad-input", "broker.bad_input"),
        suite("portable/history", "broker.history"),
        suite("portable/crash", "broker.crash", "--rounds", "3"),
        replace(client("python", [], "python"), name="portable/client"),
        suite("portable/cluster", "cluster.run", "--seconds", "5", "quick", cores=1),
    ):
        yield replace(step, tier=RELEASE, after=[*step.after, "portable-build"], environment={"TEST_BINARY": str(PORTABLE_BINARY)})


def fresh_seeds() -> Iterator[Step]:
    """The tier `all` runs these suites with a fixed seed."""
    for step in broker_suites():
        if step.name in ("kills", "backups", "cluster/job-limits", "cluster/identities", "bad-input/auto") or step.name.startswith("crash/"):
            yield slow(replace(step, name=f"fresh-seeds/{step.name}", environment={"TEST_SEED": "random"}))


def fuzzing() -> Iterator[Step]:
    """One step per crate, because its targets share an instrumented build."""
    for crate, directory in cargo.crates().items():
        if (directory / "fuzz").is_dir():
            command = ["nice", "tests/fuzz", crate, "all", "15"]
            yield Step(f"fuzz/{crate}", RELEASE, command, ["install/crates"], ["c++"], environment={"FUZZ_PROFILE": "dev"})


def all_steps() -> list[Step]:
    groups = (preparations, crate_tests, broker_suites, through_follower, clients, examples, compatibility, static_checks, simulations)
    steps = [step for group in (*groups, release_checks, portable_platform, fresh_seeds, fuzzing) for step in group()]
    steps = [replace(step, tier=RELEASE) if any(map(step.matches, RELEASE_ONLY)) else step for step in steps]
    # Preparations go first, and then the long steps of the release tier.
    return sorted(steps, key=lambda step: (step.tier is not None, step.tier != RELEASE))
