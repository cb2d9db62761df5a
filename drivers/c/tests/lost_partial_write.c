// A planted bug: the driver takes a short or blocked write as complete. Link with --wrap=send.

#include <errno.h>
#include <sys/types.h>

ssize_t __real_send(int socket, const void *bytes, size_t len, int flags);

ssize_t __wrap_send(int socket, const void *bytes, size_t len, int flags) {
    return __real_send(socket, bytes, len, flags) >= 0 || errno == EAGAIN ? (ssize_t)len : -1;
}
