/* Preloaded into a launcher. Kills it before its Nth rename of a directory, where N is the value of KILL_AT_RENAME. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

static int renames_left;

/* The nodes that the launcher starts must not inherit the library. */
__attribute__((constructor)) static void read_environment(void) {
    const char *number = getenv("KILL_AT_RENAME");
    renames_left = number ? atoi(number) : 0;
    unsetenv("LD_PRELOAD");
}

int rename(const char *from, const char *to) {
    struct stat file;
    if (stat(from, &file) == 0 && S_ISDIR(file.st_mode) && --renames_left == 0) raise(SIGKILL);
    return ((__typeof__(rename) *)dlsym(RTLD_NEXT, "rename"))(from, to);
}
