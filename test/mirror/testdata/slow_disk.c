// Preloaded into a QEMU with aio=native, this makes each read or write of an image take NANOSECONDS, and each flush FLUSH_NANOSECONDS.
//
// It replaces libaio, and a timer stands in for the disk's interrupt. Threads that sleep would cost more CPU time than a real disk.
// QEMU's null disks are no alternative either, because its main loop rounds their latency up to milliseconds.
#define _GNU_SOURCE
#include <fcntl.h>
#include <linux/aio_abi.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

enum { EVENTS = 2048, SECOND = 1000000000 };

// This has the layout of the kernel's ring of completions, which QEMU reads directly. All images are in the main thread, and share it.
static struct {
  unsigned id, length, head, tail, unused[4];
  struct io_event events[EVENTS];
} ring = {.length = EVENTS};

static struct { struct iocb *request; long due; } pending[EVENTS];
static int pending_count, timer = -1;
static __thread int last_eventfd;

static long now(void) {
  struct timespec t;
  clock_gettime(CLOCK_MONOTONIC, &t);
  return t.tv_sec * SECOND + t.tv_nsec;
}

static struct timespec timespec_of(long nanoseconds) { return (struct timespec){nanoseconds / SECOND, nanoseconds % SECOND}; }

// QEMU requires O_DIRECT for aio=native, but tmpfs refuses it before Linux 6.6.
int open64(const char *path, int flags, ...) { return syscall(SYS_openat, AT_FDCWD, path, flags & ~O_DIRECT, 0600); }

int eventfd(unsigned count, int flags) { return last_eventfd = syscall(SYS_eventfd2, count, flags); }

// QEMU has just created the eventfd on which it waits for completions. The timer takes its place.
int io_setup(int events, void **context) {
  timer = dup2(timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK), last_eventfd);
  *context = &ring;
  return 0;
}

static void set_timer(void) {
  static long set_to;
  long first = 0;
  for (int i = 0; i < pending_count; i++)
    if (!first || pending[i].due < first) first = pending[i].due;
  if (first && first != set_to) timerfd_settime(timer, TFD_TIMER_ABSTIME, &(struct itimerspec){.it_value = timespec_of(first)}, NULL);
  set_to = first;
}

int io_submit(void *context, long count, struct iocb **requests) {
  for (int i = 0; i < count; i++) {
    pending[pending_count].request = requests[i];
    pending[pending_count++].due = now() + (requests[i]->aio_lio_opcode == IOCB_CMD_FDSYNC ? FLUSH_NANOSECONDS : NANOSECONDS);
  }
  set_timer();
  return count;
}

static long execute(struct iocb *r) {
  switch (r->aio_lio_opcode) {
  case IOCB_CMD_PREADV: return preadv(r->aio_fildes, (struct iovec *)r->aio_buf, r->aio_nbytes, r->aio_offset);
  case IOCB_CMD_PWRITEV: return pwritev(r->aio_fildes, (struct iovec *)r->aio_buf, r->aio_nbytes, r->aio_offset);
  case IOCB_CMD_FDSYNC: return 0;
  default: abort();
  }
}

// When QEMU reads the timer, the requests that are due complete.
ssize_t read(int fd, void *data, size_t length) {
  long result = syscall(SYS_read, fd, data, length);
  if (fd != timer || result < 0) return result;
  int kept = 0;
  for (long i = 0, time = now(); i < pending_count; i++) {
    if (pending[i].due > time) {
      pending[kept++] = pending[i];
      continue;
    }
    ring.events[ring.tail] = (struct io_event){.obj = (uintptr_t)pending[i].request, .res = execute(pending[i].request)};
    ring.tail = (ring.tail + 1) % EVENTS;
  }
  pending_count = kept;
  set_timer();
  return result;
}

// QEMU 7.2 flushes in a thread.
int fdatasync(int fd) {
  struct timespec takes = timespec_of(FLUSH_NANOSECONDS);
  return nanosleep(&takes, NULL);
}

// By default, the kernel may add 50 µs to each sleep.
__attribute__((constructor)) static void start(void) { prctl(PR_SET_TIMERSLACK, 1); }
