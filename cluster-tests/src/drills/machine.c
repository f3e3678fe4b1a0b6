// Faults of the machine under one node, loaded with LD_PRELOAD. A fault lasts while the file
// $QUIRE_TEST_FAULTS/PID.NAME exists.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static int has_fault(const char *name) {
    const char *dir = getenv("QUIRE_TEST_FAULTS");
    char path[4096];
    snprintf(path, sizeof path, "%s/%d.%s", dir ? dir : "", getpid(), name);
    return access(path, F_OK) == 0;
}

static int is_database(int file) {
    char link[64], path[4096];
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    ssize_t len = readlink(link, path, sizeof path);
    return len > 7 && memcmp(path + len - 7, "/big.db", 7) == 0;
}

ssize_t pwrite64(int file, const void *bytes, size_t len, off64_t offset) {
    // The process dies before a checkpoint writes beyond the first 4 MiB of the file.
    if (offset > 4 << 20 && has_fault("dying") && is_database(file)) {
        kill(getpid(), SIGKILL);
        pause();
    }
    while (has_fault("stalled") || (has_fault("checkpoint-stalled") && is_database(file))) {
        usleep(1000);
    }
    if (has_fault("read-only")) {
        errno = EROFS;
        return -1;
    }
    return syscall(SYS_pwrite64, file, bytes, len, offset);
}

int fdatasync(int file) {
    while (has_fault("syncs-stalled")) {
        usleep(1000);
    }
    if (has_fault("syncs-slow")) {
        usleep(500 * 1000);
    }
    return syscall(SYS_fdatasync, file);
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    int failed = syscall(SYS_clock_gettime, clock, time);
    if (!failed && clock == CLOCK_REALTIME) {
        time->tv_sec += 24 * 3600 * (has_fault("day-ahead") - has_fault("day-behind"));
    }
    // A sleep of the machine advances this clock, but not CLOCK_MONOTONIC.
    if (!failed && clock == CLOCK_BOOTTIME) {
        time->tv_sec += 3600 * has_fault("slept");
    }
    return failed;
}

// The node reads CLOCK_BOOTTIME from the kernel's vDSO, past the C library. For the drill that
// needs it, this overwrites the start of that function with a jump to the one above.
__attribute__((constructor)) static void redirect_vdso(void) {
    if (!getenv("QUIRE_TEST_VDSO")) {
        return;
    }
    void *entry = dlsym(dlopen("linux-vdso.so.1", RTLD_LAZY | RTLD_NOLOAD), "__vdso_clock_gettime");
    void *target = clock_gettime;
    unsigned char jump[12] = {0x48, 0xb8, [10] = 0xff, 0xe0}; // x86-64: mov rax, target; jmp rax
    memcpy(jump + 2, &target, sizeof target);
    int memory = open("/proc/self/mem", O_WRONLY);
    if (syscall(SYS_pwrite64, memory, jump, sizeof jump, entry) != sizeof jump) {
        abort();
    }
    close(memory);
}
