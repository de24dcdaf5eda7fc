package overview

import "ftagent/internal/ft"

// This file defines the cluster status, which the leader computes and which ftctl, the web UI and the metrics display. A pair
// is a protected guest: a primary, and a secondary (or replica) that can take over. These two are its instances. The pair is
// compliant if they are in different fault domains, such as racks. The FDMatrix counts the pairs by the fault domains of their
// primaries and secondaries, so non-compliant pairs are on its diagonal.

// Losses is what the cluster has lost because of dead hosts.
type Losses struct {
	DeadHosts   int `json:"dead_hosts"` // number of dead hosts
	OneInstance int `json:"one_half"`   // pairs with one instance on a dead host
	Whole       int `json:"whole"`      // pairs of which no instance is seen running
}

// Status is the output of `ftctl status` (docs/formats.md, "Status").
type Status struct {
	Version int        `json:"version"`
	Leader  *ft.HostID `json:"leader"` // the leader; null with --from-dump
	// Number of the leader's term, which grows with each election; 0 with --from-dump.
	Term     ft.Term `json:"term"`
	ViewAgeS float64 `json:"view_age_s"` // age of the oldest report of an alive host, in seconds
	// True if the leader has received a report from every alive host, and most voters are alive. Otherwise the information
	// about pairs may be incomplete.
	Settled   bool   `json:"settled"`
	Unsettled string `json:"unsettled,omitempty"` // why the status is not settled
	// The level at which the fault domains of a pair's instances must differ (policy.separation). All fault domains in the
	// status are at this level.
	Level   ft.Level      `json:"level"`
	Summary ft.Compliance `json:"summary"` // number of pairs by status
	Losses  Losses        `json:"losses"`  // what was lost with dead hosts
	Matrix  StatusMatrix  `json:"matrix"`  // number of pairs by fault domain
	// Keys are the other labels in which the hosts of a pair's instances must differ.
	Keys  []KeyStatus  `json:"keys,omitempty"`
	Hosts []HostStatus `json:"hosts"` // every host that the leader knows, by name
	Pairs []PairStatus `json:"pairs"` // every pair, by name
	// The number of guests by state and protection.
	GuestCount *GuestCount   `json:"guest_count,omitempty"`
	Guests     []GuestStatus `json:"guests,omitempty"` // every guest, the worst first
	// The protected guests that an administrator has deleted, and whose replicas are still kept. They are not included in any
	// other list or count.
	Deleted []ft.DeletedGuest `json:"deleted,omitempty"`
	// The stale copies of guests on reachable hosts, sorted by name and host.
	StaleCopies []StaleCopy `json:"leftovers,omitempty"`
	// The resyncs of new replicas that are in progress or planned. Omitted if there are none.
	Rebuilding *Rebuilding `json:"rebuilding,omitempty"`
	// The archives that pull restore points, by name.
	Archives []ft.Archive `json:"archives,omitempty"`
	// The guests that are being restored from an archive, sorted by name.
	Restores []ft.RestoreProgress `json:"restores,omitempty"`
	// The guests of a rehearsal (`ftctl restore --isolated`), sorted by name. They are not among `guests`.
	Rehearsal []RehearsedGuest `json:"rehearsal,omitempty"`
	// The groups, of which a certain number of guests must survive the loss of any one fault domain.
	Groups   []GroupStatus  `json:"groups,omitempty"`
	Alarms   []ft.Alarm     `json:"alarms"`             // the problems that need an operator's attention; empty if there are none
	Run      *ft.RunSummary `json:"run,omitempty"`      // the current run of a plan, or the last one
	Controls *ft.Controls   `json:"switches,omitempty"` // the settings that operators have made; an expired pause is omitted
	// The automatic mode, and what prevents it from acting. Omitted with --from-dump.
	Auto *AutoStatus `json:"auto,omitempty"`
	// Set while the mass-failure brake is engaged, which stops all moves and new replicas after many hosts were lost at once.
	// The text gives the reason, and says how to release it.
	Brake string `json:"brake,omitempty"`
	// What the leader does when a host is lost. Omitted with --from-dump.
	Failover *FailoverTerms `json:"failover,omitempty"`
	// The number of replicas that a new mirrored guest gets (protect.replicas). Omitted if it is one.
	DefaultReplicas int `json:"default_replicas,omitempty"`
	// The kind of protection that `ftctl protect` uses without `--kind` (protect.kind): `mirror` or `colo`. Omitted if unknown.
	DefaultKind ft.Mechanism `json:"default_kind,omitzero"`
	// The number of seconds for which a guest waits for the guests that it starts after (protect.after_timeout). Omitted if no
	// guest starts after another.
	AfterTimeoutS int64 `json:"after_timeout_s,omitempty"`
	// The standing rules. The first one that matches a guest applies. Omitted if there are none.
	Rules []ft.StandingRule `json:"rules,omitempty"`
	// True if all voters are upgraded, so that `ftctl cluster finish-upgrade` can move the cluster state to the new version.
	CanFinishUpgrade bool `json:"can_finish_upgrade,omitempty"`
	// The total size of the additional mirrored guests, with one replica each, that the cluster can hold and still survive the
	// loss of any one fault domain.
	Headroom *ft.Compute `json:"headroom,omitempty"`
	// WorstLoss is the effect of losing the fault domain whose loss would be worst. Omitted if no guest would stop.
	WorstLoss *Outage `json:"worst_loss,omitempty"`
}

// AutoStatus is policy.mode and, if it is auto, what prevents automatic plans.
type AutoStatus struct {
	Mode string `json:"mode"` // `manual` or `auto` (policy.mode)
	// Held is why no automatic plan starts, such as "3 of 12 hosts lost in 20s (rack fd3)". Omitted if nothing prevents it.
	Held string `json:"held,omitempty"`
	// FailbackS is the setting `auto.failback`, in seconds. Omitted if guests do not return to their preferred hosts automatically.
	FailbackS float64 `json:"failback_s,omitempty"`
}

// KeyStatus is how the pairs are placed with respect to another label, such as power.
type KeyStatus struct {
	Key    string `json:"key"`    // the label
	Shared int    `json:"shared"` // number of pairs that would lose both instances with a single domain of this label
	// Number of pairs by domain. Hosts that no single domain takes down are not counted.
	Matrix StatusMatrix `json:"matrix"`
}

// StatusMatrix is the current FDMatrix.
type StatusMatrix struct {
	Domains []ft.Domain `json:"domains"` // the fault domains, in the order of the rows and columns
	// Number of pairs by fault domain: one row per domain of the primary, one column per domain of the
	// secondary.
	Cells [][]int `json:"cells"`
}

// KnownDomains returns the fault domain of each host in s.Hosts at the policy's level. See ft.KnownDomains.
func (s *Status) KnownDomains() []ft.Domain {
	hosts := make([]ft.Host, len(s.Hosts))
	for i := range s.Hosts {
		hosts[i] = s.Hosts[i].Host
	}
	return ft.KnownDomains(hosts, s.Level)
}

// DomainsByHost returns the result of KnownDomains as a map by host name.
func (s *Status) DomainsByHost() map[ft.HostID]ft.Domain {
	all := make(map[ft.HostID]ft.Domain, len(s.Hosts))
	for i, d := range s.KnownDomains() {
		all[s.Hosts[i].Name] = d
	}
	return all
}

// DeadVoters returns the voters that are dead or forgotten.
func (s *Status) DeadVoters() (dead []ft.HostID) {
	if s.Failover == nil {
		return nil
	}
	hosts := s.HostsByName()
	for _, h := range s.Failover.Voters {
		if hosts[h] != nil && hosts[h].State == ft.StateDead {
			dead = append(dead, h)
		}
	}
	return dead
}

// HostsByName returns the hosts by name. It includes a voter that the status does not list as a dead host, if that voter is
// forgotten or the leader has had time to discover it. Gossip does not tell an agent of a host that died before the agent started.
func (s *Status) HostsByName() map[ft.HostID]*HostStatus {
	all := make(map[ft.HostID]*HostStatus, len(s.Hosts))
	if s.Failover != nil {
		for _, h := range s.Failover.Voters {
			if s.Settled || s.Controls != nil && s.Controls.Forgot(h) {
				all[h] = &HostStatus{Host: ft.Host{Name: h, State: ft.StateDead}}
			}
		}
	}
	for i := range s.Hosts {
		all[s.Hosts[i].Name] = &s.Hosts[i]
	}
	return all
}

// PairsByName returns an index of the pairs.
func (s *Status) PairsByName() map[string]*PairStatus {
	all := make(map[string]*PairStatus, len(s.Pairs))
	for i := range s.Pairs {
		all[s.Pairs[i].Name] = &s.Pairs[i]
	}
	return all
}

// Shown returns the matrix for display. It omits a domain that contains no pairs and whose hosts are all missing a label,
// because it is then unknown which domain those hosts are really in.
func (s *Status) Shown() (domains []ft.Domain, cells [][]int) {
	known := map[ft.Domain]bool{}
	unsure := map[ft.Domain]bool{}
	for i, d := range s.KnownDomains() {
		known[d] = true
		unsure[s.Hosts[i].Domain(s.Level)] = d == ""
	}
	var keep []int
	for i, d := range s.Matrix.Domains {
		pairs := 0
		for j := range s.Matrix.Domains {
			pairs += s.Matrix.Cells[i][j] + s.Matrix.Cells[j][i]
		}
		if known[d] || !unsure[d] || pairs > 0 {
			keep = append(keep, i)
		}
	}
	if len(keep) == len(s.Matrix.Domains) {
		return s.Matrix.Domains, s.Matrix.Cells
	}
	for _, i := range keep {
		row := make([]int, 0, len(keep))
		for _, j := range keep {
			row = append(row, s.Matrix.Cells[i][j])
		}
		domains = append(domains, s.Matrix.Domains[i])
		cells = append(cells, row)
	}
	return domains, cells
}

// Called returns the name that messages use for the named pair. It returns its argument if the status has no such pair.
func (s *Status) Called(pair string) string {
	if pair == "" { // Most events and many conditions name no pair.
		return ""
	}
	for i := range s.Pairs {
		if s.Pairs[i].Name == pair {
			return s.Pairs[i].Called()
		}
	}
	return pair
}

// RehearsedGuest is a guest of the rehearsal on a host.
type RehearsedGuest struct {
	Name    string    `json:"name"`              // its name in libvirt
	UUID    string    `json:"uuid"`              // its UUID, which is not the original's
	Host    ft.HostID `json:"host"`              // the host of the rehearsal
	Running bool      `json:"running,omitempty"` // the guest has a process
}

// Rebuilding summarises the remaining work for all mirrored guests that are getting a new replica.
type Rebuilding struct {
	Guests  int     `json:"guests"`   // the number of guests that are getting a replica or are queued for one
	LeftGiB float64 `json:"left_gib"` // the amount of data that remains to be copied
	// LeftS is the estimated number of seconds until the last guest has its replica, at the current rates. Omitted if unknown.
	LeftS float64 `json:"left_s,omitempty"`
}
