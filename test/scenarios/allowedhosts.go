package scenarios

import (
	"cmp"
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
)

// hostsModel is what the operator knows about a guest's allowed hosts and its preferred host. The zero value means that nothing is
// known.
type hostsModel struct {
	// requested is the restriction that the last command has certainly set. It is nil if there is no such command.
	requested *ft.AllowedHosts
	// isWatched is true once the fields below were read from the status of a cluster in which nothing was being moved.
	isWatched bool
	allowed   ft.AllowedHosts
	preferred ft.HostID
	// occupied lists the hosts that had a copy of the guest at that time. Such a copy may stay outside the allowed hosts.
	occupied []ft.HostID
}

const allowedHostsFlag = "--allowed-hosts"

// allowedHostsIn returns the restriction that a command requests, or nil if it requests none.
func allowedHostsIn(args Step) *ft.AllowedHosts {
	if args.has(allowedHostsFlag + "=") {
		return new(ft.AllowedHosts)
	}
	if !args.has(allowedHostsFlag) {
		return nil
	}
	return new(ft.AllowedHosts(strings.Split(args.value(allowedHostsFlag), ",")).Sorted())
}

// begins forgets what a command for the guest may change.
func (m *hostsModel) begins(args Step) {
	switch {
	case args[0] == "unprotect", args[0] == "pair", args[0] == "restore", allowedHostsIn(args) != nil:
		*m = hostsModel{}
	case args[0] == "switch", args.has("--prefer"), args.has("--prefer="):
		m.preferred = ""
	}
}

// ended records the restriction that a command has certainly set. With --all, a command does not change protected guests.
func (m *hostsModel) ended(c *command) {
	isSure := c.Code == exit.Done && !c.overlapped && !c.args.has("--all")
	if allowed := allowedHostsIn(c.args); c.args[0] == "protect" && isSure && allowed != nil {
		m.requested = allowed
	}
}

// checkHosts checks that the cluster keeps a guest's allowed hosts and its preferred host until a command changes them, and that
// no host outside the allowed ones gets a copy of the guest.
func (p *player) checkHosts(g *guest, s overview.Status) error {
	m, status := &g.hosts, guestStatusIn(s, g)
	if status.PreferredHost == "" || p.isBusy() {
		return nil
	}
	if m.requested != nil && !slices.Equal(*m.requested, status.AllowedHosts) {
		return found(Allowed, "%s is allowed on %q, although the operator has requested %q", g.name, status.AllowedHosts, *m.requested)
	}
	controls := cmp.Or(s.Controls, &ft.Controls{})
	if controls.Forgot(m.preferred) { // The leader replaces the preference for a forgotten host.
		m.preferred = ""
	}
	if isAtRest(s, status) && p.calm() && !controls.Forgot(status.PreferredHost) {
		p.watchHosts(g, status)
	}
	if m.preferred != "" && m.preferred != status.PreferredHost {
		return found(Allowed, "%s prefers %s instead of %s, although no command has changed that", g.name, status.PreferredHost, m.preferred)
	}
	if !m.isWatched {
		return nil
	}
	if !slices.Equal(m.allowed, status.AllowedHosts) {
		return found(Allowed, "%s is allowed on %q instead of %q, although no command has changed that", g.name, status.AllowedHosts, m.allowed)
	}
	for _, c := range p.world.Copies(g.uuid) {
		host := s.HostsByName()[c.Host]
		if host != nil && !m.allowed.Permits(&host.Host) && !slices.Contains(m.occupied, c.Host) {
			return found(Allowed, "%s has got a copy on %s, but is allowed only on %v", g.name, c.Host, m.allowed)
		}
	}
	return nil
}

// isAtRest reports whether no move or switchover that began earlier can still change where a guest's copies are.
func isAtRest(s overview.Status, status overview.GuestStatus) bool {
	isPlanRunning := s.Run != nil && s.Run.Outcome == ft.RunRunning
	if status.Failback.Open() {
		return false
	}
	return !isPlanRunning && status.State == overview.ServiceRunning && status.SwitchingTo == ""
}

// watchHosts takes the values that the model does not know from the status.
func (p *player) watchHosts(g *guest, status overview.GuestStatus) {
	m := &g.hosts
	if m.preferred == "" && !p.isSwitchPending() {
		m.preferred = status.PreferredHost
	}
	if m.isWatched {
		return
	}
	m.isWatched = true
	m.allowed = status.AllowedHosts
	for _, c := range p.world.Copies(g.uuid) {
		m.occupied = append(m.occupied, c.Host)
	}
}

// liftRestrictions allows every guest on all hosts again, so that it can get all its replicas and can be restored anywhere.
func (p *player) liftRestrictions() {
	s := p.status()
	for _, g := range p.living() {
		if len(guestStatusIn(s, g).AllowedHosts) > 0 {
			p.run(Step{"protect", g.name, allowedHostsFlag + "="})
		}
	}
}
