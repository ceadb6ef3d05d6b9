"""Interoperability with other programs: gRPC's headers, nginx's limits, key types and SIGHUP.

Usage: python -m tests.broker.protocols [WORD...]. Needs curl, nginx and openssl.
"""

import contextlib
import functools
import http.client
import json
import os
import pathlib
import pty
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import threading

from h2.connection import H2Connection
from h2.events import StreamEnded

from tests.harness import (
    Authority,
    Broker,
    Skipped,
    Suite,
    curl,
    eventually,
    expect,
    expect_refused,
    free_address,
    is_listening,
    require,
    same,
    temporary_directory,
)
from tests.harness.rpc import SERVICE, Client, protocol

suite = Suite("protocols")
INVALID_ARGUMENT, DEADLINE_EXCEEDED = "3", "4"


def creation(job_type):
    variables = json.dumps({"type": job_type})
    return protocol.CreateProcessInstanceRequest(bpmnProcessId="one_task", version=-1, variables=variables)


def send_creation(address, content_type, method="POST", timeout=""):
    """Returns the headers and trailers. curl 7.88 discards a response that arrives before it has sent its request."""
    connection, message, received = H2Connection(), creation("a").SerializeToString(), {}
    headers = {":method": method, ":scheme": "http", ":authority": address, ":path": f"{SERVICE}CreateProcessInstance",
               "te": "trailers", "content-type": content_type, "grpc-timeout": timeout}
    connection.initiate_connection()
    connection.send_headers(1, [header for header in headers.items() if header[1]])
    connection.send_data(1, b"\0" + len(message).to_bytes(4, "big") + message, end_stream=True)
    with socket.create_connection(tuple(address.split(":")), timeout=60) as stream:
        stream.sendall(connection.data_to_send())
        while data := stream.recv(65536):
            for event in connection.receive_data(data):
                received |= {name.decode(): value.decode() for name, value in getattr(event, "headers", [])}
                if isinstance(event, StreamEnded):
                    return received
    raise AssertionError(f"the connection was closed after {received}")


@suite.check("only gRPC requests are executed")
def content_types():
    with Broker(partitions=1) as broker, Client(broker.grpc) as client:
        client.deploy("one_task")
        create = functools.partial(send_creation, broker.grpc)
        for content_type in ["", "text/plain", "multipart/form-data", "application/grpc-web", "application/grpcx"]:
            expect(create(content_type)[":status"] == "415", f"'{content_type}' was accepted")
        expect(create("application/grpc", "PUT")[":status"] == "405", "PUT was accepted")
        for timeout, code in [("soon", INVALID_ARGUMENT), ("0S", DEADLINE_EXCEEDED)]:
            response = create("application/grpc", timeout=timeout)
            expect(response.get("grpc-status") == code, response)
        expect(not client.activate("a"), "a refused request created an instance")
        for content_type in ["application/grpc", "application/grpc+proto", "Application/GRPC; charset=utf-8"]:
            response = create(content_type, timeout="1H")
            expect(response.get("grpc-status") == "0", response)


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


@contextlib.contextmanager
def nginx(upstream):
    """A gRPC proxy with default buffers. Yields its address."""
    program = require("nginx")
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
                eventually("the start of nginx", lambda: is_listening(address))
                yield address
            finally:
                process.kill()


@suite.check("long error texts pass nginx")
def long_errors():
    with Broker(partitions=1) as broker, nginx(broker.grpc) as address, Client(address) as client:
        for part in ["a", "a ", "漢"]:
            for count in [*range(200, 4000, 100), 10_000]:
                expect_refused("NOT_FOUND", part * 100, client.create, part * count)


@suite.check("every route returns a problem on request, and otherwise its released format")
def problems():
    with Broker() as broker:
        for method, path, released in [("GET", "/records?partition=x", "text/plain"), ("GET", "/nothing", "text/plain"),
                                       ("GET", "/query/instance/x", "text/plain"), ("GET", "/actuator/backups/x", "application/json")]:
            old = [broker.request(method, path, None, {"Accept": it}) for it in ("*/*", "application/problem+json;q=0")]
            new = broker.request(method, path, None, {"Accept": "application/json, Application/Problem+JSON; q=0.9"})
            same([it.headers["content-type"].split(";")[0] for it in (*old, new)], [released, released, "application/problem+json"])
            same((new.status, new.body["status"], new.body["instance"]), (old[0].status, old[0].status, path.split("?")[0]))
            same(new.body["detail"], old[0].text.strip() if released == "text/plain" else old[0].body["message"])
            same(new.headers["tidemill-reason"], old[0].headers["tidemill-reason"])


@suite.check("each supported type of key works, with the post-quantum key exchange")
def supported_keys():
    if ssl.OPENSSL_VERSION_INFO < (3, 5):
        raise Skipped("needs a Python with OpenSSL 3.5")
    curves = [("ec", "-pkeyopt", f"ec_paramgen_curve:P-{bits}") for bits in (256, 384, 521)]
    # Generating 8192 bits can take a minute.
    for key_type in [*curves, ("ed25519",), ("rsa:2048",), ("rsa:4608",)]:
        with temporary_directory() as directory:
            authority = Authority(directory, "authority", key_type)
            pem, key = authority.sign("broker", "127.0.0.1", "IP")
            # The concatenation of two files that were saved on Windows.
            key.write_text(f"\ufeff{pem.read_text()}\ufeff{key.read_text()}", encoding="utf-8", newline="\r\n")
            broker = Broker(partitions=1, flags=["--tls-cert", key, "--tls-key", key])
            broker.tls = ssl.create_default_context(cafile=authority.pem)
            with broker, contextlib.closing(http.client.HTTPSConnection(broker.rest, context=broker.tls)) as connection:
                connection.request("GET", "/v2/topology")
                same((connection.sock.group(), connection.getresponse().status), ("X25519MLKEM768", 200))


@suite.check("an unsupported key is reported with the name of its file")
def unsupported_keys():
    require("openssl")
    with tempfile.TemporaryDirectory(prefix="tidemill-keys-") as directory:
        pem, key = f"{directory}/certificate.pem", f"{directory}/private.key"
        command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:secp256k1 -nodes -subj /CN=a".split()
        subprocess.run([*command, "-keyout", key, "-out", pem], check=True, capture_output=True)
        broker = Broker()
        start = [*broker.command()[1:], "--rest-addr", broker.rest]
        peer = ["--cluster-size", "2", "--peer-addr", free_address(), "--contact-points", free_address()]
        for words in [
            [*start, "--tls-cert", pem, "--tls-key", key],
            [*start, *peer, "--peer-tls-cert", pem, "--peer-tls-key", key, "--peer-tls-ca", pem],
            ["status", "--address", f"https://{broker.grpc}", "--client-cert", pem, "--client-key", key],
        ]:
            error = broker.run(*words, check=False).stderr
            expect(f"{key}: unsupported private key" in error and "P-384" in error, error)


@suite.check("`status --wait` waits for a TLS port that is not open yet")
def late_tls_port():
    require("openssl")
    with Broker(tls=True, start=False) as broker:
        threading.Timer(2, broker.launch).start()
        broker.run("status", "--wait", 120)


@suite.check("a broker survives SIGHUP and the loss of its terminal")
def hangup():
    controller, terminal = pty.openpty()
    with Broker(partitions=1, popen=dict.fromkeys(["stdin", "stdout", "stderr"], terminal)) as broker:
        os.close(terminal)
        os.close(controller)
        broker.process.send_signal(signal.SIGHUP)
        # Writes to the log, which fails now.
        broker.run("topic", "create", "later")
        broker.stop()


if __name__ == "__main__":
    sys.exit(suite.main())
