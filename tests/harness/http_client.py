"""An HTTP/1.1 client for brokers and for the other servers that tests start. It ignores proxy variables."""

import base64
import http.client
import json
import ssl
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from .cli import PASSWORD
from .errors import BACKPRESSURE, Errors, Refused
from .waiting import TIMEOUT_SECONDS, retry

BOUNDARY = "a-boundary-that-no-content-has"
CODES = {400: "INVALID_ARGUMENT", 401: "UNAUTHENTICATED", 403: "PERMISSION_DENIED", 404: "NOT_FOUND", 502: "ABORTED",
         503: "UNAVAILABLE", 504: "DEADLINE_EXCEEDED"}


@dataclass
class Response:
    """It unpacks as `status, body`."""

    status: int
    content: bytes
    headers: http.client.HTTPMessage

    @property
    def text(self) -> str:
        return self.content.decode(errors="replace")

    @property
    def body(self) -> Any:
        """The parsed document if the content type is JSON, and otherwise the text."""
        is_json = self.content and self.headers.get_content_type().endswith(("/json", "+json"))
        return json.loads(self.content) if is_json else self.text

    @property
    def code(self) -> str:
        """The error code, for `Refused`."""
        title = self.body.get("title", "") if isinstance(self.body, dict) else ""
        return title if title in ("RESOURCE_EXHAUSTED", "ALREADY_EXISTS") else CODES.get(self.status, f"HTTP {self.status}")

    def __iter__(self) -> Iterator[Any]:
        return iter((self.status, self.body))


class Http:
    """A client of the server at `address`, which sends from the IP address `source`.

    Each request has its own connection, so threads can share a client unless it has `keep_alive`.
    """

    # The prefix of paths that do not start with a slash.
    base_path = "/"

    def __init__(self, address: str, headers: Mapping[str, str] | None = None, tls: ssl.SSLContext | None = None,
                 keep_alive: bool = False, source: str | None = None) -> None:
        self.http, self.headers, self.tls = address, dict(headers or {}), tls
        self.keep_alive, self.source = keep_alive, (source, 0) if source else None
        self.connection: http.client.HTTPConnection | None = None

    def connect(self, timeout: float) -> http.client.HTTPConnection:
        if self.tls:
            return http.client.HTTPSConnection(self.http, timeout=timeout, source_address=self.source, context=self.tls)
        return http.client.HTTPConnection(self.http, timeout=timeout, source_address=self.source)

    def request(self, method: str, path: str, body: Any = None, headers: Mapping[str, str] | None = None,
                topic: str | None = None, timeout: float = TIMEOUT_SECONDS) -> Response:
        """Sends one request, and returns the response whatever its status. A dict or a list is sent as JSON."""
        path = path if path.startswith("/") else self.base_path + path
        fields = {**self.headers, **({"tidemill-topic": topic} if topic else {}), **(headers or {})}
        if isinstance(body, dict | list):
            body, fields = json.dumps(body), {"content-type": "application/json"} | fields
        connection, self.connection = self.connection or self.connect(timeout), None
        try:
            content = body.encode() if isinstance(body, str) else body
            connection.request(method, path, content, {name.lower(): value for name, value in fields.items()})
            received = connection.getresponse()
            response = Response(received.status, received.read(), received.headers)
            self.connection = connection if self.keep_alive else None
            return response
        except (OSError, http.client.HTTPException) as error:
            raise Refused("DISCONNECTED", repr(error), f"{method} {self.http}{path}") from None
        finally:
            if not self.connection:
                connection.close()

    def call(self, method: str, path: str, body: Any = None, status: int | Collection[int] = range(200, 300),
             retry_on: Errors = BACKPRESSURE, **options: Any) -> Any:
        """Returns the body of a response with the expected status, or raises `Refused`."""

        def attempt() -> Any:
            response = self.request(method, path, body, **options)
            if response.status not in ([status] if isinstance(status, int) else status):
                raise Refused(response.code, response.text, f"{method} {path} at {self.http} {body or ''}")
            return response.body

        return retry(retry_on, attempt)

    def get(self, path: str, status: int | Collection[int] = 200, **options: Any) -> Any:
        return self.call("GET", path, None, status, **options)

    def post(self, path: str, body: Any = None, status: int | Collection[int] = range(200, 300), **options: Any) -> Any:
        return self.call("POST", path, body, status, **options)


def basic(user: str, password: str = PASSWORD) -> dict[str, str]:
    """The header for basic authentication."""
    return {"authorization": "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()}


def form_part(name: str, content: object, file_name: str | None = None, headers: str = "") -> bytes:
    """A part for `multipart`. Content other than bytes is sent as JSON."""
    data = content if isinstance(content, bytes) else json.dumps(content).encode()
    file = f'; filename="{file_name}"\r\nContent-Type: text/plain' if file_name else ""
    return f'--{BOUNDARY}\r\nContent-Disposition: form-data; name="{name}"{file}\r\n{headers}\r\n'.encode() + data + b"\r\n"


def multipart(*parts: bytes) -> dict[str, Any]:
    """The arguments `body` and `headers` of a request with a form."""
    headers = {"content-type": f"multipart/form-data; boundary={BOUNDARY}"}
    return {"body": b"".join(parts) + f"--{BOUNDARY}--\r\n".encode(), "headers": headers}
