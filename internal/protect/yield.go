package protect

import (
	"context"
	"slices"

	"ftagent/internal/ft"
)

// The QMP commands of a guest that moves to its copy, on the host that it leaves: see switch.go.

// Send starts to send a guest's memory to the process of its copy.
func (p *Primary) Send(ctx context.Context, l Link, bandwidth int64) error {
	creds := ""
	if l.TLS {
		creds = l.id("tls")
	}
	if err := p.q.do(ctx, "migrate-set-capabilities", args{"capabilities": []args{{"capability": "auto-converge", "state": true}}}); err != nil {
		return err
	}
	return p.sendMemory(ctx, l, bandwidth, args{"downtime-limit": standsFor.Milliseconds(), "tls-creds": creds, "tls-hostname": ""})
}

// StopSending cancels Send, and clears the TLS credentials that it set.
func (p *Primary) StopSending(ctx context.Context) error {
	if err := p.stopMemory(ctx); err != nil {
		return err
	}
	return p.q.may(ctx, "migrate-set-parameters", args{"tls-creds": ""})
}

// writesFailed reports whether the guest has seen a failed write. Its disks and their copies may then differ.
func (p *Primary) writesFailed(ctx context.Context, disks []ft.DiskSpec) (bool, error) {
	var all []struct {
		QDev  string `json:"qdev"`
		Stats struct {
			Failed int64 `json:"failed_wr_operations"`
		} `json:"stats"`
	}
	err := p.q.m.QMP(ctx, "query-blockstats", nil, &all)
	for _, b := range all {
		if b.Stats.Failed > 0 && slices.ContainsFunc(disks, func(d ft.DiskSpec) bool { return d.Device == deviceOf(b.QDev) }) {
			return true, err
		}
	}
	return false, err
}

// Yield detaches the disks from a guest that has left, so that another QEMU can write to them. It returns the nodes of their
// images and of the firmware's variables. The guest waits meanwhile, so what does not prevent that stays: see leftBehind.
func (p *Primary) Yield(ctx context.Context, disks []ft.DiskSpec) (images []string, variables string, err error) {
	all, err := p.q.disksOf(ctx, disks)
	if err != nil {
		return nil, "", err
	}
	g, err := p.q.graph(ctx)
	if err != nil {
		return nil, "", err
	}
	for n, d := range all {
		if d.node != quorumOf(n) { // done by an agent that was then stopped
			images = append(images, imageBehind(d.node))
			continue
		}
		image := g.image(n)
		images = append(images, image)
		if err = p.q.sweepIn(ctx, g, placeholderOf(image)); err == nil {
			err = p.q.hold(ctx, image, d.bytes)
		}
		if err == nil {
			err = p.q.put(ctx, d, placeholderOf(image))
		}
		if err == nil {
			err = p.q.sweep(ctx, quorumOf(n))
		}
		if err != nil {
			return nil, "", err
		}
	}
	return images, g.variables(), nil
}

// leftBehind returns the nodes that Yield does not need to delete.
func leftBehind(disks []ft.DiskSpec, l Link) (nodes []string) {
	for n := range disks {
		nodes = append(nodes, copiesOf(n), l.node(n))
	}
	return nodes
}

// Retake undoes Yield.
func (p *Primary) Retake(ctx context.Context, disks []ft.DiskSpec) error {
	if err := p.q.may(ctx, "nbd-server-stop", nil); err != nil {
		return err
	}
	all, err := p.q.disksOf(ctx, disks)
	if err != nil {
		return err
	}
	for n, d := range all {
		if image := imageBehind(d.node); image != d.node {
			if err := p.q.sweep(ctx, quorumOf(n), copiesOf(n)); err != nil { // left if Yield was interrupted
				return err
			}
			if err := p.q.put(ctx, d, image); err != nil {
				return err
			}
			if err := p.q.sweep(ctx, d.node); err != nil {
				return err
			}
		}
	}
	return p.Enclose(ctx, disks)
}

// Attach adds copies that are already identical to the guest's disks to the quorums. The guest must be paused.
func (p *Primary) Attach(ctx context.Context, l Link) error {
	if err := p.identify(ctx, l); err != nil {
		return err
	}
	err := p.q.inMain(ctx, func() error {
		g, err := p.q.graph(ctx)
		if err != nil {
			return err
		}
		return p.attach(ctx, l, g)
	})
	if err != nil {
		return err
	}
	return p.note(ctx, l)
}

// attach is Attach with the certificates of identify, for quorums in the main thread.
func (p *Primary) attach(ctx context.Context, l Link, g graph) error {
	for n := range l.Disks {
		if g.stands(g.copies(n), l.node(n)) {
			continue
		}
		if err := p.q.sweepIn(ctx, g, l.node(n)); err != nil {
			return err
		}
		if err := p.connect(ctx, l, l.node(n), exportOf(n)); err != nil {
			return err
		}
		if err := p.q.do(ctx, "x-blockdev-change", args{"parent": g.copies(n), "node": l.node(n)}); err != nil {
			return err
		}
	}
	return nil
}
