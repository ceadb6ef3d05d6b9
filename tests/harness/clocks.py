"""Steps the wall clock of a broker. It works only with the development build, which loads the system's C library."""

import struct
import subprocess
from pathlib import Path

from .broker import Broker

LIBRARY = r"""
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>
static int (*real)(clockid_t, struct timespec *);
static volatile long *offset;
__attribute__((constructor)) static void load(void) {
    real = dlsym(RTLD_NEXT, "clock_gettime");
    offset = mmap(0, sizeof(long), PROT_READ, MAP_SHARED, open(getenv("CLOCK_OFFSET_FILE"), O_RDONLY | O_CLOEXEC), 0);
}
int clock_gettime(clockid_t clock, struct timespec *time) {
    int result = real(clock, time);
    if (clock == CLOCK_REALTIME) time->tv_sec += *offset;
    return result;
}
"""


class SteppedClock:
    """The clock of a broker, from its next start on."""

    def __init__(self, broker: Broker) -> None:
        self.path: Path = broker.directory / "clock-offset"
        self.path.write_bytes(struct.pack("l", 0))
        library = broker.directory / "clock.so"
        subprocess.run(["cc", "-shared", "-fPIC", "-x", "c", "-", "-o", library, "-ldl"], input=LIBRARY, text=True, check=True)
        broker.environment |= {"LD_PRELOAD": str(library), "CLOCK_OFFSET_FILE": str(self.path)}

    def set_error(self, seconds: int) -> None:
        with self.path.open("r+b") as file:
            file.write(struct.pack("l", seconds))
