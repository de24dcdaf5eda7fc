// Preloaded into QEMU, this is a guest that costs almost nothing. It calls the functions that a virtio disk calls, which QEMU exports
// for its modules. A load from outside would need an NBD server, which slows a plain disk more than a mirrored one.
//
// Each line on descriptor 4 starts a load: NODE NANOSECONDS THREADS BYTES SPAN PATTERN. Each thread repeats the letters of the
// pattern: r is a random read, w a random write, s a sequential write, and f a flush. ? skips the next letter half of the time.
// The answer is a line with the number of completed patterns and the nanoseconds that they took.
// All loads of one QEMU must name the same node, which must be in the main thread.
#define _GNU_SOURCE
#include <err.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <time.h>

typedef void completion(void *opaque, int result);

#define QEMU extern __attribute__((weak))
QEMU void *qemu_get_aio_context(void);
QEMU void aio_bh_schedule_oneshot_full(void *context, void (*)(void *), void *opaque, const char *name);
QEMU void qemu_iovec_init_external(void *vector, struct iovec *, int count);
QEMU void qemu_coroutine_inc_pool_size(unsigned);
QEMU void *bdrv_find_node(const char *);
QEMU void *blk_new(void *context, uint64_t permissions, uint64_t shared);
QEMU int blk_insert_bs(void *disk, void *node, void *error);
QEMU void blk_set_enable_write_cache(void *disk, bool);
QEMU void *blk_aio_preadv(void *disk, int64_t offset, void *vector, int flags, completion *, void *opaque);
QEMU void *blk_aio_pwritev(void *disk, int64_t offset, void *vector, int flags, completion *, void *opaque);
QEMU void *blk_aio_flush(void *disk, completion *, void *opaque);
// QEMU 7.2 batches requests with the first two functions, and QEMU 10.0 with the others.
QEMU void blk_io_plug(void *disk), blk_io_unplug(void *disk), defer_call_begin(void), defer_call_end(void);

enum { CONTROL = 4, MAX_THREADS = 64, READ_AND_WRITE = 3, ALL_PERMISSIONS = 15 };

static struct { char node[32], pattern[8]; long nanoseconds, threads, bytes, span; } load;

static struct thread {
  bool is_ready;
  int letter;         // the position in the pattern
  long awaited_flush; // the number of the flush that the thread waits for, or 0
  struct iovec data;
  uint64_t vector[8]; // a QEMUIOVector
} threads[MAX_THREADS];

static void *disk;
static long began, completed, running, position, flushes_begun, flushes_ended;
static bool is_scheduled;

static long now(void) {
  struct timespec t;
  clock_gettime(CLOCK_MONOTONIC, &t);
  return t.tv_sec * 1000000000 + t.tv_nsec;
}

static void in_main_thread(void (*function)(void *)) { aio_bh_schedule_oneshot_full(qemu_get_aio_context(), function, NULL, "load"); }

static void submit(void *unused);

static void resume(void *thread, int result) {
  if (result) errx(1, "a request has failed: %s", strerror(-result));
  ((struct thread *)thread)->is_ready = true;
  if (!is_scheduled) in_main_thread(submit);
  is_scheduled = true;
}

static void flushed(void *unused, int result) {
  flushes_ended++;
  for (struct thread *t = threads; t < threads + load.threads; t++) {
    if (t->awaited_flush != flushes_ended) continue;
    t->awaited_flush = 0;
    resume(t, result);
  }
}

// Each thread has its own blocks, because a guest does not write to one block twice at the same time.
static long random_offset(struct thread *t) {
  long row = random() % (load.span / load.bytes / load.threads);
  return (row * load.threads + (t - threads)) * load.bytes;
}

static void advance(struct thread *t) {
  t->is_ready = false;
  if (!load.pattern[t->letter]) {
    t->letter = 0;
    completed++;
    long took = now() - began;
    if (took > load.nanoseconds) {
      if (!--running) dprintf(CONTROL, "%ld %ld\n", completed, took);
      return;
    }
  }
  switch (load.pattern[t->letter++]) {
  case 'r': blk_aio_preadv(disk, random_offset(t), t->vector, 0, resume, t); break;
  case 'w': blk_aio_pwritev(disk, random_offset(t), t->vector, 0, resume, t); break;
  case 's': blk_aio_pwritev(disk, position++ % (load.span / load.bytes) * load.bytes, t->vector, 0, resume, t); break;
  case 'f': t->awaited_flush = flushes_begun + 1; break;
  case '?':
    t->letter += random() % 2;
    advance(t);
    break;
  default: errx(1, "unknown pattern %s", load.pattern);
  }
}

// As in Linux, only one flush is in flight, and all waiting threads share the next.
static void submit(void *unused) {
  is_scheduled = false;
  blk_io_plug ? blk_io_plug(disk) : defer_call_begin();
  bool needs_flush = false;
  for (struct thread *t = threads; t < threads + MAX_THREADS; t++) {
    if (t->is_ready) advance(t);
    needs_flush |= t->awaited_flush > flushes_begun;
  }
  if (needs_flush && flushes_begun == flushes_ended) {
    flushes_begun++;
    blk_aio_flush(disk, flushed, NULL);
  }
  blk_io_plug ? blk_io_unplug(disk) : defer_call_end();
}

static void open_disk(void) {
  void *node = bdrv_find_node(load.node);
  disk = blk_new(qemu_get_aio_context(), READ_AND_WRITE, ALL_PERMISSIONS);
  if (!node || blk_insert_bs(disk, node, NULL)) errx(1, "cannot use the node %s", load.node);
  blk_set_enable_write_cache(disk, true);
  qemu_coroutine_inc_pool_size(512); // as virtio-blk does with four queues
}

static void begin(void *unused) {
  if (load.threads > MAX_THREADS) errx(1, "a load has at most %d threads", MAX_THREADS);
  if (!disk) open_disk();
  for (struct thread *t = threads; t < threads + load.threads; t++) {
    free(t->data.iov_base);
    t->data = (struct iovec){memset(aligned_alloc(4096, load.bytes), 7, load.bytes), load.bytes};
    qemu_iovec_init_external(t->vector, &t->data, 1);
    resume(t, 0);
  }
  completed = 0;
  running = load.threads;
  began = now();
}

static void *read_loads(void *unused) {
  sigset_t all; // the signals are for QEMU's own threads
  sigfillset(&all);
  pthread_sigmask(SIG_BLOCK, &all, NULL);
  FILE *control = fdopen(CONTROL, "r");
  while (fscanf(control, "%31s %ld %ld %ld %ld %7s", load.node, &load.nanoseconds, &load.threads, &load.bytes, &load.span, load.pattern) == 6)
    in_main_thread(begin);
  return NULL;
}

__attribute__((constructor)) static void start(void) {
  if (qemu_get_aio_context) pthread_create(&(pthread_t){0}, NULL, read_loads, NULL); // a wrapper script is not QEMU
}
