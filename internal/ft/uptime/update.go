package uptime

import (
	"maps"
	"slices"
	"time"

	"ftagent/internal/ft"
)

// Update is one entry's change to the record. It also confirms the current period of every guest that it does not mention.
type Update struct {
	Term   ft.Term            `json:"term,omitempty"`
	Hosts  map[ft.HostID]Host `json:"hosts,omitempty"` // the zero value removes a host
	Guests []Change           `json:"guests,omitempty"`
}

// Change is what has happened to one guest.
type Change struct {
	Identity
	// Begun lists the periods that have begun, in order. One may begin in the past, and then replaces the current period, and
	// those that have ended since without being an outage or a stop.
	Begun []Period `json:"begun,omitempty"`
	// Bounded and DataLost are added to the period that was current.
	Bounded  bool   `json:"bounded,omitempty"`
	DataLost bool   `json:"data_lost,omitempty"`
	Backups  []Seen `json:"backups,omitempty"`
	Before   Totals `json:"before,omitzero"` // for a new guest
}

// Apply returns the record after an update that a leader has made at the given time.
func (r Record) Apply(u Update, now time.Time) Record {
	now = wholeSecond(now)
	r.Confirmed, r.Term = now, u.Term
	if r.Began.IsZero() {
		r.Began = now
	}
	if len(u.Hosts) > 0 {
		hosts := map[ft.HostID]Host{}
		maps.Copy(hosts, r.Hosts)
		maps.Copy(hosts, u.Hosts)
		maps.DeleteFunc(hosts, func(_ ft.HostID, h Host) bool { return h == Host{} })
		r.Hosts = hosts
	}
	if len(u.Guests) == 0 {
		return r
	}
	r.Guests = slices.Clone(r.Guests)
	for _, c := range u.Guests {
		i, known := r.index(c.ID)
		if !known {
			r.Guests = slices.Insert(r.Guests, i, &Guest{Began: now, Current: Period{State: Absent, From: now}, Before: c.Before})
		}
		r.Guests[i] = r.Guests[i].changed(c, now)
	}
	r.limitDeleted(now)
	return r
}

func (g *Guest) changed(c Change, now time.Time) *Guest {
	next := *g
	next.Identity = c.Identity
	next.Current.Bounded = g.Current.Bounded || c.Bounded
	next.Current.DataLost = g.Current.DataLost || c.DataLost
	for _, p := range c.Begun {
		next.begin(p, now)
	}
	for _, s := range c.Backups {
		next.see(s, now)
	}
	return &next
}

// begin ends the current period, and begins another.
func (g *Guest) begin(p Period, now time.Time) {
	p.From = earlier(later(wholeSecond(p.From), g.Began), now)
	g.Periods = slices.Clone(g.Periods)
	for n := len(g.Periods); n > 0 && g.Periods[n-1].To.After(p.From); n = len(g.Periods) {
		switch last := &g.Periods[n-1]; {
		case !last.isReplaceable():
			p.From = earlier(last.To, now)
			g.end(p, now)
			return
		case last.From.Before(p.From):
			last.To = p.From
		default:
			g.Periods = g.Periods[:n-1]
		}
	}
	g.end(p, now)
}

func (p Period) isReplaceable() bool {
	return p.Count == 0 && (p.State == Unprotected || p.State == Unknown)
}

func (p Period) isContinuedBy(next Period) bool {
	isAlike := p.State == next.State && p.Cause == next.Cause
	return isAlike && p.Count == 0 && p.To.Equal(next.From)
}

// end replaces the current period by the next one. An outage lasts for at least a second, so that none is left out.
func (g *Guest) end(next Period, now time.Time) {
	ended := g.Current
	ended.To = next.From
	if ended.State == Down && next.State.Runs() && ended.From.Equal(ended.To) {
		ended.To = ended.To.Add(time.Second)
		next.From = ended.To
	}
	g.Current = next
	if n := len(g.Periods); n > 0 && !ended.From.Before(ended.To) && g.Periods[n-1].isContinuedBy(next) {
		g.Current, g.Periods = g.Periods[n-1], g.Periods[:n-1]
		g.Current.To = time.Time{}
	}
	if ended.State != Protected && ended.From.Before(ended.To) {
		g.Periods = append(g.Periods, ended)
		g.limit(ended.State, now)
	}
}
