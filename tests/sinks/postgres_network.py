"""The postgres sink with what lies between it and the database: TLS modes, PgBouncer, and distance."""

import contextlib
import itertools
import pathlib
import subprocess
import sys
import tempfile
import threading
import time

from tests.harness import PROCESSES, Authority, Broker, Suite, eventually, expect, free_address, is_listening, same
from tests.harness.certificates import P256
from tests.history.sqlite_copy import expired_segment_count
from tests.sinks.exports import Link, add, create, wait_for_failure, wait_until_exported
from tests.sinks.postgres_server import Database, Server

suite = Suite("postgres network")
DAY_MS, EXPIRING = 86_400_000, ["--history-days", "1", "--controlled-clock"]
PARTITION_COUNT, DAY_COUNT = 16, 365 if "--year" in sys.argv else 40


@suite.check("each sslmode connects exactly where psql does")
def ssl_modes():
    with tempfile.TemporaryDirectory() as folder, Broker(partitions=1, flags=["--sink-dir", folder]) as broker:
        own, other = (Authority(pathlib.Path(folder), name, P256) for name in ("own", "other"))
        modes, numbers = ("disable", "allow", "prefer", "require", "verify-ca", "verify-full"), itertools.count()
        for has_tls, rule in ((True, "hostssl"), (True, "hostnossl"), (False, "host")):
            server = Server(own.sign("server", "localhost") if has_tls else None, ["fsync=off"])
            (server.data / "pg_hba.conf").write_text(f"{rule} all postgres 127.0.0.1/32 trust\n")
            with server:
                for mode, host, root in itertools.product(modes, ("localhost", "127.0.0.1"), (None, own.pem, other.pem)):
                    url = f"postgres://postgres@{host}:{server.port}/postgres?sslmode={mode}"
                    url += f"&sslrootcert={root}" if root else ""
                    psql = subprocess.run([server.programs / "psql", url, "-c", ""], capture_output=True, env={"HOME": folder})
                    name = f"s{next(numbers)}"
                    add(broker, name, {"type": "postgres", "url": url, "schema": "tested", "topics": ["none"]})
                    response = broker.request("POST", f"/sinks/{name}/test")
                    expect((response.status == 200) == (psql.returncode == 0), f"{rule}, {url}: {response.text}, {psql.stderr}")
                    broker.post(f"/sinks/{name}/remove")


@suite.check("a client certificate is presented, and a URL with several hosts skips a read-only one")
def identity():
    with tempfile.TemporaryDirectory() as folder, Broker(partitions=1, flags=["--sink-dir", folder]) as broker:
        own = Authority(pathlib.Path(folder), "own", P256)
        server = Server(own.sign("server", "localhost"), ["fsync=off", "ssl_ca_file=ca.pem"])
        (server.data / "ca.pem").write_text(own.pem.read_text())
        (server.data / "pg_hba.conf").write_text("hostssl all postgres 127.0.0.1/32 trust clientcert=verify-ca\n")
        with server, Server(own.sign("standby", "localhost"), ["fsync=off", "default_transaction_read_only=on"]) as standby:
            url = f"postgres://postgres@localhost:{standby.port},localhost:{server.port}/postgres?sslrootcert={own.pem}"
            add(broker, "mutual", {"type": "postgres", "url": url})
            broker.fails("certificate", "sinks", "test", "mutual")
            certificate, key = own.sign("client", "postgres")
            broker.run("sinks", "change", "mutual", "--url", f"{url}&sslcert={certificate}&sslkey={key}")
            broker.run("sinks", "test", "mutual")
            broker.fails("--sink-dir", "sinks", "change", "mutual", "--url", f"{url}&sslcert={certificate}&sslkey=/key")


def fill(broker, name, day_count, partition_count):
    """An instance on each partition for each day up to today. All but the last few expire."""
    broker.run("deploy", PROCESSES / "straight.bpmn")
    keys = []
    for step in (-day_count, *[1] * day_count):
        broker.post("/actuator/clock/add", {"offsetMilli": step * DAY_MS})
        keys += [create(broker, number=len(keys) + it) for it in range(partition_count)]
    wait_until_exported(broker, name, partition_count)
    broker.stop()
    broker.start()
    keys += [create(broker, number=-1) for _ in range(partition_count)]
    eventually("the expiry", lambda: expired_segment_count(broker) >= (day_count - 3) * partition_count)
    return keys


@suite.check("PgBouncer's transaction mode exports and searches, and leaks no setting")
def pgbouncer():
    address = free_address()
    with Server(settings=["fsync=off"]) as server, Broker(partitions=2, flags=EXPIRING) as broker:
        users, settings = server.data.parent / "users", server.data.parent / "pgbouncer.ini"
        users.write_text('"postgres" ""\n')
        settings.write_text(f"[databases]\n* = host=127.0.0.1 port={server.port}\n[pgbouncer]\nlisten_addr = 127.0.0.1\n"
                            f"listen_port = {address.split(':')[1]}\nunix_socket_dir =\nauth_type = trust\nauth_file = {users}\n"
                            "pool_mode = transaction\ndefault_pool_size = 2\nserver_round_robin = 1\n")
        with subprocess.Popen(["pgbouncer", "-q", settings], cwd="/", **server.account) as pooler, contextlib.ExitStack() as stack:
            stack.callback(pooler.kill)
            eventually("PgBouncer", lambda: is_listening(address))
            database, url = Database(server, "pooled"), f"postgres://postgres@{address}/postgres"
            add(broker, "pooled", database.settings() | {"url": url})
            broker.run("sinks", "test", "pooled")
            keys = fill(broker, "pooled", 20, 2)
            same(sorted(int(it["processInstanceKey"]) for it in broker.search("process-instances", page_size=7)), sorted(keys))
            same(broker.get(f"/v2/process-instances/{keys[0]}")["state"], "COMPLETED")
            query = "SELECT current_setting('search_path') || current_setting('statement_timeout')"
            for _ in range(4):
                same(subprocess.check_output([server.programs / "psql", url, "-Atc", query], text=True), '"$user", public0\n')
            expect(not broker.log_lines("sink failed", "error"), broker.log())

            # A column that the sink cannot fill is the fault of the database, not of an instance.
            wait_until_exported(broker, "pooled", 2)
            database.sql("ALTER TABLE variables ADD extra int NOT NULL DEFAULT 0; ALTER TABLE variables ALTER extra DROP DEFAULT")
            create(broker, number=1)
            wait_for_failure(broker, "pooled", "extra")


class Distant(Link):
    """Delays responses. It counts the requests that are sent after a response, which are the sequential round trips."""

    delay, count, has_response, lock = 0, 0, True, threading.Lock()

    def copy(self, source, destination):
        is_request = source.getsockname()[1] == self.port
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 20):
                with self.lock:
                    is_new = is_request and self.has_response
                    self.count, self.has_response = self.count + is_new, not is_request
                time.sleep(self.delay * is_new)
                destination.sendall(data)
        self.close(source, destination)


@suite.check("a page of expired instances takes at most ten round trips")
def round_trips():
    flags = [*EXPIRING, "--shards", "1"]
    with Server(settings=["fsync=off"]) as server, Broker(partitions=PARTITION_COUNT, flags=flags) as broker:
        link = Distant(server.port)
        add(broker, "far", {"type": "postgres", "url": f"postgres://postgres@127.0.0.1:{link.port}/postgres"})
        keys = fill(broker, "far", DAY_COUNT, PARTITION_COUNT)
        wait_until_exported(broker, "far", PARTITION_COUNT)
        broker.post("/sinks/far/pause")
        time.sleep(1)
        link.delay, counts = 0.006, []
        variable = {"variables": [{"name": "number", "value": "33"}]}
        for query, expected, total in [
            ({"sort": [{"field": "startDate", "order": "DESC"}]}, keys[::-1], len(keys)),
            ({"sort": [{"field": "startDate"}]}, keys, len(keys)),
            ({"sort": [{"field": "processInstanceKey"}]}, sorted(keys), len(keys)),
            ({"filter": variable}, [keys[33]], 1),
            ({"filter": {"variables": [{"name": "number", "value": {"$like": "*"}}]}, "sort": [{"field": "endDate"}]}, keys, len(keys)),
        ]:
            link.count, start = 0, time.monotonic()
            response = broker.post("process-instances/search", query | {"page": {"limit": 20}})
            counts.append(f"{link.count} in {time.monotonic() - start:.2f} s")
            found, page = [int(it["processInstanceKey"]) for it in response["items"]], response["page"]
            # Instances of one millisecond may be in another order.
            expect(len(found) == len(expected[:20]) and set(found) <= set(expected[: 2 * PARTITION_COUNT]), f"{query}: {found}")
            expect(page["totalItems"] == total or (page["hasMoreTotalItems"] and page["totalItems"] < total), page)
            expect(link.count <= 10 and not response.get("incompletePartitions"), f"{query}: {counts}")
        return ", ".join(counts)


if __name__ == "__main__":
    sys.exit(suite.main(only=[word for word in sys.argv[1:] if word != "--year"]))
