package summary

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
)

// destinationsMax is the largest number of destination hosts for which failed-over guests are listed per host. With more hosts,
// they are listed together.
const destinationsMax = 5

// rescuedFrom returns the host from which a running guest was failed over, if that host is still lost. Otherwise it returns an
// empty string.
func rescuedFrom(g *overview.GuestStatus) ft.HostID {
	if g.FailedOver == nil || g.FailedOver.HostReturned || g.State != overview.ServiceRunning {
		return ""
	}
	return g.FailedOver.From
}

// addRescued adds to an incident where the guests of its hosts run after their failover, and how long they were down.
func (in *Incident) addRescued(byOldHost map[ft.HostID][]*overview.GuestStatus) {
	var all []*overview.GuestStatus
	byNewHost := map[ft.HostID][]*overview.GuestStatus{}
	for _, host := range in.Hosts {
		for _, g := range byOldHost[host] {
			all = append(all, g)
			byNewHost[g.Host] = append(byNewHost[g.Host], g)
		}
	}
	if len(byNewHost) > destinationsMax {
		in.Rescued = []Part{runningAgain(all, phrase.Count(len(byNewHost), "other host"))}
		return
	}
	for _, host := range phrase.InOrder(slices.Collect(maps.Keys(byNewHost))) {
		in.Rescued = append(in.Rescued, runningAgain(byNewHost[host], string(host)))
	}
}

// runningAgain returns the part for guests that were failed over to a place. It shows the downtime of the slowest guest.
func runningAgain(guests []*overview.GuestStatus, place string) Part {
	slowest := slices.MaxFunc(guests, func(a, b *overview.GuestStatus) int {
		return cmp.Or(cmp.Compare(a.FailedOver.AfterS, b.FailedOver.AfterS), a.FailedOver.At.Compare(b.FailedOver.At))
	}).FailedOver
	when := cmp.Or(outage(slowest), "since "+ft.ZonedDate(slowest.At.Local()))
	return Part{What: "running again on " + place + " " + when, Guests: guests}
}

// outage returns the time from the loss of the host to the end of the failover, such as "after 5s". It returns an empty string
// if the time is unknown.
func outage(f *overview.FailedOver) string {
	if f.AfterS == 0 {
		return ""
	}
	return "after " + time.Duration(f.AfterS*float64(time.Second)).Round(time.Second).String()
}
