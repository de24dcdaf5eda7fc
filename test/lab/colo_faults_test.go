//go:build lab

package lab

import (
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// coloMove is a running move of web's secondary, with the role of each host.
type coloMove struct {
	*protectedGuest
	primary, old, new, leader ft.HostID
}

// coloFault is a row of DESIGN.md: a fault in one stage of a move.
type coloFault struct {
	stage ft.SyncStage
	what  string
	do    func(t *testing.T, m *coloMove)
	// lost says that connections may break, because the primary had already disconnected from the instance that takes over.
	lost bool
}

// In stage A the old secondary protects the guest, in stage B nothing does, in stage C the new one does.
const (
	stageA = ft.StageMirroring
	stageB = ft.StageSeeding
	stageC = ft.StageCleaning
)

var coloFaults = []coloFault{
	{stageA, "agent of the primary killed", agentKilled(ofPrimary), false},
	{stageB, "agent of the primary killed", agentKilled(ofPrimary), false},
	{stageC, "agent of the primary killed", agentKilled(ofPrimary), false},
	{stageA, "agent of the old secondary killed", agentKilled(ofOld), false},
	{stageB, "agent of the old secondary killed", agentKilled(ofOld), false},
	{stageC, "agent of the old secondary killed", agentKilled(ofOld), false},
	{stageA, "agent of the new secondary killed", agentKilled(ofNew), false},
	{stageB, "agent of the new secondary killed", agentKilled(ofNew), false},
	{stageC, "agent of the new secondary killed", agentKilled(ofNew), false},
	{stageA, "leader killed", agentKilled(ofLeader), false},
	{stageB, "leader killed", agentKilled(ofLeader), false},
	{stageC, "leader killed", agentKilled(ofLeader), false},
	{stageA, "new host crashes", crashes(ofNew), false},
	{stageB, "new host crashes", crashes(ofNew), false},
	{stageC, "new host crashes", crashes(ofNew), false},
	{stageA, "old host crashes", crashes(ofOld), false},
	{stageB, "old host crashes", crashes(ofOld), false},
	{stageC, "old host crashes", crashes(ofOld), false},
	{stageA, "new host cut off", cutOff(ofNew), false},
	{stageB, "new host cut off", cutOff(ofNew), false},
	{stageC, "new host cut off", cutOff(ofNew), false},
	{stageA, "primary's host cut off", cutOff(ofPrimary), false},
	{stageB, "primary's host cut off", cutOff(ofPrimary), false},
	{stageC, "primary's host cut off", cutOff(ofPrimary), false},
	{stageA, "primary's host crashes", failsOver, false},
	{stageB, "primary's host crashes", failsOver, true},
	{stageC, "primary's host crashes", failsOver, false},
	{stageA, "QEMU of the primary killed", primaryKilled, false},
	{stageA, "QEMU of the new secondary killed", qemuKilled(ofNew), false},
	{stageB, "QEMU of the new secondary killed", qemuKilled(ofNew), false},
	{stageA, "QEMU of the old secondary killed", qemuKilled(ofOld), false},
	{stageA, "libvirtd of the primary restarted", libvirtdRestarted(ofPrimary), false},
	{stageB, "libvirtd of the primary restarted", libvirtdRestarted(ofPrimary), false},
	{stageC, "libvirtd of the primary restarted", libvirtdRestarted(ofPrimary), false},
	{stageA, "libvirtd of the old secondary restarted", libvirtdRestarted(ofOld), false},
	{stageB, "libvirtd of the old secondary restarted", libvirtdRestarted(ofOld), false},
	{stageC, "libvirtd of the old secondary restarted", libvirtdOfOldRestarted, false},
	{stageA, "libvirtd of the new secondary restarted", libvirtdRestarted(ofNew), false},
	{stageB, "libvirtd of the new secondary restarted", libvirtdRestarted(ofNew), false},
	{stageC, "libvirtd of the new secondary restarted", libvirtdRestarted(ofNew), false},
	{stageA, "failover asked for", failoverRefused, false},
	{stageB, "failover asked for", failoverRefused, false},
}

func ofPrimary(m *coloMove) ft.HostID { return m.primary }
func ofOld(m *coloMove) ft.HostID     { return m.old }
func ofNew(m *coloMove) ft.HostID     { return m.new }
func ofLeader(m *coloMove) ft.HostID  { return m.leader }

// agentKilled kills an agent and starts it again after 3 s, long enough for others to notice.
func agentKilled(who func(*coloMove) ft.HostID) func(*testing.T, *coloMove) {
	return func(t *testing.T, m *coloMove) {
		lab(t, "agent", string(who(m)), "kill")
		<-time.After(3 * time.Second) // how long the agent is down
		lab(t, "agent", string(who(m)), "start")
	}
}

// libvirtdRestarted restarts libvirtd on the host of an instance. The instance must keep its process.
func libvirtdRestarted(who func(*coloMove) ft.HostID) func(*testing.T, *coloMove) {
	return func(t *testing.T, m *coloMove) {
		pid := func() string { return lab(t, "exec", string(who(m)), "cat", "/run/libvirt/qemu/web.pid") }
		before := pid()
		lab(t, "daemon", string(who(m)), "restart")
		// libvirtd answers this only after it has decided whether to keep the process.
		lab(t, "virsh", string(who(m)), "qemu-monitor-command", "web", `{"execute":"query-status"}`)
		if after := pid(); after != before {
			t.Errorf("web had process %s on %s, and has %s after a restart of libvirtd", before, who(m), after)
		}
	}
}

// libvirtdOfOldRestarted restarts the libvirtd of the old secondary's host while that secondary is removed.
func libvirtdOfOldRestarted(t *testing.T, m *coloMove) { lab(t, "daemon", string(m.old), "restart") }

// qemuKilled kills the QEMU of an instance while its host stays up, so that its connections are reset instead of timing out.
func qemuKilled(who func(*coloMove) ft.HostID) func(*testing.T, *coloMove) {
	return func(t *testing.T, m *coloMove) {
		lab(t, "exec", string(who(m)), "sh", "-c", "kill -9 $(cat /run/libvirt/qemu/web.pid)")
	}
}

// crashes cuts the power of a host and waits until the plan has ended. repaired restores the power.
func crashes(who func(*coloMove) ft.HostID) func(*testing.T, *coloMove) {
	return func(t *testing.T, m *coloMove) {
		lab(t, "crash", string(who(m)))
		m.ended(t)
	}
}

// cutOff disconnects a host for longer than a primary keeps serving without a leader.
func cutOff(who func(*coloMove) ft.HostID) func(*testing.T, *coloMove) {
	return func(t *testing.T, m *coloMove) {
		lab(t, "link", string(who(m)), "down")
		<-time.After(25 * time.Second) // the length of the cut
		lab(t, "link", string(who(m)), "up")
	}
}

// failsOver crashes the primary's host, and fails over to whichever instance may take over.
func failsOver(t *testing.T, m *coloMove) {
	lab(t, "crash", string(m.primary))
	m.forceFailover(t)
}

// primaryKilled kills the primary's QEMU, and fails over only after its agent has rolled the move back.
func primaryKilled(t *testing.T, m *coloMove) {
	qemuKilled(ofPrimary)(t, m)
	m.ended(t)
	m.forceFailover(t)
}

func (m *coloMove) forceFailover(t *testing.T) {
	t.Helper()
	eventually(t, 3*time.Minute, "the failover", func() error {
		m.someone(t)
		_, errs, code := ftctl(t, m.at, "failover", "web", "--force")
		if code != 0 {
			return errors.New(errs)
		}
		return nil
	})
}

// failoverRefused asks for a failover of a guest that is serving, which must be refused.
func failoverRefused(t *testing.T, m *coloMove) {
	m.someone(t)
	out, errs, code := ftctl(t, m.at, "failover", "web", "--force")
	if code != 5 {
		t.Errorf("failover in the middle of a move: exit %d: %s%s", code, out, errs)
	}
}

// TestCOLOFaults runs the table of DESIGN.md. Whatever is lost, and in whatever stage of a move, exactly one instance serves,
// never two, and the pair is protected in the end.
//
//test:long
func TestCOLOFaults(t *testing.T) {
	confirmFailovers(t)
	t.Cleanup(func() { lab(t, "configure") })
	t.Setenv("FTLAB_COLO_BANDWIDTH", "8MiB/s") // so that each stage lasts long enough
	t.Setenv("FTLAB_RESTORE", "false")         // the table says where an operator is needed then
	p := newProtectedGuest(t, "host-b", true)
	lab(t, "configure")
	p.settled(t)
	p.protect(t, "host-c")
	for _, f := range coloFaults {
		name := map[ft.SyncStage]string{stageA: "A", stageB: "B", stageC: "C"}[f.stage] + "/" + f.what
		if !t.Run(name, func(t *testing.T) { f.test(t, p) }) {
			p.repaired(t) // ends the test if the guest is lost, because each further fault would wait for it in vain
		}
	}
}

func (f coloFault) test(t *testing.T, p *protectedGuest) {
	t.Cleanup(func() { tell(t) })
	m := p.start(t)
	w := probe(t)
	over := neverTwo(t)
	defer over()
	for !m.reach(t, f.stage) { // the move was faster than the test
		m.ended(t)
		m = p.start(t)
	}
	began := time.Now()
	f.do(t, m)
	m.ended(t)
	l := p.line(t, "web")
	t.Logf("%s on %s, %s -> %s, leader %s: after %v: %+v; %v %+v", "web", m.primary, m.old, m.new, m.leader, time.Since(began).Round(100*time.Millisecond), m.outcome(t), l.Status, l.Protection)
	p.repaired(t)
	after := p.protected(t)
	w.goesOn(t)
	t.Logf("protected again: %s, %s; longest silence %d ms", after.Primary.Host, after.FirstSecondary().Host, gap(w.seen(), "udp-gap", began).MS)
	over()
	if seen := w.stop(); !f.lost {
		steady(t, seen)
	}
}

// start begins a move of the secondary of a protected pair, under a leader whose host has no instance of the pair.
func (p *protectedGuest) start(t *testing.T) *coloMove {
	t.Helper()
	p.repaired(t)
	l := p.protected(t)
	m := &coloMove{protectedGuest: p, primary: l.Primary.Host, old: l.FirstSecondary().Host}
	eventually(t, 2*time.Minute, "a leader that has no half", func() error {
		s, err := status(t, p.at)
		if err != nil {
			return err
		}
		if m.leader = *s.Leader; m.leader != m.primary && m.leader != m.old {
			return nil
		}
		for _, voter := range []ft.HostID{"host-a", "host-c", "host-e"} {
			if voter != m.primary && voter != m.old {
				_, errs, _ := ftctl(t, p.at, "leader", "transfer", string(voter))
				return fmt.Errorf("%s leads: %s", m.leader, errs)
			}
		}
		return errors.New("no such voter")
	})
	p.settled(t)
	eventually(t, 2*time.Minute, "the move to begin", func() error {
		_, errs, code := ftctl(t, p.at, "rebalance", "--drain", string(m.old), "--yes", "--wait=false")
		if code != 0 {
			return errors.New(errs)
		}
		return nil
	})
	rv := m.run(t)
	m.new = rv.Run.Plan.Moves[0].To
	return m
}

// run returns the run of the newest plan.
func (p *protectedGuest) run(t *testing.T) (rv wire.RunView) {
	t.Helper()
	eventually(t, 2*time.Minute, "a run", func() (err error) {
		defer func() {
			if err != nil {
				p.someone(t)
			}
		}()
		c, err := api.NewClient(api.Options{Socket: socket(p.at), Timeout: 5 * time.Second})
		if err != nil {
			return err
		}
		defer c.Close()
		rv, err = c.Run(t.Context(), "current")
		return err
	})
	return rv
}

// someone points ftctl at an agent that answers.
func (p *protectedGuest) someone(t *testing.T) {
	t.Helper()
	for _, h := range append([]ft.HostID{p.at}, hosts...) {
		if _, _, code := ftctl(t, h, "status"); code == 0 {
			p.at = h
			return
		}
	}
}

// reach waits for a stage of the move; false if that stage has already passed.
func (m *coloMove) reach(t *testing.T, stage ft.SyncStage) bool {
	t.Helper()
	var seen []ft.SyncStage
	for deadline := time.Now().Add(2 * time.Minute); time.Now().Before(deadline); <-time.After(20 * time.Millisecond) {
		rv := m.run(t)
		if rv.Run.Outcome != ft.RunRunning {
			seen = append(seen, ft.StageCleaning)
		}
		for _, o := range rv.Orders {
			seen = append(seen, o.Stage)
			if o.Phase.Ended() {
				seen = append(seen, ft.StageCleaning)
			}
		}
		if slices.ContainsFunc(seen, func(s ft.SyncStage) bool { return s >= stage }) {
			now := seen[len(seen)-1]
			t.Logf("stage %v", now)
			return stage == stageC || now < ft.StageStandalone && stage == stageA || now < stageC && stage == stageB
		}
	}
	t.Fatalf("stage %v was not seen: %v", stage, seen)
	return false
}

// ended waits for the end of the plan, and of the plans that follow it.
func (m *coloMove) ended(t *testing.T) {
	t.Helper()
	eventually(t, 6*time.Minute, "the end of the plan", func() error {
		if rv := m.run(t); rv.Run.Outcome == ft.RunRunning {
			return fmt.Errorf("%+v held %q", rv.Run.Moves, rv.Held)
		}
		return nil
	})
}

func (m *coloMove) outcome(t *testing.T) []ft.MoveRun { return m.run(t).Run.Moves }

// repaired undoes the faults, and protects the pair if that does not happen automatically.
func (p *protectedGuest) repaired(t *testing.T) {
	t.Helper()
	for _, h := range hosts {
		_ = labErr("hostup", string(h)) // up already: nothing to do
	}
	lab(t, "mend")
	p.someone(t)
	p.settled(t)
	eventually(t, 4*time.Minute, "the pair protected, if need be by ftctl protect", func() error {
		s, err := status(t, p.at)
		if err != nil {
			return err
		}
		if s.Run != nil && s.Run.Outcome == ft.RunRunning {
			return fmt.Errorf("%+v", s.Run)
		}
		l := p.line(t, "web")
		if l.Status == ft.PairCompliant && l.Protection.State == ft.ProtectionProtected {
			return inLockStep(t, l) // a host of the lab reboots before its loss is noticed
		}
		if l.Status != ft.PairUnprotected {
			return fmt.Errorf("%+v %+v", l, l.Protection)
		}
		out, errs, code := ftctl(t, p.at, "protect", "web", "--yes")
		return fmt.Errorf("%+v: ftctl protect: exit %d: %s%s", l.Protection, code, out, errs)
	})
}

// neverTwo watches all instances until stop is called, and checks that two never serve at the same time. It queries one
// instance after the other, so two that serve in a single round may have served in turn. Only more than one such round in a row
// is an error.
func neverTwo(t *testing.T) (stop func()) {
	t.Helper()
	done, over := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(over)
		for last := 0; ; {
			var serve []string
			for _, h := range hosts {
				out, err := exec.Command("timeout", "5", "./lab", "exec", string(h), "sh", "-c",
					`[ -e /run/libvirt/qemu/web.pid ] && for c in query-status query-colo-status; do virsh -q qemu-monitor-command web "{\"execute\":\"$c\"}"; done`).Output()
				if s := string(out); err == nil && strings.Contains(s, `"running":true`) && strings.Contains(s, `"mode":"`) && !strings.Contains(s, `"mode":"secondary"`) && !strings.Contains(s, "inmigrate") {
					serve = append(serve, string(h)+": "+s)
				}
			}
			if last > 1 && len(serve) > 1 {
				t.Errorf("at %s two halves serve: %s", time.Now().Format("15:04:05.000"), serve)
			}
			last = len(serve)
			select {
			case <-done:
				return
			case <-time.After(200 * time.Millisecond):
			}
		}
	}()
	stopped := false
	return func() {
		if !stopped {
			stopped = true
			close(done)
			<-over
		}
	}
}
