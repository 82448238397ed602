/* A library for LD_PRELOAD that delays each fsync by DELAY_US microseconds. slow_disk.py compiles it. */
#define _GNU_SOURCE
#include <sys/syscall.h>
#include <unistd.h>

int fsync(int descriptor) {
    usleep(DELAY_US);
    return syscall(SYS_fsync, descriptor);
}

int fdatasync(int descriptor) {
    usleep(DELAY_US);
    return syscall(SYS_fdatasync, descriptor);
}
