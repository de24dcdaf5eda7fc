package notifier

import (
	"cmp"
	"context"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/monitor/notify"
)

// This file sends notifications about rescues, which are the failovers and restarts of guests. A rescue can be over before any
// problem has lasted long enough to be notified, so these notifications are made from the events in the ledger (the replicated
// cluster state) instead. For each receiver, such as a webhook, the ledger holds a bookmark: the last event that was sent. The
// next leader continues from there.

const (
	// maxGatherDelay is how long a notification about a rescue may wait, so that one message can cover all guests of the same host.
	maxGatherDelay = 15 * time.Second
	// rescueMaxAge is the age from which a rescue is no longer notified. Old rescues pile up, for example, while the receiver is
	// unreachable.
	rescueMaxAge = 24 * time.Hour
)

// announce notifies one receiver of the rescues that are due, and commits its bookmark. Unlike the notification of problems, it
// does not wait for a settled view, which a new leader does not have for a while.
func (n *Notifier) announce(ctx context.Context, to route, a *announcer) {
	if !n.lead.Leading() || !to.Wants(ft.Condition{Kind: ft.ConditionFailover}) {
		a.waitingCount = 0
		return
	}
	committed := n.cluster.Voter.Ledger()
	if due := a.dueRescues(&committed, time.Now()); len(due) > 0 {
		m := notify.OfRescues(due, time.Now())
		m.By = n.cluster.Host
		m.Cluster = string(committed.Cluster)
		if err := n.send(ctx, to, m); err != nil {
			a.recordFailure(time.Now())
			n.log.Warn().Err(err).Str("notify", to.Name).Str("title", m.Title).Dur("again_in", a.backoff).Msg("the notification was not sent")
		} else {
			a.recordSent(due)
			n.log.Info().Str("notify", to.Name).Str("title", m.Title).Msg("notification sent")
		}
	}
	if notified := a.uncommittedBookmark(&committed); notified != nil {
		_ = n.lead.Write(ctx, ledger.Entry{Kind: ledger.EntryNotified, Notified: notified}) // If this fails, the next call tries again.
	}
}

// announcer decides when one receiver is notified of which rescues.
type announcer struct {
	name      string    // name is the receiver's name.
	startedAt time.Time // startedAt is when this agent learned of the receiver. A receiver without a bookmark is not notified of earlier events.
	position  bookmark  // position is the last event that was sent. It is ahead of the ledger's bookmark until it has been committed.

	waitingCount int           // waitingCount is the number of rescues that were waiting at the last check.
	waitingSince time.Time     // waitingSince is when this leader first saw one of the waiting rescues.
	backoff      time.Duration // backoff is the delay after the last failed attempt, or 0 if the last attempt succeeded.
	// retryAt is the earliest time of the next attempt.
	retryAt time.Time
}

// bookmarkName returns the name under which the ledger stores the receiver's bookmark. No receiver can have such a name.
func (a *announcer) bookmarkName() string { return a.name + "/events" }

// dueRescues returns the rescues to send now. It returns nil during a backoff, and for up to maxGatherDelay while more rescues are likely
// to follow.
func (a *announcer) dueRescues(committed *ledger.Ledger, now time.Time) (all []ft.Event) {
	a.catchUp(committed)
	for _, e := range a.position.after(committed.Events) {
		if e.IsRescue() && now.Sub(e.At) < rescueMaxAge {
			all = append(all, e)
		}
	}
	if a.waitingCount == 0 {
		a.waitingSince = now
	}
	moreMayCome := len(all) != a.waitingCount || moreFailoversPending(committed, all)
	a.waitingCount = len(all)
	if now.Before(a.retryAt) || moreMayCome && now.Sub(a.waitingSince) < maxGatherDelay {
		return nil
	}
	return all
}

// catchUp adopts the ledger's bookmark, unless this agent has already sent later events.
func (a *announcer) catchUp(committed *ledger.Ledger) {
	stored := bookmark(notifiedKeys(committed, a.bookmarkName()))
	switch {
	case a.position == nil && stored == nil:
		a.position = bookmarkAt(ft.Event{At: a.startedAt})
	// The ledger has no bookmark yet, so keep this agent's.
	case stored == nil:
	case a.position == nil, len(stored.after(committed.Events)) <= len(a.position.after(committed.Events)):
		a.position = stored
	}
}

// recordSent moves the bookmark past the events that have just been sent.
func (a *announcer) recordSent(events []ft.Event) {
	a.position = bookmarkAt(events[len(events)-1])
	a.waitingCount = 0
	a.backoff = 0
}

// recordFailure schedules the next attempt, with exponential backoff.
func (a *announcer) recordFailure(now time.Time) {
	a.backoff = min(cmp.Or(2*a.backoff, notify.RetryDelay), notify.RetryDelayMax)
	a.retryAt = now.Add(a.backoff)
}

// uncommittedBookmark returns the bookmark to write to the ledger, or nil if the ledger already has it.
func (a *announcer) uncommittedBookmark(committed *ledger.Ledger) *ft.Notified {
	if slices.Equal(a.position, notifiedKeys(committed, a.bookmarkName())) {
		return nil
	}
	return &ft.Notified{Target: a.bookmarkName(), Keys: a.position}
}

// moreFailoversPending reports whether another guest is still being failed over from one of the hosts that these rescues came from.
func moreFailoversPending(committed *ledger.Ledger, rescues []ft.Event) bool {
	return slices.ContainsFunc(committed.FailoverRecords, func(record ft.FailoverRecord) bool {
		return record.FailoverInProgress() && slices.ContainsFunc(rescues, func(e ft.Event) bool { return e.From == record.Failover.From })
	})
}

// bookmark identifies an event by its time, pair and text. The sequence number would not do, because it can differ on a voter
// that was rolled back. The time alone would not do either, because the clocks of successive leaders can differ.
type bookmark []string

func bookmarkAt(e ft.Event) bookmark {
	return bookmark{e.At.UTC().Format(time.RFC3339Nano), e.Pair, e.Text}
}

// after returns the events that follow the bookmark. If the bookmarked event is not in the list, it returns the events from the
// first one with a later time.
func (b bookmark) after(events []ft.Event) []ft.Event {
	if len(b) == 0 {
		return events
	}
	at, _ := time.Parse(time.RFC3339Nano, b[0]) // A damaged bookmark gives the zero time, which is before all events.
	next := len(events)
	for i, e := range slices.Backward(events) {
		if e.At.Equal(at) && slices.Equal(bookmarkAt(e), b) {
			return events[i+1:]
		}
		if e.At.After(at) {
			next = i
		}
	}
	return events[next:]
}
