"""What the machine denies: io_uring by a seccomp filter, and room on the disk."""

import ctypes
import json
import os
import pathlib
import resource
import struct
import tempfile
import time

from calls import Client
from checks import Refused, Skipped, eventually, expect
from common import Broker
from small_disk import DISK_BYTES, SmallDisk, free_bytes
from start_refused import MACHINE, addresses, refused

IO_URING_CALLS = (425, 426, 427)  # the same on all architectures: setup, enter, register
PR_SET_NO_NEW_PRIVS, PR_SET_SECCOMP, SECCOMP_MODE_FILTER = 38, 22, 2
PR_CAPBSET_DROP, CAP_IPC_LOCK = 24, 14
RETURN_ALLOW, RETURN_ERRNO = 0x7FFF0000, 0x00050000
EPERM, ENOSYS = 1, 38
LOAD_NUMBER, JUMP_EQUAL, RETURN = 0x20, 0x15, 0x06


def deny_io_uring(errno):
    """For preexec_fn: the three calls of io_uring fail from now on, as in containers."""
    program = struct.pack("HBBI", LOAD_NUMBER, 0, 0, 0)
    for number, call in enumerate(IO_URING_CALLS):
        program += struct.pack("HBBI", JUMP_EQUAL, len(IO_URING_CALLS) - number, 0, call)
    program += struct.pack("HBBI", RETURN, 0, 0, RETURN_ALLOW)
    program += struct.pack("HBBI", RETURN, 0, 0, RETURN_ERRNO | errno)
    buffer = ctypes.create_string_buffer(program, len(program))

    class Program(ctypes.Structure):
        _fields_ = [("length", ctypes.c_ushort), ("filter", ctypes.c_void_p)]

    def apply():
        libc = ctypes.CDLL(None, use_errno=True)
        argument = Program(len(program) // 8, ctypes.cast(buffer, ctypes.c_void_p))
        if libc.prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) or libc.prctl(
            PR_SET_SECCOMP, SECCOMP_MODE_FILTER, ctypes.byref(argument)
        ):
            raise OSError(ctypes.get_errno(), "the seccomp filter is refused")

    return apply


def without_io_uring(errno):
    broker = Broker()
    broker.popen = {"preexec_fn": deny_io_uring(errno)}
    with broker, Client(broker.grpc) as client:
        lines = [line for line in broker.log().splitlines() if "WARN" in line or "ERROR" in line]
        expect(any("io_uring" in line for line in lines), f"no loud line about io_uring: {broker.log()}")
        status, text = broker.get("/health")
        health = json.loads(text)
        expect(status == 200 and health["io"] == "portable", f"/health says {text}")
        client.deploy("straight")
        code = broker.stop()
        expect(code == 0, f"exit code {code}")
        return next(line for line in lines if "io_uring" in line).split("WARN")[-1].strip()


def with_locked_memory(kib):
    """For preexec_fn: what an ordinary user may lock, root or not."""

    def apply():
        resource.setrlimit(resource.RLIMIT_MEMLOCK, (kib * 1024, kib * 1024))
        if ctypes.CDLL(None, use_errno=True).prctl(PR_CAPBSET_DROP, CAP_IPC_LOCK, 0, 0, 0):
            raise OSError(ctypes.get_errno(), "the capability to lock memory stays")

    return apply


def little_locked_memory(kib, shards):
    """Rings that do not all fit: every shard is portable, and a line says what to raise. Some kernels let all fit."""
    if os.geteuid():
        raise Skipped("only root can give the capability up")
    broker = Broker(flags=["--shards", str(shards)])
    broker.popen = {"preexec_fn": with_locked_memory(kib)}
    with broker, Client(broker.grpc) as client:
        health = json.loads(broker.get("/health")[1])
        line = next((line for line in broker.log().splitlines() if "locked memory" in line), "")
        client.deploy("straight")
        if health["io"] == "uring":
            expect(not line, f"it runs on io_uring, and says: {line}")
            return "this kernel does not count rings as locked memory: all shards have one"
        expect(health["io"] == "portable", f"/health says {health}")
        expect("ulimit -l" in line and f"of {shards} shards" in line, f"no line says what to raise: {broker.log()}")
        return line.split("WARN")[-1].strip()


def demanded_io_uring():
    with tempfile.TemporaryDirectory(prefix="tidemill-uring-") as folder:
        refused(
            MACHINE,
            ["io_uring"],
            "--data-dir",
            pathlib.Path(folder) / "data",
            "--io",
            "uring",
            *addresses(),
            preexec_fn=deny_io_uring(EPERM),
        )


def create_until_refused(client, broker, seconds=300):
    """Makes instances with much in them; gives the first refusal and all instances that were acknowledged."""
    instances, deadline = set(), time.monotonic() + seconds
    while time.monotonic() < deadline:
        try:
            instances.add(client.create("one_task", type="full", text="y" * 400_000))
        except Refused as refusal:
            time.sleep(
                0.5 if refusal.code != "RESOURCE_EXHAUSTED" else 0
            )  # for the system to know the end of the process
            expect(
                broker.process.poll() is None,
                f"{len(instances)} instances were taken, {free_bytes(broker.data_dir)} bytes free, then "
                f"the broker ended with {broker.process.returncode}: {broker.log().splitlines()[-1]}",
            )
            expect("disk" in refusal.message, f"refused without naming the disk: {refusal}")
            expect(refusal.code == "RESOURCE_EXHAUSTED", f"refused with {refusal}")
            return refusal, instances
    raise AssertionError(f"nothing was refused in {seconds} s; {len(instances)} instances")


def can_activate(client, job_type):
    try:
        return client.activate(job_type)
    except Refused as refusal:
        expect(refusal.code == "RESOURCE_EXHAUSTED", f"refused with {refusal}")
        return None


def can_create(client):
    try:
        return client.create("one_task", type="after")
    except Refused as refusal:
        expect(refusal.code == "RESOURCE_EXHAUSTED", f"refused with {refusal}")
        return None


def full_disk(io, fill):
    """Whoever fills it: refused before it is full, endings are taken, all is well when there is room."""
    with SmallDisk() as disk, Broker(disk.path, partitions=1, io=io) as broker, Client(broker.grpc) as client:
        client.deploy("one_task")
        first = client.create("one_task", type="before")
        (job,) = client.activate("before", wait_ms=30_000)
        # The broker alone: two thirds are left to it. Others: they take all but a little in one go.
        disk.ballast(leave_bytes=DISK_BYTES * 2 // 3 if fill == "broker" else 1 << 20)
        if fill != "broker":
            time.sleep(2.5)  # the broker looks every now and then
        refusal, instances = create_until_refused(client, broker)
        left = disk.free_bytes()
        health = json.loads(broker.get("/health")[1])
        expect(
            health["status"] == "DEGRADED" or health["partitions_without_disk_space"],
            f"new work is refused, and /health says {health}",
        )
        client.complete(job)
        for _ in range(20):
            expect(can_create(client) is None or disk.free_bytes() > 0, "taken with no room at all")
        expect(
            broker.process.poll() is None,
            f"the broker ended with {broker.process.returncode}:\n{broker.log()}",
        )
        (disk.path / "ballast").unlink()
        instances.add(
            eventually("a new instance once there is room", lambda: can_create(client), pause=0.2)
        )
        expect(broker.stop() == 0, f"exit code after SIGTERM:\n{broker.log()}")
        broker.start()
        records = list(broker.records('"ELEMENT_'))
        started = {
            record["key"]
            for record in records
            if record["intent"] == "ELEMENT_ACTIVATED"
            and record["valueType"] == "PROCESS_INSTANCE"
            and record["value"]["bpmnElementType"] == "PROCESS"
        }
        ended = {record["key"] for record in records if record["intent"] == "ELEMENT_COMPLETED"}
        # On a small disk the log is cut behind snapshots early: the state knows of what the records no longer tell.
        asked = {key: broker.run("instance", str(key), check=False) for key in instances - started}
        gone = [key for key, answer in asked.items() if answer.returncode]
        why = asked[gone[0]].stderr if gone else ""
        expect(not gone, f"{len(gone)} of {len(instances)} acknowledged instances are gone: {why}")
        unknown = broker.run("instance", str(first + (1 << 40)), check=False)
        expect(unknown.returncode != 0, "an instance that never was is there")
        expect(first in ended, "the job that was completed on a full disk is gone")
        return f"{len(instances)} instances, refused with {left >> 20} MiB left: {refusal.message}"


def restart_on_full_disk(io):
    """A start with hardly any room left: it serves and refuses, or says why it cannot start."""
    with SmallDisk() as disk:
        broker = Broker(disk.path, partitions=1, io=io)
        with broker, Client(broker.grpc) as client:
            client.deploy("one_task")
            instance = client.create("one_task", type="before")
            broker.stop()
            disk.ballast(leave_bytes=0)
            try:
                broker.start()
                note = "it serves"
            except AssertionError:
                expect(
                    broker.process.poll() in (11, 22), f"exit code {broker.process.poll()}:\n{broker.log()}"
                )
                note = f"exit code {broker.process.returncode}: {broker.log().splitlines()[-1]}"
            (disk.path / "ballast").unlink()
            if broker.process.poll() is not None:
                broker.start()
            with Client(broker.grpc) as again:
                (job,) = eventually("the job from before", lambda: can_activate(again, "before"))
                expect(job.processInstanceKey == instance, "another instance's job")
                again.complete(job)
                eventually("a new instance", lambda: can_create(again), pause=0.2)
        return note


def add(suite, io):
    if io != "portable":
        suite.one("io_uring forbidden (EPERM)", without_io_uring, EPERM)
        suite.one("io_uring unknown (ENOSYS)", without_io_uring, ENOSYS)
        suite.one("io_uring demanded and forbidden", demanded_io_uring)
        suite.one("64 KiB of locked memory", little_locked_memory, 64, 1)
        suite.one("8 MiB of locked memory for 64 shards", little_locked_memory, 8192, 64)
    suite.one("a disk that the broker fills", full_disk, io, "broker")
    suite.one("a disk that others fill", full_disk, io, "others")
    suite.one("a start on a full disk", restart_on_full_disk, io)
