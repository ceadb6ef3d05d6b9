"""The static binary on other distributions: it resolves names there without loading any of their shared libraries.

  python -m tests.packages.other_libc [WORD...]

Each root has the glibc of conda-forge's sysroot, which comes from a rebuild of RHEL, and Debian's module `myhostname`.
A static glibc would load the modules that nsswitch.conf names, and with them that second C library. It needs root.
"""

import contextlib
import functools
import os
import re
import shutil
import socket
import sys

from tests.broker.name_lookups import FIRST, LOCAL, A, Echo, NameServer, enter_namespaces
from tests.broker.rest_connector import connectors
from tests.harness import (
    TARGET,
    TIDEMILL,
    TIMEOUT_SECONDS,
    Broker,
    Suite,
    contains,
    eventually,
    expect,
    require,
    same,
    temporary_directory,
)
from tests.harness.processes import read_proc
from tests.packages import check

suite = Suite("other libc")
VERSIONS = ("2.34", "2.39")
# The default of RHEL 9, and a module before `dns` as on desktops.
HOSTS_LINES = ("files dns myhostname", "files myhostname dns")
PROGRAM = "/usr/bin/tidemill"
# It is not in /etc/passwd, so a search for its home directory would reach the modules.
USER = 4711


@contextlib.contextmanager
def other_root(version, hosts_line):
    """Yields the prefix of a command that runs in that root as USER, without HOME, and a directory that it can write to."""
    (sysroot,) = (TARGET / "tools" / f"glibc-{version}").glob("*/sysroot")
    (module,) = check.base().glob("usr/lib/*/libnss_myhostname.so.2")
    with temporary_directory() as root:
        for name in ("dev", "etc", "lib64", "proc", "usr/bin", "data"):
            (root / name).mkdir(parents=True)
        root.chmod(0o755)
        os.chown(root / "data", USER, USER)
        for library in (*(sysroot / "lib64").glob("*.so.*"), module):
            shutil.copy(library, root / "lib64")
        for program in (sysroot / "usr/bin/getent", sysroot / "sbin/ldconfig"):
            shutil.copy(program, root / "usr/bin")
        shutil.copy(TIDEMILL, root / PROGRAM.lstrip("/"))
        files = {"nsswitch.conf": f"passwd: files compat\nhosts: {hosts_line}\n", "resolv.conf": f"nameserver {FIRST}\n",
                 "hosts": f"{LOCAL} localhost\n", "passwd": "root:x:0:0::/root:/bin/sh\n", "ld.so.conf": ""}
        for name, text in files.items():
            (root / "etc" / name).write_text(text)
        # The binary finds the libraries through this cache, because its own glibc searches other directories.
        check.run(require("chroot"), root, "/usr/bin/ldconfig")
        devices = [root / "dev" / name for name in ("random", "urandom")]
        for device in devices:
            device.touch()
            check.run("mount", "--bind", f"/dev/{device.name}", device)
        check.run("mount", "-t", "proc", "proc", root / "proc")
        try:
            yield ["env", "-u", "HOME", "-u", "XDG_CONFIG_HOME", require("chroot"), f"--userspec={USER}:{USER}", root]
        finally:
            check.run("umount", root / "proc", *devices)


def loads_nothing(process):
    maps = read_proc(process.pid, "maps")
    expect(PROGRAM in maps, f"the process has exited with {process.poll()}")
    same(sorted(set(re.findall(r"/\S+\.so\b\S*", maps))), [])


def check_root(prefix, version):
    """The distribution's own program works, and uses the module."""
    contains(check.run(*prefix, "/usr/bin/getent", "--version"), version)
    contains(check.run(*prefix, "/usr/bin/getent", "ahosts", "api.test"), A)
    contains(check.run(*prefix, "/usr/bin/getent", "ahosts", "only-in-the-module.localhost"), LOCAL)


def in_broker(prefix):
    with Broker(partitions=1, flags=connectors(), prefix=prefix, binary=PROGRAM, data_dir="/data") as broker:
        for name, address in (("localhost", LOCAL), ("api.test", A), ("typo.test", None), ("api.test", A)):
            try:
                same(echo.called_by(broker, name), address)
            finally:
                loads_nothing(broker.process)
        broker.stop()


def in_command_line(prefix):
    """The commands wait for a broker that does not respond, so they can be inspected after a lookup."""
    with Broker(partitions=1) as broker, socket.create_server((LOCAL, 0)) as silent:
        broker.client_binary = PROGRAM
        silent.settimeout(TIMEOUT_SECONDS)

        def status(name, port, *words):
            return broker.spawn("status", *words, prefix=prefix, environment={"TIDEMILL_ADDRESS": f"{name}:{port}"})

        port = broker.grpc.split(":")[1]
        same([status(name, port).wait(TIMEOUT_SECONDS) for name in ("broker.test", "typo.test")], [0, 1])
        waiting = status("broker.test", silent.getsockname()[1])
        with silent.accept()[0]:
            loads_nothing(waiting)
        server.queries.clear()
        waiting = status("typo.test", port, "--wait", TIMEOUT_SECONDS)
        # The second lookup shows that the first has failed.
        eventually("two lookups", lambda: server.queries.count(("typo.test", "A", "udp")) > 2 or waiting.poll() is not None)
        loads_nothing(waiting)


def in_root(function, version, hosts_line):
    with other_root(version, hosts_line) as prefix:
        check_root(prefix, version)
        function(prefix)


if __name__ == "__main__":
    # It may need the network.
    check.base()
    enter_namespaces(suite.name, __spec__.name)
    for version in VERSIONS:
        for line in HOSTS_LINES:
            for title, function in {"the broker": in_broker, "the command line": in_command_line}.items():
                suite.check(f"{title} with glibc {version} and `hosts: {line}`")(functools.partial(in_root, function, version, line))
    echo = Echo()
    with NameServer(FIRST, {"api.test": [A], "broker.test": [LOCAL]}) as server:
        sys.exit(suite.main())
