// Slow disks and slow name servers under one node, loaded with LD_PRELOAD. A fault lasts while the
// file $QUIRE_TEST_DELAYS/PID.NAME exists. That file gets a byte when the node meets the fault.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <limits.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { STEP_MS = 20 };

static void delay(const char *name, int ms) {
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/%d.%s", getenv("QUIRE_TEST_DELAYS"), getpid(), name);
    if (truncate(path, 1) != 0) {
        return;
    }
    for (; ms > 0 && access(path, F_OK) == 0; ms -= STEP_MS) {
        usleep(STEP_MS * 1000);
    }
}

// The log also writes zeros ahead of its records, and does not sync those alone.
static int is_group_of_log(int file, const char *bytes, size_t len) {
    char link[64], path[PATH_MAX] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    int are_zeros = len == 0 || (bytes[0] == 0 && memcmp(bytes, bytes + 1, len - 1) == 0);
    return !are_zeros && readlink(link, path, sizeof path - 1) > 0 && strstr(path, "/log/");
}

// Quire 0.16 calls fdatasync past the C library. So the write before a sync of the log takes that
// sync's time.
ssize_t pwrite64(int file, const void *bytes, size_t len, off64_t offset) {
    if (is_group_of_log(file, bytes, len)) {
        delay("slow-syncs", 500);
    }
    delay("stalled-disk", INT_MAX);
    return syscall(SYS_pwrite64, file, bytes, len, offset);
}

int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints,
                struct addrinfo **found) {
    __typeof__(getaddrinfo) *real = dlsym(RTLD_NEXT, "getaddrinfo");
    delay("slow-names", 5000);
    return real(name, service, hints, found);
}
