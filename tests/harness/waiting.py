"""Polling for a state, and retrying named errors."""

import time
from collections.abc import Callable

from .errors import Errors, Refused

# It only ends a test that hangs, so it allows for a very busy machine.
TIMEOUT_SECONDS = 120


def eventually[T](what: str | Callable[[], str], function: Callable[[], T | None], seconds: float = TIMEOUT_SECONDS,
                  pause: float | None = None, retry_on: Errors | None = None) -> T:
    """Polls `function`, and returns its first true result. Any error ends the wait, unless `retry_on` names it.

    `what` describes the awaited state, and can be a function that is called at the timeout. By default, the pause grows
    from 10 ms to half a second.
    """
    started = time.monotonic()
    while True:
        error = None
        try:
            if result := function():
                return result
        except Refused as refused:
            if not refused.matches(retry_on or {}):
                raise
            error = refused
        elapsed = time.monotonic() - started
        if elapsed > seconds:
            raise AssertionError(f"timed out after {seconds} s: {what() if callable(what) else what}") from error
        time.sleep(min(0.01 + elapsed / 5, 0.5) if pause is None else pause)


def retry[T](errors: Errors, function: Callable[..., T], *arguments: object, **keywords: object) -> T:
    """Sends a request, and repeats it with backoff while it fails with one of `errors`."""
    return eventually(f"the end of {' or '.join(errors)}", lambda: [function(*arguments, **keywords)], retry_on=errors)[0]
