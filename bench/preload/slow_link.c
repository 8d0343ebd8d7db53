/* Copy one direction of a connection, and deliver each chunk a fixed time after it has arrived.
 *
 * The delays of successive chunks overlap, as they do on a long cable. bench/harness/slow_link.py calls this
 * in a thread, where it needs neither the interpreter lock nor much CPU time.
 */
#define _GNU_SOURCE
#include <poll.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <time.h>

enum { CHUNKS_MAX = 32, CHUNK_BYTES = 16384, SECOND_NS = 1'000'000'000 };

struct chunk {
    long long due_ns;
    ssize_t size;
    char data[CHUNK_BYTES];
};

static long long now_ns() {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (long long)now.tv_sec * SECOND_NS + now.tv_nsec;
}

/* Return when the connection has ended. The delay must be less than a second. */
void forward(int from, int to, int delay_ns) {
    struct chunk queue[CHUNKS_MAX];
    unsigned first = 0, end = 0;
    prctl(PR_SET_TIMERSLACK, 1); /* This thread's timers would otherwise be 50 us late. */
    for (bool is_open = true; is_open || first != end;) {
        struct chunk *oldest = &queue[first % CHUNKS_MAX], *next = &queue[end % CHUNKS_MAX];
        struct timespec wait = {0, first == end ? SECOND_NS - 1 : oldest->due_ns - now_ns()};
        struct pollfd input = {is_open && end - first < CHUNKS_MAX ? from : -1, POLLIN, 0};
        if (wait.tv_nsec <= 0) {
            if (send(to, oldest->data, oldest->size, MSG_NOSIGNAL) != oldest->size) break;
            first++;
        } else if (ppoll(&input, 1, &wait, nullptr) > 0) {
            next->due_ns = now_ns() + delay_ns;
            next->size = recv(from, next->data, CHUNK_BYTES, 0);
            is_open = next->size > 0;
            end += is_open;
        }
    }
    shutdown(to, SHUT_WR);
}
