"""The library of the end-to-end suites: it starts brokers and clusters, sends requests, waits and reports checks.

Only `tests.harness.rpc` needs more than the standard library. tests/README.md has the rules for settings and retries.
"""

from .api import Api, partition_for, partition_of
from .broker import Broker
from .certificates import Authority
from .checks import Skipped, Suite, contains, default_seed, expect, require, same
from .cli import PASSWORD, add_user, is_optimised, tidemill
from .cluster import Cluster
from .errors import (
    ABORTED,
    BACKPRESSURE,
    DISCONNECTED,
    OUTAGE,
    RESOURCE_EXHAUSTED,
    UNAVAILABLE,
    Refused,
    expect_refused,
)
from .events import Events, check_history
from .http_client import Http, basic, form_part, multipart
from .paths import LAB, ORDER, PROCESSES, ROOT, TARGET, TIDEMILL, temporary_directory
from .ports import free_address, free_port, is_listening
from .waiting import TIMEOUT_SECONDS, eventually, retry

__all__ = [
    "ABORTED", "BACKPRESSURE", "DISCONNECTED", "LAB", "ORDER", "OUTAGE", "PASSWORD", "PROCESSES", "RESOURCE_EXHAUSTED", "ROOT",
    "TARGET", "TIDEMILL", "TIMEOUT_SECONDS", "UNAVAILABLE", "Api", "Authority", "Broker", "Cluster", "Events", "Http",
    "Refused", "Skipped", "Suite", "add_user", "basic", "check_history", "contains", "default_seed", "eventually", "expect",
    "expect_refused", "form_part", "free_address", "free_port", "is_listening", "is_optimised", "multipart",
    "partition_for", "partition_of", "require", "retry", "same", "temporary_directory", "tidemill",
]
