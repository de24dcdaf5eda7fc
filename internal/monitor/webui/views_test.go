package webui

import (
	"context"
	"errors"
	"html"
	"iter"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// guestRow matches the name in a row of the table of guests.
var guestRow = regexp.MustCompile(`>([^<>]*)</a></th><td class="state">`)

func listedGuests(page string) (names []string) {
	for _, m := range guestRow.FindAllStringSubmatch(page, -1) {
		names = append(names, m[1])
	}
	return names
}

func TestAllGuestsAreSortedBeforeThePageIsCut(t *testing.T) {
	for query, want := range map[string]string{
		"sort=guest":                   "build-1,git,ldap",
		"sort=-guest":                  "база,Windows 10,wiki",
		"sort=-guest&page=4&q=vm":      "vm-50,vm-49,vm-48",
		"sort=-host":                   "template,vm-18,vm-24",
		"sort=state":                   "template,build-1,git",
		"sort=verified&only=protected": "ldap",
		"sort=nonsense":                "mail,build-1,scratch",
	} {
		_, _, page := get(t, Options{Source: newLarge()}, "/?"+query, "")
		if got := strings.Join(listedGuests(page), ","); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %s, want %s first", query, got, want)
		}
	}
	_, _, page := get(t, Options{Source: newLarge()}, "/?sort=host&page=2", "")
	wantAll(t, page, `aria-sort="ascending"><a id="sort-host" class="inplace" href="./?sort=-host#guests"`, `href="./?page=3&amp;sort=host#table"`)
}

func TestTheViewOfAHost(t *testing.T) {
	_, _, page := get(t, Options{Source: newLarge()}, "/?host=host-1", "")
	wantAll(t, page, ">rack=r1<", ">licence=windows<", "<dd>0.7.0</dd>", "libvirt 9.0.0, QEMU 7.2.22", "<dd>leader</dd>", "host-1 is uncordoned",
		"<b>34</b> all", `Replicas <span class="soft">16</span>`,
		">80 GiB used<", ">32 GiB reserved<", ">144 GiB free<", ">1200 GiB used<", ">400 GiB reserved<", ">2400 GiB free<",
		`class="reserved" width="40.0%"`, `class="used" width="30.0%"`)
	if got := listedGuests(page); len(got) != 34 || slices.Contains(got, "mail") {
		t.Errorf("the guests are %q", got)
	}
	if code, _, page := get(t, Options{Source: newLarge()}, "/?host=%3Cnone%3E", ""); code != http.StatusNotFound || strings.Contains(page, "<none>") {
		t.Errorf("%d: %s", code, page)
	}
	_, _, page = get(t, Options{Source: guests(6, 3, 12).without("r1")}, "/?host=host-1", "")
	if wantAll(t, page, "rack r1 is dead"); strings.Contains(page, "GiB free") {
		t.Error("a dead host has free capacity")
	}
	_, _, page = get(t, Options{Source: guests(6, 3, 0).without("r1")}, "/?host=host-1", "")
	wantAll(t, page, "it is not known which replicas it still has")
}

func TestAFailoverStaysInTheOverview(t *testing.T) {
	_, _, page := get(t, Options{Source: newLarge()}, "/", "")
	wantAll(t, page, "loss of host-6", "are restarted on host-3", "are protected again", "host-6 is online again", "git has crashed", "host-1 is uncordoned")
	if strings.Contains(page, "plan p-") {
		t.Error("the overview has the ID of a plan")
	}
}

func TestEventsAreFiltered(t *testing.T) {
	for query, want := range map[string]string{
		"":                         "1 to 100 of 309",
		"page=4":                   "301 to 309 of 309",
		"kind=failover":            "1 to 5 of 5",
		"kind=status&q=HOST-6":     "1 to 2 of 2",
		"q=new+fan":                "1 to 1 of 1",
		"since=1h":                 "1 to 9 of 9",
		"incident=1":               "1 to 10 of 10",
		"incident=1&kind=failover": "1 to 4 of 4",
		"incident=2":               "No event matches",
	} {
		if _, _, page := get(t, Options{Source: newLarge()}, "/?tab=events&"+query, ""); !strings.Contains(page, want) {
			t.Errorf("%s: got %q, want %s", query, regexp.MustCompile(`\d+ to \d+ of \d+`).FindString(page), want)
		}
	}
}

// countingLeader records from where its events are read.
type countingLeader struct {
	*large
	after []uint64
}

func (c *countingLeader) Events(ctx context.Context, f wire.EventFilter) iter.Seq2[ft.Event, error] {
	c.after = append(c.after, f.After)
	return c.large.Events(ctx, f)
}

func TestOnlyNewEventsAreRead(t *testing.T) {
	var log eventLog
	leader := &countingLeader{large: newLarge()}
	for _, change := range []func(){
		func() {},
		func() { leader.add(ft.Event{Text: "new"}) },
		func() { leader.events = leader.events[:5] }, // The cluster state is recovered from an old copy.
	} {
		change()
		got, err := log.read(t.Context(), leader)
		if err != nil || !slices.EqualFunc(got, leader.events, func(a, b ft.Event) bool { return a.Seq == b.Seq }) {
			t.Errorf("got %d events, want %d (%v)", len(got), len(leader.events), err)
		}
	}
	if want := []uint64{0, 308, 309, 0}; !slices.Equal(leader.after, want) {
		t.Errorf("the events were read after %v, want %v", leader.after, want)
	}
}

// silentHosts is a cluster whose hosts do not describe their guests.
type silentHosts struct{ made }

func (silentHosts) GuestHardware(context.Context, ft.HostID, string) (wire.GuestHardware, error) {
	return wire.GuestHardware{}, errors.New("no <answer>")
}

func TestTheHardwareOfAGuest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newTestActions(t, wire.AccessViewer)
		d.Flags = []string{"--host", "host-2"}
		wantAll(t, d.view("?guest=web"), "<dt>processors</dt><dd>4<", "<dd>8 GiB<", "vdb, 200 GiB, /dev/vg/data", "192.0.2.10 (52:54:00:aa:00:01 on br0)",
			"measuring…", "<code>ftctl console web --host host-2</code>")
		<-time.After(2 * time.Second)
		wantAll(t, d.view("?guest=web"), ">3.5 MiB/s<")
		<-time.After(2 * ratePeriodMax)
		wantAll(t, d.view("?guest=web"), "measuring…")
	})
	_, _, page := get(t, Options{Source: silentHosts{guests(6, 3, 12)}}, "/?guest=web", "")
	wantAll(t, page, "The hardware is not known: no &lt;answer&gt;", "web runs, and is protected")
}

func TestANewProcessHasNoWriteRateYet(t *testing.T) {
	answer := func(written uint64, at time.Duration) hardware {
		return hardware{Found: &wire.GuestHardware{WrittenBytes: &written}, at: today.Add(at)}
	}
	if got := writeRate(answer(1<<30, 0), answer(4096, time.Second)); got != "measuring…" {
		t.Errorf("got %s", got)
	}
}

func TestTheChartHasAxes(t *testing.T) {
	_, _, page := get(t, Options{Source: cluster(6, 3, 10)}, placement, "")
	label := func(daysAgo int) string { return today.AddDate(0, 0, -daysAgo).Local().Format(">2 Jan<") }
	wantAll(t, html.UnescapeString(page), ">100 %<", ">50 %<", ">0 %<", label(20), label(0))
}
