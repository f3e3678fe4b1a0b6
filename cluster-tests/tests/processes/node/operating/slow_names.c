// A name service whose lookups take SECONDS, loaded with LD_PRELOAD. The file of a host's name, in
// the working directory, holds its IP address. No lookup leaves the process.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <stdio.h>
#include <unistd.h>

int getaddrinfo(const char *host, const char *service, const struct addrinfo *hints,
                struct addrinfo **found) {
    sleep(SECONDS);
    FILE *file = fopen(host, "r");
    if (!file) return EAI_AGAIN;
    char ip[64];
    int fields = fscanf(file, "%63s", ip);
    fclose(file);
    if (fields != 1) return EAI_AGAIN;

    struct addrinfo numeric = *hints;
    numeric.ai_flags |= AI_NUMERICHOST;
    __typeof__(getaddrinfo) *real = dlsym(RTLD_NEXT, "getaddrinfo");
    return real(ip, service, &numeric, found);
}
