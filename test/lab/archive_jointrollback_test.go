//go:build lab

package lab

import (
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// shopApplication is an application of three guests without a system, on three hosts. app starts after db.
type shopApplication struct {
	*idleGuest // db
	hosts      map[string]ft.HostID
}

var (
	shopGuests   = []string{"app", realName, "dc"}
	shopSettings = slices.Concat(rarePoints, []string{`[[application]]`, `name = "shop"`, `guests = ["app", "db", "dc"]`})
	undoOfAll    = regexp.MustCompile(`To undo the restore: ftctl (restore app db dc .*)`)
)

func newShop(t *testing.T) *shopApplication {
	emptyLab(t)
	t.Setenv("FTLAB_FAILOVER", "auto")
	lab(t, "configure")
	t.Cleanup((&realGuest{t: t}).tell)
	s := &shopApplication{hosts: map[string]ft.HostID{"app": "host-a", realName: "host-c", "dc": "host-d"}}
	for _, name := range shopGuests {
		p := &proven{requiredGuest: &requiredGuest{protectedGuest: &protectedGuest{at: realAsks}, host: s.hosts[name], replica: "host-e"}}
		p.settled(t)
		lab(t, "exec", string(p.host), "sh", "-ec", `head -c 48M /dev/urandom >$0`, idleImages+name)
		p.start(t, name, `<os><type machine="pc">hvm</type></os><devices><disk type="file"><driver type="raw"/><source file="`+idleImages+name+`"/><target dev="vda"/></disk></devices>`)
	}
	must(t, "config", "set", "protect.after_delay", "1s", "--yes")
	must(t, "protect", "app", "--after", realName, "--yes")
	s.idleGuest = &idleGuest{farSite: newArchiveHost(t), t: t, host: s.hosts[realName]}
	s.join("--all")
	s.restart(shopSettings...)
	s.nextPoint(realName)
	return s
}

// awaitProtected waits until all guests run with a replica in sync.
func (s *shopApplication) awaitProtected() {
	s.t.Helper()
	eventually(s.t, 3*time.Minute, "three protected guests", func() error {
		status, err := realStatus()
		for _, g := range status.Guests {
			if s.hosts[g.Name] = g.Host; g.State != overview.ServiceRunning || !g.IsReplicated() {
				return fmt.Errorf("%+v", g)
			}
		}
		return err
	})
	s.host = s.hosts[realName]
}

func (s *shopApplication) writeAll(pattern int) {
	for _, name := range shopGuests {
		writeTo(s.t, s.hosts[name], name, 0, pattern, "0 40M")
	}
}

func (s *shopApplication) contents() (all []string) {
	for _, name := range shopGuests {
		all = append(all, contentOn(s.t, s.hosts[name], name))
	}
	return all
}

func (s *shopApplication) wantContents(after string, want []string) {
	s.t.Helper()
	s.awaitProtected()
	if got := s.contents(); !slices.Equal(got, want) {
		fatalf(s.t, "after %s, the guests have %q, want %q", after, got, want)
	}
}

// wantOneTime checks that the guests have one of some states, or that none of them runs or can be started with virsh.
func (s *shopApplication) wantOneTime(after string, states ...[]string) {
	s.t.Helper()
	got := s.contents()
	if slices.ContainsFunc(states, func(state []string) bool { return slices.Equal(got, state) }) {
		return
	}
	for _, name := range shopGuests {
		if _, err := virshOn(s.hosts[name], "start", name); err == nil || !strings.Contains(err.Error(), "a rollback has not finished") {
			fatalf(s.t, "after %s, the guests are from different times, and virsh start %s says: %v", after, name, err)
		}
	}
}

// Three guests are rolled back together, and one command undoes that. Whatever dies at whichever stage, none runs beside others from
// another time, and the same command completes the rollback.
//
//test:long
func TestAJointRollbackIsKilledAtEachStage(t *testing.T) {
	s := newShop(t)
	s.writeAll(1)
	t.Log(must(t, "points", "app", realName, "dc", "--now"))
	early := s.contents()
	points := s.points("app").List
	rollback := []string{"restore", "app", realName, "dc", "--in-place", "--at", fmt.Sprint(points[len(points)-1].Number), "--shutdown-wait", "0s", "--yes"}

	t.Run("undo", func(t *testing.T) {
		s.t = t
		s.writeAll(2)
		late := s.contents()
		out, errs, _ := ftctl(t, realAsks, "restore", "--application", "shop", "--in-place", "--shutdown-wait", "0s", "--yes")
		t.Log(out, errs)
		s.wantContents("the rollback", early)
		undo := undoOfAll.FindStringSubmatch(out + errs)
		if undo == nil {
			t.Fatal("there is no command that undoes the rollback of all guests")
		}
		t.Log(must(t, append(strings.Fields(undo[1]), "--no-start", "--shutdown-wait", "0s", "--yes")...))
		for _, name := range shopGuests {
			if state, _ := virshOn(s.hosts[name], "domstate", name); !strings.Contains(state, "shut off") {
				t.Errorf("after --no-start, %s is %s", name, state)
			}
		}
		must(t, "start", "app", realName, "dc")
		s.wantContents("the undo", late)
		t.Log(s.ftctl("restore", "--application", "shop", "--to", "/var/tmp/shop", "--dry-run"))
	})

	killAgent := func(h ft.HostID) { lab(s.t, "agent", string(h), "kill"); lab(s.t, "agent", string(h), "start") }
	t.Run("repetition", func(t *testing.T) {
		s.t = t
		s.writeAll(20)
		late := s.contents()
		first := exec.CommandContext(t.Context(), bin("ftctl"), append([]string{"--socket", socket(realAsks)}, rollback...)...)
		if err := first.Start(); err != nil {
			t.Fatal(err)
		}
		s.awaitStage(ft.RestoreStarting)
		t.Log(first.Process.Kill(), first.Wait())
		killAgent(s.host)
		s.wantContents("the interrupted rollback", early)
		s.writeAll(21)
		written := s.contents()
		out, errs, code := ftctl(t, realAsks, rollback...)
		t.Log(out, errs)
		s.wantContents("the repetition", written)
		undo := undoOfAll.FindStringSubmatch(out + errs)
		if code != 0 || undo == nil {
			t.Fatalf("exit %d, and the undo command is %q", code, undo)
		}
		t.Log(must(t, append(strings.Fields(undo[1]), "--shutdown-wait", "0s", "--yes")...))
		s.wantContents("the undo", late)
	})
	for n, trial := range strings.Fields(`fetching:agent:member stopping:agent:other saving:archive:other saving:agent:member completing:agent:other
		completing:leader:other writing:agent:member writing:host:other starting:agent:member`) {
		t.Run(trial, func(t *testing.T) {
			s.t = t
			parts := strings.Split(trial, ":")
			leader := map[string]ft.HostID{"member": s.host, "other": "host-e"}[parts[2]]
			must(t, "leader", "transfer", string(leader), "--yes")
			s.writeAll(3 + n)
			late, ended := s.contents(), make(chan string, 1)
			go func() {
				out, err := exec.CommandContext(t.Context(), bin("ftctl"), append([]string{"--socket", socket(realAsks)}, rollback...)...).CombinedOutput()
				ended <- fmt.Sprintf("%s%v", out, err)
			}()
			s.awaitStage(ft.RestoreStage(parts[0]))
			switch parts[1] {
			case "agent":
				killAgent(s.host)
			case "leader":
				killAgent(leader)
			case "archive":
				s.restart(shopSettings...)
			case "host":
				lab(t, "crash", string(s.host))
				lab(t, "hostup", string(s.host))
				s.wantOneTime(trial, late, early)
				lab(t, "agent", string(s.host), "start")
			}
			said := <-ended
			if t.Log(said); !strings.HasSuffix(said, "<nil>") {
				s.wantOneTime(trial, late, early)
				if slices.Equal(s.contents(), late) {
					s.awaitProtected()
				}
				t.Log(must(t, rollback...))
			}
			s.wantContents(trial, early)
		})
	}
	s.t = t
}
