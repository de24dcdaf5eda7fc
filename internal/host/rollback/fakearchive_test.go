package rollback

import (
	"context"
	"net"
	"sync"

	"ftagent/internal/archive/stream"
	"ftagent/internal/base/extent"
	"ftagent/internal/ft/wire"
)

// restorePoint is a state of the guest.
type restorePoint struct {
	definition string
	disks      map[string]content
	order      []string
	tpm        []byte
	tpmLeftOut bool
}

// fakeArchive speaks the archive's protocol. Like the real one, it compares the disks that have the same name in two restore points.
type fakeArchive struct {
	hasNoPassphrase bool
	refusal         error // the answer to each request for a restore point, if set

	host *fakeHost

	mu     sync.Mutex
	points []restorePoint // point 1 comes first
}

// takePoint returns the number of a new restore point.
func (a *fakeArchive) takePoint() int {
	h, p := a.host, restorePoint{disks: map[string]content{}}
	h.locked(func() {
		p.definition, p.tpm = h.definition, h.tpm
		if a.hasNoPassphrase {
			p.tpm, p.tpmLeftOut = nil, true
		}
		for _, disk := range h.disksOf(h.definition) {
			p.disks[disk.Target] = h.files[disk.Image].content
			p.order = append(p.order, disk.Target)
		}
	})
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(h.unreplicated) > 0 { // the point is taken from a replica
		p = a.points[len(a.points)-1]
	}
	a.points = append(a.points, p)
	return len(a.points)
}

func (a *fakeArchive) point(number int) (p restorePoint, newest int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if number > 0 {
		p = a.points[number-1]
	}
	return p, len(a.points)
}

// keepLines offers a new line whenever a request has taken the last.
func (a *fakeArchive) keepLines(ctx context.Context, reverseConns *stream.ReverseConns) {
	for ctx.Err() == nil {
		ours, theirs := net.Pipe()
		go reverseConns.Keep(ctx, archiveName, stream.ToArchive(theirs))
		conn := stream.ToHost(ours)
		var request stream.HostRequest
		if conn.Receive(&request) != nil {
			continue
		}
		go func() {
			_ = a.answer(conn, request) // the host hangs up when it has what it needs
			conn.Linger()
		}()
	}
}

func (a *fakeArchive) answer(conn *stream.Conn, e stream.HostRequest) error {
	source, newest := a.point(e.Source.Point)
	switch e.Task {
	case stream.Describe:
		description := stream.Description{Newest: newest, TPMLeftOut: source.tpmLeftOut, Offer: stream.Offer{Definition: source.definition, TPM: source.tpm}}
		for _, name := range source.order {
			description.Disks = append(description.Disks, stream.Disk{Name: name, Bytes: diskBytes})
		}
		return conn.Send(description)
	case stream.TakePoint:
		refusal := a.refusal
		if refusal != nil {
			conn.Fail(refusal)
			return nil
		}
		if e.Check > 0 {
			return conn.Send(wire.PointProgress{})
		}
		return conn.Send(wire.PointProgress{Accepted: true, Point: &wire.PointSummary{Number: a.takePoint()}})
	case stream.SendAll, stream.SendDiffering, stream.SendChanged:
		if err := conn.Send(a.selection(e, source.disks[e.Disk])); err != nil {
			return err
		}
		return conn.Supply([]stream.Disk{{Name: e.Disk, Bytes: diskBytes}}, func(_ int, p []byte, offset uint64) error {
			source.disks[e.Disk].read(p, offset)
			return nil
		})
	default:
		return conn.Send(nil)
	}
}

func (a *fakeArchive) selection(e stream.HostRequest, source content) stream.Selection {
	sincePoint, _ := a.point(e.Since)
	untilPoint, _ := a.point(e.Until)
	since, hasSince := sincePoint.disks[e.Disk]
	until, hasUntil := untilPoint.disks[e.Disk]
	switch {
	case e.Task == stream.SendDiffering && hasSince:
		return stream.Selection{Blocks: differing(source, since)}
	case e.Task == stream.SendChanged && hasSince && hasUntil:
		return stream.Selection{Blocks: differing(since, until)}
	case e.Task == stream.SendChanged && e.Since == 0 && e.Until == 0:
		return stream.Selection{}
	}
	return stream.Selection{Blocks: source.data(), Whole: true}
}

func differing(one, other content) extent.Set {
	return blocksWhere(func(n int) bool { return one[n] != other[n] })
}
