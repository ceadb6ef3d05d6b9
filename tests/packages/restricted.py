"""Runs the API, identity, connector and backup suites with their brokers under the systemd unit, or in the image.

  python -m tests.packages.restricted unit|image [WORD...]

The words select suites or checks. It needs root and a static binary. Everything runs in private network, mount and PID
namespaces, so nothing outlives it. tests/harness/launchers.py starts each broker.
"""

import contextlib
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile

from tests.packages.release.facts import Release

from tests.harness import (
    ORDER,
    ROOT,
    TIDEMILL,
    TIMEOUT_SECONDS,
    Broker,
    Suite,
    contains,
    eventually,
    expect,
    launchers,
    same,
    temporary_directory,
)
from tests.harness.launchers import RUNC, in_systemd, status_of
from tests.harness.processes import read_proc
from tests.packages import check
from tests.packages.release import image

SUITES = ("verbs", "jobs", "documents", "access", "task_permissions", "clerks", "rest_connector", "webhooks", "backups")
# As on OpenShift: the user is not in /etc/passwd, and has the group 0.
USER = 1_000_680_000
MEMORY_BYTES, CPU_QUOTA, CPU_PERIOD = 1 << 30, 150_000, 100_000
IO_URING = ["io_uring_setup", "io_uring_enter", "io_uring_register"]
# Every user may write to it, unless a mount prevents that.
OPEN_DIRECTORY = "/srv/open"
# Each is allowed for the unit's user without the unit. The first changes nothing, but is in the group @privileged.
DENIED_BY_UNIT = {
    "chown tidemill /var/lib/tidemill": "Operation not permitted",
    f"touch {OPEN_DIRECTORY}/file": "Read-only file system",
    "ls /home": "Permission denied",
    "ls /proc/1": "No such file or directory",
    "ls /tmp/of-another-service": "No such file or directory",
    "setarch --addr-no-randomize true": "Operation not permitted",
    "perl -e 'socket(my $netlink, 16, 3, 0) or die $!'": "Address family not supported",
}


def cgroup_of(pid, controller):
    """The directory of a process in the hierarchy of a controller, or else in the unified hierarchy."""
    paths = {name: path for _, names, path in (line.split(":", 2) for line in read_proc(pid, "cgroup").splitlines()) for name in names.split(",")}
    if controller and controller in paths:
        return pathlib.Path(f"/sys/fs/cgroup/{controller.removeprefix('name=')}{paths[controller]}")
    return pathlib.Path(f"/sys/fs/cgroup{'/unified' * (len(paths) > 1)}{paths['']}")


@contextlib.contextmanager
def child_cgroups(name):
    """Yields the `cgroup.procs` files of new cgroups, so that two instances of systemd do not manage the same ones."""
    groups = {cgroup_of(os.getpid(), controller) / name for controller in ("name=systemd", "")}
    for group in groups:
        group.mkdir()
    try:
        yield [group / "cgroup.procs" for group in groups]
    finally:
        for group in groups:
            for directory, _, _ in os.walk(group, topdown=False):
                os.rmdir(directory)


@contextlib.contextmanager
def booted_systemd(directory):
    """Boots a Debian that has the binary, the unit and its user."""
    with check.machine(directory) as there, child_cgroups(directory.name) as groups:
        system = ROOT / "packaging/system"
        shutil.copy(TIDEMILL, there.folder / "usr/bin/tidemill")
        shutil.copy(system / "tidemill.service", there.folder / "usr/lib/systemd/system")
        shutil.copy(system / "sysusers.conf", there.folder / "usr/lib/sysusers.d/tidemill.conf")
        there.sh(f"systemd-sysusers; install -d -m 777 {OPEN_DIRECTORY}")
        os.chown(launchers.SHARED, *map(int, there.sh("id -u tidemill; id -g tidemill").split()))
        # systemd-nspawn would leave directories there.
        check.run("mount", "-t", "tmpfs", "tmpfs", "/run")
        command = ["systemd-nspawn", "--quiet", "--directory", there.folder, "--boot", "--register=no", "--keep-unit",
                   "--machine", directory.name.replace("_", "0"), "--console=read-only", "--bind", launchers.SHARED]
        console = directory / "console"
        with open(console, "w") as output:
            container = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output,
                                         preexec_fn=lambda: [it.write_text("0") for it in groups])

        def find_systemd():
            expect(container.poll() is None, f"systemd-nspawn has exited: {console.read_text()}")
            children = read_proc(container.pid, f"task/{container.pid}/children").split()
            return next((pid for pid in children if read_proc(pid, "comm") == "systemd\n"), None)

        def has_booted():
            state = subprocess.run([*in_systemd(directory), "systemctl", "is-system-running"], capture_output=True, text=True)
            return state.stdout.strip() in ("running", "degraded")

        systemd = eventually("the start of systemd", find_systemd)
        try:
            (directory / "systemd.pid").write_text(systemd)
            eventually("the boot", has_booted)
            yield
        finally:
            os.kill(int(systemd), signal.SIGKILL)
            container.wait(TIMEOUT_SECONDS)


def runtime_config(config, directory):
    """What an engine makes of an image's configuration. Unlike an engine's seccomp profile, this one denies only io_uring."""

    def bind(source, destination, access):
        return {"type": "bind", "source": str(source), "destination": str(destination), "options": ["bind", access]}

    volumes = [bind(directory / f"volumes{volume}", volume, "rw") for volume in config["Volumes"]]
    return {
        "ociVersion": "1.2.0",
        "root": {"path": str(directory / "root"), "readonly": True},
        "process": {"user": {"uid": USER, "gid": 0}, "env": config["Env"], "cwd": config["WorkingDir"], "noNewPrivileges": True, "capabilities": {}},
        "mounts": [
            {"type": "proc", "source": "proc", "destination": "/proc"},
            {"type": "tmpfs", "source": "tmpfs", "destination": "/dev", "options": ["mode=755"]},
            {"type": "sysfs", "source": "sysfs", "destination": "/sys", "options": ["ro"]},
            {"type": "cgroup", "source": "cgroup", "destination": "/sys/fs/cgroup", "options": ["ro"]},
            bind("/etc/hosts", "/etc/hosts", "ro"), bind(launchers.SHARED, launchers.SHARED, "rw"), *volumes,
        ],
        "linux": {
            "namespaces": [{"type": name} for name in ("mount", "pid", "ipc", "uts", "cgroup")],
            "resources": {"memory": {"limit": MEMORY_BYTES}, "cpu": {"quota": CPU_QUOTA, "period": CPU_PERIOD}},
            "seccomp": {"defaultAction": "SCMP_ACT_ALLOW", "syscalls": [{"names": IO_URING, "action": "SCMP_ACT_ERRNO"}]},
        },
    }


@contextlib.contextmanager
def unpacked_image(directory):
    """Builds the image around the binary, and unpacks it. A volume starts as a copy of its directory in the image."""
    tree = directory / "tree"
    (tree / "usr/share/doc").mkdir(parents=True)
    (tree / "usr/bin").mkdir()
    shutil.copy(TIDEMILL, tree / "usr/bin/tidemill")
    processor = os.uname().machine
    image.make(Release.of(ROOT, directory), {processor: tree}, image.ca_bundle(None), image.PRODUCTION)
    (file,) = directory.glob("*-image.tar")
    config = check.unpack_image(file, processor, directory / "root")
    os.chown(launchers.SHARED, USER, 0)
    (directory / "volumes").mkdir()
    check.run("cp", "-a", "--parents", *(volume.lstrip("/") for volume in config["Volumes"]), directory / "volumes", cwd=directory / "root")
    (directory / "config.json").write_text(json.dumps(runtime_config(config, directory)))
    (directory / "command.json").write_text(json.dumps(config["Cmd"]))
    try:
        yield
    finally:
        for container in (directory / "runc").glob("*"):
            subprocess.run([RUNC, "--root", directory / "runc", "delete", "--force", container.name], check=False)


def complete_order(broker):
    broker.run("deploy", ORDER)
    key = broker.create("order", {"orderId": "A-17", "total": 1250})
    for job_type in ("check-credit", "ship"):
        (job,) = broker.wait_for_jobs(job_type)
        broker.post(f"jobs/{job['jobKey']}/completion", {"variables": {"approved": True}})
    broker.find("process-instances", processInstanceKey=key, state="COMPLETED")


def exit_codes(_):
    """The suites rely on the launcher for them."""
    with Broker(partitions=1) as broker:
        broker.stop()
        broker.start()
        broker.kill()
        same(broker.process.returncode, -signal.SIGKILL)
        broker.flags = ["--memory", "1K"]
        same(broker.fails_to_start("128M"), 10)


def unit_denies(directory):
    """Runs other programs in place of the broker, and compares them with the same user outside the unit."""
    check.run(*in_systemd(directory), "sh", "-c", "touch /tmp/of-another-service; install -d -o tidemill -g tidemill /var/lib/tidemill")
    with temporary_directory() as logs:
        for number, (script, error) in enumerate(DENIED_BY_UNIT.items()):
            check.run(*in_systemd(directory), "setpriv", "--reuid=tidemill", "--regid=tidemill", "--clear-groups", "sh", "-c", script)
            log = logs / str(number)
            process = launchers.under_unit(directory, f"denied-{number}", ["/bin/sh", "-c", script], {}, log)
            expect(process.wait(TIMEOUT_SECONDS) > 0, f"`{script}` has exited with {process.returncode}")
            contains(log.read_text(), error)
    return f"{len(DENIED_BY_UNIT)} operations"


def unit_runs_broker(directory):
    with Broker() as broker:
        complete_order(broker)
        status, unit = status_of(broker.process.pid), cgroup_of(broker.process.pid, "name=systemd").name
        # systemd-nspawn has filters too.
        inherited = status_of(int((directory / "systemd.pid").read_text()))["Seccomp_filters"]
        expect(int(status["Seccomp_filters"]) > int(inherited), f"the unit has added no filter to {inherited}")
        same(status["Umask"], "0027")
        shown = check.run(*in_systemd(directory), "systemctl", "show", unit)
        contains(shown, "\nActiveState=active\n", "serving clients", "\nWatchdogUSec=1min\n", "\nMemoryDenyWriteExecute=yes\n")
        broker.stop()
        broker.data_dir = f"{OPEN_DIRECTORY}/data"
        broker.fails_to_start("Read-only file system")
        return broker.log_lines(" ready ")[0].split("io=")[1].split()[0].strip('"') + " I/O"


def image_limits(_):
    with Broker() as broker:
        complete_order(broker)
        pid = broker.process.pid
        same([status_of(pid)[name].split()[0] for name in ("Uid", "Gid")], [str(USER), "0"])

        def limit(controller, *files):
            return int(next(it for it in (cgroup_of(pid, controller) / name for name in files) if it.exists()).read_text().split()[0])

        same([limit("memory", "memory.max", "memory.limit_in_bytes"), limit("cpu", "cpu.max", "cpu.cfs_quota_us")], [MEMORY_BYTES, CPU_QUOTA])
        same(broker.metric("tidemill_memory_budget_bytes"), MEMORY_BYTES // 2)
        # With a quota instead of a CPU set, no thread may be pinned.
        threads = pathlib.Path(f"/proc/{pid}/task").iterdir()
        same({status_of(int(it.name)).get("Cpus_allowed") for it in threads} - {None}, {status_of(os.getpid())["Cpus_allowed"]})


def image_denies(_):
    with Broker(partitions=1) as broker:
        contains(broker.log(), "falling back to portable I/O", 'io="portable"')
        broker.stop()
        broker.flags = ["--io", "uring"]
        broker.fails_to_start("io_uring", "seccomp")
        # Its mode is 1777.
        broker.flags, broker.data_dir = [], "/tmp/data"
        broker.fails_to_start("Read-only file system")


def image_defaults(directory):
    with Broker(addresses=[f"127.0.0.1:{port}" for port in (26500, 9600, 8080)], start=False) as broker:
        command = json.loads((directory / "command.json").read_text())
        same(launchers.launch(command, {}, broker.log_path).wait(TIMEOUT_SECONDS), 10)
        contains(broker.log(), "--auth none")
        broker.process = launchers.launch(command, {"TIDEMILL_AUTH": "none"}, broker.log_path)
        broker.wait_until_ready()
        complete_order(broker)
        broker.stop()
    same((directory / "volumes" / image.DATA / "partitions").stat().st_uid, USER)


KINDS = {
    "unit": (booted_systemd, {
        "the unit denies what its user may do elsewhere": unit_denies,
        "a broker has the unit's filters and its read-only root, and notifies systemd": unit_runs_broker,
    }),
    "image": (unpacked_image, {
        "a broker has an arbitrary user, and adapts to the limits of its cgroup": image_limits,
        "io_uring is denied, and the root is read-only": image_denies,
        "the image's own command is refused until it has a choice of authentication, and then runs an order": image_defaults,
    }),
}


def run_suite(directory, module):
    """The suite prints its own checks and totals."""
    before = len(list(directory.glob("tidemill-broker-*")))
    same(subprocess.run([sys.executable, "-m", f"tests.broker.{module}"], cwd=ROOT).returncode, 0)
    count = len(list(directory.glob("tidemill-broker-*"))) - before
    expect(count, "the suite has not used the launcher")
    return f"{count} launch(es)"


def run_checks(kind, directory, words):
    prepare, checks = KINDS[kind]
    suite = Suite(f"restricted {kind}")
    for title, function in (checks | {"exit codes and signals reach the suite": exit_codes}).items():
        suite.check(title)(function)
    for module in SUITES:
        suite.check(f"the suite {module}")(lambda directory, module=module: run_suite(directory, module))
    check.run("ip", "link", "set", "lo", "up")
    with prepare(directory):
        return suite.main(directory, only=words)


def main(kind, *words):
    if launchers.KIND:
        return run_checks(kind, pathlib.Path(launchers.DIRECTORY), words)
    if kind == "unit":
        # It may need the network.
        check.base()
    # The unit hides /tmp, /var/tmp and the home directories.
    with tempfile.TemporaryDirectory(prefix="tidemill-test-", dir="/var/lib") as directory:
        os.chmod(directory, 0o755)
        os.mkdir(f"{directory}/shared")
        inherited = {name: value for name, value in os.environ.items() if name.startswith("TEST_") or name in ("PATH", "CI", "CARGO_TARGET_DIR")}
        environment = inherited | {"TEST_LAUNCHER": f"{kind}:{directory}", "TMPDIR": f"{directory}/shared"}
        private = ["unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
        return subprocess.run([*private, sys.executable, "-m", __spec__.name, kind, *words], cwd=ROOT, env=environment).returncode


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
