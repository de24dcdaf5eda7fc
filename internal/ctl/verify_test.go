package ctl

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/agent/agenttest"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// proving has the mirrored guests web and db, which share a host, and mail, which shares none. A verification takes a minute.
type proving struct {
	*fake
	ends   map[string]func(*ft.Verification) *ft.Verification // what becomes of it; nil: it is equal
	begun  map[string]time.Time
	booted wire.TestBoot
	asked  []ft.HostID // the replicas that requests have named
}

func newProving() *proving {
	c := &proving{fake: &fake{}, begun: map[string]time.Time{}}
	for _, g := range [][3]ft.HostID{{"db", "a", "b"}, {"mail", "d", "e"}, {"web", "b", "c"}} {
		on := func(h ft.HostID) *overview.InstanceStatus {
			return &overview.InstanceStatus{Instance: ft.Instance{Domain: string(g[0]), Host: h}}
		}
		c.Reported.Pairs = append(c.Reported.Pairs, overview.PairStatus{
			Name: string(g[0]), Mechanism: ft.MechanismMirror, Primary: on(g[1]), Secondaries: []overview.InstanceStatus{*on(g[2])}, Protection: &ft.PairProtection{State: ft.ProtectionProtected},
		})
	}
	return c
}

func (c *proving) Verify(_ context.Context, r wire.VerifyRequest) (ft.Verification, error) {
	c.begun[r.Pair], c.asked = time.Now(), append(c.asked, r.Replica)
	return ft.Verification{Began: time.Now()}, nil
}

func (c *proving) Status(context.Context) (overview.Status, error) {
	for _, p := range c.Reported.Pairs {
		began, is := c.begun[p.Name]
		if !is {
			continue
		}
		v := &ft.Verification{Began: began, TotalBytes: 1 << 30, DoneBytes: 1 << 29}
		if time.Since(began) >= time.Minute {
			if v.Ended = began.Add(time.Minute); c.ends[p.Name] != nil {
				v = c.ends[p.Name](v)
			}
		}
		if p.Protection.Verifying = v; v.Complete() {
			p.Protection.Verifying, p.Protection.Verified = nil, v
		}
	}
	return agenttest.WithGuestList(c.Reported), nil
}

func TestVerify(t *testing.T) {
	for name, tt := range map[string]struct {
		end  func(*ft.Verification) *ft.Verification
		code int
		want string
	}{
		"equal":     {nil, exit.Done, "web: equal"},
		"different": {func(v *ft.Verification) *ft.Verification { v.DifferentBytes = 512; return v }, exit.Failed, "web: 512 bytes differed"},
		"ended":     {func(v *ft.Verification) *ft.Verification { v.Error = "no luck"; return v }, exit.Failed, "web: stopped at 50%; no luck"},
		"forgotten": {func(*ft.Verification) *ft.Verification { return nil }, exit.Failed, "web: stopped at 50%; the guest has moved to another host"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newProving()
				c.ends = map[string]func(*ft.Verification) *ft.Verification{"web": tt.end}
				got := ftctl(t.Context(), c, "verify", "--all", "--yes")
				if got.code != tt.code || !strings.Contains(got.stdout, tt.want) || !strings.Contains(got.stdout, "db: equal") {
					t.Errorf("%+v: want %d and %q", got, tt.code, tt.want)
				}
				if !c.begun["mail"].Equal(c.begun["db"]) || c.begun["web"].Sub(c.begun["db"]) < time.Minute {
					t.Errorf("begun at %v: want mail beside db, and web after it", c.begun)
				}
			})
		})
	}
}

func (c *proving) StartTestBoot(_ context.Context, r wire.TestBootRequest) (wire.TestBoot, error) {
	c.asked = append(c.asked, r.Replica)
	return wire.TestBoot{Pair: r.Pair, Host: "c", Result: wire.TestBootRunning}, nil
}

func (c *proving) TestBootOn(context.Context, ft.HostID) (wire.TestBoot, error) { return c.booted, nil }

func TestATestBootSavesWhatItHasSeen(t *testing.T) {
	for result, code := range map[string]int{wire.TestBootAnswered: exit.Done, wire.TestBootRan: exit.Done, wire.TestBootSilent: exit.Failed, wire.TestBootFailed: exit.Failed} {
		synctest.Test(t, func(t *testing.T) {
			c, dir := newProving(), t.TempDir()
			c.booted = wire.TestBoot{Pair: "web", Host: "c", Result: result, Screenshot: []byte("screen"), Console: []byte("console")}
			got := ftctl(t.Context(), c, "test-boot", "web", "--dir", dir)
			files, _ := filepath.Glob(filepath.Join(dir, "*"))
			var saved []string
			for _, file := range files {
				content, _ := os.ReadFile(file)
				if strings.Contains(got.stdout, file) {
					saved = append(saved, string(content))
				}
			}
			if got.code != code || !slices.Equal(saved, []string{"screen", "console"}) || len(agenttest.Sent[wire.FailoverRequest](c.fake)) > 0 {
				t.Errorf("%s: %+v, saved %q, failovers %v: want %d, two files and none", result, got, saved, agenttest.Sent[wire.FailoverRequest](c.fake), code)
			}
		})
	}
}

func TestEveryReplicaIsProved(t *testing.T) {
	for _, command := range []string{"verify web", "test-boot web"} {
		synctest.Test(t, func(t *testing.T) {
			c := newProving()
			c.Reported.Pairs[2].Secondaries = append(c.Reported.Pairs[2].Secondaries, overview.InstanceStatus{Instance: ft.Instance{Domain: "web", Host: "e"}})
			c.booted = wire.TestBoot{Pair: "web", Result: wire.TestBootAnswered}
			got := ftctl(t.Context(), c, strings.Fields(command)...)
			if got.code != exit.Done || !slices.Equal(c.asked[max(0, len(c.asked)-2):], []ft.HostID{"c", "e"}) { // a dry run may come first
				t.Errorf("%s: got %+v for the replicas %q, want c and e", command, got, c.asked)
			}
		})
	}
}
