/* Count the bytes that a process writes to runs.db and to the files that SQLite keeps beside it. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

_Atomic long long store_written_bytes;

static bool is_store(int fd) {
    char link[32], path[PATH_MAX] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    return readlink(link, path, sizeof path - 1) > 0 && strstr(path, "/runs.db");
}

#define FORWARD(name, fd, ...)                                         \
    static typeof(name) *real;                                         \
    if (!real) real = dlsym(RTLD_NEXT, #name);                         \
    ssize_t written = real(fd, __VA_ARGS__);                           \
    if (written > 0 && is_store(fd)) store_written_bytes += written;   \
    return written

/* Which of these SQLite calls depends on how it was built. */
ssize_t write(int fd, const void *data, size_t size) { FORWARD(write, fd, data, size); }

ssize_t pwrite64(int fd, const void *data, size_t size, off64_t offset) {
    FORWARD(pwrite64, fd, data, size, offset);
}
