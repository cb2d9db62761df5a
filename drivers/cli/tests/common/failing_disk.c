/* Fails the disk under SQLite's files with EIO. Load it with LD_PRELOAD.
 *
 * The file that FAILING_DISK names has a letter for each kind of call that fails at present: r for
 * reads, w for writes and s for syncs. Each failure appends its letter to FAILING_DISK_HITS. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static int is_log(int fd) {
    char link[32], path[4096] = {0};
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    return readlink(link, path, sizeof path - 1) > 0 && strstr(path, ".sqlite");
}

static int fails(int fd, char kind) {
    int before = errno;
    char kinds[8] = {0};
    int control = open(getenv("FAILING_DISK"), O_RDONLY);
    int is_named = read(control, kinds, sizeof kinds - 1) > 0 && strchr(kinds, kind);
    int is_failing = is_named && is_log(fd);
    close(control);
    if (is_failing) {
        int hits = open(getenv("FAILING_DISK_HITS"), O_WRONLY | O_APPEND);
        if (write(hits, &kind, 1) != 1) abort();
        close(hits);
    }
    errno = is_failing ? EIO : before;
    return is_failing;
}

#define WRAP(name, kind, result, parameters, arguments)                             \
    result name parameters {                                                        \
        if (fails(fd, kind)) return -1;                                             \
        return ((result(*) parameters)dlsym(RTLD_NEXT, #name))arguments;            \
    }

WRAP(pread, 'r', ssize_t, (int fd, void *to, size_t n, off_t at), (fd, to, n, at))
WRAP(pread64, 'r', ssize_t, (int fd, void *to, size_t n, off64_t at), (fd, to, n, at))
WRAP(pwrite, 'w', ssize_t, (int fd, const void *from, size_t n, off_t at), (fd, from, n, at))
WRAP(pwrite64, 'w', ssize_t, (int fd, const void *from, size_t n, off64_t at), (fd, from, n, at))
WRAP(ftruncate, 'w', int, (int fd, off_t length), (fd, length))
WRAP(ftruncate64, 'w', int, (int fd, off64_t length), (fd, length))
WRAP(fsync, 's', int, (int fd), (fd))
WRAP(fdatasync, 's', int, (int fd), (fd))
