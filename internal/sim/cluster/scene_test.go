package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/host/protect/mirror/activitylog"
	"ftagent/internal/leader"
	"ftagent/internal/planner"
)

// scene is a scripted run (testdata/scenarios). It describes a cluster without random faults, and the events that happen
// at given times. All checks apply to it. These examples show the format of its lines:
//
//	hosts 6 racks=3 voters=3          h000, h001, … in racks r00, r01, …, in turn
//	failover auto fence=8s promote=14s
//	watchdogs                         all hosts have a watchdog
//	require-watchdog                  failover.require_watchdog
//	discards                          mirrored guests have discard='unmap'
//	restore 30s                       protect.restore, with this protect.rebuild_after
//	verify 30s                        verify.every
//	activity-logs                     all mirrored guests have an activity log
//	start delay=5s timeout=30s        how long a guest waits for those that it starts after
//	colo web h000 h001                a COLO pair: primary and secondary
//	mirror web h000 h001              a mirrored guest, and its replica
//	at 20s cut h000                   from all others; cut h000 h001: that link; heal: all links
//	at 20s cut-replication h000       only the replication network; or: cut-agents, only the agents' network
//	at 20s disk-fails web h001        of a replica, for 20 s; or: disk-hangs
//	at 20s own-disk-fails web h000    the guest's own disk fails until its process exits
//	at 20s flaw large h000            a partial failure from the map flaws, until heal
//	at 20s lead h001                  the leader transfers leadership to this host
//	at 20s tolerate 5s h000           failover.tolerate_silence, with a restart of the agent. No host: all
//	at 20s kill-relay h000            or: start-relay
//	at 20s log-disk-fails h000        the disk of its activity logs, for 20 s; or: damage-logs
//	at 20s zfs-waits h000             its images are on ZFS with the default settings, until zfs-is-set
//	at 30s crash h001                 or: boot, hang, wake, stop, restart and stall (its agent), freeze, thaw and restart-libvirt
//	at 40s kill web h000              the guest's QEMU; or: abort (libvirt calls that a crash), late (its monitor, for 9 s)
//	at 40s calls-hang web h000        libvirt never again answers a call about that guest
//	at 45s failover web               by an operator; or: failover web force; drill web; switch web; backup web (for 20 s)
//	at 45s ambush web agent-killed any  these faults (opFaults) at steps of its next operation; the seed chooses the steps
//	at 45s virsh web suspend h000     by its owner (virshVerbs); without command and host, the seed chooses them
//	at 45s..50s fault                 the seed chooses one of the faults of pairs, and the time
//	at 45s..50s life                  like fault, but with a routine event (lifeFaults)
//	at 45s strike                     from then on, faults hit half of the stages of moves, and of the promotions
//	at 45s change web h000            change its images while it is shut off; or: damage, corrupt a byte of a replica at any time
//	at 45s trim web h000              it discards blocks; the seed chooses when it writes to them again. Or: trim web h000 for-good
//	at 45s order web after db         protect --after
//	at 45s shutdown h000              a clean shutdown; the host boots again automatically
//	at 10s replicas web 2 h003        protect --replicas, and the host of the next one; switch web h003 chooses among them
//	at 45s keep web protected         must hold from then on; or: unread h003, no full copy or comparison on that host
//	at 45s keep web distrusted h003   that replica protects again only after its whole disks were read
//	at 45s unprotect web              ftctl unprotect
//	at 45s drain h001                 or: forget, which gives the host up
//	at 45s unheard                    a leader misses the commit of its next entry about a failover
//	at 45s full h001                  no guest starts from its replica there, until the command roomy
//	at 45s slow h001                  for 90 s libvirt does not answer such a start, and then executes it
//	on promotion crash leader         when the first secondary is about to serve; script.go has the other moments
//	on promotion +2s heal             this long after that moment
//	at 50s lose-ledger h004           its copy of the ledger is damaged, and its agent restarts
//	at 50s voters h000 h002 h004      the requested voters
//	at 60s expect web serves h001     or: serves nowhere; writes; protected; unprotected; kept (its first replica); resynced (from shutdown records); repaired; trimmed
//	at 60s expect web vouched h002    that host has an attestation for its activity log; or: unvouched
//	at 60s expect web failed-back     it is protected by images that caught up first; or: last-resort, they are offered with every write
//	at 60s expect web replicas h002   exactly these protect it, also by the status; or their number
//	at 60s expect voters h000 h002 h004
//	at 90s settle                     as at the end of a seed: faults end, and the operator lets the cluster settle
//
// "leader" stands for the host that leads, and "target" and "sibling" for those of the two replicas in the first failover.
type scene struct {
	shape shape
	pairs []scriptedPair
	acts  []sceneAct
	on    map[string][]sceneAct // by moment
}

var moments = []string{momentPermission, momentPromotion, momentCommit, momentGivenUp, momentBuild, momentRequire, momentInSync, momentCaughtUp, momentFailover, momentHandOver, momentArrival, momentPause, momentResume, momentExport}

type sceneAct struct {
	at, latest time.Duration // the seed chooses between them
	line       int
	say        []string
}

// parseScene reads a scenario.
func parseScene(text string) (scene, error) {
	sc := scene{on: map[string][]sceneAct{}, shape: shape{
		hosts: 6, racks: 3, voters: 3, interval: 5 * time.Second, lookGap: 20 * time.Millisecond, lease: 500 * time.Millisecond,
		copyPerGiB: time.Second, protects: true,
	}}
	for n, line := range strings.Split(text, "\n") {
		line, _, _ = strings.Cut(line, "#")
		f := strings.Fields(line)
		if len(f) == 0 {
			continue
		}
		if err := sc.take(n+1, f); err != nil {
			return sc, fmt.Errorf("line %d: %q: %w", n+1, strings.Join(f, " "), err)
		}
	}
	return sc, nil
}

func (sc *scene) take(n int, f []string) (err error) {
	switch {
	case f[0] == "hosts" && len(f) == 4:
		_, err = fmt.Sscanf(strings.Join(f, " "), "hosts %d racks=%d voters=%d", &sc.shape.hosts, &sc.shape.racks, &sc.shape.voters)
	case f[0] == "failover" && len(f) == 4:
		modes := map[string]leader.FailoverMode{"off": leader.FailoverOff, "confirm": leader.FailoverConfirm, "auto": leader.FailoverAuto}
		mode, ok := modes[f[1]]
		if !ok {
			return fmt.Errorf("want off, confirm or auto")
		}
		set := &sc.shape.settings.Failover
		set.Mode = mode
		if set.FenceAfter, err = time.ParseDuration(strings.TrimPrefix(f[2], "fence=")); err == nil {
			set.PromoteAfter, err = time.ParseDuration(strings.TrimPrefix(f[3], "promote="))
		}
	case f[0] == "restore" && len(f) == 2:
		sc.shape.settings.Reprotect.Always = true
		sc.shape.settings.Reprotect.RebuildAfter, err = time.ParseDuration(f[1])
	case f[0] == "verify" && len(f) == 2:
		sc.shape.settings.Verify.Every, err = time.ParseDuration(f[1])
	case f[0] == "start" && len(f) == 3:
		set := &sc.shape.settings.Start
		if set.Delay, err = time.ParseDuration(strings.TrimPrefix(f[1], "delay=")); err == nil {
			set.Timeout, err = time.ParseDuration(strings.TrimPrefix(f[2], "timeout="))
		}
	case f[0] == "activity-logs" && len(f) == 1:
		sc.shape.logs = true
	case f[0] == "discards" && len(f) == 1:
		sc.shape.discards = true
	case f[0] == "require-watchdog" && len(f) == 1:
		sc.shape.settings.Failover.RequireWatchdog = true
	case f[0] == "watchdogs" && len(f) == 1:
		sc.shape.watchdogs = true
		sc.shape.settings.Failover.ResetAfter = ft.ResetsAfter(sc.shape.settings.Failover.FenceAfter, ft.WatchdogTimeout)
		sc.shape.settings.Failover.Quiet = ft.QuietAfter
	case (f[0] == "colo" || f[0] == "mirror") && len(f) == 4:
		p := scriptedPair{name: f[1], primary: ft.HostID(f[2]), secondary: ft.HostID(f[3])}
		err = p.kind.UnmarshalText([]byte(f[0]))
		sc.pairs = append(sc.pairs, p)
	case f[0] == "at" && len(f) > 2:
		a := sceneAct{line: n, say: f[2:]}
		first, last, _ := strings.Cut(f[1], "..")
		if a.at, err = time.ParseDuration(first); err == nil {
			a.latest, err = time.ParseDuration(cmp.Or(last, first))
		}
		sc.acts = append(sc.acts, a)
	case f[0] == "on" && len(f) > 2 && slices.Contains(moments, f[1]):
		a := sceneAct{line: n, say: f[2:]}
		if d, no := time.ParseDuration(f[2]); no == nil && len(f) > 3 {
			a.at, a.latest, a.say = d, d, f[3:]
		}
		sc.on[f[1]] = append(sc.on[f[1]], a)
	default:
		return fmt.Errorf("not understood")
	}
	return err
}

// runScene runs a scenario to its last line. The seed decides how long everything takes.
func runScene(sc scene, o Options) Result {
	s := startScene(sc, o)
	end := s.shape.storm
	if slices.ContainsFunc(sc.acts, func(a sceneAct) bool { return a.say[0] == "settle" }) {
		end += settleWithin
	}
	s.run(end)
	return s.result()
}

// startScene builds a scenario's cluster, and schedules its lines.
func startScene(sc scene, o Options) *Sim {
	s := emptySim(o, max(1, o.Seed))
	s.shape, s.policy, s.calm = sc.shape, ft.DefaultPolicy(), false
	s.shape.wrongClocks = o.WrongClocks
	s.script = &script{pairs: sc.pairs, on: map[string]func(){}}
	for moment, acts := range sc.on {
		s.script.on[moment] = func() {
			for _, a := range acts {
				s.schedule(a)
			}
		}
	}
	for _, a := range sc.acts {
		s.shape.storm = max(s.shape.storm, a.latest)
	}
	s.build()
	s.op.s = s
	for _, a := range sc.acts {
		s.schedule(a)
	}
	return s
}

// schedule makes a line of the scenario happen, at its time from now.
func (s *Sim) schedule(a sceneAct) {
	say := strings.Join(a.say, " ")
	s.after(s.between(a.at, a.latest), say, func() {
		s.trace.add("line %d: %s", a.line, say)
		if why := s.act(a.say); why != "" && s.o.Mutants.Without == "" { // such a mutant must fail another check
			s.fail(checkScene, "line %d: %s: %s", a.line, say, why)
		}
	})
}

const checkScene Check = "the scenario goes as it says"

var cuts = map[string]networks{"cut": onlyAgents | onlyReplication, "cut-agents": onlyAgents, "cut-replication": onlyReplication}

// act carries out one line. It returns why that failed, or an empty string.
func (s *Sim) act(f []string) string {
	f = slices.Clone(f)
	for i, word := range f {
		f[i] = cmp.Or(string(s.script.roles[word]), word)
	}
	var at []*host
	leader := s.op.leader()
	for _, name := range f[1:] {
		for _, h := range s.hosts {
			if string(h.name) == name || name == "leader" && leader != nil && h == leader.a.host {
				at = append(at, h)
			}
		}
	}
	var g *guest
	for _, o := range s.guests {
		if len(f) > 1 && o.name == f[1] {
			g = o
		}
	}
	switch {
	case f[0] == "heal":
		s.heal()
		s.net.Changed()
	case f[0] == "tolerate" && len(f) > 1:
		d, err := time.ParseDuration(f[1])
		if err != nil {
			return err.Error()
		}
		if len(f) == 2 {
			at = s.hosts
		}
		tolerate(ft.Tolerance(d), at)
	case f[0] == "settle":
		s.calmDown()
	case f[0] == "fault":
		k, _ := pick(s, slices.Concat(pairFaults(), mirrorFaults(), []faultKind{{"leader lost", crashLeader}, {"majority lost", loseMajority}}))
		s.trace.add("FAULT %s", k.name)
		k.do(s)
	case f[0] == "life":
		if k, _ := pick(s, lifeFaults()); k.do(s) {
			s.fig.count(k.name)
		}
	case f[0] == "strike":
		s.faults.midMove, s.faults.midPromotion = 0.5, 0.5
	case f[0] == "drain" && len(at) == 1 && leader != nil:
		leader.write(ledger.Entry{Kind: ledger.EntryDrain, Target: f[1], AuditInfo: ft.AuditInfo{By: "sim"}}, nil)
	case f[0] == "forget" && len(at) == 1 && leader != nil:
		s.op.forsake(leader, at[0].name)
	case f[0] == "unheard":
		missCommit(s)
	case f[0] == "virsh" && g != nil && len(f) == 2:
		s.virshAny(g)
	case f[0] == "virsh" && g != nil && len(at) == 1 && at[0].instance(g.uuid) != nil:
		if !s.virsh(at[0].instance(g.uuid), f[2]) {
			return "it is refused"
		}
	case f[0] == "change" && g != nil && len(at) == 1 && at[0].instance(g.uuid) != nil:
		if !s.changeImages(at[0].instance(g.uuid)) {
			return "it is not off"
		}
	case f[0] == "own-disk-fails" && g != nil && len(at) == 1:
		if !failOwnDisk(s, at[0].instance(g.uuid)) {
			return "it does not run"
		}
	case f[0] == "damage" && g != nil && len(at) == 1:
		damage(s, at[0].instance(g.uuid))
	case f[0] == "trim" && g != nil && len(at) == 1:
		when := reuseNever
		if f[len(f)-1] != "for-good" {
			when = s.someReuse()
		}
		discard(s, at[0].instance(g.uuid), when)
	case f[0] == "order" && g != nil && len(f) > 3 && leader != nil:
		if !s.op.setOrder(leader, g.protected.pair, ft.StartOrder{After: slices.Clone(f[3:])}) {
			return "it is refused"
		}
	case f[0] == "replicas" && g != nil && len(f) > 2 && leader != nil:
		return s.wantScene(leader, g, f[2], at)
	case f[0] == "keep" && g != nil && len(f) > 2:
		return s.keep(g, f[2], at)
	case f[0] == "ambush" && g != nil:
		return s.ambushScene(g, f[2:])
	case slices.Contains([]string{"failover", "drill", "switch", "backup", "unprotect"}, f[0]) && g != nil:
		if leader == nil || !s.op.runFtctl(leader, g, f) {
			return "it is refused"
		}
	case f[0] == "voters" && len(at) > 0 && leader != nil:
		e := ledger.Entry{Kind: ledger.EntryVoters}
		for _, h := range at {
			e.Voters = append(e.Voters, h.name)
		}
		leader.write(e, nil)
	case f[0] == "expect" && f[1] == "voters" && leader != nil:
		now := leader.a.voter.Servers()
		is := ""
		for _, h := range s.hosts {
			if slices.ContainsFunc(now, func(o ft.RaftServer) bool { return o.Host == h.name && o.Votes }) {
				is += " " + string(h.name)
			}
		}
		if want := " " + strings.Join(f[2:], " "); is != want {
			return "they are" + is + ": " + s.votersOpen(leader)
		}
	case f[0] == "expect" && g != nil && len(f) > 2:
		return s.expect(g, f[2:])
	case f[0] == "kill" && g != nil && len(at) == 1 && at[0].instance(g.uuid) != nil:
		s.others(g, at[0])
		at[0].instance(g.uuid).kill()
	case f[0] == "abort" && g != nil && len(at) == 1:
		if !crashQEMU(s, at[0].instance(g.uuid)) {
			return "it has no process"
		}
	case f[0] == "calls-hang" && g != nil && len(at) == 1:
		at[0].kvm.Hung = func(uuid string) bool { return uuid == g.uuid }
	case f[0] == "late" && g != nil && len(at) == 1 && at[0].instance(g.uuid) != nil:
		s.delayFor(at[0].instance(g.uuid), 9*time.Second)
	case (f[0] == "disk-fails" || f[0] == "disk-hangs") && g != nil && len(at) == 1 && at[0].instance(g.uuid) != nil:
		s.breakDiskFor(at[0].instance(g.uuid), f[0] == "disk-hangs", 20*time.Second)
	case len(at) == 0:
		return "not understood"
	case f[0] == "flaw" && flaws[f[1]] != nil:
		flaws[f[1]](s, at[0], 1)
		s.net.Changed()
	case f[0] == "lead" && leader != nil:
		if leader.a.host != at[0] && leader.a.voter.Transfer(at[0].name) != nil {
			return "it is refused"
		}
	case cuts[f[0]] != 0:
		for _, o := range s.hosts {
			if o != at[0] && (len(at) == 1 || o == at[1]) {
				s.block(at[0], o, cuts[f[0]], 1)
				s.block(o, at[0], cuts[f[0]], 1)
			}
		}
		s.net.Changed()
	default:
		do, ok := map[string]func(*host){
			"crash": (*host).crash, "boot": (*host).boot, "hang": (*host).hang, "wake": (*host).wake, "restart": func(h *host) { h.stopAgent(false); h.startAgent() },
			"kill-relay": func(h *host) { h.kvm.Relay().Stop(false) }, "start-relay": (*host).startRelay, "lose-ledger": (*host).loseLedger,
			"log-disk-fails": (*host).failLogDisk, "damage-logs": (*host).damageLogs,
			"zfs-waits": func(h *host) { h.kvm.OnZFS = true }, "zfs-is-set": func(h *host) { h.kvm.OnZFS = false },
			"restart-libvirt": func(h *host) { h.restartLibvirt(time.Second) },
			"shutdown":        func(h *host) { shutDown(s, h) },
			"stall":           func(h *host) { h.agent.freeze(10 * time.Second) },
			"slow":            func(h *host) { h.noStart, h.slow = s.now+90*time.Second, true },
			"stop":            func(h *host) { h.stopAgent(false) },
			"freeze":          func(h *host) { h.frozen = true }, "full": func(h *host) { h.noStart = 1 << 62 },
			"roomy": func(h *host) { h.noStart = 0 }, "thaw": func(h *host) { h.frozen = false; h.libvirtChanged() },
		}[f[0]]
		if !ok {
			return "not understood"
		}
		do(at[0])
	}
	return ""
}

// runFtctl executes an ftctl command, and reports whether it was accepted.
func (p *operator) runFtctl(l *lead, g *guest, f []string) bool {
	switch f[0] {
	case "drill":
		return p.drill(l, g)
	case "switch":
		return p.switchOver(l, g, ft.HostID(strings.Join(f[2:], "")))
	case "unprotect":
		return p.unprotect(l, g)
	case "backup":
		return p.backUp(l, g, 20*time.Second)
	}
	return p.failOver(l, g.protected.pair, len(f) > 2 && f[2] == "force")
}

// unprotect corresponds to ftctl unprotect, for a guest that has a replica.
func (p *operator) unprotect(l *lead, g *guest) bool {
	now := l.View().Snapshot
	plan, err := planner.Plan(now, planner.Options{Unprotect: g.protected.pair})
	if err != nil || len(plan.Moves) == 0 {
		return false
	}
	p.apply(l, plan, []ft.Pair{*ft.PairByName(now.Pairs, g.protected.pair)})
	return true
}

// ambushScene arms the named faults for a guest's next operation.
func (s *Sim) ambushScene(g *guest, names []string) string {
	var faults []opFault
	for _, name := range names {
		all := opFaults()
		i := slices.IndexFunc(all, func(f opFault) bool { return f.name == name })
		if name == "any" {
			i = s.rng.IntN(len(all))
		}
		if i < 0 {
			return "no such fault: " + name
		}
		faults = append(faults, all[i])
	}
	if len(faults) == 0 {
		return "it names no fault"
	}
	g.protected.named = faults
	return ""
}

// expect returns how the state differs from what is expected, or an empty string.
func (s *Sim) expect(g *guest, want []string) string {
	where, protected, writes := "nowhere", false, false
	for _, x := range s.instances(g) {
		if x.serves() {
			_, writes = x.qemu().RequiredReplicas()
			writes = writes && !x.qemu().Held()
			where, protected = string(x.at.name), x.inSync() && (!x.mirrored() || isReplica(x.replica().metadata()) && !x.metadata().Replication.Uncompared)
		}
	}
	switch {
	case want[0] == "serves" && len(want) == 2 && where != want[1]:
		return fmt.Sprintf("it serves %s: %s", where, s.whereInstances(g))
	case want[0] == "replicas" && len(want) > 1:
		return s.expectReplicas(g, want[1:])
	case (want[0] == "vouched" || want[0] == "unvouched") && len(want) == 2:
		return s.host(ft.HostID(want[1])).expectAttestation(g, want[0] == "vouched")
	case want[0] == "writes" && !writes:
		return "its writes wait: " + s.whereInstances(g)
	case want[0] == "protected" && !protected, want[0] == "unprotected" && protected:
		return fmt.Sprintf("it serves %s, protected: %v: %s", where, protected, s.whereInstances(g))
	case want[0] == "kept" && (!protected || s.truth.ledger.FailoverRecord(g.protected.pair).OutdatedUpTo > 0):
		return "it has not kept its first replica: " + s.whereInstances(g)
	case want[0] == "resynced" && (!protected || s.fig.Faults[countNoted] == 0):
		return "no notes have given it a replica: " + s.whereInstances(g)
	case want[0] == "failed-back" && (!protected || s.fig.Faults[countCaughtUp] == 0):
		return "no images that have caught up protect it: " + s.whereInstances(g)
	case want[0] == "last-resort":
		is := s.op.leader().judge(g.protected.pair).Status.Outdated
		if is == nil || is.UnsafeReason != "" || !strings.Contains(is.LossDescription, "has every acknowledged write") || s.host(is.Host).instance(g.uuid).lacks() {
			return fmt.Sprintf("the leader offers %+v: %s", is, s.whereInstances(g))
		}
	case want[0] == "repaired" && (len(s.unrepairedYet()) > 0 || !new(s.truth.ledger.FailoverRecord(g.protected.pair).LastKnown.Verified).Differed()):
		return "its replica differs, or the ledger does not say that it did"
	case want[0] == "trimmed" && (!protected || slices.ContainsFunc(s.instances(g), func(x *instance) bool { return !x.dom.Hole })):
		return "not both of its images have the hole: " + s.whereInstances(g)
	case !slices.Contains([]string{"serves", "writes", "protected", "unprotected", "kept", "resynced", "failed-back", "repaired", "trimmed"}, want[0]):
		return "not understood"
	}
	return ""
}

// needsNoClock reports whether the data of a scenario's guests must be safe whatever the clocks say.
func (sc *scene) needsNoClock() bool {
	return !slices.ContainsFunc(sc.pairs, func(p scriptedPair) bool { return p.kind != ft.MechanismMirror }) &&
		!slices.ContainsFunc(sc.acts, func(a sceneAct) bool { return a.say[0] == "virsh" })
}

// expectAttestation is like expect, for whether a host has an attestation for a guest's activity log.
func (h *host) expectAttestation(g *guest, want bool) string {
	attestation := (&activitylog.Attestations{Dir: h.disk}).Of(g.uuid)
	if (attestation.Log != "") != want {
		return fmt.Sprintf("%s vouches for the log %q", h.name, attestation.Log)
	}
	return ""
}
