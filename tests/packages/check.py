"""Installs, starts, upgrades and removes what ./package has made, in roots of their own: `./package --check`. With a binary
as its argument, it packs that one first.

Needs root, debootstrap and, the first time, a mirror of Debian. Each root has its own processes and network, so that
brokers may use their usual ports. The .rpm is installed by rpm in the same Debian, where only its dependencies are not
known.
"""

import contextlib
import fcntl
import json
import os
import pathlib
import shlex
import shutil
import subprocess
import sys
import tarfile
import tempfile

from tests.harness import ORDER, Skipped, Suite

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[1]
SUITE = "bookworm"
# other_libc.py uses the name service module.
PACKAGES = "dbus,libnss-myhostname,rpm,systemd-sysv"
# Of the broker's processor alone can something be started.
DEB = {"x86_64": "amd64", "aarch64": "arm64"}
SECONDS_MAX = 300

# The start that the unit has, by hand: nothing here manages services.
START = """
unit=/usr/lib/systemd/system/tidemill.service
start=$(sed -n 's/^ExecStart=//p' $unit)
run() { setpriv --reuid tidemill --regid tidemill --clear-groups --no-new-privs -- $start >>/tmp/log 2>&1 & broker=$!
  tidemill status --wait 200 >/dev/null || { cat /tmp/log; exit 1; }; }
stop() { kill -TERM $broker; wait $broker; }
"""
FIRST = START + """
echo 'partitions = 1' >>/etc/tidemill/tidemill.toml
run
tidemill deploy /order.bpmn >/dev/null
tidemill create order --variables '{"orderId": "A-17", "total": 1250}' --output json >/key
stop
"""
AFTER_UPGRADE = START + """
grep -q '^partitions = 1' /etc/tidemill/tidemill.toml
run
key=$(sed 's/.*"processInstanceKey":"\\([0-9]*\\).*/\\1/' /key)
tidemill instance $key | grep -q check-credit
tidemill worker check-credit --jobs 1 --variables '{"approved": true}' >/dev/null
tidemill worker ship --jobs 1 >/dev/null
until tidemill instance $key | grep -q '^instance .*: COMPLETED'; do sleep 0.1; done
stop
"""
# Run by systemd itself, in a machine that it has booted.
SERVICE = """#!/bin/sh
set -eux
tidemill status --wait 200
systemctl show --property=StatusText tidemill | grep -q 'serving clients'
journalctl --unit tidemill --priority info | grep -q ready
tidemill backup create
# With the sockets of systemd.
systemctl stop tidemill
systemctl start tidemill.socket
tidemill status --wait 200
systemctl restart tidemill
tidemill status --wait 200
# An upgrade restarts a broker that runs, and a removal ends it.
before=$(systemctl show --property=MainPID tidemill)
dpkg --force-confold -i /tidemill*.deb
[ "$(systemctl show --property=MainPID tidemill)" != "$before" ]
tidemill status --wait 200
dpkg --remove tidemill
! systemctl is-active tidemill
echo all is well
"""
PROBE = """
[Unit]
After=tidemill.service
[Service]
Type=oneshot
ExecStart=/probe
ExecStopPost=systemctl poweroff --force
StandardOutput=file:/said
StandardError=inherit
[Install]
WantedBy=multi-user.target
"""
# $1 is qemu or env, $2 the binary, $3 a process, $4 a folder.
COMPLETE_ORDER = """
ip link set lo up
"$1" "$2" --version
"$1" "$2" start --data-dir "$4/data" --partitions 1 >"$4/log" 2>&1 & broker=$!
"$1" "$2" status --wait 200 >/dev/null || { cat "$4/log"; exit 1; }
"$1" "$2" deploy "$3" >/dev/null
"$1" "$2" worker check-credit --variables '{"approved": true}' >/dev/null & workers=$!
"$1" "$2" worker ship --variables '{"is": "shipped"}' >/dev/null & workers="$workers $!"
"$1" "$2" create order --variables '{"orderId": "A-17", "total": 1250}' --result
kill $workers
kill $broker
wait $broker
"""
# Camunda Process Test 8.8 sets these variables, and others for its database and its logs.
PROCESS_TEST_ENVIRONMENT = [
    "SPRING_PROFILES_ACTIVE=broker,consolidated-auth,security",
    "ZEEBE_CLOCK_CONTROLLED=true",
    "ZEEBE_LOG_APPENDER=Stackdriver",
    "CAMUNDA_SECURITY_AUTHENTICATION_UNPROTECTEDAPI=true",
    "CAMUNDA_SECURITY_AUTHORIZATIONS_ENABLED=false",
    "CAMUNDA_DATABASE_TYPE=rdbms",
    "CAMUNDA_DATABASE_PASSWORD=",
    "ZEEBE_BROKER_EXPORTERS_RDBMS_CLASSNAME=io.camunda.exporter.rdbms.RdbmsExporter",
]
# Its readiness checks, a clock change and a purge, sent to the container's name on an address that is not 127.0.0.1.
PROCESS_TEST_REQUESTS = """
send() { curl -sS --noproxy '*' --connect-to ::127.0.0.2: "$@"; }
send -f -o /dev/null http://camunda:9600/actuator/health/status
send -f http://camunda:8080/v2/topology | grep '"partitionId":1' | grep '"role":"leader"' | grep -q '"health":"healthy"'
for path in clock/add cluster/purge; do
  send -o /dev/null -w '%{http_code}\\n' --json '{"offsetMilli": 1000}' http://camunda:9600/actuator/$path
done
"""
REMOVED = """
[ ! -e /usr/bin/tidemill ]
[ -d /var/lib/tidemill/partitions ]
"""


def run(*command, **options):
    done = subprocess.run(
        [str(word) for word in command], capture_output=True, text=True, timeout=SECONDS_MAX, **options
    )
    if done.returncode:
        raise AssertionError(f"{' '.join(map(str, command))[:200]} ended with {done.returncode}: {done.stdout}{done.stderr}")
    return done.stdout


def base():
    """A small Debian, made once. Several steps can request it at the same time."""
    folder = ROOT / "target" / "tools" / f"root-{SUITE}"
    folder.parent.mkdir(parents=True, exist_ok=True)
    with open(f"{folder}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (folder / "made").exists() or (folder / "made").read_text() != PACKAGES:
            shutil.rmtree(folder, ignore_errors=True)
            command = ["debootstrap", "--variant=minbase", f"--include={PACKAGES}", SUITE, folder]
            if subprocess.run(command, stdout=subprocess.DEVNULL).returncode:
                raise Skipped("debootstrap could not make a Debian here")
            (folder / "made").write_text(PACKAGES)
    return folder


class Machine:
    """A root with its own processes and network."""

    def __init__(self, folder):
        self.folder = folder

    def sh(self, script):
        """Runs a script there; loopback alone is up."""
        inside = 'ip link set lo up; mount -t proc proc "$1/proc"; exec chroot "$1" /bin/sh -euc "$2"'
        return run("unshare", "--mount", "--pid", "--net", "--fork", "--kill-child",
                   "sh", "-c", inside, "-", self.folder, script)

    def put(self, file):
        shutil.copy(file, self.folder / file.name)
        return f"/{file.name}"


@contextlib.contextmanager
def machine(parent=None):
    """A copy of the small Debian that goes when it is no longer needed."""
    with tempfile.TemporaryDirectory(prefix="tidemill-packages-", dir=parent) as folder:
        upper, work, merged = (pathlib.Path(folder) / name for name in ("upper", "work", "merged"))
        for made in (upper, work, merged):
            made.mkdir()
        layers = f"lowerdir={base()},upperdir={upper},workdir={work}"
        # Some filesystems cannot lie below an overlay: a copy does as well.
        if subprocess.run(["mount", "-t", "overlay", "overlay", "-o", layers, merged], capture_output=True).returncode:
            run("cp", "-a", f"{base()}/.", merged)
        try:
            yield Machine(merged)
        finally:
            subprocess.run(["umount", merged], capture_output=True)


def older(out, kind, processor):
    """The same package as of an earlier version: what an upgrade starts from while there is no earlier release."""
    from tests.packages.release.facts import Release

    from tests.packages.release import system_packages

    release = Release.of(ROOT, out)
    with tempfile.TemporaryDirectory() as folder:
        before = Release(release.root, pathlib.Path(folder), "0.0.9", release.commit, release.time)
        system_packages.make(before, processor, out / "work" / f"tree-{processor}")
        (found,) = pathlib.Path(folder).glob(f"*.{kind}")
        kept = pathlib.Path(tempfile.mkdtemp()) / found.name
        shutil.copy(found, kept)
        return kept


def life_of(out, kind, processor, install, remove):
    """From the first installation to the removal."""
    name = {"deb": f"*_{DEB[processor]}.deb", "rpm": f"*.{processor}.rpm"}[kind]
    (package,) = out.glob(name)
    with machine() as there:
        there.put(ORDER)
        there.sh(install + there.put(older(out, kind, processor)))
        there.sh("getent passwd tidemill; systemd-analyze --man=no verify /usr/lib/systemd/system/tidemill.service")
        there.sh(FIRST)
        there.sh(install + there.put(package))
        there.sh(AFTER_UPGRADE)
        there.sh(remove)
        there.sh(REMOVED)


def deb(out, processor):
    life_of(out, "deb", processor, "dpkg --force-confold -i ", "dpkg --purge tidemill")


def rpm(out, processor):
    life_of(out, "rpm", processor, "rpm -U --nodeps ", "rpm -e tidemill")


def service(out, processor):
    """Boots systemd in a container and lets it run the service with all its restrictions."""
    if not shutil.which("systemd-nspawn"):
        raise Skipped("systemd-nspawn is missing; Debian has it in systemd-container")
    (package,) = out.glob(f"*_{DEB[processor]}.deb")
    with machine() as there:
        there.sh(f"dpkg -i {there.put(package)}")
        there.sh("install -d -o tidemill /mnt/backups; sed -i 's/^#backup-store/backup-store/' /etc/tidemill/tidemill.toml")
        (there.folder / "probe").write_text(SERVICE)
        (there.folder / "probe").chmod(0o755)
        (there.folder / "etc/systemd/system/probe.service").write_text(PROBE)
        there.sh("systemctl enable tidemill probe")
        alone = ["--register=no", "--keep-unit", "--private-network"]
        run("systemd-nspawn", "--quiet", "--directory", there.folder, "--boot", *alone, stdin=subprocess.DEVNULL)
        said = (there.folder / "said").read_text()
        assert said.endswith("all is well\n"), said[-2000:]


def archive(out, processor):
    (file,) = out.glob(f"*-linux-{processor}.tar.gz")
    with tempfile.TemporaryDirectory() as folder:
        with tarfile.open(file) as packed:
            packed.extractall(folder, filter="data")
        (binary,) = pathlib.Path(folder).glob("*/bin/tidemill")
        said = run(binary, "--version", env={"PATH": ""})
        assert said.splitlines()[0] == f"tidemill {file.name.split('-')[1]}", said


def complete_order(binary, folder, emulator="env"):
    """Runs the sample process with the default ports, in `folder` and without this environment. Returns the output."""
    private = ["unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
    script = ["sh", "-euc", COMPLETE_ORDER, "-", emulator, binary, shutil.copy(ORDER, folder), folder]
    said = run(*private, *script, cwd=folder, env={"PATH": os.environ["PATH"]})
    assert '"shipped"' in said, said
    return said


def wheel(out, processor):
    (file,) = out.glob(f"*-manylinux*_{processor}.whl")
    with tempfile.TemporaryDirectory() as folder:
        run(sys.executable, "-m", "venv", f"{folder}/venv")
        run(f"{folder}/venv/bin/pip", "install", "--no-index", file, cwd=folder)
        complete_order(f"{folder}/venv/bin/tidemill", folder)


def image(out, processor):
    output = run_image(out, processor, "tidemill", "TIDEMILL_AUTH=none")
    assert "HEALTHY" in output and output.endswith("403\n403\n"), output


def development_image(out, processor):
    output = run_image(out, processor, "tidemill-dev")
    assert output.endswith("200\n202\n"), output
    (file,) = out.glob("tidemill-dev-[0-9]*-image.tar")
    with tempfile.TemporaryDirectory() as folder:
        assert "TIDEMILL_TEST_PROFILE=true" in unpack_image(file, processor, folder)["Env"]


def unpack_image(file, processor, folder):
    """Unpacks an image as an engine does, and returns its configuration."""
    with tarfile.open(file) as layout:

        def blob(entry):
            return layout.extractfile(f"blobs/{entry['digest'].replace(':', '/')}")

        (index,) = json.load(layout.extractfile("index.json"))["manifests"]
        manifests = json.load(blob(index))["manifests"]
        (meant,) = [it for it in manifests if it["platform"]["architecture"] == DEB[processor]]
        manifest = json.load(blob(meant))
        for layer in manifest["layers"]:
            with tarfile.open(fileobj=blob(layer), mode="r:gz") as files:
                # The other filters would make /tmp read-only for the user.
                files.extractall(folder, filter="fully_trusted")
        os.chmod(folder, 0o755)
        return json.load(blob(manifest["config"]))["config"]


def run_image(out, processor, name, *variables):
    """Uses an image as Camunda Process Test does, with nothing else in the root."""
    (file,) = out.glob(f"{name}-[0-9]*-image.tar")
    with tempfile.TemporaryDirectory() as folder:
        config = unpack_image(file, processor, folder)
        user = config["User"].split(":")[0]
        words = " ".join(config["Entrypoint"])
        settings = shlex.join([*config["Env"], *PROCESS_TEST_ENVIRONMENT, *variables])
        script = f"""
ip link set lo up; root=$1 chroot=$(command -v chroot); mkdir -p "$root/proc"; mount -t proc proc "$root/proc"
enter() {{ exec env -i {settings} "$chroot" --userspec={user}:{user} "$root" {words} "$@"; }}
(enter {shlex.join(config["Cmd"])}) >&2 & broker=$!
(enter status --wait 200)
{PROCESS_TEST_REQUESTS}
kill $broker; wait $broker
"""
        alone = ["unshare", "--mount", "--pid", "--net", "--fork", "--kill-child"]
        return run(*alone, "sh", "-euc", script, "-", folder)


def emulated(out, processor):
    """The binaries for other processors: each runs the sample process, where qemu can be one."""
    files = [file for file in out.glob("*-linux-*.tar.gz") if not file.name.endswith(f"-{processor}.tar.gz")]
    if not files:
        raise Skipped("only this machine's processor was packed for")
    for file in files:
        machine = file.name.removesuffix(".tar.gz").rsplit("-", 1)[1]
        qemu = shutil.which(f"qemu-{machine}") or shutil.which(f"qemu-{machine}-static")
        if not qemu:
            raise Skipped(f"qemu-{machine} is missing; Debian has it in qemu-user")
        with tempfile.TemporaryDirectory() as folder, tarfile.open(file) as packed:
            packed.extractall(folder, filter="data")
            (binary,) = pathlib.Path(folder).glob("*/bin/tidemill")
            said = complete_order(binary, folder, qemu)
            assert f"target: {machine}-" in said, said


def main(out, binary=None):
    """Runs all checks, of the binary if there is one; the exit code."""
    # The packages of a single binary have no other architecture to emulate.
    checks = (archive, wheel, deb, rpm, service, image, development_image, *([] if binary else [emulated]))
    tools = ["debootstrap", *(["go"] if binary else [])]
    if os.geteuid() != 0 or not all(map(shutil.which, tools)):
        print(f"packages: 0 passed, 0 failed, {len(checks)} skipped (they need root, {' and '.join(tools)})")
        return 0
    if binary:
        subprocess.run([ROOT / "package", "--binary", binary, "--out", out], check=True)
    processor = os.uname().machine
    suite = Suite("packages")
    for check in checks:
        suite.one(check.__name__, check, out, processor)
    return suite.tally()


if __name__ == "__main__":
    sys.exit(main(ROOT / "target" / "packages", *sys.argv[1:2]))
