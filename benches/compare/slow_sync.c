/* Preloaded by durability.py to model a slower disk: each sync takes SLOW_SYNC_US longer. Syncs on different threads overlap. */
#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

static int delayed(long call, int fd) {
    const char *delay_us = getenv("SLOW_SYNC_US");
    usleep(delay_us ? atoi(delay_us) : 0);
    return syscall(call, fd);
}

int fsync(int fd) { return delayed(SYS_fsync, fd); }

int fdatasync(int fd) { return delayed(SYS_fdatasync, fd); }
