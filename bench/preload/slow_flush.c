/* Make every call that waits for the disk take at least 1 ms.
 *
 * The real call runs first, and the thread then sleeps for the rest of the time. The bandwidth stays
 * that of the real disk, and the sleeps of different threads overlap.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

enum { FLUSH_NS = 1'000'000, SECOND_NS = 1'000'000'000 };

static void finish_flush(struct timespec began) {
    long ns = began.tv_nsec + FLUSH_NS;
    struct timespec end = {began.tv_sec + ns / SECOND_NS, ns % SECOND_NS};
    while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &end, nullptr) == EINTR) {}
}

static bool is_synchronous(int fd) { return fcntl(fd, F_GETFL) & O_DSYNC; }

#define FORWARD(waits, name, ...)                      \
    static typeof(name) *real;                         \
    if (!real) real = dlsym(RTLD_NEXT, #name);         \
    struct timespec began;                             \
    clock_gettime(CLOCK_MONOTONIC, &began);            \
    ssize_t result = real(__VA_ARGS__);                \
    if (result >= 0 && (waits)) finish_flush(began);   \
    return result

int fsync(int fd) { FORWARD(true, fsync, fd); }

int fdatasync(int fd) { FORWARD(true, fdatasync, fd); }

int sync_file_range(int fd, off64_t offset, off64_t size, unsigned flags) {
    FORWARD(flags & SYNC_FILE_RANGE_WAIT_AFTER, sync_file_range, fd, offset, size, flags);
}

ssize_t pwrite64(int fd, const void *data, size_t size, off64_t offset) {
    FORWARD(is_synchronous(fd), pwrite64, fd, data, size, offset);
}

ssize_t pwritev64(int fd, const struct iovec *parts, int count, off64_t offset) {
    FORWARD(is_synchronous(fd), pwritev64, fd, parts, count, offset);
}

ssize_t pwritev64v2(int fd, const struct iovec *parts, int count, off64_t offset, int flags) {
    FORWARD(flags & RWF_DSYNC || is_synchronous(fd), pwritev64v2, fd, parts, count, offset, flags);
}
