package maintain

import (
	"context"
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
	"ftagent/internal/operation/drain"
	"ftagent/internal/operation/plans"
)

// MayStop is the output of `ftctl ok-to-stop -o json`.
type MayStop struct {
	Version int         `json:"version"`
	Hosts   []ft.HostID `json:"hosts"`         // the hosts that were checked
	OK      bool        `json:"ok"`            // whether the hosts can be stopped, because no running guest depends on them
	Why     []string    `json:"why,omitempty"` // the reasons why the hosts cannot be stopped
	// Meanwhile lists the effects on the cluster while the hosts are down.
	Meanwhile []string `json:"meanwhile,omitempty"`
}

// addObstacle adds a reason why the hosts cannot be stopped.
func (v *MayStop) addObstacle(format string, args ...any) {
	v.Why = append(v.Why, fmt.Sprintf(format, args...))
}

// addEffect adds an effect of stopping the hosts that does not prevent it.
func (v *MayStop) addEffect(format string, args ...any) {
	v.Meanwhile = append(v.Meanwhile, fmt.Sprintf(format, args...))
}

// JudgeStop reports whether all of the hosts can be stopped now, at the same time, without interrupting any guest. run is the
// running plan, or nil. If restart is set, guests that cannot be moved may go down with their hosts.
func JudgeStop(s *overview.Status, hosts []ft.HostID, run *ft.Run, restart bool) MayStop {
	s, unreachable := assumeSuspectsDead(s, hosts)
	v := MayStop{Version: 1, Hosts: hosts}
	unpaired, unreportedHosts := unpairedOn(s, hosts)
	unpaired -= v.judgeGroups(s.Groups) // Group members are judged by their group, which can work without some of them.
	pairs := pairsOn(s, hosts, restart)
	if !s.Settled {
		v.addObstacle("the state of the guests is not certain: %s", s.Unsettled)
	}
	// A guest that would go down is an obstacle, unless the operator accepts its restart.
	addDowntime := v.addObstacle
	if restart {
		addDowntime = v.addEffect
	}
	if n := len(pairs.serving); n > 0 {
		addDowntime("%s there: %s", phrase.CountOf(n, "protected guest runs", "protected guests run"), phrase.SomeOf(pairs.serving))
	}
	if n := len(pairs.movable); n > 0 {
		v.addObstacle("%s there, and can be moved: %s", phrase.CountOf(n, "guest runs", "guests run"), phrase.SomeOf(pairs.movable))
	}
	if n := len(pairs.lastInstance); n > 0 {
		v.addObstacle("%s not running: %s", phrase.CountOf(n, "replica is there, and its guest is", "replicas are there, and their guests are"), phrase.SomeOf(pairs.lastInstance))
	}
	if n := len(pairs.lastInSync); n > 0 {
		v.addObstacle("%s no replica in sync elsewhere: %s", phrase.CountOf(n, "guest with several replicas has", "guests with several replicas have"), phrase.SomeOf(pairs.lastInSync))
	}
	if n := len(pairs.covered); n > 0 {
		v.addEffect("%s protected by another replica: %s", phrase.CountOf(n, "guest stays", "guests stay"), phrase.SomeOf(pairs.covered))
	}
	if unpaired > 0 { // The hosts count these guests themselves, so the number may be slightly out of date.
		addDowntime("%s there", phrase.CountOf(unpaired, "unprotected guest runs", "unprotected guests run"))
	}
	if why := VotersLost(s, hosts); why != "" {
		v.addObstacle("%s", why)
	}
	if dead := slices.DeleteFunc(s.DeadVoters(), func(h ft.HostID) bool { return slices.Contains(hosts, h) }); len(dead) > 0 {
		v.addEffect("%s down already: %s", phrase.CountOf(len(dead), "other voter is", "other voters are"), phrase.SomeOf(dead))
	}
	if other := SoleRemainingVoter(s, hosts); other != "" {
		v.addEffect("%s becomes the only voter after a clean shutdown; if the power is cut instead, run ftagent recover on it", other)
	}
	if n := migrationsOn(run, hosts); n > 0 {
		v.addObstacle("%s in progress from or to these hosts", phrase.CountOf(n, "migration is", "migrations are"))
	}
	if len(unreportedHosts) > 0 && s.Leader != nil {
		v.addObstacle("it is not known whether other guests run on %s", phrase.SomeOf(unreportedHosts))
	}
	if len(unreachable) > 0 {
		v.addEffect("%s: no recent response, so counted as down", phrase.SomeOf(unreachable))
	}
	if pairs.secondaries > 0 {
		v.addEffect("%s", phrase.CountOf(pairs.secondaries, "guest runs without its replica", "guests run without their replicas"))
	}
	if len(unreportedHosts) > 0 && s.Leader == nil { // A status without a leader was read from a snapshot file.
		v.addEffect("it is not known which unprotected guests run on %s", phrase.SomeOf(unreportedHosts))
	}
	v.noteStopped(s)
	v.OK = len(v.Why) == 0
	return v
}

// noteStopped lists the stopped guests on the hosts under Meanwhile. A reboot does not harm them, so they do not prevent
// stopping the hosts.
func (v *MayStop) noteStopped(s *overview.Status) {
	stopped := summary.StoppedOn(s, v.Hosts)
	v.Meanwhile = append(v.Meanwhile, drain.StoppedThere(stopped)...)
	if starting := stopped.Starting(); len(starting) > 0 {
		v.addEffect("%s", drain.Counted(summary.Names(starting), "stopped guest starts when its host boots", "stopped guests start when their hosts boot"))
	}
}

// assumeSuspectsDead returns a copy of the status in which every suspect host, except the given hosts, counts as dead. A host is
// suspect, for example, while it reboots. It also returns the names of the hosts that it has changed.
func assumeSuspectsDead(s *overview.Status, hosts []ft.HostID) (assumed *overview.Status, unreachable []ft.HostID) {
	copied := *s
	copied.Hosts = slices.Clone(s.Hosts)
	copied.Groups = slices.Clone(s.Groups)
	for i := range copied.Hosts {
		// A suspect host that has a Detail is reachable, and only its libvirt is not responding.
		if h := &copied.Hosts[i]; h.State == ft.StateSuspect && h.Detail == "" && !slices.Contains(hosts, h.Name) {
			h.State = ft.StateDead
			unreachable = append(unreachable, h.Name)
		}
	}
	for i := range copied.Groups {
		g := &copied.Groups[i]
		g.Members = slices.Clone(g.Members)
		for j := range g.Members {
			g.Members[j].Runs = g.Members[j].Runs && !slices.Contains(unreachable, g.Members[j].Host)
		}
	}
	return &copied, unreachable
}

// unpairedOn counts the guests on the hosts that are in no pair. unsure lists the hosts that do not report this number.
func unpairedOn(s *overview.Status, hosts []ft.HostID) (n int, unsure []ft.HostID) {
	for i := range s.Hosts {
		switch h := &s.Hosts[i]; {
		case !slices.Contains(hosts, h.Name) || h.State == ft.StateDead:
		case h.Others == nil:
			unsure = append(unsure, h.Name)
		default:
			n += *h.Others
		}
	}
	return n, unsure
}

// judgeGroups records how stopping the hosts affects each group. It returns how many of the members on these hosts are in no
// pair.
func (v *MayStop) judgeGroups(groups []overview.GroupStatus) (unpaired int) {
	for i := range groups {
		g := &groups[i]
		there, single, elsewhere := membersOn(g, v.Hosts)
		unpaired += single
		switch {
		case there == 0:
		case elsewhere < g.Keep:
			v.addObstacle("group %s: %d of %d members would run, and %d must", g.Name, elsewhere, len(g.Members), g.Keep)
		default:
			v.addEffect("group %s runs with %d of %d members", g.Name, elsewhere, len(g.Members))
		}
	}
	return unpaired
}

// membersOn counts the running members of a group: those on the hosts, the subset of them that is in no pair, and those on
// other hosts.
func membersOn(g *overview.GroupStatus, hosts []ft.HostID) (there, unpaired, elsewhere int) {
	for _, m := range g.Members {
		switch {
		case !m.Runs:
		case !slices.Contains(hosts, m.Host):
			elsewhere++
		default:
			there++
			if m.Pair == "" {
				unpaired++
			}
		}
	}
	return there, unpaired, elsewhere
}

// pairsAtStake classifies the pairs that have an instance on the hosts that are to be stopped.
type pairsAtStake struct {
	serving      []string // The primary is on the hosts.
	movable      []string // The primary is on the hosts, and could be switched over instead of going down.
	lastInstance []string // A secondary is on the hosts, and the primary is lost.
	covered      []string // A replica is on the hosts, and another one is in sync elsewhere.
	lastInSync   []string // The guest should have several replicas, and all that are in sync are on the hosts.
	secondaries  int      // The number of other pairs with a secondary on the hosts.
}

// pairsOn classifies the pairs that stopping the hosts would affect. A pair is listed as movable only if restart is set;
// otherwise it is listed as serving.
func pairsOn(s *overview.Status, hosts []ft.HostID, restart bool) (out pairsAtStake) {
	dead := map[ft.HostID]bool{}
	for i := range s.Hosts {
		dead[s.Hosts[i].Name] = s.Hosts[i].State == ft.StateDead
	}
	isOnLiveHost := func(h *overview.InstanceStatus) bool { return h != nil && !dead[h.Host] }
	for i := range s.Pairs {
		p := &s.Pairs[i]
		set := summary.SetOf(p)
		hasReplicaThere := slices.ContainsFunc(p.Secondaries, func(h overview.InstanceStatus) bool { return operation.IsOn(&h, hosts) && isOnLiveHost(&h) })
		isInSyncElsewhere := slices.ContainsFunc(set.InSync(hosts...), func(h ft.HostID) bool { return !dead[h] })
		runsThere := operation.IsOn(p.Primary, hosts) && isOnLiveHost(p.Primary)
		canSwitch := p.Mechanism.IsMirroredOrCOLO() && len(p.Secondaries) > 0
		switch {
		case runsThere && restart && canSwitch:
			out.movable = append(out.movable, p.Called())
		case runsThere:
			out.serving = append(out.serving, p.Called())
		// A guest that is shut off writes nothing, and its own host still has its disks.
		case p.Stopped == overview.ServiceOff && !dead[operation.GuestOf(*s, p.Name).Host]:
		case hasReplicaThere && !isOnLiveHost(p.Primary):
			out.lastInstance = append(out.lastInstance, p.Called())
		case !hasReplicaThere && !set.On(hosts...): // The pair does not use the hosts.
		case isInSyncElsewhere:
			out.covered = append(out.covered, p.Called())
		case hasReplicaThere && set.Wanted > 1:
			out.lastInSync = append(out.lastInSync, p.Called())
		default:
			out.secondaries++
		}
	}
	return out
}

// migrationsOn counts the moves that are in progress from or to the hosts. run may be nil.
func migrationsOn(run *ft.Run, hosts []ft.HostID) (n int) {
	if run == nil {
		return 0
	}
	for i, m := range run.Plan.Moves {
		if run.Moves[i].Phase == ft.MoveIntent && (slices.Contains(hosts, m.From) || slices.Contains(hosts, m.To)) {
			n++
		}
	}
	return n
}

// VotersLost returns a message if the cluster could not elect a leader without the hosts, and an empty string otherwise.
func VotersLost(s *overview.Status, hosts []ft.HostID) string {
	if o := s.OutageOf(hosts); o.NoMajority && SoleRemainingVoter(s, hosts) == "" {
		return fmt.Sprintf("%d of %d voters would be stopped, and too few others are up for a majority, so no failover would be possible", o.VotersLost, len(s.Failover.Voters))
	}
	return ""
}

// SoleRemainingVoter returns the remaining voter if the cluster has two voters, exactly one of them is among the hosts, and the other
// is alive. After an orderly shutdown, the remaining voter forms the majority alone. In all other cases it returns an empty
// string.
func SoleRemainingVoter(s *overview.Status, hosts []ft.HostID) ft.HostID {
	if s.Failover == nil || len(s.Failover.Voters) != 2 {
		return ""
	}
	remaining := votersOutside(s, hosts)
	if len(remaining) != 1 || !slices.ContainsFunc(s.Hosts, func(h overview.HostStatus) bool { return h.Name == remaining[0] && h.State == ft.StateAlive }) {
		return ""
	}
	return remaining[0]
}

// RunInProgress returns the current run if the status shows moves in progress, and nil otherwise.
func RunInProgress(ctx context.Context, l plans.Leader, s *overview.Status) (*ft.Run, error) {
	if s.Run == nil || s.Run.Running == 0 {
		return nil, nil
	}
	v, err := l.Run(ctx, operation.CurrentRun)
	return &v.Run, err
}
