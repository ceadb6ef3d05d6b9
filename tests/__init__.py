"""The test runner and the end-to-end suites. The benchmarks use the same harness."""

import sys

if sys.version_info < (3, 15):  # noqa: UP036
    sys.exit("error: the tests and benchmarks need Python 3.15 or later")
