package events

import (
	"maps"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/reserve"
	"ftagent/internal/leader/archives"
	"ftagent/internal/leader/reported"
)

// A shortage of capacity degrades guests or keeps them down, but changes neither a host's state nor a pair's placement. This file
// gives it events of its own. There is one event per host and change, so that a shortage cannot flood the event log.

// ShortageLog remembers which shortages have had an event. The zero value knows of none, so a new leader repeats those that last.
type ShortageLog struct {
	seen, logged map[ft.HostID]string // by host, the description of its shortage in the previous view and in its last event
}

// Events returns an event for each host whose shortage has begun, changed or ended. It ignores a change that the previous view
// did not have, because the hosts' reports disagree for a moment while a guest moves.
func (l *ShortageLog) Events(v *ft.View) (all []ft.Event) {
	if !v.Unsettled.IsZero() {
		return nil
	}
	current, logged := describeShortages(v), map[ft.HostID]string{}
	maps.Copy(logged, l.logged)
	for i := range v.Hosts {
		host := v.Hosts[i].Host
		text := current[host]
		if text == logged[host] || text != l.seen[host] {
			continue
		}
		logged[host] = text
		switch {
		case text != "":
			all = append(all, ft.Event{Kind: ft.EventPair, Host: host, Text: text, Caveat: true})
		case v.Hosts[i].State == ft.StateAlive:
			all = append(all, ft.Event{Kind: ft.EventPair, Host: host, Text: reasons.ShortageEnded.With(host).String()})
		}
	}
	l.seen, l.logged = current, logged
	return all
}

// describeShortages describes, for each host that has a shortage, which guests it affects.
func describeShortages(v *ft.View) map[ft.HostID]string {
	pairs := reported.PairsByName(v.Snapshot.Pairs)
	short, down := map[ft.HostID][]string{}, map[ft.HostID][]string{}
	for _, s := range reserve.Of(v.Snapshot).Shortages() {
		p := pairs[s.Pair]
		isLost := p.Primary == nil || reported.StateOf(v, p.Primary.Host) == ft.StateDead
		if isLost && s.Missing.MemoryMiB > 0 {
			down[s.Host] = append(down[s.Host], p.Called())
		}
		short[s.Host] = append(short[s.Host], p.Called())
	}
	names := func(all []string) string {
		return phrase.List(slices.Sorted(slices.Values(all)), archives.NamesInEvent)
	}
	texts := map[ft.HostID]string{}
	for host := range short {
		texts[host] = reasons.ShortageAfterFailure.With(host, names(short[host])).String()
		if len(down[host]) > 0 {
			texts[host] = reasons.ShortageKeepsDown.With(host, names(down[host])).String()
		}
	}
	return texts
}
