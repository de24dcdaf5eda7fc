package protect

import (
	"context"

	"ftagent/internal/machine/qmp"
)

const (
	// primer is the ID of a character device that exists only during PrimeHeap.
	primer = "ftagent-primer"
	// primerBytes is the size of its buffer. QEMU wants a power of two, and glibc learns only from less than 32 MiB.
	primerBytes = 16 << 20
)

// PrimeHeap makes QEMU reuse the memory of large requests, for as long as the process runs. A QEMU that refuses is only slower, so that
// is no error.
//
// QEMU allocates a buffer for each request. glibc gives free memory back to the kernel as soon as there is twice as much as the largest
// mapping that it has ever freed, so a copy can have a page fault for every second page. See M_MMAP_THRESHOLD in mallopt(3). A ring buffer is such a
// mapping. It involves no disk. A later call takes the buffer from the heap, which may then keep that much memory.
func (q QEMU) PrimeHeap(ctx context.Context) error {
	if err := qmp.IgnoreRefusal(q.ChardevAdd(ctx, primer, qmp.Ring{Bytes: primerBytes})); err != nil { // an earlier agent may have left one
		return err
	}
	return qmp.IgnoreRefusal(q.ChardevRemove(ctx, primer))
}
