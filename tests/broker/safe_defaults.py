"""Defaults that keep data: documents in the log archive, stores and targets that change owners, copies, and confirmations."""

import contextlib
import json
import random
import shutil
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from tests.broker.documents import Documents
from tests.broker.rest_connector import Mock, Tasks, connectors
from tests.harness import (
    PASSWORD,
    PROCESSES,
    Broker,
    Suite,
    contains,
    eventually,
    expect,
    same,
    temporary_directory,
    tidemill,
)
from tests.sinks.exports import add, dead_letters, wait_for_failure, wait_until_exported
from tests.sinks.targets import Directory, Receiver

suite = Suite("safe_defaults")


def backed_up(folder, *flags, **options):
    broker = Broker(partitions=1, flags=["--backup-store", f"file://{folder}/backups", *flags], **options)
    broker.has_automatic_backups = True
    return broker


def wait_until_archived(broker):
    """Returns a time that is restorable, and later than everything before the call."""
    wanted = int(time.time()) + 1
    eventually("the archive", lambda: any(it["toMs"] > wanted * 1000 for it in broker.json("backup", "list")["recoveryWindows"]))
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(wanted))


def restored(folder, *words, flags=()):
    broker = Broker(partitions=1, flags=flags)
    tidemill("backup", "restore", *words, "--backup-store", f"file://{folder}/backups", "--data-dir", broker.data_dir)
    return broker


@suite.check("a restore and a standby have the documents of their time, also those from while the archive was off")
def archived_documents():
    with temporary_directory() as folder, backed_up(folder) as broker:
        client = Documents(broker)
        deleted = client.upload(b"deleted")
        broker.run("backup", "create")
        first = client.upload(b"first", "?documentId=replaced")
        earlier = wait_until_archived(broker)
        same([client.delete(deleted), client.delete(first)], [204, 204])
        second = client.upload(b"second", "?documentId=replaced")
        broker.run("config", "set", "backup-log", "false")
        eventually("the end of archiving", lambda: broker.log_lines("stopped archiving"))
        unmarked = client.upload(b"unmarked")
        broker.run("config", "set", "backup-log", "true")
        with Broker(partitions=1, flags=["--standby-of", f"file://{folder}/backups"]) as standby:
            wait_until_archived(broker)
            late = client.upload(b"late")
            wait_until_archived(broker)
            same(list(broker.data_dir.glob("documents/changes/*/*")), [])
            broker.stop()
            eventually("the promotion", lambda: tidemill("standby", "promote", "--brokers", standby.http, check=False).returncode == 0, 120)
            standby.wait_until_ready()
            with restored(folder, "--to", "latest") as latest:
                for copy in (Documents(standby), Documents(latest)):
                    for reference, content in ((second, b"second"), (unmarked, b"unmarked"), (late, b"late")):
                        copy.has(reference, content)
                    same(copy.download(deleted).status, 404)
        with restored(folder, "--to", earlier) as copy:
            Documents(copy).has(deleted, b"deleted")
            Documents(copy).has(first, b"first")
            same(Documents(copy).download(late).status, 404)


@suite.check("a corrupt archived document is replaced by a new backup")
def corrupt_document():
    with temporary_directory() as folder, backed_up(folder) as broker:
        wait_until_archived(broker)
        reference = Documents(broker).upload(b"contract")
        (path,) = eventually("the archived document", lambda: [it for it in folder.glob("backups/documents/*/*") if "#" not in it.name])
        path.write_bytes(path.read_bytes()[:-1])
        eventually("a repair", lambda: len(list(folder.glob("backups/backups/*/complete"))) > 1)
        with restored(folder, "--to", "latest") as copy:
            Documents(copy).has(reference, b"contract")


@suite.check("a restore fails without an archived document, and a new backup replaces it")
def missing_document():
    for lost in range(3):
        with temporary_directory() as folder, backed_up(folder) as broker:
            wait_until_archived(broker)
            contents = [b"first", b"second", b"third"]
            references = [Documents(broker).upload(it) for it in contents[:2]]
            wait_until_archived(broker)
            references.append(Documents(broker).upload(contents[2]))
            wait_until_archived(broker)
            broker.stop()
            sorted(folder.glob("backups/documents/*/*"))[lost].unlink()
            restore = ["backup", "restore", "--to", "latest", "--backup-store", f"file://{folder}/backups", "--data-dir", folder / "new"]
            contains(tidemill(*restore, check=False).stderr, "an archived document is missing")
            broker.start()
            eventually("a repair", lambda folder=folder: len(list(folder.glob("backups/backups/*/complete"))) > 1, 90)
            with restored(folder, "--to", "latest") as copy:
                for reference, content in zip(references, contents, strict=True):
                    Documents(copy).has(reference, content)


@suite.check("a broker refuses a document store that lacks the documents of its last one")
def relocation():
    with temporary_directory() as folder, Broker(partitions=1) as broker:
        reference, previous = Documents(broker).upload(b"contract"), broker.data_dir / "documents"
        for target in (folder / "first", folder / "second", broker.data_dir / "documents"):
            broker.stop()
            shutil.rmtree(target, ignore_errors=True)
            broker.flags = ["--document-store", f"file://{target}"] * target.is_relative_to(folder)
            broker.fails_to_start("1 document(s)", str(previous))
            shutil.copytree(previous, target, dirs_exist_ok=True)
            broker.start()
            Documents(broker).has(reference, b"contract")
            previous = target


@suite.check("a backup fails if the document store has lost a document or all contents, and a restore changes no document")
def lost_documents():
    with temporary_directory() as folder:
        store, away = folder / "documents", folder / "away"
        flags = ["--backup-store", f"file://{folder}/backups", "--document-store", f"file://{store}"]
        with Broker(partitions=1, flags=flags) as broker:
            client = Documents(broker)
            reference = client.upload(b"first", "?documentId=invoice")
            broker.run("backup", "create", 1)
            store.rename(away)
            contains(broker.run("document", "upload", __file__, check=False).stderr, "has lost its contents")
            broker.fails("has lost its contents", "backup", "create", 2)
            broker.fails("has lost its contents", "status")
            shutil.rmtree(store, ignore_errors=True)
            away.rename(store)
            next(store.glob("?/*-never")).unlink()
            broker.fails("is missing", "backup", "create", 3)
            same(client.delete(reference), 204)
            restore = ["backup", "restore", 1, *flags, "--data-dir", folder / "restored"]
            broker.fails("the original has deleted or replaced 1 document(s), such as 'invoice'", *restore)
            same(client.download(reference).status, 404)
            second = client.upload(b"second", "?documentId=invoice")
            broker.fails("other content", *restore, "--replace-original")
            client.has(second, b"second")


def lagging_backup(folder, receiver, has_exported, **options):
    """Makes a backup whose snapshot is later than the position of a sink. Returns the instances that the sink lacks."""
    flags = ["--backup-store", f"file://{folder}/backups", "--sink-dir", folder, "--snapshot-log-bytes", "64KiB"]
    with Broker(partitions=1, flags=flags, **options) as broker:
        broker.run("deploy", PROCESSES / "straight.bpmn")
        if has_exported:
            receiver.respond = lambda body, _: (400, {}) if "rejected" in str(body) else None
            add(broker, "hook", receiver.settings())
            broker.create("straight", {"text": "rejected"})
            wait_until_exported(broker, "hook", 1)
        receiver.kill()
        if not has_exported:
            add(broker, "hook", receiver.settings())
        keys = []
        while not list(broker.data_dir.rglob("*.snapshot")):
            keys.append(broker.create("straight", {"text": "x" * 30_000}))
        broker.run("backup", "create", 1)
        return keys


@suite.check("a restored cluster exports the records that a lagging sink lacked, also those from before the snapshot")
def lagging_sink():
    for has_exported in (False, True):
        with temporary_directory() as folder:
            receiver = Receiver(folder)
            keys = set(lagging_backup(folder, receiver, has_exported))
            tidemill("backup", "verify", 1, "--backup-store", f"file://{folder}/backups")
            with restored(folder, 1, "--replace-original", flags=["--sink-dir", folder]) as broker:
                broker.stop()
                broker.start()
                receiver.start()
                eventually("all instances", lambda keys=keys, receiver=receiver: keys <= {str(it["key"]) for it in receiver.read()})
                broker.run("status", "--wait", 60)


@suite.check("a sink whose section is missing keeps its records until it is back or removed")
def forgotten_sink():
    with temporary_directory() as folder:
        receiver, flags = Receiver(folder), ["--config", folder / "tidemill.toml"]
        flags[1].write_text(f'[sinks.out]\ntype = "webhook"\nurl = "{receiver.url}"\nsecret = {{ file = "{receiver.secret_file}" }}\n')
        with Broker(partitions=1, flags=flags) as broker:
            broker.run("topic", "create", "orders")
            broker.run("deploy", PROCESSES / "straight.bpmn", "--topic", "orders")
            wait_until_exported(broker, "out", 2)
            eventually("the registration", lambda: "retention" in (broker.data_dir / "sinks/state.json").read_text())
            for is_removed in (False, True):
                broker.stop()
                broker.flags = []
                broker.start()
                key = broker.create("straight", {}, "orders")
                wait_for_failure(broker, "out", "sinks remove out")
                broker.fails("[sinks.out]", "status")
                broker.fails("sink 'out'", "topic", "delete", "orders", "--yes")
                if not is_removed:
                    broker.stop()
                    broker.flags = flags
                    broker.start()
                    eventually("the instance", lambda key=key: key in {str(it["key"]) for it in receiver.read()})
            broker.run("sinks", "remove", "out", "--yes")
            broker.stop()
            broker.start()
            broker.run("topic", "delete", "orders", "--yes")


@suite.check("a restored cluster knows its configured sinks, their start and their dead letters")
def restored_sinks():
    with temporary_directory() as folder:
        receiver, flags = Receiver(folder), ["--config", folder / "tidemill.toml"]
        flags[1].write_text(f'[sinks.out]\ntype = "webhook"\nurl = "{receiver.url}"\nfrom = "now"\n'
                            f'secret = {{ file = "{receiver.secret_file}" }}\n')
        receiver.respond = lambda body, _: (400, {}) if "rejected" in str(body) else None
        with Broker(partitions=1, flags=[*flags, "--backup-store", f"file://{folder}/backups"]) as broker:
            broker.run("deploy", PROCESSES / "straight.bpmn")
            broker.create("straight", {"text": "rejected"})
            wait_until_exported(broker, "out", 1)
            letters = eventually("the letters", lambda: dead_letters(broker, "out"))
            receiver.kill()
            key = broker.create("straight")
            eventually("the registration", lambda: "retention" in (broker.data_dir / "sinks/state.json").read_text())
            broker.run("backup", "create", 1)
        with restored(folder, 1, "--replace-original") as broker:
            wait_for_failure(broker, "out", "[sinks.out]")
            same(dead_letters(broker, "out"), letters)
        with restored(folder, 1, "--replace-original", flags=flags):
            receiver.start()
            eventually("the backlog", lambda: key in {str(it["key"]) for it in receiver.read()})


@suite.check("an older copy of a disk is reported until the next backup, and the latest state is not guessed")
def older_disk():
    with temporary_directory() as folder, backed_up(folder) as broker:
        broker.run("deploy", PROCESSES / "straight.bpmn")
        wait_until_archived(broker)
        broker.stop()
        shutil.copytree(broker.data_dir, folder / "older")
        broker.start()
        broker.create("straight")
        broker.stop()
        broker.data_dir = folder / "older"
        broker.start()
        for _ in range(3):
            broker.create("straight")
        eventually("the problem", lambda: "has forked" in broker.run("status", check=False).stderr)
        restore = ["backup", "restore", "--to", "latest", "--backup-store", f"file://{folder}/backups", "--data-dir", folder / "new"]
        broker.fails("has forked", *restore)
        broker.run("backup", "create")
        eventually("its end", lambda: broker.run("status", check=False).returncode == 0)
        broker.run(*restore)


@suite.check("the last backup with all of its objects is not deleted without a confirmation")
def last_backup():
    with temporary_directory() as folder, Broker(partitions=1, flags=["--backup-store", f"file://{folder}"]) as broker:
        for backup in (1, 2):
            broker.run("backup", "create", backup)
        (folder / "backups/1/partition-1").write_text("corrupt")
        for place in ([], broker.flags):
            broker.fails("--yes", "backup", "delete", 2, *place)


@suite.check("a copy leaves the original's users, documents, services and backups alone, until it replaces it")
def copies():
    with temporary_directory() as folder:
        documents, service = ["--document-store", f"file://{folder}/documents"], Mock()
        with backed_up(folder, *documents, users={"root": "--role admin"}) as original:
            reference, tasks = Documents(original, "root").upload(b"contract"), Tasks(original, "root")
            tasks.start(tasks.deploy_task({"url": service.url}))
            original.run("backup", "create", 7)
            users = original.users_file.read_text()
            copy = restored(folder, 7, *documents, flags=original.flags)
            copy.has_automatic_backups = True
            copy.log_in("root")
            with copy:
                runtime = copy.spawn("connectors", *connectors(), environment={"TIDEMILL_LOG": "warn"})
                contains(runtime.stderr.readline(), "replace-original")
                copy.run("user", "add", "tester", "--role", "admin", "--password-stdin", input=PASSWORD)
                same((original.users_file.read_text(), Documents(copy, "root").delete(reference)), (users, 409))
                eventually("the report", lambda: "makes no backups" in copy.run("status", check=False).stderr)
                same(({it["clusterId"] for it in copy.json("backup", "list")["items"]}, service.requests), ({original.health()["cluster_id"]}, []))
                original.fails("not restored", "cluster", "replace-original")
                original.stop()
                copy.run("cluster", "replace-original")
                eventually("the call", lambda: service.requests)
                same(Documents(copy, "root").delete(reference), 204)
                copy.stop()
                copy.start()
                expect("replace-original" not in copy.run("status", "--wait", 60).stderr, "the decision was forgotten")


@suite.check("a file sink refuses the directory of another cluster")
def foreign_directory():
    with temporary_directory() as folder:
        target, flags = Directory(folder / "out"), ["--sink-dir", folder]
        for is_first in (True, False):
            with Broker(partitions=1, flags=flags) as broker:
                broker.run("deploy", PROCESSES / "straight.bpmn")
                add(broker, "out", target.settings())
                wait_until_exported(broker, "out", 1) if is_first else wait_for_failure(broker, "out", "belongs to cluster")
        same(len(target.files()), 1)


@suite.check("a topic outlasts its unexported records and dead letters, unless an operator gives them up")
def topics():
    with temporary_directory() as folder, Broker(partitions=1, flags=["--sink-dir", folder]) as broker:
        receiver = Receiver(folder)
        receiver.respond = lambda body, _: (400, {}) if "rejected" in str(body) else None
        add(broker, "hook", receiver.settings() | {"topics": ["covered"]})
        for topic in ("covered", "other"):
            broker.run("topic", "create", topic)
            broker.run("deploy", PROCESSES / "straight.bpmn", "--topic", topic)
        broker.create("straight", {"text": "rejected"}, "covered")
        wait_until_exported(broker, "hook", 1)
        broker.fails("dead letters", "topic", "delete", "covered", "--yes")
        receiver.kill()
        broker.create("straight", {}, "covered")
        broker.run("topic", "delete", "other", "--yes")
        broker.fails("sinks skip hook", "topic", "delete", "covered", "--yes", "--force")
        broker.fails(("--yes", "has not exported"), "sinks", "remove", "hook")
        broker.run("sinks", "skip", "hook")
        broker.fails("--force", "topic", "delete", "covered", "--yes")
        broker.run("topic", "delete", "covered", "--yes", "--force")


@suite.check("a sink has every instance that was acknowledged while its topic was deleted")
def topic_in_use():
    with temporary_directory() as folder, Broker(partitions=1, flags=["--sink-dir", folder]) as broker:
        receiver, keys = Receiver(folder), set()
        add(broker, "hook", receiver.settings())
        for number in range(5):
            topic = f"topic{number}"
            broker.run("topic", "create", topic)
            broker.run("deploy", PROCESSES / "straight.bpmn", "--topic", topic)
            with ThreadPoolExecutor(1) as pool:
                deletion = pool.submit(broker.run, "topic", "delete", topic, "--yes", "--force", check=False)
                while not deletion.done():
                    with contextlib.suppress(AssertionError):
                        keys.add(broker.create("straight", {}, topic))
                    # The sink has to catch up once, or the deletion is refused.
                    time.sleep(0.1 + 0.1 * number)
            if deletion.result().returncode != 0:
                broker.run("topic", "delete", topic, "--yes", "--force")
        expect(keys, "an instance was created")
        same(keys - {str(it["key"]) for it in receiver.read()}, set())


@suite.check("a backup fails if it cannot read the records that a lagging sink needs")
def corrupt_unexported():
    with temporary_directory() as folder:
        flags = ["--backup-store", f"file://{folder}/backups", "--sink-dir", folder, "--snapshot-log-bytes", "64KiB"]
        with Broker(partitions=1, flags=flags) as broker:
            receiver = Receiver(folder)
            receiver.kill()
            add(broker, "hook", receiver.settings())
            broker.run("deploy", PROCESSES / "straight.bpmn")
            broker.create("straight", {"text": "the unexported order"})
            for _ in range(3):
                earlier = set(broker.data_dir.rglob("*.snapshot"))
                while set(broker.data_dir.rglob("*.snapshot")) <= earlier:
                    broker.create("straight", {"text": "x" * 30_000})
                broker.search("incidents")
            (segment,) = (it for it in broker.data_dir.glob("partitions/1/journal/*") if b"unexported order" in it.read_bytes())
            with segment.open("r+b") as file:
                file.seek(segment.read_bytes().index(b"unexported order"))
                file.write(b"corrupt")
            broker.fails("sinks skip", "backup", "create", 1)
            broker.run("sinks", "skip", "hook")
            eventually("a backup", lambda: broker.run("backup", "create", check=False).returncode == 0)


@suite.check("status fails before the size limit of the history deletes anything")
def history_size():
    with Broker(partitions=4, flags=["--history-bytes", "64MiB"]) as broker:
        broker.run("deploy", PROCESSES / "straight.bpmn")
        keys = []

        def fill():
            keys.extend(broker.create("straight", {"text": random_text()}, awaitCompletion=True) for _ in range(4))
            same(len(broker.search("process-instances")), len(keys))
            return broker.metric("tidemill_problem", 'kind="history-size"') or time.sleep(0.5)

        eventually("the problem", fill, 120)
        broker.fails("80% of its size limit", "status")
        broker.run("config", "set", "history-rolling", "true")
        eventually("its end", lambda: broker.run("status", check=False).returncode == 0)


def random_text():
    return random.randbytes(250_000).hex()


@suite.check("commands ask before they destroy a last copy")
def confirmations():
    with temporary_directory() as folder, Broker(partitions=1) as broker:
        definition = broker.deploy({"p.bpmn": (PROCESSES / "straight.bpmn").read_text()})["deployments"][0]["processDefinition"]
        keys = [broker.create("straight", awaitCompletion=True) for _ in range(2)]
        reference, file = json.dumps(Documents(broker).upload(b"contract")), folder / "file"
        file.write_text("notes")
        for shown, *words in [
            ("of process straight", "delete", "instance", keys[0]),
            ("1 instance(s)", "delete", "resource", definition["processDefinitionKey"], "--history"),
            (str(file), "document", "download", reference, file),
            ("document", "document", "delete", reference),
        ]:
            broker.fails((shown, "--yes"), *words)
            broker.run(*words, "--yes")
        same(file.read_text(), "contract")


if __name__ == "__main__":
    sys.exit(suite.main())
