"""The systems of `bench/engines/run` other than the replicated logs, each set up as for production under this load. All of them
flush to the disk before they acknowledge."""
from __future__ import annotations

import argparse
import json
import os
import pathlib
import pwd
import queue
import subprocess
import threading
from collections.abc import Sequence

import programs
from in_turn import Failed, Result, System, measured, until
from loaded_broker import ROOT, LoadedBroker, LoadedCluster

from tests.harness import free_address, is_listening

# For a Java program to start, and for an answer beyond the time of its measurement.
JAVA_SECONDS_MAX = 600
# For creating a backlog.
BACKLOG_SECONDS_MAX = 4 * 3600
POSTGRES_SETTINGS = [
    "fsync=on", "synchronous_commit=on", "shared_buffers=512MB", "max_wal_size=4GB",
    "jit=off", "default_toast_compression=lz4", "random_page_cost=1.1",
    # Rows live for milliseconds: with the default of once a minute, tables fill up with dead ones.
    "autovacuum_naptime=5s", "autovacuum_vacuum_cost_delay=0",
]
TEMPORAL_SHARDS = 16
TEMPORAL_SETTINGS = {
    # The first task of a workflow and its activities bypass the matching service.
    "system.enableEagerWorkflowStart": True, "system.enableActivityEagerExecution": True,
    # With a single worker, more partitions only add forwarding.
    "matching.numTaskqueueReadPartitions": 1, "matching.numTaskqueueWritePartitions": 1,
    **dict.fromkeys(["frontend.rps", "frontend.namespaceRPS", "history.rps", "matching.rps", "frontend.persistenceMaxQPS",
                     "history.persistenceMaxQPS", "matching.persistenceMaxQPS"], 1_000_000),
}
KAFKA_CLUSTER = "dGlkZW1pbGwtYmVuY2hlcw"
# Those of its own start script.
KAFKA_HEAP = ["-Xms1g", "-Xmx1g", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35"]


class Tidemill(LoadedBroker):
    """One partition, which is faster than one per core where clients take the cores as well."""

    name = "tidemill"
    needs: Sequence[str] = ()

    def __init__(self, folder: pathlib.Path, options: argparse.Namespace) -> None:
        super().__init__(self.name, options.tidemill, folder, ["--partitions", "1", "--history", options.history])
        self.binary = options.tidemill

    def load(self, mode: str, amount: int, warmup: float, seconds: float) -> Result:
        size = ["--rate" if mode == "open" else "--concurrency", amount]
        return self.under_load(self.binary, "--mode", mode, *size, "--warmup", warmup, "--duration", seconds)


class TidemillOrders(LoadedCluster):
    """The default settings, with one partition per core."""

    name, size = "tidemill", 1

    def __init__(self, folder: pathlib.Path, options: argparse.Namespace) -> None:
        # A cluster has no default for the number of partitions.
        settings = ["--partitions", str(len(os.sched_getaffinity(0))), "--history", options.history]
        super().__init__(self.name, options.tidemill, folder, self.size, settings)
        self.has_history = options.history == "full"

    def load(self, mode: str, amount: int, warmup: float, seconds: float) -> Result:
        flags = ["--workload", "order", "--mode", mode, "--rate" if mode == "open" else "--concurrency", amount,
                 "--warmup", warmup, "--duration", seconds, "--connections", self.size, "--workers", self.size]
        result = self.with_verified_history(*flags) if self.has_history else self.under_load(self.binary, *flags)
        ledger = result["ledger"]
        # Refused requests are retried, and count as latency.
        return {**result, "errors": ledger["unknown_outcomes"] + (not ledger["exactly_once"])}


class ReplicatedOrders(TidemillOrders):
    name, size = "tidemill-3-replicas", 3


class Single(System):
    """A system with one server, and a folder for its data and logs."""

    needs: Sequence[str] = ()

    def __init__(self, folder: pathlib.Path, options: argparse.Namespace) -> None:
        super().__init__()
        self.options, self.folder, self.address = options, folder / self.name, free_address()
        self.folder.mkdir()
        try:
            self.start()
        except BaseException:
            self.end()
            raise

    def start(self) -> None:
        raise NotImplementedError

    def program(self, name: str) -> pathlib.Path:
        found = programs.find(name, self.options.peers)
        if found is None:
            raise Failed(f"{self.name} needs {name}: see bench/engines/install")
        return found

    def spawn(self, name: str, command: Sequence[object], **more: object) -> subprocess.Popen:
        """What it prints stays in NAME.log; with `stdout` there is only what it says about errors."""
        with open(self.folder / f"{name}.log", "ab") as log:
            settings = {"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log, **more}
            return subprocess.Popen([str(word) for word in command], **settings)

    def serve(self, name: str, command: Sequence[object], address: str, **more: object) -> None:
        server = self.spawn(name, command, **more)
        self.servers.append(server)
        until(lambda: is_listening(address), f"{name} in {self.folder}", server)

    def java(self, main: str, *arguments: object, options: Sequence[str] = ()) -> Sequence[object]:
        classes = self.program("classes")
        path = f"{classes}:{classes.parent}/lib/*"
        return [self.program("java"), *options, "-cp", path, main, *arguments]


class JavaLoad:
    """A load program that stays, because Java is fast only after a while: a line for each measurement, a line of JSON back."""

    def __init__(self, system: Single, command: Sequence[object]) -> None:
        self.name, self.log = f"the load program of {system.name}", system.folder / "load.log"
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True, "bufsize": 1}
        self.process = system.spawn("load", command, **pipes)
        self.lines: queue.Queue[str] = queue.Queue()
        threading.Thread(target=self.read, daemon=True).start()

    def read(self) -> None:
        for line in self.process.stdout:
            self.lines.put(line)
        self.lines.put("")

    def exited(self) -> Failed:
        """The log is deleted with the system's directory, so the error includes its end."""
        return Failed(f"{self.name} exited with code {self.process.wait()}: {self.log.read_text(errors='replace')[-2000:]}")

    def answer(self, start: str, seconds: float) -> str:
        """The next line that starts so; libraries may print others."""
        while True:
            try:
                line = self.lines.get(timeout=seconds)
            except queue.Empty:
                raise Failed(f"{self.name}: no answer in {seconds:.0f} s") from None
            if not line:
                raise self.exited()
            if line.startswith(start):
                return line

    def measure(self, mode: str, amount: int, warmup: float, seconds: float) -> Result:
        try:
            self.process.stdin.write(f"{mode} {amount} {warmup} {seconds}\n")
        except OSError:
            raise self.exited() from None
        return json.loads(self.answer("{", warmup + seconds + (BACKLOG_SECONDS_MAX if mode == "backlog" else JAVA_SECONDS_MAX)))


class OnPostgres(Single):
    """A workflow engine with a PostgreSQL server of its own."""

    def order_data(self) -> pathlib.Path:
        file = self.folder / "orders.jsonl"
        if not file.exists():
            file.write_bytes(subprocess.check_output([self.options.tidemill, "bench", "order-data"]))
        return file

    def prepare(self, name: str, command: Sequence[object], **more: object) -> None:
        if self.spawn(name, command, **more).wait():
            raise Failed(f"{name}: {(self.folder / f'{name}.log').read_text(errors='replace')[-800:]}")

    def start_postgres(self) -> str:
        """Returns its address."""
        account = postgres_account()
        data, bin_folder = self.folder / "postgres", self.program("postgres").parent
        data.mkdir()
        if account:
            os.chown(data, account["user"], account["group"])
        initialize = ["-D", data, "-U", "postgres", "-A", "trust", "-E", "UTF8", "--locale=C"]
        self.prepare("initdb", [bin_folder / "initdb", *initialize], cwd=data, **account)
        address = free_address()
        host, port = address.split(":")
        settings = [f"listen_addresses={host}", f"port={port}", "unix_socket_directories=", *POSTGRES_SETTINGS]
        command = [bin_folder / "postgres", "-D", data, *(word for setting in settings for word in ("-c", setting))]
        self.serve("postgres", command, address, cwd=data, **account)
        until(lambda: is_accepting(bin_folder, host, port), "PostgreSQL")
        return address


class Operaton(OnPostgres):
    """The engine is embedded in the load program. Both it and PostgreSQL count as the server."""

    name, needs, library = "operaton", ("java", "classes", "postgres"), "operaton-engine"

    def start(self) -> None:
        url = f"jdbc:postgresql://{self.start_postgres()}/postgres?user=postgres"
        orders = []
        if self.options.is_order:
            orders = [self.order_data(), ROOT / "tools/load/src/order/discount.dmn", self.options.work_ms, self.options.payment_ms]
        heap = ["-Xms1g", "-Xmx1g", "-XX:+UseParallelGC"]
        self.load_program = JavaLoad(self, self.java("OperatonLoad", url, self.options.history_level, *orders, options=heap))
        self.servers.append(self.load_program.process)
        self.load_program.answer("ready", JAVA_SECONDS_MAX)

    def load(self, *load: float) -> Result:
        return self.accounted(lambda: self.load_program.measure(*load))


def is_accepting(bin_folder: pathlib.Path, host: str, port: str) -> bool:
    return subprocess.run([bin_folder / "pg_isready", "-q", "-h", host, "-p", port]).returncode == 0


def postgres_account() -> dict[str, object]:
    """PostgreSQL refuses to run as root. Then it gets the user of its package, or nobody."""
    if os.geteuid():
        return {}
    names = {entry.pw_name for entry in pwd.getpwall()}
    entry = pwd.getpwnam("postgres" if "postgres" in names else "nobody")
    return {"user": entry.pw_uid, "group": entry.pw_gid, "extra_groups": []}


class Temporal(OnPostgres):
    """All services run in one process, and PostgreSQL also stores the visibility data. The load program is the client and
    the worker."""

    name, needs = "temporal", ("temporal-server", "temporal-sql-tool", "postgres", "load")

    def create_store(self, address: str, name: str, connections: int) -> dict[str, object]:
        host, port = address.split(":")
        tool = [self.program("temporal-sql-tool"), "--plugin", "postgres12", "--endpoint", host, "--port", port,
                "--user", "postgres", "--database", name]
        for step in (["create-database"], ["setup-schema", "-v", "0.0"],
                     ["update-schema", "--schema-name", f"postgresql/v12/{name}"]):
            self.prepare("schema", [*tool, *step])
        return {"sql": {"pluginName": "postgres12_pgx", "databaseName": name, "connectAddr": address, "user": "postgres",
                        "connectProtocol": "tcp", "maxConns": connections, "maxIdleConns": connections}}

    def start(self) -> None:
        def service(address: str) -> dict[str, object]:
            grpc, membership = (int(one.split(":")[1]) for one in (address, free_address()))
            return {"rpc": {"grpcPort": grpc, "membershipPort": membership, "bindOnIP": host}}

        host, database = self.address.split(":")[0], self.start_postgres()
        # JSON is valid YAML.
        static, dynamic = self.folder / "static.yaml", self.folder / "dynamic.yaml"
        dynamic.write_text(json.dumps({name: [{"value": value}] for name, value in TEMPORAL_SETTINGS.items()}))
        stores = {name: self.create_store(database, name, count) for name, count in (("temporal", 20), ("visibility", 4))}
        cluster = {"enabled": True, "initialFailoverVersion": 1, "rpcAddress": self.address}
        static.write_text(json.dumps({
            "log": {"stdout": True, "level": "error"},
            "persistence": {"defaultStore": "temporal", "visibilityStore": "visibility", "datastores": stores,
                            "numHistoryShards": TEMPORAL_SHARDS},
            "global": {"membership": {"broadcastAddress": host, "maxJoinDuration": "60s"}},
            "services": {"frontend": service(self.address),
                         **{name: service(free_address()) for name in ("matching", "history", "worker")}},
            "clusterMetadata": {"failoverVersionIncrement": 10, "masterClusterName": "bench", "currentClusterName": "bench",
                                "clusterInformation": {"bench": cluster}},
            "dynamicConfigClient": {"filepath": str(dynamic), "pollInterval": "60s"},
        }))
        command = [self.program("temporal-server"), "--config-file", static, "--allow-no-auth", "start"]
        # The version check would contact the internet. The default garbage collection costs much CPU time.
        self.serve("server", command, self.address, env={**os.environ, "TEMPORAL_VERSION_CHECK_DISABLED": "1", "GOGC": "400"})
        until(self.runs_workflows, "Temporal", self.servers[-1])

    def runs_workflows(self) -> bool:
        """It listens before all services run, and a new namespace takes a while to reach them."""
        try:
            return self.load("closed", 1, 0, 0.1)["errors"] == 0
        except Failed:
            return False

    def load(self, mode: str, amount: int, warmup: float, seconds: float) -> Result:
        command = [self.program("load"), self.name, "-addresses", self.address, "-mode", mode, "-amount", amount,
                   "-warmup", warmup, "-seconds", seconds]
        if self.options.is_order:
            command += ["-orders", self.order_data(), "-work", f"{self.options.work_ms}ms", "-payment", f"{self.options.payment_ms}ms"]
        timeout = warmup + seconds + (BACKLOG_SECONDS_MAX if mode == "backlog" else JAVA_SECONDS_MAX)
        return self.accounted(lambda: measured(command, timeout, attempts=3)[-1])


class Kafka(Single):
    """One server that is its own controller."""

    name, needs, library = "kafka", ("java", "classes"), "kafka_2.13"

    def start(self) -> None:
        controller = free_address()
        settings = {
            "process.roles": "broker,controller", "node.id": 1, "log.dirs": self.folder / "data",
            "listeners": f"PLAINTEXT://{self.address},CONTROLLER://{controller}",
            "advertised.listeners": f"PLAINTEXT://{self.address}",
            "controller.listener.names": "CONTROLLER", "controller.quorum.voters": f"1@{controller}",
            "offsets.topic.replication.factor": 1, "transaction.state.log.replication.factor": 1,
            # Its controller gives a server up that stood still for longer.
            "broker.session.timeout.ms": 3_600_000,
            # Topics of earlier measurements leave the disk at once.
            "log.segment.delete.delay.ms": 0,
        }
        file = self.folder / "server.properties"
        file.write_text("".join(f"{name}={value}\n" for name, value in settings.items()), encoding="utf-8")
        storage = self.java("kafka.tools.StorageTool", "format", "-t", KAFKA_CLUSTER, "-c", file)
        if self.spawn("format", storage).wait():
            raise Failed(f"Kafka: {(self.folder / 'format.log').read_text(errors='replace')[-800:]}")
        self.serve("server", self.java("kafka.Kafka", file, options=KAFKA_HEAP), self.address)
        load = self.java("KafkaLoad", self.address, self.options.bytes, options=["-Xmx1g"])
        self.load_program = JavaLoad(self, load)
        self.clients.append(self.load_program.process)
        self.load_program.answer("ready", JAVA_SECONDS_MAX)

    def load(self, *load: float) -> Result:
        return self.accounted(lambda: self.load_program.measure(*load))
