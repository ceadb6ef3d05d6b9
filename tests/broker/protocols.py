#!/usr/bin/env python3
"""Interoperability with other programs: gRPC's headers, nginx's limits, key types and SIGHUP.

Usage: protocols.py [WORD...]. Needs curl, nginx and openssl.
"""

import contextlib
import json
import os
import pathlib
import pty
import shutil
import signal
import socket
import subprocess
import sys
import tempfile

import curl
from calls import Client, is_refused, protocol
from checks import Skipped, Suite, eventually, expect
from common import PATIENCE_SECONDS, Broker
from ports import free_address

suite = Suite("protocols")
INVALID_ARGUMENT, DEADLINE_EXCEEDED = "3", "4"


def creation(job_type):
    variables = json.dumps({"type": job_type})
    return protocol.CreateProcessInstanceRequest(bpmnProcessId="one_task", version=-1, variables=variables)


@suite.check("only gRPC requests are executed")
def content_types():
    with Broker(partitions=1) as broker, Client(broker.grpc) as client:
        client.deploy("one_task")

        # If the broker refuses a request before its body has arrived, it resets the stream with NO_ERROR after the
        # response (RFC 9113, section 8.1). curl 7.88 then discards the response, so refused requests are repeated.
        def create(content_type, *options, attempts=10):
            url, message = f"http://{broker.grpc}", creation("a")
            return curl.call(url, "CreateProcessInstance", message, *options, content_type=content_type, attempts=attempts)

        for content_type in ["", "text/plain", "multipart/form-data", "application/grpc-web", "application/grpcx"]:
            expect(create(content_type).status == 415, f"'{content_type}' was accepted")
        expect(create("application/grpc", "-X", "PUT").status == 405, "PUT was accepted")
        for timeout, code in [("soon", INVALID_ARGUMENT), ("0S", DEADLINE_EXCEEDED)]:
            response = create("application/grpc", "-H", f"grpc-timeout: {timeout}")
            expect(response.headers.get("grpc-status") == code, response)
        expect(not client.activate("a"), "a refused request created an instance")
        for content_type in ["application/grpc", "application/grpc+proto", "Application/GRPC; charset=utf-8"]:
            response = create(content_type, "-H", "grpc-timeout: 1H", attempts=1)
            expect(response.headers.get("grpc-status") == "0", response)


@suite.check("waiting calls end at their deadline and take no jobs afterwards")
def deadlines():
    hour_ms = 3_600_000
    calls = {
        "ActivateJobs": protocol.ActivateJobsRequest(
            type="a", worker="w", timeout=hour_ms, maxJobsToActivate=1, requestTimeout=hour_ms
        ),
        "StreamActivatedJobs": protocol.StreamActivatedJobsRequest(type="a", worker="w", timeout=hour_ms),
        "CreateProcessInstanceWithResult": protocol.CreateProcessInstanceWithResultRequest(
            request=creation("b"), requestTimeout=hour_ms
        ),
    }
    with Broker(partitions=1) as broker, Client(broker.grpc) as client:
        client.deploy("one_task")
        for rpc, message in calls.items():
            response = curl.call(f"http://{broker.grpc}", rpc, message, "-H", "grpc-timeout: 200m")
            expect(response.headers.get("grpc-status") == DEADLINE_EXCEEDED, f"{rpc}: {response}")
        client.create("one_task", type="a")
        eventually("the activation of the job", lambda: client.activate("a"))


def accepts_connections(address):
    host, port = address.split(":")
    with socket.socket() as connection:
        return connection.connect_ex((host, int(port))) == 0


@contextlib.contextmanager
def nginx(upstream):
    """A gRPC proxy with default buffers. Yields its address."""
    program = shutil.which("nginx") or shutil.which("nginx", path="/usr/sbin")
    if not program:
        raise Skipped("`nginx` is missing")
    with tempfile.TemporaryDirectory(prefix="tidemill-nginx-") as directory:
        address, config = free_address(), pathlib.Path(directory) / "nginx.conf"
        kinds = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
        config.write_text(f"""
            daemon off; master_process off; pid {directory}/pid; events {{}}
            http {{
                access_log off; {" ".join(f"{kind}_temp_path {directory}/{kind};" for kind in kinds)}
                server {{ listen {address} http2; location / {{ grpc_pass {upstream}; }} }}
            }}""")
        with subprocess.Popen([program, "-p", directory, "-e", "stderr", "-c", config]) as process:
            try:
                eventually("the start of nginx", lambda: accepts_connections(address))
                yield address
            finally:
                process.kill()


@suite.check("long error texts pass nginx")
def long_errors():
    with Broker(partitions=1) as broker, nginx(broker.grpc) as address, Client(address) as client:
        for part in ["a", "a ", "漢"]:
            for count in [*range(200, 4000, 100), 10_000]:
                is_refused("NOT_FOUND", part * 100, client.create, part * count)


@suite.check("an unsupported key is reported with the name of its file")
def unsupported_keys():
    if not shutil.which("openssl"):
        raise Skipped("`openssl` is missing")
    with tempfile.TemporaryDirectory(prefix="tidemill-keys-") as directory:
        pem, key = f"{directory}/certificate.pem", f"{directory}/private.key"
        command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-521 -nodes -subj /CN=a".split()
        subprocess.run([*command, "-keyout", key, "-out", pem], check=True, capture_output=True)
        broker = Broker(directory)
        start = broker.command()[1:]
        peer = ["--cluster-size", "2", "--peer-addr", free_address(), "--contact-points", free_address()]
        for words in [
            [*start, "--tls-cert", pem, "--tls-key", key],
            [*start, *peer, "--peer-tls-cert", pem, "--peer-tls-key", key, "--peer-tls-ca", pem],
            ["status", "--address", f"https://{broker.grpc}", "--client-cert", pem, "--client-key", key],
        ]:
            error = broker.run(*words, check=False).stderr
            expect(f"{key}: unsupported private key" in error and "P-384" in error, error)


@suite.check("a broker survives SIGHUP and the loss of its terminal")
def hangup():
    broker = Broker(partitions=1)
    controller, terminal = pty.openpty()
    with subprocess.Popen(broker.command(), stdin=terminal, stdout=terminal, stderr=terminal) as process:
        try:
            broker.run("status", "--wait", str(PATIENCE_SECONDS))
            os.close(terminal)
            os.close(controller)
            process.send_signal(signal.SIGHUP)
            # Writes to the log, which fails now.
            broker.run("topic", "create", "later")
            process.terminate()
            expect(process.wait(PATIENCE_SECONDS) == 0, f"exit code {process.returncode}")
        finally:
            process.kill()


if __name__ == "__main__":
    sys.exit(suite.main())
