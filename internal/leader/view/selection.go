package view

import (
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
)

// Selection is a set of guests for a partial view. It also has every guest on which the status of one of its guests depends: those
// with the same name, the other members of a pair, a group, a placement rule or a joint restore, and so on from these.
type Selection struct {
	// keys has the UUIDs and the names of the guests, and the names of their pairs.
	keys  map[string]bool
	hosts []ft.HostID // hosts are those whose guests are all selected.
}

// Select returns the guests that an operation claims, or that have a copy on a host that it claims. For every other guest, it only
// compares a few names.
func Select(in Inputs, l *ledger.Ledger, claims ledger.Claims) Selection {
	s := Selection{keys: map[string]bool{}, hosts: claims.Hosts}
	for _, key := range claims.Guests {
		_, nameAfterHost, _ := strings.Cut(key, "/")
		s.add(key, nameAfterHost)
		// With the guest's other keys, one round of the loop below is usually enough.
		stored, _ := l.StoredGuest(key)
		s.add(stored.Pair, l.FailoverRecord(key).UUID)
	}
	for size := -1; size != len(s.keys); {
		size = len(s.keys)
		s.linkRecords(l)
		for i := range in.Reports {
			s.linkReport(&in.Reports[i].Report)
		}
		s.linkRules(in)
	}
	return s
}

// Has reports whether one of the keys is the UUID, the name or the pair of a selected guest.
func (s Selection) Has(keys ...string) bool {
	for _, key := range keys {
		if key != "" && s.keys[key] {
			return true
		}
	}
	return false
}

func (s Selection) hasDomain(g *ft.Guest) bool { return s.keys[g.UUID] }

// HasHost reports whether any of the hosts is selected.
func (s Selection) HasHost(hosts ...ft.HostID) bool {
	return slices.ContainsFunc(s.hosts, func(h ft.HostID) bool { return slices.Contains(hosts, h) })
}

func (s Selection) add(keys ...string) {
	for _, key := range keys {
		if key != "" {
			s.keys[key] = true
		}
	}
}

// link adds keys that belong together, if one of them is selected or they are on a selected host.
func (s Selection) link(isOnHost bool, keys ...string) {
	if isOnHost || s.Has(keys...) {
		s.add(keys...)
	}
}

// linkRecords links what the ledger knows of each guest, which may be on a host that has not reported.
func (s Selection) linkRecords(l *ledger.Ledger) {
	for i := range l.FailoverRecords {
		record := &l.FailoverRecords[i]
		s.link(s.HasHost(record.Host, record.LastKnown.Host), record.Pair, record.UUID, record.LastKnown.Name)
	}
	for i := range l.Ownership {
		record := &l.Ownership[i]
		s.link(slices.ContainsFunc(s.hosts, record.Lists), record.UUID, record.Pair)
	}
	for i := range l.Compliance.Pairs { // Only this list has the host of a replicated pair's primary that has not been reported.
		pair := &l.Compliance.Pairs[i]
		s.link(s.HasHost(pair.Primary), pair.Pair)
	}
	for _, old := range l.Uptime.Guests {
		s.link(s.HasHost(old.Host, old.Secondary), old.ID, old.Name, old.Pair)
	}
	if l.Run == nil || l.Run.Outcome != ft.RunRunning {
		return
	}
	for i := range l.Run.Plan.Moves {
		m := &l.Run.Plan.Moves[i]
		s.link(s.HasHost(m.From, m.To), m.Pair, m.Domain)
	}
}

// linkReport links what a host reports of each guest.
func (s Selection) linkReport(r *ft.Report) {
	isOnHost := s.HasHost(r.Availability.Host)
	for i := range r.Guests {
		g := &r.Guests[i]
		pair, hasPeerOnHost := "", false
		if g.Pair != nil {
			pair = g.Pair.Name
			hasPeerOnHost = g.Pair.Replication != nil && s.HasHost(g.Pair.Replication.Peer.Host)
		}
		s.link(isOnHost || hasPeerOnHost, g.UUID, g.Name, pair)
		if g.Group == nil {
			continue
		}
		keys := []string{g.UUID, "group/" + g.Group.Name} // No guest has a slash in its name.
		for _, member := range g.Group.Members {
			keys = append(keys, member.UUID, member.Name)
		}
		s.link(false, keys...)
	}
	for i := range r.Restores {
		restore := &r.Restores[i]
		s.link(isOnHost, append([]string{restore.UUID, restore.Guest}, restore.Members...)...)
	}
	for _, c := range r.SetAside {
		s.link(isOnHost, c.UUID, c.Name)
	}
}

// linkRules selects all members of the placement rules that have a selected member.
func (s Selection) linkRules(in Inputs) {
	for _, rule := range s.rulesAmong(in.Rules) {
		members := ft.GuestPatterns(rule.Members)
		s.add(members...)
		if !slices.ContainsFunc(members, ft.IsPattern) {
			continue
		}
		for i := range in.Reports {
			for j := range in.Reports[i].Report.Guests {
				g := &in.Reports[i].Report.Guests[j]
				s.link(g.Pair != nil && (members.Matches(g.Name) || members.Matches(g.Pair.Name)), g.UUID)
			}
		}
		for i := range in.Records {
			record := &in.Records[i]
			s.link(members.Matches(record.Pair) || members.Matches(record.LastKnown.Name), record.Pair)
		}
	}
}

// rulesAmong returns the placement rules that have a selected member.
func (s Selection) rulesAmong(rules []ft.Rule) []ft.Rule {
	return Selected(rules, func(rule *ft.Rule) bool {
		for key := range s.keys {
			if ft.GuestPatterns(rule.Members).Matches(key) {
				return true
			}
		}
		return false
	})
}

// Selected returns a copy of the elements that meet a condition.
func Selected[T any](all []T, isSelected func(*T) bool) (some []T) {
	for i := range all {
		if isSelected(&all[i]) {
			some = append(some, all[i])
		}
	}
	return some
}
