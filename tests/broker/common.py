"""Starting and stopping a broker for tests: ports and a data directory of its own, its log kept."""
import json
import os
import pathlib
import signal
import subprocess
import tempfile
import time
import urllib.error
import urllib.request

from ports import free_address

ROOT = pathlib.Path(__file__).resolve().parents[2]
TARGET = pathlib.Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target"))
# The binary under test: the development build, unless TEST_BINARY names another one.
TIDEMILL = pathlib.Path(os.environ.get("TEST_BINARY", TARGET / "debug" / "tidemill"))


# Exit code of a start whose port is taken (core/src/exit.rs).
PORT_IN_USE = 12
# For what takes a moment, on machines that stand still at times.
PATIENCE_SECONDS = 120
# The history is slow in the development build, so only the suites that pass --history have one.
os.environ.setdefault("TIDEMILL_HISTORY", "off")


class Broker:
    """One broker process; start it again on the same directory as often as wanted."""

    def __init__(self, data_dir=None, partitions=2, io="auto", flags=()):
        self.folder = tempfile.TemporaryDirectory(prefix="tidemill-test-")
        self.data_dir = pathlib.Path(data_dir or self.folder.name) / "data"
        self.log_path = pathlib.Path(self.folder.name) / "broker.log"
        self.grpc, self.http, self.rest = free_address(), free_address(), free_address()
        self.partitions, self.io, self.flags = partitions, io, list(flags)
        self.process = None
        self.has_served = False
        # More arguments for subprocess.Popen, such as preexec_fn.
        self.popen = {}

    def environment(self):
        return dict(os.environ, TIDEMILL_ADDRESS=self.grpc, TIDEMILL_HTTP_ADDRESS=self.http,
                    TIDEMILL_GATEWAY=self.grpc, TIDEMILL_REST=self.rest)

    def command(self):
        return [str(TIDEMILL), "start", "--data-dir", str(self.data_dir), "--grpc-addr", self.grpc,
                "--http-addr", self.http, "--rest-addr", self.rest, "--partitions", str(self.partitions),
                "--io", self.io, *self.flags]

    def launch(self):
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(self.command(), stdout=log, stderr=log, stdin=subprocess.DEVNULL,
                                            **self.popen)

    def start(self, wait=PATIENCE_SECONDS):
        """Starts it and gives the seconds until the first healthy Topology answer."""
        began = time.monotonic()
        self.launch()
        while time.monotonic() - began < wait:
            if self.process.poll() == PORT_IN_USE and not self.has_served:
                # Somebody who is no test was quicker.
                self.grpc, self.http, self.rest = free_address(), free_address(), free_address()
                self.launch()
            elif self.process.poll() is not None:
                raise AssertionError(f"the broker ended with {self.process.returncode}:\n{self.log()}")
            done = self.run("status", "--json", check=False)
            partitions = json.loads(done.stdout)["partitions"] if done.returncode == 0 else []
            if partitions and all(partition["health"] == "HEALTHY" for partition in partitions):
                self.has_served = True
                return time.monotonic() - began
            time.sleep(0.01)
        raise AssertionError(f"the broker was not ready in {wait} s:\n{self.log()}")

    def kill(self):
        self.process.send_signal(signal.SIGKILL)
        self.process.wait()

    def stop(self):
        """SIGTERM; gives the exit code."""
        self.process.send_signal(signal.SIGTERM)
        return self.process.wait(timeout=PATIENCE_SECONDS)

    def metric(self, name):
        """The sum of a metric over its labels."""
        lines = self.get("/metrics")[1].splitlines()
        return sum(float(line.split()[-1]) for line in lines if line.split("{")[0] == name)

    def until_busy(self, more=20):
        """Until it has taken so many more commands."""
        goal, until = self.metric("tidemill_gateway_requests_total") + more, time.monotonic() + PATIENCE_SECONDS
        while self.metric("tidemill_gateway_requests_total") < goal:
            assert time.monotonic() < until, f"nobody asks for anything in {PATIENCE_SECONDS} s"
            time.sleep(0.02)

    def get(self, path, timeout=PATIENCE_SECONDS):
        """Status and text of an HTTP answer."""
        try:
            with urllib.request.urlopen(f"http://{self.http}{path}", timeout=timeout) as answer:
                return answer.status, answer.read().decode()
        except urllib.error.HTTPError as error:
            return error.code, error.read().decode()

    def run(self, *arguments, check=True):
        command = [str(TIDEMILL), *arguments]
        done = subprocess.run(command, env=self.environment(), capture_output=True, text=True, timeout=300)
        if check and done.returncode:
            raise AssertionError(f"tidemill {' '.join(arguments)} failed: {done.stderr}\n{self.log()}")
        return done

    def resident_bytes(self, field="VmRSS"):
        text = pathlib.Path(f"/proc/{self.process.pid}/status").read_text()
        (line,) = [line for line in text.splitlines() if line.startswith(f"{field}:")]
        return int(line.split()[1]) * 1024

    def log(self):
        return self.log_path.read_text(errors="replace")[-4000:] if self.log_path.exists() else ""

    def records(self, word=""):
        """Committed records of all partitions whose text holds the word; there may be hundreds of megabytes of others."""
        for partition in range(1, self.partitions + 1):
            position = 0
            while lines := self.page(partition, position):
                yield from (json.loads(line) for line in lines if word in line)
                position = json.loads(lines[-1])["position"] + 1

    def page(self, partition, position):
        status, text = self.get(f"/records?partition={partition}&from={position}&wait_ms=0")
        assert status == 200, f"records of partition {partition}: {text}"
        return text.split("\n")[:-1]

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        if self.process and self.process.poll() is None:
            self.process.kill()
            self.process.wait()
        self.folder.cleanup()
