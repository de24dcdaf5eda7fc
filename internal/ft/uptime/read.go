package uptime

import "time"

// Account is what the record says about one guest in a range of time.
type Account struct {
	Identity
	// The guest is deleted now, or its host is forgotten. A guest that has joined a replicated pair exists as long as the pair does.
	Deleted bool `json:"deleted,omitempty"`
	// The guest has no time of its own now, because it is deleted or part of a replicated pair.
	IsAbsent bool `json:"absent,omitempty"`
	// The beginning of the range, or the time at which the guest was first recorded if that is later.
	From time.Time `json:"from"`
	To   time.Time `json:"to"` // the end of the range, or the present if that is earlier
	Totals
	// The periods in which the guest was not running with protection, oldest first, cut to the range.
	Periods []Period `json:"periods"`
	// The last period had not ended when the record was read.
	Ongoing bool `json:"ongoing,omitempty"`
	// The guest's backups on each archive. Omitted if none was expected in the range.
	Backups []BackupAccount `json:"backups,omitempty"`
}

// Totals are the seconds that were spent in each state. Time in which a guest did not exist is in none of them.
type Totals struct {
	ProtectedS   int64 `json:"protected_s"`   // seconds of running with protection
	UnprotectedS int64 `json:"unprotected_s"` // seconds of running without protection, or degraded
	StoppedS     int64 `json:"stopped_s"`     // seconds of being shut off or paused on purpose
	DownS        int64 `json:"down_s"`        // seconds of outages
	UnknownS     int64 `json:"unknown_s"`     // seconds of which no leader knows
	Outages      int   `json:"outages"`       // the number of outages
}

// Add adds other totals, such as those of another guest.
func (t *Totals) Add(other Totals) {
	t.ProtectedS += other.ProtectedS
	t.UnprotectedS += other.UnprotectedS
	t.StoppedS += other.StoppedS
	t.DownS += other.DownS
	t.UnknownS += other.UnknownS
	t.Outages += other.Outages
}

// Read returns an account of each guest that existed between from and to, sorted by ID. now is the leader's time.
func (r Record) Read(from, to, now time.Time) []Account {
	all := make([]Account, 0, len(r.Guests))
	for _, g := range r.Guests {
		if account := r.Account(g, from, to, now); account.Totals != (Totals{}) {
			all = append(all, account)
		}
	}
	return all
}

// Account returns the account of one of the record's guests.
func (r Record) Account(g *Guest, from, to, now time.Time) Account {
	now = wholeSecond(now)
	a := Account{Identity: g.Identity, Deleted: r.isDeleted(g), IsAbsent: g.Current.State == Absent, Periods: make([]Period, 0, len(g.Periods)+1)}
	a.From = later(wholeSecond(from), g.Began)
	a.To = later(a.From, earlier(wholeSecond(to), now))
	a.ProtectedS = seconds(a.From, a.To)
	for _, p := range g.Periods {
		a.add(p)
	}
	current := g.Current
	current.To = now
	if r.HasLapsed(now) && current.State.Runs() {
		current.To = r.Confirmed
		a.add(current)
		current = Period{State: Unknown, From: r.Confirmed, To: now, Cause: NoLeader, Bounded: true}
	}
	a.Ongoing = a.add(current) && a.To.Equal(now)
	for _, b := range g.Backups {
		if account, ok := b.account(g, a.From, a.To); ok {
			a.Backups = append(a.Backups, account)
		}
	}
	return a
}

func (r Record) isDeleted(g *Guest) bool {
	if g.Current.State != Absent {
		return false
	}
	pair := r.Guest(PairID(g.Joined))
	return pair == nil || pair.Current.State == Absent
}

// NoLeader is the cause of a period that is unknown because no leader kept the record.
const NoLeader = "no leader was recording"

// add adds the part of a period that is in the account's range, and reports whether that is listed.
func (a *Account) add(p Period) bool {
	p, ok := p.within(a.From, a.To)
	if !ok || p.State == Protected {
		return false
	}
	length := p.Seconds()
	a.ProtectedS = max(0, a.ProtectedS-length)
	switch p.State {
	case Unprotected:
		a.UnprotectedS += length
	case Stopped:
		a.StoppedS += length
	case Down:
		a.DownS += length
		a.Outages += max(1, p.Count)
	case Unknown:
		a.UnknownS += length
	case Protected, Absent:
	}
	a.Periods = append(a.Periods, p)
	return true
}

// within returns the part of an ended period between from and to, and whether there is one. A summary is divided in proportion.
func (p Period) within(from, to time.Time) (Period, bool) {
	if !p.From.Before(to) || !p.To.After(from) {
		return p, false
	}
	if p.Count > 0 {
		p.TotalS = share(p.TotalS, p.From, p.To, from, to)
		p.Count = max(1, int(share(int64(p.Count), p.From, p.To, from, to)))
	}
	p.From, p.To = later(p.From, from), earlier(p.To, to)
	return p, p.From.Before(p.To)
}

func wholeSecond(t time.Time) time.Time { return t.Truncate(time.Second).UTC() }
