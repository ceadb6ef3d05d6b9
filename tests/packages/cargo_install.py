"""Installs the last commit as docs/operate/install.md says, outside the checkout, and runs an order with the result.

  python -m tests.packages.cargo_install

Neither the scripts' settings nor .cargo/config.toml apply. `--debug` saves most of the compilation time. It needs root.
"""

import os
import subprocess
import sys

from tests.harness import ROOT, Suite, temporary_directory
from tests.packages.check import complete_order

suite = Suite("cargo install")
BUILD_SETTINGS = ("CARGO_TARGET_DIR", "CARGO_INCREMENTAL", "RUSTFLAGS", "TIDEMILL_COMMIT")


@suite.check("the binary from the Git repository runs an order")
def from_git():
    environment = {name: value for name, value in os.environ.items() if name not in BUILD_SETTINGS}
    with temporary_directory() as directory:
        command = ["nice", "cargo", "install", "--locked", "--git", ROOT.as_uri(), "tidemill", "--debug", "--root", directory]
        subprocess.run(command, cwd=directory, env=environment, check=True)
        return complete_order(directory / "bin" / "tidemill", directory).splitlines()[0]


if __name__ == "__main__":
    sys.exit(suite.main())
