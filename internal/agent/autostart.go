package agent

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"ftagent/internal/atomicfile"
	"ftagent/internal/ft"
	"ftagent/internal/leader"
	"ftagent/internal/lease"
	"ftagent/internal/protect"
)

// boot remembers whether the COLO primaries with autostart have been started since this host booted.
type boot struct {
	file string // holds the id of the last boot after which they were all started
	id   string
	done bool
	// unclaimed are the UUIDs of guests that had no metadata at the boot, and have not run since. If virsh define has removed
	// them, the leader restores them, and with them the guest's autostart.
	unclaimed []string
}

// unclaimedSuffix names the file beside boot.file that holds the id of a boot, and boot.unclaimed.
const unclaimedSuffix = "-unclaimed"

const bootID = "/proc/sys/kernel/random/boot_id"

func readBoot(dir string) (*boot, error) {
	id, err := os.ReadFile(bootID)
	if err != nil {
		return nil, err
	}
	b := &boot{file: filepath.Join(dir, "boot"), id: strings.TrimSpace(string(id))}
	if _, b.done, err = b.read(b.file); err != nil {
		return nil, err
	}
	b.unclaimed, _, err = b.read(b.file + unclaimedSuffix)
	return b, err
}

// read reports whether a file was written since this boot, and if so returns what follows the boot's id in it.
func (b *boot) read(file string) (rest []string, current bool, err error) {
	text, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, false, err
	}
	if lines := strings.Fields(string(text)); len(lines) > 0 && lines[0] == b.id {
		return lines[1:], true, nil
	}
	return nil, false, nil
}

// observe brings boot.unclaimed up to date.
func (b *boot) observe(guests []ft.Guest) error {
	if b == nil {
		return nil
	}
	var unclaimed []string
	for _, g := range guests {
		if !g.State.Active() && (!b.done && g.Pair == nil || slices.Contains(b.unclaimed, g.UUID)) {
			unclaimed = append(unclaimed, g.UUID)
		}
	}
	if slices.Sort(unclaimed); slices.Equal(unclaimed, b.unclaimed) {
		return nil
	}
	b.unclaimed = unclaimed
	return atomicfile.Write(b.file+unclaimedSuffix, []byte(b.id+"\n"+strings.Join(unclaimed, "\n")), 0o600)
}

// finish records that all guests have been started.
func (b *boot) finish() error {
	if b.done {
		return nil
	}
	b.done = true
	return atomicfile.Write(b.file, []byte(b.id+"\n"), 0o600)
}

// due reports whether a guest is stopped and must be started because the host has booted.
func (b *boot) due(g ft.Guest) bool {
	if b == nil || b.done && !slices.Contains(b.unclaimed, g.UUID) || g.State.Active() {
		return false
	}
	return g.Pair != nil && g.Pair.Role == ft.RolePrimary && g.Pair.Replication != nil && g.Pair.Replication.Autostart
}

// start starts a primary without its secondary after the host has booted. It does not if a COLO secondary can take
// over: the secondary has the guest's state from when the host was lost. The copy of a mirrored guest has only its
// disks, which are here too.
func (g *guard) start(ctx context.Context, guest ft.Guest) {
	g.starting.Lock()
	defer g.starting.Unlock()
	mark := protect.Restarted(*guest.Pair)
	m := *mark.Replication
	log := g.log.With().Str("guest", guest.Name).Logger()
	if mark.Mechanism == ft.MechanismCOLO && m.Generation > 0 && m.Peer.Host != "" && g.waits(ctx, m.Peer.Host, guest.UUID) {
		log.Warn().Str("secondary", string(m.Peer.Host)).Msg("this host has booted, but the guest is not started, because its secondary can take over: see ftctl failover")
		return
	}
	// A guest that has never had a secondary does not wait for a leader, but obeys one.
	if err := g.mayStart(ctx, guest.UUID, mark); err != nil && m.Generation > 0 || errors.Is(err, errServesElsewhere) {
		log.Warn().Err(err).Msg("this host has booted: the guest is started as soon as the leader allows it")
		return
	}
	m.State, mark.Replication = ft.ProtectionUnprotected, &m
	err := g.hv.SetPair(ctx, guest.UUID, &mark)
	if err == nil {
		err = g.hv.Start(ctx, guest.UUID)
	}
	if err != nil {
		log.Error().Err(err).Msg("the guest could not be started after the host's boot: trying again")
		return
	}
	log.Info().Msg("the guest was started after the host's boot")
	g.report()
}

// errServesElsewhere is the leader's refusal to start a guest with its host. Ask again.
var errServesElsewhere = errors.New("it serves on another host, or will soon")

// mayStart asks the leader to confirm that a stopped primary does not run elsewhere and that no secondary of it will
// take over.
func (g *guard) mayStart(ctx context.Context, uuid string, mark ft.PairMark) error {
	ctx, cancel := context.WithTimeout(ctx, leader.GuardTimeout)
	defer cancel()
	g.mu.Lock()
	q := g.primary(uuid).Request(g.host, uuid, mark, lease.ActionRelease)
	g.mu.Unlock()
	q.Down = true
	a, err := g.ask(ctx, q)
	if err == nil && a.May != ft.LeaseGranted {
		err = errServesElsewhere
	}
	return err
}
