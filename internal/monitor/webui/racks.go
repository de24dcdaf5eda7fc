package webui

import (
	"cmp"
	"fmt"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/monitor/summary"
)

// domain is the template data for a fault domain and its hosts.
type domain struct {
	Name string
	Key  string // Key selects the domain for a simulated loss, such as rack=r1. It is empty for the hosts without a label.
	// Lost is true if the loss of this domain is being simulated.
	Lost   bool
	Hosts  []*host
	Dead   int  // Dead is the number of dead hosts.
	Guests int  // Guests is the number of guests that are not deliberately stopped.
	Down   int  // Down is the number of guests that are down.
	Brief  bool // Brief hides the individual hosts.
}

type host struct {
	*overview.HostStatus
	Guests   []*overview.GuestStatus // Guests are those that are not deliberately stopped.
	Stopped  int                     // Stopped is the number of the other guests.
	Replicas []*overview.GuestStatus // Replicas are the guests that have a replica on this host.
}

// hostsShown is the largest cluster size for which all hosts are shown. A larger cluster shows only the hosts of the selected
// fault domain.
const hostsShown = 48

// domains groups the hosts by fault domain, with the guests on each host. lose is the key of the domain whose loss is
// simulated. Hosts without a label come last.
func domains(s *overview.Status, lose string) (all []domain) {
	hosts := hostsWithGuests(s)
	index := map[ft.Domain]int{}
	for i, name := range s.KnownDomains() { // ftctl drill uses the same fault domains.
		if _, seen := index[name]; !seen {
			d := domain{Name: "without a label"}
			if name != "" {
				d.Name = string(name)
				d.Key = fmt.Sprintf("%v=%s", s.Level, name)
				d.Lost = d.Key == lose
			}
			index[name] = len(all)
			all = append(all, d)
		}
		all[index[name]].add(hosts[s.Hosts[i].Name])
	}
	for i := range all {
		d := &all[i]
		slices.SortFunc(d.Hosts, func(a, b *host) int { return text.CompareNatural(a.Name, b.Name) })
		d.Brief = len(s.Hosts) > hostsShown && !d.Lost
	}
	unlabelled := func(d domain) int {
		if d.Key == "" {
			return 1
		}
		return 0
	}
	slices.SortFunc(all, func(a, b domain) int { return cmp.Or(unlabelled(a)-unlabelled(b), text.CompareNatural(a.Name, b.Name)) })
	return all
}

// hostsWithGuests returns each host by name, with its guests and replicas.
func hostsWithGuests(s *overview.Status) map[ft.HostID]*host {
	hosts := make(map[ft.HostID]*host, len(s.Hosts))
	for i := range s.Hosts {
		hosts[s.Hosts[i].Name] = &host{HostStatus: &s.Hosts[i]}
	}
	for i := range s.Guests {
		g := &s.Guests[i]
		if h := hosts[g.Host]; h != nil && g.State.Rests() {
			h.Stopped++
		} else if h != nil {
			h.Guests = append(h.Guests, g)
		}
		for _, r := range summary.SetOfGuest(g).All {
			if h := hosts[r.Host]; h != nil {
				h.Replicas = append(h.Replicas, g)
			}
		}
	}
	return hosts
}

func (d *domain) add(h *host) {
	d.Hosts = append(d.Hosts, h)
	d.Guests += len(h.Guests)
	if h.State == ft.StateDead {
		d.Dead++
	}
	for _, g := range h.Guests {
		if g.State == overview.ServiceDown {
			d.Down++
		}
	}
}

// loss is the predicted effect of losing a fault domain.
type loss struct {
	Key        string
	Impacts    []impact
	NoMajority bool
	Paused     int                     // Paused is the number of guests on other hosts that would be paused, because the voters would have no majority.
	Alone      []*overview.GuestStatus // Alone are the guests on other hosts that would have no replica in sync.
	DataLost   []*overview.GuestStatus // DataLost are the shut-off guests that would lose their last current copy.
}

type impact struct {
	Guests []*overview.GuestStatus
	Text   string
	Down   bool // Down is true if ftagent would not restart the guests.
}

// lossOf predicts the loss of the selected fault domain. It returns nil if none is selected.
func lossOf(s *overview.Status, all []domain) *loss {
	i := slices.IndexFunc(all, func(d domain) bool { return d.Lost })
	if i < 0 {
		return nil
	}
	var hosts []ft.HostID
	lost := map[ft.HostID]bool{}
	for _, h := range all[i].Hosts {
		hosts = append(hosts, h.Name)
		lost[h.Name] = true
	}
	o := s.OutageOf(hosts)
	l := &loss{Key: all[i].Key, NoMajority: o.NoMajority, Paused: o.Paused}
	for _, f := range summary.Loss(s, hosts) {
		l.Impacts = append(l.Impacts, impact{f.Guests, summary.FailureImpact(f.IfLost, ""), summary.AtRisk(&overview.GuestStatus{IfLost: f.IfLost})})
	}
	for i := range s.Guests {
		g := &s.Guests[i]
		set := summary.SetOfGuest(g)
		keepsRunning := g.State == overview.ServiceRunning && !lost[g.Host]
		if keepsRunning && set.On(hosts...) && set.InSync(hosts...) == nil {
			l.Alone = append(l.Alone, g)
		}
		if g.LosesData(func(h ft.HostID) bool { return lost[h] }) {
			l.DataLost = append(l.DataLost, g)
		}
	}
	return l
}
