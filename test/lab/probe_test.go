//go:build lab

package lab

import (
	"bufio"
	"encoding/json"
	"errors"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// guestAddress is the address of the COLO guest in the guests' network.
const guestAddress = "10.78.0.100"

// sight is one line of the prober's output.
type sight struct {
	T     float64 `json:"t"`
	Event string  `json:"event"`
	MS    int     `json:"ms"`
	Boot  string  `json:"boot"`
	Disk  string  `json:"disk"`
	Tick  int     `json:"tick"`
	Error string  `json:"error"`
}

// end returns the time at which a gap ended.
func (s sight) end() time.Time { return time.UnixMilli(int64(s.T*1000) + int64(s.MS)) }

// prober watches a guest as its clients see it: over one TCP connection that stays open, over UDP, and by the state
// that the guest reports once a second.
type prober struct {
	cmd  *exec.Cmd
	over chan struct{} // closed when the prober has ended

	mu  sync.Mutex
	all []sight
}

// serves waits until the guest answers.
func serves(t *testing.T) {
	t.Helper()
	servesAt(t, guestAddress)
}

func servesAt(t *testing.T, address string) {
	t.Helper()
	eventually(t, 2*time.Minute, "a guest to serve at "+address, func() error {
		if out := lab(t, "probe", address, "2"); !strings.Contains(out, `"state"`) || strings.Contains(out, "tcp-lost") {
			return errors.New(out)
		}
		return nil
	})
}

// probe starts to watch the guest, once it serves.
func probe(t *testing.T) *prober {
	t.Helper()
	return probeAt(t, guestAddress)
}

func probeAt(t *testing.T, address string) *prober {
	t.Helper()
	servesAt(t, address)
	p := &prober{cmd: exec.Command("./lab", "probe", address, "3600"), over: make(chan struct{})}
	out, err := p.cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		defer close(p.over)
		for s := bufio.NewScanner(out); s.Scan(); {
			var x sight
			if json.Unmarshal(s.Bytes(), &x) == nil {
				p.mu.Lock()
				p.all = append(p.all, x)
				p.mu.Unlock()
			}
		}
	}()
	t.Cleanup(func() { p.stop() })
	eventually(t, 2*time.Minute, "a connection to the guest, and its first state", func() error {
		if !slices.ContainsFunc(p.seen(), func(s sight) bool { return s.Event == "tcp-open" }) || lastState(p).Boot == "" {
			return errors.New("none yet")
		}
		return nil
	})
	return p
}

func (p *prober) seen() []sight {
	p.mu.Lock()
	defer p.mu.Unlock()
	return append([]sight(nil), p.all...)
}

// stop ends the prober and returns all that it has seen.
func (p *prober) stop() []sight {
	_ = p.cmd.Process.Signal(syscall.SIGTERM) // it may have ended
	<-p.over
	_ = p.cmd.Wait()
	return p.seen()
}

// gap returns the longest time without an answer, of those that ended after since.
func gap(seen []sight, event string, since time.Time) (longest sight) {
	for _, s := range seen {
		if s.Event == event && s.end().After(since) && s.MS > longest.MS {
			longest = s
		}
	}
	return longest
}

// answered waits until the guest answers again, over the TCP connection and over UDP, after a silence that ended after
// since. It returns the end of the silence on UDP.
func (p *prober) answered(t *testing.T, since time.Time) (udp time.Time) {
	t.Helper()
	eventually(t, 4*time.Minute, "answers of the guest", func() error {
		all := p.seen()
		u, c := gap(all, "udp-gap", since), gap(all, "tcp-gap", since)
		if udp = u.end(); u.MS == 0 || c.MS == 0 {
			return errors.New("none yet")
		}
		return nil
	})
	return udp
}

// goesOn waits until the guest's tick has advanced by two.
func (p *prober) goesOn(t *testing.T) {
	t.Helper()
	last := func() (n int) {
		for _, s := range p.seen() {
			if s.Event == "state" {
				n = s.Tick
			}
		}
		return n
	}
	was := last()
	eventually(t, 2*time.Minute, "the guest to count on", func() error {
		if last() < was+2 {
			return errors.New("it does not")
		}
		return nil
	})
}

// steady checks that the guest had one connection, one boot, ticks that never went back, and an intact disk.
func steady(t *testing.T, seen []sight) {
	t.Helper()
	opens, boots, states, tick := 0, map[string]bool{}, 0, 0
	for _, s := range seen {
		switch s.Event {
		case "tcp-open":
			opens++
		case "tcp-lost":
			errorf(t, "the TCP connection was lost: %s", s.Error)
		case "state":
			states++
			boots[s.Boot] = true
			if s.Disk != "ok" {
				errorf(t, "the guest's disk: %s", s.Disk)
			}
			if s.Tick < tick {
				errorf(t, "the guest's time goes back: tick %d after %d", s.Tick, tick)
			}
			tick = s.Tick
		}
	}
	if opens != 1 || len(boots) != 1 || states == 0 {
		errorf(t, "%d connections, boots %v in %d states: want one, and one", opens, boots, states)
	}
	if t.Failed() {
		for _, s := range seen {
			t.Logf("%+v", s)
		}
	}
}
