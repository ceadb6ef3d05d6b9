"""curl as a REST and gRPC client. Like a proxy, it grants large windows and sends nothing while it receives."""

import dataclasses
import subprocess
from collections.abc import Iterator
from typing import Any

from .checks import expect, require
from .paths import temporary_directory

# Shorter than the broker's keep-alive interval, whose ping would release a stalled response.
STALL_SECONDS = 25


@dataclasses.dataclass
class Response:
    status: int
    # Headers and trailers.
    headers: dict[str, str]
    body: bytes

    def messages(self) -> Iterator[bytes]:
        """The gRPC messages in the body."""
        at = 0
        while at < len(self.body):
            end = at + 5 + int.from_bytes(self.body[at + 1 : at + 5], "big")
            yield self.body[at + 5 : end]
            at = end


def request(url: str, *options: object, body: bytes | None = None) -> Response:
    with temporary_directory() as directory:
        dump = directory / "headers"
        command = [require("curl"), "-q", "-sS", "--noproxy", "*", "-D", dump, "-Y", 1, "-y", STALL_SECONDS, *options, url]
        command += [] if body is None else ["--data-binary", "@-"]
        done = subprocess.run([str(word) for word in command], input=body, capture_output=True)
        expect(done.returncode == 0, f"{url}, after {len(done.stdout)} bytes: {done.stderr.decode()}")
        lines = dump.read_text().splitlines()
    status = [int(line.split()[1]) for line in lines if line.startswith("HTTP/")][-1]
    return Response(status, dict(line.split(": ", 1) for line in lines if ": " in line), done.stdout)


def call(base_url: str, rpc: str, message: Any, *options: object, content_type: str = "application/grpc") -> Response:
    """Calls an RPC of the gateway. An empty content type leaves the header out."""
    encoded = message.SerializeToString()
    options = ("--http2-prior-knowledge", "-H", f"content-type:{content_type}", "-H", "te: trailers", *options)
    body = b"\0" + len(encoded).to_bytes(4, "big") + encoded
    return request(f"{base_url}/gateway_protocol.Gateway/{rpc}", *options, body=body)
