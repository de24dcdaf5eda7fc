package scenarios

import (
	"fmt"
	"slices"

	"ftagent/internal/ft/overview"
)

// These actions change a guest that is shut off.
const (
	AttachOff Action = "attach-config" // like Attach
	DetachOff Action = "detach-config" // like Detach
	AddMemory Action = "setmaxmem"
	WriteOff  Action = "write-image" // writes to the image with a program other than the guest's QEMU
)

// whileOff lists the choices for a guest that the operator has stopped.
var whileOff = []choice{
	{3, "ftctl protect G --replicas 1|2"},
	{2, "ftctl protect G --to @G.free --move"},
	{2, "ftctl unprotect G; ftctl protect G"},
	{1, "ftctl unprotect G; ftctl protect --all --stopped"},
	{4, "ftctl switch G"},
	{2, "ftctl switch G --to ANY"},
	{2, "ftctl drain @G|@G.1 --primaries"},
	{6, "virsh G attach-config|detach-config|setmaxmem|write-image|write-image|domrename"},
	{3, "off|cut|halt @G.1; wait 8|90 ... mend @away.1"},
	{1, "fill-pool @G.free; ftctl protect G --replicas 2 ... regain"},
	{2, "restart-agent|restart-libvirt NEAR"},
	{3, "& switch G; wait 0.05|0.3|1|2|3; virsh G start"},
	{3, "& protect G --to @G.free --move; wait 0.05|0.3|1|2|3; virsh G start"},
	{2, "& switch G; wait 0.05|1|2|3; off|cut|kill-agent @G|@G.1|@leader; wait 25 ... mend @away.1"},
	{2, "& protect G --to @G.free --move; wait 0.3|1|2; off|cut|kill-agent @G|@G.1|@G.free ... mend @away.1"},
	{2, "off @G; wait 60; ftctl start G --force ... mend @away.1"},
}

// offPlot returns the rounds of a scenario in which guests are stopped repeatedly.
func offPlot() [][]choice {
	stops := []choice{{1, "virsh G shutdown|shutdown|shutdown|destroy|managedsave"}}
	return slices.Repeat([][]choice{stops, whileOff, whileOff, whileOff, anything}, 2)
}

// changeOff changes a guest that is shut off, and gives its host time to notice. After a write or a new disk, the images'
// contents count as flushed.
func (p *player) changeOff(g *guest, action Action) {
	isOff := func() bool {
		status := p.guestStatus(g)
		return status.State == overview.ServiceOff && status.Host == g.primaryHost
	}
	if !p.playable("virsh", isOff) || !p.healthy(g.primaryHost) || p.isBusy() || !p.hasMajority(0) {
		p.skip("virsh", "the guest is not off in a calm cluster")
		return
	}
	p.disks++
	image := fmt.Sprintf("data%d.raw", p.disks)
	if !p.act(g, g.primaryHost, action, image) {
		return
	}
	switch action {
	case AttachOff:
		g.data, g.flushed[image] = image, 0
	case DetachOff:
		delete(g.flushed, g.data)
		g.data = ""
	default:
	}
	if own, _ := p.copyOn(g, g.primaryHost); action == WriteOff || action == AttachOff {
		for name := range g.flushed {
			g.flushed[name] = max(g.flushed[name], own.Versions[name])
		}
	}
	p.sleep(reportedWithin)
}

// followMove records the new primary host of a guest that has moved while it was shut off. The model cannot learn this from a
// write, as it does for a running guest.
func (p *player) followMove(g *guest, status overview.GuestStatus) {
	if there, has := p.copyOn(g, status.Host); has && !there.Replica && status.State == overview.ServiceOff {
		if old, has := p.copyOn(g, g.primaryHost); !has || old.Replica {
			g.primaryHost = status.Host
		}
	}
}

// checkOffReplicas checks that the replicas of a guest that is shut off have all of its flushed writes.
func (p *player) checkOffReplicas(g *guest, s overview.Status) error {
	pair := s.PairsByName()[guestStatusIn(s, g).Pair]
	if pair == nil || pair.Off == nil || pair.Protection.DefinitionChanges != "" {
		return nil
	}
	replicas := pair.SecondaryHosts()
	// Without a complete primary copy, the pair still lists every replica, and only the guest's status says which are usable.
	if own, _ := p.copyOn(g, pair.Off.Host); !own.Complete {
		replicas = guestStatusIn(s, g).Copies
	}
	for _, h := range replicas {
		if replica, has := p.copyOn(g, h); !has || !g.isIntactIn(replica) {
			return found(Protected, "%s is off with a replica on %s, which is missing some of its writes", g.name, h)
		}
	}
	return nil
}
