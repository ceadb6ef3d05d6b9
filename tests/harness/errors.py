"""Failed requests, and names for the errors of docs/reference/errors.md that a test may retry or tolerate."""

import re
from collections.abc import Callable, Mapping, Sequence

from .checks import contains, expect

# Status codes, each with a pattern that the message must contain. Combine them with `|`.
Errors = Mapping[str, str]

# The manual tells clients to retry these, because the request has had no effect.
RESOURCE_EXHAUSTED = {"RESOURCE_EXHAUSTED": ""}
UNAVAILABLE = {"UNAVAILABLE": ""}
# The refusals that end without an operator. They exclude a full disk, exhausted memory and oversized requests.
BACKPRESSURE = {"RESOURCE_EXHAUSTED": "try again|slow down"}
# There was no HTTP response. Use it to poll a server that is starting, or that the test is disturbing.
DISCONNECTED = {"DISCONNECTED": ""}
# The leader changed. The manual tells clients to check the result before they retry.
ABORTED = {"ABORTED": ""}
# All errors that a client can get while brokers fail. A command may have taken effect, so it must not be repeated.
OUTAGE = RESOURCE_EXHAUSTED | UNAVAILABLE | DISCONNECTED | ABORTED | {"DEADLINE_EXCEEDED": ""}


class Refused(AssertionError):
    """A failed gRPC call, HTTP request or subcommand. `code` is the name of a gRPC status wherever one applies."""

    def __init__(self, code: str, message: str, request: str) -> None:
        super().__init__(f"{code}: {message:.3000} (request: {request:.300})")
        self.code, self.message = code, message

    def matches(self, errors: Errors) -> bool:
        return self.code in errors and re.search(errors[self.code], self.message) is not None


def expect_refused(codes: str | Sequence[str], parts: str | Sequence[str], function: Callable[..., object], *arguments: object) -> None:
    """The call must fail with one of the codes, and with a message that contains all parts."""
    try:
        response = function(*arguments)
    except Refused as refused:
        expect(refused.code in ([codes] if isinstance(codes, str) else codes), f"expected {codes}, but got {refused}")
        contains(refused.message, *([parts] if isinstance(parts, str) else parts))
        expect(refused.message.strip(), f"{refused.code} has no message")
    else:
        raise AssertionError(f"expected {codes}, but the call succeeded: {response!s:.200}")
