"""A PostgreSQL server on loopback, and a comparison of the sink's tables with the naive model of the history."""

import json
import os
import pathlib
import pwd
import shutil
import signal
import subprocess
import tempfile

from tests.harness import Skipped, eventually, expect, free_port
from tests.history.model import Model, milliseconds
from tests.sinks.exports import Link

OWNERS = "process_instance_key=_instance process_definition_key=_definition"
ELEMENT = f"{OWNERS} element_instance_key=elementInstanceKey element_id=elementId"
# For each entity of the model: its table, and the field of the model that each column must equal.
TABLES = {
    "process-instances": (
        "process_instances",
        "key=_key state=state started_at=startDate ended_at=endDate process_definition_key=_definition tenant_id=tenantId "
        "process_id=processDefinitionId process_version=processDefinitionVersion process_name=processDefinitionName "
        "parent_process_instance_key=parentProcessInstanceKey parent_element_instance_key=parentElementInstanceKey "
        "root_process_instance_key=_root business_id=businessId tags=tags",
    ),
    "element-instances": (
        "element_instances",
        f"key=_key {OWNERS} element_id=elementId type=type state=state started_at=startDate ended_at=endDate "
        "scope_key=elementInstanceScopeKey",
    ),
    "variables": ("variables", f"key=_key {OWNERS} scope_key=scopeKey name=name value=_json"),
    "jobs": (
        "jobs",
        f"key=_key {ELEMENT} type=type worker=worker state=state retries=retries deadline=deadline error_code=errorCode "
        "error_message=errorMessage created_at=creationTime updated_at=lastUpdateTime ended_at=endTime",
    ),
    "incidents": (
        "incidents",
        f"key=_key {ELEMENT} state=state error_type=errorType error_message=errorMessage job_key=jobKey created_at=creationTime",
    ),
    "user-tasks": (
        "user_tasks",
        f"key=_key {ELEMENT} state=state assignee=assignee priority=priority candidate_groups=candidateGroups "
        "candidate_users=candidateUsers due_at=dueDate created_at=creationDate ended_at=completionDate",
    ),
    "message-subscriptions": (
        "message_subscriptions",
        f"key=_key {ELEMENT} state=messageSubscriptionState type=messageSubscriptionType message_name=messageName "
        "updated_at=lastUpdatedDate",
    ),
    "correlated-message-subscriptions": (
        "correlated_messages",
        f"{ELEMENT} subscription_key=subscriptionKey message_key=messageKey message_name=messageName "
        "correlation_key=correlationKey correlated_at=correlationTime",
    ),
    "decision-instances": (
        "decision_instances",
        f"evaluation_key=decisionEvaluationKey {OWNERS} state=state decision_id=decisionDefinitionId evaluated_at=evaluationDate",
    ),
}


def programs():
    """The directory of the server's programs: Debian's newest version, or else those on the PATH."""
    found = sorted(pathlib.Path("/usr/lib/postgresql").glob("*/bin/initdb")) or [shutil.which("initdb")]
    if not found[-1]:
        raise Skipped("PostgreSQL is not installed (Debian: postgresql)")
    return pathlib.Path(found[-1]).parent


class Server:
    """Trusts the user `postgres`, and requires a password from all others. `tls` is a certificate and its key."""

    def __init__(self, tls=None, settings=()):
        self.programs, self.port, self.process = programs(), free_port(), None
        self.directory = tempfile.TemporaryDirectory(prefix="tidemill-postgres-")
        self.data, self.account = pathlib.Path(self.directory.name) / "data", {}
        if os.geteuid() == 0:
            # The server refuses to run as root.
            user = pwd.getpwnam("nobody")
            self.account = {"user": user.pw_uid, "group": user.pw_gid, "extra_groups": []}
            os.chown(self.directory.name, user.pw_uid, user.pw_gid)
        command = [self.programs / "initdb", "-D", self.data, "-U", "postgres", "-E", "UTF8", "--locale=C", "--no-sync"]
        subprocess.run(command, check=True, capture_output=True, cwd="/", **self.account)
        (self.data / "pg_hba.conf").write_text("host all postgres 127.0.0.1/32 trust\nhost all all 127.0.0.1/32 scram-sha-256\n")
        self.settings = ["listen_addresses=127.0.0.1", f"port={self.port}", "unix_socket_directories=", "timezone=UTC", *settings]
        for source, name in zip(tls or (), ("server.crt", "server.key"), strict=False):
            shutil.copy(source, self.data / name)
            (self.data / name).chmod(0o600)
            os.chown(self.data / name, self.data.stat().st_uid, -1)
        self.settings += ["ssl=on"] * bool(tls)

    def start(self):
        def is_ready():
            # After a crash, it refuses to start until the processes of the old server have exited.
            if self.process is None or self.process.poll() is not None:
                command = [self.programs / "postgres", "-D", self.data, *(f"--{setting}" for setting in self.settings)]
                with open(pathlib.Path(self.directory.name) / "log", "ab") as log:
                    self.process = subprocess.Popen(command, stdout=log, stderr=log, cwd="/", **self.account)
            return subprocess.run([self.programs / "pg_isready", "-q", "-h", "127.0.0.1", "-p", str(self.port)]).returncode == 0

        eventually("the start of PostgreSQL", is_ready, pause=0.1)

    def kill(self):
        """An immediate shutdown, which aborts all processes and needs crash recovery."""
        self.process.send_signal(signal.SIGQUIT)
        self.process.wait()

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.kill()
        self.directory.cleanup()

    def psql(self):
        connection = f"host=127.0.0.1 port={self.port} user=postgres sslmode=disable client_encoding=UTF8"
        return [self.programs / "psql", "-XAtq", "-v", "ON_ERROR_STOP=1", connection]

    def sql(self, statements):
        done = subprocess.run(self.psql(), input=statements, capture_output=True, encoding="utf-8")
        expect(done.returncode == 0, f"{statements}: {done.stderr}")
        return done.stdout.strip()


class Database:
    """One schema as the target of a sink. The brokers reach it through a link that can be cut."""

    def __init__(self, server, name="postgres", **settings):
        self.server, self.name, self.more, self.link = server, name, settings, Link(server.port)
        self.kill, self.start = server.kill, server.start

    def settings(self):
        return {"type": "postgres", "url": f"postgres://postgres@127.0.0.1:{self.link.port}/postgres", "schema": self.name, **self.more}

    def sql(self, statements):
        return self.server.sql(f'SET search_path = "{self.name}"; {statements}')

    def rows(self, *tables):
        lines = self.sql("".join(f"SELECT coalesce(jsonb_agg(t), '[]') FROM {table} t;" for table in tables))
        return [json.loads(line) for line in lines.split("\n")]

    def keys(self):
        return sorted(int(key) for key in self.sql("SELECT key FROM process_instances").split())

    def check(self, records):
        model = Model()
        for record in records:
            model.take(record)
        return self.compare(model)

    def compare(self, model):
        """The tables have exactly the rows of the finished instances, each once. Returns the number of these instances."""
        items = model.items()
        ended = {row["_key"] for row in items["process-instances"] if row["endDate"]}
        *tables, flows = self.rows(*(table for table, _ in TABLES.values()), "sequence_flows")
        for (entity, (table, mapping)), rows in zip(TABLES.items(), tables, strict=True):
            columns = dict(pair.split("=") for pair in mapping.split())
            owners = ended | ({None} if entity == "decision-instances" else set())
            expected = [[row[field] for field in columns.values()] for row in items[entity] if row["_instance"] in owners]
            found, expected = (sorted(map(comparable, it)) for it in ([values(row, columns) for row in rows], expected))
            differences = [str(row)[:400] for row in sorted(set(found) ^ set(expected))[:2]]
            expect(found == expected, f"{table} has {len(found)} rows instead of {len(expected)}; differences: {differences}")
        expected = {(key, flow) for key in ended for flow in model.flows.get(key, ())}
        expect({(row["process_instance_key"], row["element_id"]) for row in flows} == expected, "the sequence flows differ")
        return len(ended)


def values(row, columns):
    return [milliseconds(row[name]) if name.endswith(("_at", "deadline")) else row[name] for name in columns]


def number(text):
    return int(float(text)) if float(text).is_integer() else float(text)


def comparable(row):
    """Treats empty texts and lists as NULL, and compares numbers by their value."""
    text = json.dumps([None if value in ("", []) else value for value in row])
    return json.dumps(json.loads(text, parse_float=number), sort_keys=True)
