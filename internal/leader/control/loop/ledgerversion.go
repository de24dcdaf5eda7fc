package loop

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
)

// UnheardFor is how long the leader waits for the report of a voter, whose ledger may be more complete, before it aligns the
// ledgers. The wait must end, because the voter may be gone for good.
const UnheardFor = 5 * time.Minute

// Ledgers summarises what the other voters report about their agents and their copies of the ledger.
type Ledgers struct {
	Unable  []ft.HostID // the voters whose agents cannot read the version of the leader's ledger
	Unheard []ft.HostID // the voters that have not reported to this leader yet
	// Behind is true if a voter's ledger is missing data, because an agent that could not read it ran there for a while.
	Behind bool
	// Ahead is a voter whose ledger has data that this leader's is missing for that reason. It is empty if there is none.
	Ahead ft.HostID
}

// Ledgers compares what the other voters report about their ledgers with this host's own ledger.
func (c *Core) Ledgers(own ledger.Ledger) (summary Ledgers) {
	voters := c.o.Raft.Voters()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, v := range voters {
		r, reported := c.reports[v]
		switch state := r.Report.Ledger; {
		case v == c.o.Host:
		case !reported:
			summary.Unheard = append(summary.Unheard, v)
		case c.o.Now().Sub(r.At) >= UnheardFor: // The report is stale.
		default:
			summary.compare(v, state, own.Version)
			if state.Has == own.Version {
				summary.compareRecord(v, state.RecordBegan, own.Uptime.BeganUnix())
			}
		}
	}
	return summary
}

// compare adds one voter to the summary. version is the version of the leader's ledger.
func (s *Ledgers) compare(voter ft.HostID, state ft.LedgerOf, version int) {
	// Has is the version of the voter's ledger, and Applies the newest version that its agent supports.
	switch {
	case state.Applies < version: // The voter would refuse the leader's ledger, so aligning would not help.
		s.Unable = append(s.Unable, voter)
	case state.Has < version:
		s.Behind = true
	case min(state.Has, state.Applies) > version:
		s.Ahead = voter
	}
}

// compareRecord adds to the summary whose record of the guests goes back further. A copy without a record gets one with the next
// entry, and is compared then.
func (s *Ledgers) compareRecord(voter ft.HostID, began, ownBegan int64) {
	switch {
	case began == 0, ownBegan == 0:
	case began > ownBegan:
		s.Behind = true
	case began < ownBegan:
		s.Ahead = voter
	}
}

// mayWrite returns an error if an entry needs a version that the ledger gets only from FinishUpgrade. Until then, some voter may
// apply such an entry in another way, and the ledgers would diverge.
func (c *Core) mayWrite(e ledger.Entry) error {
	if e.Needs() <= ft.LedgerMinimum || e.Needs() <= c.o.Raft.Ledger().Version {
		return nil
	}
	return reasons.WriteNeedsUpgrade.With().Fault(ft.FaultRefused).Unapplied()
}
