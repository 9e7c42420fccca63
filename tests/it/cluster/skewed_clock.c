/* Preloaded into a node: its wall clock is DAYS days ahead for as long as the file FLAG exists. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *time) {
    static int (*real)(clockid_t, struct timespec *);
    if (!real) real = dlsym(RTLD_NEXT, "clock_gettime");
    int result = real(clock, time), error = errno;
    if (result == 0 && clock == CLOCK_REALTIME && access(FLAG, F_OK) == 0) time->tv_sec += DAYS * 24 * 3600;
    errno = error;
    return result;
}
