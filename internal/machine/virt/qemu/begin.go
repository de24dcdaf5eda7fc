package qemu

import (
	"context"
	"errors"
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virt/jobs"
	"ftagent/internal/machine/virtxml/domainxml"

	"github.com/digitalocean/go-libvirt"
)

// knownRefusals maps phrases in libvirt's refusals of a migration to blockers (obstacles to a live migration) that ftagent can
// explain better than libvirt does.
var knownRefusals = []struct{ phrase, kind string }{
	{"auto destroy", ft.BlockerAutodestroy},
	{"slirp-helper", ft.BlockerSlirp},
	{"dbus-vmstate", ft.BlockerSlirp},
	{"swtpm", ft.BlockerTPM},
}

// addMigrationRefusal asks libvirt whether the guest can be migrated, and adds a blocker to n if it cannot. It runs only the
// first step of a migration (virDomainMigrateBegin3Params), which changes nothing. Some obstacles show up in no other call, for
// example that the guest is destroyed when a client's connection closes.
//
// The check is skipped if n already has a blocker that explains more than libvirt's message would, or if the guest is being
// migrated. The native driver cannot make this call.
func (m *Monitor) addMigrationRefusal(ctx context.Context, n *ft.GuestNeeds, doc string) error {
	if slices.ContainsFunc(n.Blockers, func(b ft.Blocker) bool { return b.Kind != ft.BlockerLocalDisk && b.Kind != ft.BlockerVirtiofs }) {
		return nil
	}
	// An *Error means that libvirt has refused the query, so the check is not possible.
	if _, moving, err := jobs.Outgoing(ctx, m.conn, m.dom); moving || errors.As(err, new(*daemon.Error)) {
		return nil
	} else if err != nil {
		return err
	}
	// MigrateUnsafe is set because the safety of the disks is checked elsewhere, and MigrateTLS because libvirt may require
	// TLS.
	const flags = libvirt.MigrateLive | libvirt.MigratePeer2peer | libvirt.MigrateAbortOnError | libvirt.MigrateUnsafe | libvirt.MigrateTLS
	_, err := daemon.Call(ctx, m.conn, "whether guest "+m.dom.Name+" can be migrated", func(lv driver.Link) (struct{}, error) {
		_, _, err := lv.DomainMigrateBegin3Params(m.dom, nil, uint32(flags))
		return struct{}{}, err
	})
	var refusal *daemon.Error
	if !errors.As(err, &refusal) {
		return err
	}
	for _, r := range knownRefusals {
		if strings.Contains(refusal.Message, r.phrase) {
			b := ft.Blocker{Kind: r.kind}
			if r.kind == ft.BlockerSlirp {
				b.Name = domainxml.UserModeMAC(doc)
			}
			n.Blockers = append(n.Blockers, b)
			return nil
		}
	}
	if daemon.IsCode(err, libvirt.ErrOperationInvalid) || daemon.IsCode(err, libvirt.ErrConfigUnsupported) {
		n.Blockers = append(n.Blockers, ft.Blocker{Kind: ft.BlockerLibvirt, Name: refusal.Message})
	}
	return nil // Any other error means that the check was not possible.
}
