//go:build lab

package lab

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

const (
	// soakRebuildAfter is protect.rebuild_after. Some hosts are away for longer, and most are not.
	soakRebuildAfter = 30 * time.Second
	// wholeWithin is how long the cluster may need after an event, on a busy machine.
	wholeWithin = 6 * time.Minute
	// wholeWrites is how many writes each guest must do while nothing changes, before the next event: those of about four seconds.
	wholeWrites = 8
)

// soak is one run of TestSoak.
type soak struct {
	t      *testing.T
	rng    *rand.Rand
	seed   int
	began  time.Time
	guests []*soakGuest
	events int                        // so far
	took   map[string][]time.Duration // by event: from its end until all guests were protected
}

// Four mirrored guests write, while one event after the other happens to them and their hosts. Nobody types anything to repair
// them. No acknowledged write is lost, no guest runs twice, and after each event all are protected again. In the last third,
// the memory, goroutines and descriptors of agents and relays must stay level; all the time, if no selected event restarts them.
//
// make soak MINUTES=60 SEED=7 runs it for longer, or in another order. EVENTS, a regular expression, selects some. With REPLICAS=2
// each guest must get both replicas back.
//
//test:long
func TestSoak(t *testing.T) {
	minutes, seed := number(t, "FTLAB_SOAK_MINUTES", 3), number(t, "FTLAB_SOAK_SEED", 1)
	want, err := regexp.Compile(os.Getenv("FTLAB_SOAK_EVENTS"))
	if err != nil {
		t.Fatalf("EVENTS: %v", err)
	}
	deck := slices.DeleteFunc(slices.Clone(soakEvents), func(e soakEvent) bool { return !want.MatchString(e.name) })
	if len(deck) == 0 {
		t.Fatalf("EVENTS: no event matches %q", want)
	}
	s := newSoak(t, seed)
	defer s.summary(deck, fmt.Sprintf("make soak MINUTES=%d SEED=%d REPLICAS=%d", minutes, seed, len(s.guests[0].replicas)))
	whole := time.Duration(minutes) * time.Minute
	level := whole / 3
	if !slices.ContainsFunc(deck, restartsAProcess) {
		level = whole
	}
	for n, end := 0, time.Now().Add(whole-level); time.Now().Before(end); n++ {
		if n%len(deck) == 0 { // so each happens about as often as the others
			s.rng.Shuffle(len(deck), func(i, j int) { deck[i], deck[j] = deck[j], deck[i] })
		}
		s.happen(deck[n%len(deck)], s.nextGuest(deck[n%len(deck)]))
	}
	s.staysLevel(deck, level)
	for _, w := range s.guests { // so that each reads back all that its last replica has
		s.must("switch "+w.name, typed("switch", w.name, "--yes"))
	}
	s.whole("the last switchovers")
	for _, w := range s.guests {
		ownerRestarts(s, w)
	}
	s.whole("the last boots")
}

// newSoak starts and protects the guests in an empty lab, and watches their consoles until the test ends.
func newSoak(t *testing.T, seed int) *soak {
	t.Helper()
	emptyLab(t)
	t.Setenv("FTLAB_FAILOVER", "auto")
	t.Setenv("FTLAB_REBUILD_AFTER", soakRebuildAfter.String())
	spaceForAll(t)
	settled(t, "host-a")
	s := &soak{t: t, seed: seed, rng: rand.New(rand.NewPCG(uint64(seed), 1)), began: time.Now(), took: map[string][]time.Duration{}}
	bootSector, err := assembleWriter(t.TempDir())
	s.must("assemble", err)
	for i, at := range []ft.HostID{"host-a", "host-b", "host-b", "host-d"} {
		w, err := newSoakGuest(fmt.Sprintf("soak%d", i+1), at, bootSector)
		s.must("start a guest", err)
		w.watch(t)
		s.guests = append(s.guests, w)
	}
	replicas := strconv.Itoa(number(t, "FTLAB_REPLICAS", 1))
	for _, w := range s.guests {
		s.must("protect "+w.name, soon(func() error { return typed("protect", w.name, "--kind", "mirror", "--replicas", replicas, "--yes") }))
	}
	s.whole("the start")
	s.logf("at the start: %v", s.usage()) // a gauge that cannot be read ends the soak now, and not in its last third
	return s
}

func (s *soak) logf(format string, args ...any) {
	s.t.Helper()
	s.t.Logf("%s (%v) %s", time.Now().Format(time.TimeOnly), time.Since(s.began).Round(time.Second), fmt.Sprintf(format, args...))
}

// nextGuest lets an event happen to one guest after the other: the leader gives up one that crashes too often.
func (s *soak) nextGuest(e soakEvent) *soakGuest {
	return s.guests[(s.seed+len(e.name)+len(s.took[e.name]))%len(s.guests)]
}

func (s *soak) happen(e soakEvent, w *soakGuest) {
	w.replica = w.replicas[s.events%len(w.replicas)]
	s.events++
	s.logf("EVENT %s: %s on %s, replica on %s", e.name, w.name, w.host, w.replica)
	e.do(s, w)
	s.took[e.name] = append(s.took[e.name], s.whole(fmt.Sprintf("%q of %s", e.name, w.name)))
}

func (s *soak) look() (err error) {
	for _, w := range s.guests {
		err = errors.Join(err, w.look())
	}
	return err
}

// whole waits until all hosts are there, and all guests are protected and keep writing. It returns when that began.
func (s *soak) whole(after string) time.Duration {
	began := time.Now()
	since, was, writes := began, "", make([]int, len(s.guests))
	for ; ; <-time.After(max(time.Second, time.Since(began)/20)) {
		s.must("the guests' data, after "+after, s.look())
		is, err := s.places()
		for i, w := range s.guests {
			if is != was {
				since, writes[i] = time.Now(), w.writes(w.host)
			}
			if w.writes(w.host) < writes[i]+wholeWrites {
				err = cmp.Or(err, fmt.Errorf("%s does not write on %s", w.name, w.host))
			}
		}
		if was = is; err == nil {
			s.logf("    protected after %v: %s", since.Sub(began).Round(100*time.Millisecond), is)
			return since.Sub(began)
		}
		if time.Since(began) > wholeWithin {
			s.must(fmt.Sprintf("%v after %s", wholeWithin, after), err)
		}
	}
}

// places records where the guests and their replicas are, and returns that as text. It returns an error unless everything is
// healthy.
func (s *soak) places() (string, error) {
	st, err := status(s.t, "host-a")
	switch away := slices.IndexFunc(st.Hosts, func(h overview.HostStatus) bool { return h.State != ft.StateAlive }); {
	case err != nil:
		return "", err
	case away >= 0 || len(st.Hosts) != len(hosts) || !st.Settled:
		return "", fmt.Errorf("not all hosts are there: %s %+v", st.Unsettled, st.Hosts)
	case st.Run != nil && st.Run.Outcome == ft.RunRunning:
		return "", fmt.Errorf("plan %s has not ended", st.Run.Plan)
	}
	var all []string
	for _, w := range s.guests {
		i := slices.IndexFunc(st.Pairs, func(l overview.PairStatus) bool { return l.Name == w.name && l.Protection != nil })
		if i < 0 {
			return "", fmt.Errorf("%s is not in the status", w.name)
		}
		l := st.Pairs[i]
		if l.Status != ft.PairCompliant || l.Protection.State != ft.ProtectionProtected {
			return "", fmt.Errorf("%s is %v and %v: %s", w.name, l.Status, l.Protection.State, cmp.Or(l.Protection.Reason, l.Reason))
		}
		if err := w.recordReplicas(l); err != nil {
			return "", err
		}
		w.host = l.Primary.Host
		all = append(all, fmt.Sprintf("%s %s>%s #%d", w.name, w.host, w.replicas, w.generation))
	}
	return strings.Join(all, ", "), nil
}

// must ends the test after an error, with what the cluster says.
func (s *soak) must(what string, err error) {
	s.t.Helper()
	if err == nil {
		return
	}
	for _, c := range [][]string{{"status"}, {"plan", "show"}, {"events"}} {
		out, errs, _ := ftctl(s.t, "host-a", c...)
		s.t.Logf("ftctl %s\n%s%s", c, out[max(0, len(out)-6000):], errs)
	}
	for _, w := range s.guests {
		if strings.Contains(what+err.Error(), w.name) {
			s.t.Logf("the agents about %s:\n%s", w.name, w.logs())
		}
	}
	fatalf(s.t, "%s FAILED: %s: %v", time.Now().Format(time.TimeOnly), what, err)
}

// summary prints the count of each event.
func (s *soak) summary(events []soakEvent, again string) {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "EVENT\tCOUNT\tPROTECTED AFTER (MEDIAN)\tAT MOST")
	for _, e := range slices.SortedFunc(slices.Values(events), func(a, b soakEvent) int { return cmp.Compare(a.name, b.name) }) {
		if took := slices.Sorted(slices.Values(s.took[e.name])); len(took) > 0 {
			fmt.Fprintf(table, "%s\t%d\t%v\t%v\n", e.name, len(took), took[len(took)/2].Round(time.Second), took[len(took)-1].Round(time.Second))
		} else {
			fmt.Fprintf(table, "%s\t0\t\t\n", e.name)
		}
	}
	_ = table.Flush() // into a string
	for _, w := range s.guests {
		writes, boots := w.totals()
		fmt.Fprintf(&text, "%s: %d writes acknowledged, %d boots\n", w.name, writes, boots)
	}
	s.logf("%s\n%s", again, text.String())
}
