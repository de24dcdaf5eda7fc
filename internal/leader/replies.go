package leader

import (
	"cmp"
	"maps"

	"ftagent/internal/ft"
)

// Replies holds the errors that hosts have returned for failover requests, by pair. The errors arrive between Steps, so the
// agent collects them. Methods that record a reply return a new map, and all methods accept a nil receiver.
type Replies map[string]Reply

// Reply holds the errors that were returned for the requests of one failover.
type Reply struct {
	failoverID      string      // the ID of the failover
	refusal         *ft.Refusal // a definite refusal: the instance does not serve
	refusalTerm     ft.Term     // the Raft term of the refused request
	Failures        int         // the number of failed requests, after which the guest may nevertheless serve
	LastError       string
	WithdrawRefusal string // why the host refuses to withdraw
}

// Refused records a definite refusal of a request.
func (r Replies) Refused(sent InstanceRequest, refusal *ft.Refusal) Replies {
	return r.with(sent, func(entry *Reply) { entry.refusal, entry.refusalTerm = refusal, sent.Request.Term })
}

// Failed records the error of a request to promote or withdraw a secondary.
func (r Replies) Failed(sent InstanceRequest, err error) Replies {
	return r.with(sent, func(entry *Reply) { entry.Failures, entry.LastError = entry.Failures+1, err.Error() })
}

// Retried resets the count of a pair's failed promotions, because an operator has requested another attempt.
func (r Replies) Retried(pair string) Replies {
	all := maps.Clone(r)
	if entry, ok := all[pair]; ok {
		entry.Failures, entry.LastError = 0, ""
		all[pair] = entry
	}
	return all
}

// Stays records why a host refuses to withdraw.
func (r Replies) Stays(sent InstanceRequest, why string) Replies {
	return r.with(sent, func(entry *Reply) { entry.WithdrawRefusal = why })
}

// LastError returns why the target of a pair's open failover could not start the guest. It returns an empty string if no
// request has failed.
func (r Replies) LastError(record ft.FailoverRecord) string {
	if !record.FailoverInProgress() {
		return ""
	}
	return r.ForFailover(*record.Failover).LastError
}

func (r Replies) with(sent InstanceRequest, change func(*Reply)) Replies {
	pair := cmp.Or(sent.Pair, sent.Request.Pair)
	entry := r.entryFor(pair, sent.Request.Order)
	change(&entry)
	all := Replies{}
	maps.Copy(all, r)
	all[pair] = entry
	return all
}

// ForFailover returns the replies to the requests of one failover.
func (r Replies) ForFailover(f ft.Failover) Reply { return r.entryFor(f.Pair, f.ID()) }

func (r Replies) entryFor(pair, failover string) Reply {
	if entry := r[pair]; entry.failoverID == failover {
		return entry
	}
	return Reply{failoverID: failover}
}

// Refusal returns the definite refusal of a failover in its present term, or nil.
func (r Replies) Refusal(f ft.Failover) *ft.Refusal {
	if entry := r.ForFailover(f); entry.refusalTerm == f.Term {
		return entry.refusal
	}
	return nil
}
