package operation

import (
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/planner"
)

// This file has the questions about a status that several families of goals ask.

// GuestOf returns the guest of a pair, or the zero value if the status has no such guest.
func GuestOf(s overview.Status, pair string) overview.GuestStatus {
	for i := range s.Guests {
		if s.Guests[i].Pair == pair {
			return s.Guests[i]
		}
	}
	return overview.GuestStatus{}
}

// GuestIndex has the protected guests of a status by the names of their pairs.
type GuestIndex map[string]*overview.GuestStatus

// IndexGuests returns the index of a status.
func IndexGuests(s overview.Status) GuestIndex {
	index := make(GuestIndex, len(s.Pairs))
	for i := range s.Guests {
		if g := &s.Guests[i]; g.Pair != "" && index[g.Pair] == nil {
			index[g.Pair] = g
		}
	}
	return index
}

// Of returns the guest of a pair, or a zero value if the status has no such guest.
func (x GuestIndex) Of(pair string) *overview.GuestStatus {
	if g := x[pair]; g != nil {
		return g
	}
	return &overview.GuestStatus{}
}

// GuestWithUUID returns the guest with this UUID, or the zero value if the status has no such guest.
func GuestWithUUID(s overview.Status, uuid string) overview.GuestStatus {
	if i := slices.IndexFunc(s.Guests, func(g overview.GuestStatus) bool { return g.UUID == uuid }); i >= 0 {
		return s.Guests[i]
	}
	return overview.GuestStatus{}
}

// OpenRestore returns the restore of the guest with this UUID, or the zero value if the status has none.
func OpenRestore(s overview.Status, uuid string) ft.RestoreProgress {
	if i := slices.IndexFunc(s.Restores, func(r ft.RestoreProgress) bool { return r.UUID == uuid }); i >= 0 {
		return s.Restores[i]
	}
	return ft.RestoreProgress{}
}

// PreferRollback returns a refusal that names the rollback of a pair's guest, if that is why the guest is not running. Otherwise it
// returns err.
func PreferRollback(s overview.Status, pair string, err error) error {
	guest := GuestOf(s, pair)
	if open := OpenRestore(s, guest.UUID); err != nil && open.IsFinishing() {
		why := fmt.Sprintf("%s is being rolled back to %s", guest.Name, phrase.RestoreSource(open.Source))
		return &ft.Fault{Code: ft.FaultRefused, Cause: ft.CauseInProgress, NotApplied: true, Text: why, Hint: "wait until the rollback has ended"}
	}
	return err
}

// PauseOf returns the pause that an operator has set with ftctl pause, or nil if there is none.
func PauseOf(s overview.Status) *ft.Pause {
	if s.Controls == nil {
		return nil
	}
	return s.Controls.Pause
}

// ErrorIfPaused returns an error if pause is not nil, so that the operator is not asked to confirm a plan that the leader would
// refuse.
func ErrorIfPaused(pause *ft.Pause) error {
	if pause == nil {
		return nil
	}
	return exit.New(exit.Refused, "nothing was moved: the cluster is paused"+phrase.PausedBy(pause), "run ftctl resume to end the pause")
}

// RunningPlan returns the ID of the running plan, or an empty string if no plan is running.
func RunningPlan(s overview.Status) string {
	if s.Run == nil || s.Run.Outcome != ft.RunRunning {
		return ""
	}
	return s.Run.Plan
}

// SelectHosts resolves host names and fault domains to a sorted list of hosts without duplicates. The message of an error
// begins with prefix.
func SelectHosts(s ft.Snapshot, prefix string, targets ...string) (hosts []ft.HostID, err error) {
	all, err := planner.SelectAll(s, targets)
	if err != nil {
		return nil, exit.New(exit.Usage, prefix+err.Error(), "")
	}
	for _, h := range all {
		hosts = append(hosts, s.Hosts[h].Name)
	}
	slices.Sort(hosts)
	return hosts, nil
}

// IsOn reports whether instance h is on one of the hosts. It returns false if h is nil.
func IsOn(h *overview.InstanceStatus, hosts []ft.HostID) bool {
	return h != nil && slices.Contains(hosts, h.Host)
}

// HostsOf returns the hosts that a file can name. The status still lists a forgotten host while it is a voter.
func HostsOf(s overview.Status) (hosts []ft.Host) {
	for i := range s.Hosts {
		if s.Controls == nil || !s.Controls.Forgot(s.Hosts[i].Name) {
			hosts = append(hosts, s.Hosts[i].Host)
		}
	}
	return hosts
}

// WhyUnhealthy describes what is wrong with a host. It returns an empty string if the host is healthy.
func WhyUnhealthy(h *overview.HostStatus) string {
	switch {
	case h.State != ft.StateAlive:
		return fmt.Sprintf("%s is %v", h.Name, h.State)
	case h.Detail != "":
		return fmt.Sprintf("%s: %s", h.Name, h.Detail)
	}
	return ""
}

// SharesDisks reports whether all disks of a mirrored guest are on storage that both hosts share, so that no disk is
// replicated.
func SharesDisks(p overview.PairStatus) bool { return p.Protection != nil && p.Protection.Shared }

// WithWitnesses returns a snapshot with Witness set for each host, for commands that explain why hosts accept no guests. In the
// leader's snapshot a witness looks like a cordoned host, and only the status distinguishes them.
func WithWitnesses(s ft.Snapshot, status overview.Status) ft.Snapshot {
	hosts := status.HostsByName()
	for i, h := range s.Hosts {
		s.Hosts[i].Witness = hosts[h.Name] != nil && hosts[h.Name].IsWitness()
	}
	return s
}
