"""Makes archives, packages, an image and a chart of the broker's binary; the script `package` calls it."""

import sys

if sys.version_info < (3, 15):  # noqa: UP036
    sys.exit("package: Python 3.15 or later is required")
