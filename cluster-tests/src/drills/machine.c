// Faults of the machine under one node, loaded with LD_PRELOAD. A fault lasts while the file
// $QUIRE_TEST_FAULTS/PID.NAME exists.

#define _GNU_SOURCE
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static int has_fault(const char *name) {
    const char *dir = getenv("QUIRE_TEST_FAULTS");
    char path[4096];
    snprintf(path, sizeof path, "%s/%d.%s", dir ? dir : "", getpid(), name);
    return access(path, F_OK) == 0;
}

ssize_t pwrite64(int file, const void *bytes, size_t len, off64_t offset) {
    while (has_fault("stalled")) {
        usleep(1000);
    }
    if (has_fault("read-only")) {
        errno = EROFS;
        return -1;
    }
    return syscall(SYS_pwrite64, file, bytes, len, offset);
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    int failed = syscall(SYS_clock_gettime, clock, time);
    if (!failed && clock == CLOCK_REALTIME) {
        time->tv_sec += 24 * 3600 * (has_fault("day-ahead") - has_fault("day-behind"));
    }
    return failed;
}
