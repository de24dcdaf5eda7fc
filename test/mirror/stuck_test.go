//go:build lab

package mirror

import (
	"os"
	"slices"
	"testing"
	"time"

	"ftagent/internal/host/protect/mirror/datapath"
)

// One write of a real guest never completes, while reads do. The disk is therefore never quiet.
func TestOneRequestHangs(t *testing.T) {
	t.Parallel()
	for name, device := range map[string][]string{
		"virtio":      {"-device", "virtio-blk-pci,num-queues=4"},
		"I/O thread":  {"-object", "iothread,id=io", "-device", "virtio-blk-pci,iothread=io"},
		"virtio-scsi": {"-device", "virtio-scsi-pci,id=scsi0", "-device", "scsi-hd,bus=scsi0.0"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			oneRequestHangs(newPair(t), device)
		})
	}
}

func oneRequestHangs(p *pair, device []string) {
	ctx, image := p.Context(), p.create("a"+debugSuffix, 0)
	p.must(os.WriteFile(image, bootSector, 0o600))
	p.must(os.Truncate(image, guestBytes))
	p.boot(image, device...)
	p.must(p.insert(ctx))
	p.protect(p.create("b", guestBytes), 0)
	p.must(p.q.Cont(ctx))
	p.guestWrites()
	qemuIO := func(arguments string) {
		output, err := p.q.HumanMonitorCommand(ctx, "qemu-io "+arguments)
		if p.must(err); output != "" {
			p.Fatal(output)
		}
	}
	var watch datapath.StuckWatch
	now := time.Now()
	// stuckWithin takes samples at invented times, with a completed read and a call of before ahead of each.
	stuckWithin := func(period time.Duration, before func()) (stuck []string) {
		for end := now.Add(period); now.Before(end) && stuck == nil; now = now.Add(15 * time.Second) {
			stats := p.stats()
			qemuIO("-d " + stats.QDev + ` "aio_read -q 200M 512"`)
			p.until("the read is complete", func() bool { return p.stats().Stats.Reads > stats.Stats.Reads })
			before()
			var err error
			watch, stuck, err = watch.Check(ctx, p.q, now)
			p.must(err)
		}
		return stuck
	}
	p.must(p.q.Stop(ctx))
	if stuck := stuckWithin(20*time.Minute, func() {}); stuck != nil {
		p.Fatalf("%v seems stuck, although it has no request in flight", stuck)
	}

	qemuIO(`libvirt-1-storage "break write_aio lost"`)
	p.must(p.q.Cont(ctx))
	stuck := stuckWithin(30*time.Minute, func() { p.must(datapath.DrainQuiet(ctx, p.q, patience)) }) // A drain would not return.
	if want := []string{datapath.Top(disk.Target)}; !slices.Equal(stuck, want) {
		p.Fatalf("%v seems stuck, want %v", stuck, want)
	}
}
