package datapath

import (
	"context"
	"fmt"
	"slices"

	"ftagent/internal/host/protect"
)

// follow moves a node that nothing uses, with all that are connected to it, into the thread of one that a device uses. It comes
// right before the two are connected: QEMU 7.2 aborts if they are in different threads then, and a virtio-blk disk changes its
// thread whenever the guest is paused, resumed or reset. So its last command is the one that checks.
func follow(ctx context.Context, q protect.QEMU, node, used string) error {
	threads, err := q.QueryIOThreads(ctx)
	if err != nil || len(threads) == 0 {
		return err
	}
	return (&follower{q: q, threads: threads}).search(ctx, node, used)
}

// follower is follow for connected nodes that were just added, whose thread is known. That spares most commands in a switchover's pause.
type follower struct {
	q       protect.QEMU
	threads []string // all I/O threads
	in      string   // that of the nodes; empty: the main thread
}

func (f *follower) follow(ctx context.Context, node, used string) error {
	if len(f.threads) == 0 {
		return nil
	}
	if there, err := f.q.BlockdevInIOThread(ctx, used, f.in); there || err != nil {
		return err
	}
	return f.search(ctx, node, used)
}

func (f *follower) search(ctx context.Context, node, used string) error {
	for _, f.in = range append(slices.Clone(f.threads), "") {
		if err := f.q.BlockdevSetIOThread(ctx, node, f.in); err != nil {
			return err
		}
		if there, err := f.q.BlockdevInIOThread(ctx, used, f.in); there || err != nil {
			return err
		}
	}
	return fmt.Errorf("the thread of %s is not known", used)
}
