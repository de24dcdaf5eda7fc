// Preloaded into QEMU, this takes away each block driver that RHEL 9 does not allow for writing (block_drivers_rw_list in its
// qemu-kvm.spec). QEMU finds a driver by its name, so one without a name can be neither opened nor listed. RHEL can still read
// vdi, vmdk, vhdx, vpc and https, and has modules for iscsi and rbd; this QEMU loads no block module.
//
// It uses functions that QEMU exports for its modules.
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdbool.h>
#include <stddef.h>
#include <string.h>
#include <unistd.h>

struct driver { const char *name; }; // the beginning of BlockDriver
enum { MODULE_INIT_BLOCK = 1 };

extern void register_module_init(void (*)(void), int) __attribute__((weak));
extern void bdrv_iterate_format(void (*)(void *, const char *), void *, bool) __attribute__((weak));
extern struct driver *bdrv_find_format(const char *) __attribute__((weak));

static const char *const allowed[] = {
    "qcow2", "raw", "file", "host_device", "nbd", "iscsi", "rbd", "blkdebug", "luks", "null-co", "nvme", "copy-on-read", "throttle",
    "compress", "virtio-blk-vhost-vdpa", "virtio-blk-vfio-pci", "virtio-blk-vhost-user", "io_uring", "nvme-io_uring",
    "copy-before-write", // a backup job finds its filter by this name, and RHEL's list does not apply to that
    NULL,
};

// QEMU looks for its modules with access, which hides those of the package qemu-block-extra. A module that hide loaded would
// join the list that QEMU is still initialising, and so register its drivers twice. That makes the list of drivers endless.
int access(const char *path, int mode) {
  if (fnmatch("*/block-*.so", path, 0)) return faccessat(AT_FDCWD, path, mode, 0);
  errno = ENOENT;
  return -1;
}

static void hide(void *unused, const char *name) {
  for (const char *const *a = allowed; *a; a++)
    if (!strcmp(*a, name)) return;
  for (struct driver *d; (d = bdrv_find_format(name));) d->name = "";
}

// QEMU complains of each module that is not installed. It goes on listing their drivers, and cannot open them.
static void hide_all(void) {
  int errors = dup(2), null = open("/dev/null", O_WRONLY);
  dup2(null, 2);
  bdrv_iterate_format(hide, NULL, false);
  dup2(errors, 2);
  close(errors);
  close(null);
}

// This runs before the drivers register, so it queues the work behind them.
static void queue(void) { register_module_init(hide_all, MODULE_INIT_BLOCK); }

__attribute__((constructor)) static void start(void) {
  if (register_module_init) register_module_init(queue, MODULE_INIT_BLOCK);
}
