/* Preloaded into nodes: each call below fails for as long as FOLDER has a file of its name, with the errno that is that file's length. With
   EINPROGRESS it hangs instead, with EALREADY it takes a tenth of a second. A name that ends in a dot and a process's number is for that
   process alone. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

static int noted(const char *path) {
    char own[PATH_MAX];
    struct stat file;
    snprintf(own, sizeof own, "%s.%d", path, getpid());
    return stat(path, &file) == 0 || stat(own, &file) == 0 ? (int)file.st_size : 0;
}

static int refusal(const char *path) {
    int number;
    while ((number = noted(path)) == EINPROGRESS) usleep(10000);
    if (number != EALREADY) return number;
    usleep(100000);
    return 0;
}

#define REFUSAL(call) refusal(FOLDER "/" #call)
#define REAL(call) ((__typeof__(call) *)dlsym(RTLD_NEXT, #call))
#define UNLESS(error, done) do { int number = (error); if (number) { errno = number; return -1; } return done; } while (0)

ssize_t sendfile64(int to, int from, off64_t *at, size_t len) { UNLESS(REFUSAL(sendfile64), REAL(sendfile64)(to, from, at, len)); }
ssize_t pwritev(int fd, const struct iovec *parts, int count, off_t at) { UNLESS(REFUSAL(pwritev), REAL(pwritev)(fd, parts, count, at)); }
int mkdir(const char *path, mode_t mode) { UNLESS(REFUSAL(mkdir), REAL(mkdir)(path, mode)); }
int rename(const char *from, const char *to) { UNLESS(REFUSAL(rename), REAL(rename)(from, to)); }
int fdatasync(int fd) { UNLESS(REFUSAL(fdatasync), REAL(fdatasync)(fd)); }
int syncfs(int fd) { UNLESS(REFUSAL(syncfs), REAL(syncfs)(fd)); }
int unlink(const char *path) { UNLESS(REFUSAL(unlink), REAL(unlink)(path)); }

/* Of folders only. */
int fsync(int fd) {
    struct stat file;
    UNLESS(fstat(fd, &file) == 0 && S_ISDIR(file.st_mode) ? REFUSAL(fsync) : 0, REAL(fsync)(fd));
}

int posix_fallocate(int fd, off_t at, off_t len) {
    int number = REFUSAL(posix_fallocate);
    return number ? number : REAL(posix_fallocate)(fd, at, len);
}
