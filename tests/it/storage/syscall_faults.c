/* Preloaded into nodes. Each call below fails while FOLDER contains a file with its name, and the file's length is the errno. EINPROGRESS
   makes the call hang instead, and EALREADY delays it by 100 ms. A file name with the suffix ".PID" affects only that process. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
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
int futimens(int fd, const struct timespec times[2]) { UNLESS(REFUSAL(futimens), REAL(futimens)(fd, times)); }
int fdatasync(int fd) { UNLESS(REFUSAL(fdatasync), REAL(fdatasync)(fd)); }
int syncfs(int fd) { UNLESS(REFUSAL(syncfs), REAL(syncfs)(fd)); }
int unlink(const char *path) { UNLESS(REFUSAL(unlink), REAL(unlink)(path)); }

/* Fails only for directories. */
int fsync(int fd) {
    struct stat file;
    UNLESS(fstat(fd, &file) == 0 && S_ISDIR(file.st_mode) ? REFUSAL(fsync) : 0, REAL(fsync)(fd));
}

int posix_fallocate(int fd, off_t at, off_t len) {
    int number = REFUSAL(posix_fallocate);
    return number ? number : REAL(posix_fallocate)(fd, at, len);
}

/* Fails only for shared mappings, which map files. */
void *mmap64(void *at, size_t len, int rights, int flags, int fd, off64_t from) {
    int number = flags & MAP_SHARED ? REFUSAL(mmap64) : 0;
    return number ? (errno = number, MAP_FAILED) : REAL(mmap64)(at, len, rights, flags, fd, from);
}

/* The remaining calls do not fail, but behave as on a network file system. This one takes a byte-range lock. */
int flock(int fd, int how) {
    struct flock whole = {.l_type = how & LOCK_UN ? F_UNLCK : F_WRLCK};
    struct stat file;
    return REFUSAL(flock) && fstat(fd, &file) == 0 && S_ISREG(file.st_mode) ? fcntl(fd, F_OFD_SETLK, &whole) : REAL(flock)(fd, how);
}

int statvfs(const char *path, struct statvfs *space) {
    int done = REAL(statvfs)(path, space);
    if (REFUSAL(statvfs)) space->f_blocks = space->f_bavail = 0;
    return done;
}
