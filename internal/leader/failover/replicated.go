package failover

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/reported"
)

// promotionLimit is how long the outcome of a promotion may stay open. The host's own limit,
// promotion.timeout, is shorter.
const promotionLimit = time.Hour + 5*time.Minute

// recordPrimaryReturned records in the ledger (the cluster state) that a primary serves again after a failover was offered or
// has failed.
func (d *Driver) recordPrimaryReturned(record ft.FailoverRecord) {
	if !record.Offered && assess.EarlierPromotionFailure(record).IsZero() {
		return
	}
	p := d.PairNow(record.Pair)
	if p == nil || p.Primary == nil || p.Mechanism.IsMirroredOrCOLO() {
		return
	}
	if reported.StateOf(d.View, p.Primary.Host) != ft.StateAlive {
		return
	}
	d.Propose(ledger.Entry{Kind: ledger.EntryServe, Instance: &ft.LeaseHolder{Pair: record.Pair, UUID: p.Primary.UUID, Host: p.Primary.Host}})
}

// continueReplicated takes the next step in the failover of a replicated pair. The host runs the promotion once, and returns
// the same outcome no matter how often it is asked, and by whom.
func (p *promoter) continueReplicated(f ft.Failover, attempt *leader.Attempt) {
	switch refusal := p.State.Replies.Refusal(f); {
	case p.targetIsPrimary(f):
		p.endAsSucceeded(f)
	case refusal != nil:
		p.endRefusedFailover(f, attempt, refusal)
	case p.isLostLongEnough(f.To):
		p.endAsFailed(f, attempt, reasons.TargetLostToo.With(f.To))
	case !attempt.FirstAsked.IsZero() && p.Now.Sub(attempt.FirstAsked) >= promotionLimit:
		p.endAsFailed(f, attempt, reasons.PromotionTimedOut.With(f.To, promotionLimit))
	default:
		p.askToPromote(f, attempt)
	}
}

// targetIsPrimary reports whether the failover's target host reports the former secondary as the pair's active primary.
func (p *promoter) targetIsPrimary(f ft.Failover) bool {
	to := p.View.Host(f.To)
	if to == nil || !to.Known {
		return false
	}
	g := to.Guest(f.UUID)
	return reported.IsPrimary(g) && g.State.Active() && g.Pair.Name == f.Pair
}
