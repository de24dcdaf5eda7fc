// Package doctor implements the checks of ftctl doctor. Each agent inspects its own host and probes the others, and one agent
// collects these reports in a wire.Round. Examine turns the round into findings, which say what is wrong, why it matters and
// what to do.
package doctor

import (
	"cmp"
	"fmt"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// Severity is how urgent a finding is.
type Severity uint8

// These are the severities. An Error prevents ftagent from protecting guests, or soon will. A Warning weakens the protection. A
// Note is only informational.
const (
	OK Severity = iota
	Note
	Warning
	Error
)

var severityNames = []string{"ok", "note", "warning", "error"}

func (s Severity) String() string { return severityNames[s] }

// MarshalText returns the same text as String.
func (s Severity) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// Finding is the result of a check. The checks often list its fields without names, in the order below.
type Finding struct {
	// The name of the check, for scripts: a word such as agent, libvirt, clock or voters.
	Code string `json:"code"`
	// `error`: ftagent cannot protect pairs, or soon will not be able to; `warning`: the protection is
	// weaker; `note`: for information; `ok`: nothing is wrong.
	Severity Severity  `json:"severity"`
	Host     ft.HostID `json:"host,omitempty"` // the affected host; omitted if the finding is about the whole cluster
	What     string    `json:"what"`           // what was found, in a sentence
	Why      string    `json:"why,omitempty"`  // why it matters; omitted if the severity is `ok`
	Do       string    `json:"do,omitempty"`   // what to do about it; omitted if the severity is `ok`
}

// check is one of the checks of ftctl doctor.
type check struct {
	code string
	// find returns the problems that the check has found.
	find func(*examination) []Finding
	// passed returns the text of an OK finding, which is added if find reports no error or warning. It returns an empty string
	// if the check does not apply, and may be nil.
	passed func(*examination) string
}

// checks are all checks, in the order in which their results are shown.
var checks = []check{
	{"agent", checkAgents, agentsOK},
	{"leader", checkLeader, leaderOK},
	{"libvirt", checkLibvirt, libvirtOK},
	{"version", checkVersions, versionsOK},
	{"unable", checkSupportedKinds, nil},
	{"cpu", checkCPUs, nil},
	{"reach", checkConnections, reachOK},
	{"relay", checkRelays, nil},
	{"replication", checkReplicationNetwork, replicationNetworkOK},
	{"guest", checkGuestMobility, guestsOK},
	{"clock", checkClocks, clocksOK},
	{"file", checkFiles, filesOK},
	{"file-qemu", checkCertificateDirs, nil},
	{"qemu-key", checkQEMUKeys, nil},
	{"cluster", checkClusterIDs, nil},
	{"voters", checkVoters, votersOK},
	{"voters-replicas", checkVotersWithReplicas, nil},
	{"replicas", checkReplicaSets, nil},
	{"settings", checkSettings, nil},
	{"settings-overridden", checkOverridden, nil},
	{"tolerance", checkTolerances, nil},
	{"silence", checkInterruptions, nil},
	{"members", checkGossip, nil},
	{"label", checkLabels, labelsOK},
	{"domain", checkDomains, nil},
	{"chassis", checkChassis, chassisOK},
	{"switch", checkSwitches, switchesOK},
	{"hook", checkHooks, hooksOK},
	{"hook-other", checkOtherHooks, nil},
	{"network", checkLocalNetworks, nil},
	{"libvirt-guests", checkStartAtBoot, nil},
	{"libvirt-guests-shutdown", checkShutdownSettings, nil},
	{"colo-thread", checkCOLOThreads, nil},
	{"zfs", checkZFS, nil},
	{"lost", checkAutomaticFailover, nil},
	{"sever", checkConnectionClosing, nil},
	{"workers", checkLibvirtWorkers, nil},
	{"apparmor", checkOverlayAccess, nil},
	{"fence", checkFences, fencesOK},
	{"promotion", checkPromotionPrograms, nil},
	{"promotion-none", checkPairsWithoutPromotion, nil},
	{"leave", checkMovePrograms, nil},
	{"operator", checkControls, controlsOK},
	{"alarm", checkAlarms, nil},
	{"configuration", checkConfigurations, nil},
}

// Examine runs all checks on the reports of the hosts. The findings are sorted by severity with the worst first, then in the
// order of the checks, then by host.
func Examine(r wire.Round) []Finding {
	input := newExamination(r)
	all := []Finding{}
	for _, c := range checks {
		found := c.find(input)
		slices.SortStableFunc(found, func(a, b Finding) int { return cmp.Compare(a.Host, b.Host) })
		all = append(all, found...)
		if c.passed != nil && Worst(found) < Warning {
			if text := c.passed(input); text != "" {
				all = append(all, Finding{Code: c.code, What: text})
			}
		}
	}
	slices.SortStableFunc(all, func(a, b Finding) int { return cmp.Compare(b.Severity, a.Severity) })
	return all
}

// Worst returns the severity of the worst finding.
func Worst(all []Finding) Severity {
	w := OK
	for _, f := range all {
		w = max(w, f.Severity)
	}
	return w
}

// examination is the input of the checks. It holds the reports of all hosts and the cluster status, which is nil if no leader has
// responded.
type examination struct {
	wire.Round
	// reports holds the reports of the hosts that responded, sorted by name.
	reports []wire.Checkup
	// level is the label level at which a guest and its replica must be separated, such as rack.
	level ft.Level
	// domain is the fault domain of each host in reports. It is empty for a host that is missing a label.
	domain map[ft.HostID]ft.Domain
}

func newExamination(r wire.Round) *examination {
	out := &examination{Round: r, level: ft.LevelRack}
	for _, h := range r.Hosts {
		if h.Checkup != nil {
			out.reports = append(out.reports, *h.Checkup)
		}
	}
	slices.SortFunc(out.reports, func(a, b wire.Checkup) int { return text.CompareNatural(a.Host, b.Host) })
	switch {
	case r.Status != nil:
		out.level = r.Status.Level
	case len(out.reports) > 0:
		out.level = out.reports[0].Level
	}
	hosts := make([]ft.Host, len(out.reports))
	for i := range out.reports {
		hosts[i] = ft.Host{Name: out.reports[i].Host, Labels: out.reports[i].Labels}
	}
	out.domain = make(map[ft.HostID]ft.Domain, len(hosts))
	for i, d := range ft.KnownDomains(hosts, out.level) {
		out.domain[hosts[i].Name] = d
	}
	return out
}

// singleHost reports whether the cluster has only one host.
func (r *examination) singleHost() bool { return len(r.Hosts) == 1 }

// count returns a number with its noun, such as "1 host" or "3 hosts".
func count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// groupHosts groups hosts by a value from their reports. It returns the distinct values in natural order, and the hosts for
// each value in the order of the reports.
func groupHosts[T ~string](reports []wire.Checkup, valueOf func(wire.Checkup) T) (values []T, hosts map[T][]string) {
	hosts = map[T][]string{}
	for _, c := range reports {
		v := valueOf(c)
		if hosts[v] == nil {
			values = append(values, v)
		}
		hosts[v] = append(hosts[v], string(c.Host))
	}
	slices.SortFunc(values, text.CompareNatural)
	return values, hosts
}
