"""A real OpenSearch server on loopback, which `./test install/opensearch` installs."""

import json
import os
import pathlib
import pwd
import shutil
import subprocess
import tempfile

from tests.harness import DISCONNECTED, TARGET, TIMEOUT_SECONDS, Http, Skipped, eventually, expect, free_port

INSTALLATION = TARGET / "tools" / "opensearch"
# These options reduce the CPU time of a short run, but lower the peak throughput.
QUICK_START = ["-Xms512m", "-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"]
LOGGING = """
appender.console.type = Console
appender.console.name = console
appender.console.layout.type = PatternLayout
appender.console.layout.pattern = %d %p %m%n
rootLogger.level = warn
rootLogger.appenderRef.console.ref = console
"""


def link_or_copy(source, destination):
    try:
        os.link(source, destination)
    except OSError:
        shutil.copy2(source, destination)


class Server(Http):
    """A single node without plugins. It can be killed and started again on the same data."""

    def __init__(self, java_options=QUICK_START, settings=None):
        if not (INSTALLATION / "installed").exists():
            raise Skipped("OpenSearch is not installed; run ./test install/opensearch")
        self.directory = tempfile.TemporaryDirectory(prefix="tidemill-opensearch-")
        self.home, self.port, self.process = pathlib.Path(self.directory.name), free_port(), None
        super().__init__(f"127.0.0.1:{self.port}", {"content-type": "application/json"})
        self.url, self.java_options = f"http://127.0.0.1:{self.port}", java_options
        for name in ("config", "data", "logs", "plugins", "tmp"):
            (self.home / name).mkdir()
        settings = {
            "discovery.type": "single-node",
            "network.host": "127.0.0.1",
            "http.port": self.port,
            "transport.port": free_port(),
            "cluster.routing.allocation.disk.threshold_enabled": False,
        } | (settings or {})
        (self.home / "config" / "opensearch.yml").write_text(json.dumps(settings, indent=1))
        (self.home / "config" / "log4j2.properties").write_text(LOGGING)
        # OpenSearch refuses to run as root.
        self.account, self.prefix = {}, INSTALLATION.resolve()
        if os.geteuid() == 0:
            nobody = pwd.getpwnam("nobody")
            self.account = {"user": nobody.pw_uid, "group": nobody.pw_gid, "extra_groups": []}
            for path in (self.home, *self.home.rglob("*")):
                os.chown(path, nobody.pw_uid, nobody.pw_gid)
            if not all(path.stat().st_mode & 0o001 for path in self.prefix.parents):
                self.prefix = shutil.copytree(self.prefix, self.home / "prefix", symlinks=True, copy_function=link_or_copy)
        # Only the HTTP module is needed, and the others slow down the start.
        for name in ("lib", "agent", "modules/transport-netty4"):
            shutil.copytree(self.prefix / "libexec" / "opensearch" / name, self.home / name, copy_function=link_or_copy)

    def start(self):
        home = self.home
        command = [
            self.prefix / "lib" / "jvm" / "bin" / "java",
            *self.java_options,
            "-javaagent:agent/opensearch-agent.jar",
            "-Dlog4j2.disable.jmx=true",
            f"-Djava.io.tmpdir={home / 'tmp'}",
            f"-Dopensearch.path.home={home}",
            f"-Dopensearch.path.conf={home / 'config'}",
            "-Dopensearch.distribution.type=tar",
            *("-cp", "lib/*", "org.opensearch.bootstrap.OpenSearch"),
        ]
        with open(home / "output.log", "ab") as log:
            self.process = subprocess.Popen(command, cwd=home, env={}, stdin=subprocess.DEVNULL, stdout=log, stderr=log, **self.account)

        def is_ready():
            expect(self.process.poll() is None, f"OpenSearch exited:\n{(home / 'output.log').read_text()[-3000:]}")
            return self.request("GET", "/_cluster/health?wait_for_status=yellow").status == 200

        eventually("the start of OpenSearch", is_ready, seconds=3 * TIMEOUT_SECONDS, retry_on=DISCONNECTED)

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()

    def hits(self, pattern):
        """All documents in the matching indices or aliases, ordered by partition and position."""
        self.call("POST", f"/{pattern}/_refresh")
        query, hits = {"size": 5000, "sort": ["partitionId", "position"]}, []
        while page := self.call("POST", f"/{pattern}/_search?allow_partial_search_results=false", query)["hits"]["hits"]:
            hits += page
            # The next page starts after this one, which would hide a duplicate at the boundary. The count reveals it.
            query["search_after"] = page[-1]["sort"]
        expect(len(hits) == self.call("GET", f"/{pattern}/_count")["count"], "the pages contain all documents")
        return hits

    def __enter__(self):
        try:
            self.start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        self.kill()
        self.directory.cleanup()


def bulk_lines(prefix, document, day):
    """The two lines of a bulk request with which Zeebe's exporter would index a document."""
    partition, value_type = document["partitionId"], document["valueType"].lower().replace("_", "-")
    action = {"_index": f"{prefix}_{value_type}_8.6.0_{day}", "_id": f"{partition}-{document['position']}", "routing": str(partition)}
    return "".join(json.dumps(line, separators=(",", ":")) + "\n" for line in ({"index": action}, document)).encode()
