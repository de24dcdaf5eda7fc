package notifier

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/base/clock"
	"ftagent/internal/cluster/api"
	"ftagent/internal/cluster/membership"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/leader/control/loop"
	"ftagent/internal/monitor/notify"
	"ftagent/internal/monitor/summary"
)

const (
	// notifyCheckInterval is how often the leader checks whether a notification is due.
	notifyCheckInterval = 2 * time.Second
	// notifyResendInterval is how often Alertmanager is sent all current alerts again, because it forgets them when it restarts.
	notifyResendInterval = time.Minute
)

// Notifier sends notifications while this host leads: one when a condition (a problem in the cluster's status) begins, and one
// when it is over. A receiver is a configured destination, such as a webhook or Alertmanager. Each condition has a key that
// identifies it. The ledger (the replicated cluster state) records the keys that each receiver has been notified of, so a new
// leader continues from there.
type Notifier struct {
	// ownReceivers are the receivers that are configured on this host.
	ownReceivers *notify.Receivers
	cluster      *membership.Cluster
	lead         *loop.Core
	status       func(context.Context) (overview.Status, error)
	clientOf     func(ft.HostID) *api.Client
	log          zerolog.Logger
	rotation     atomic.Uint32 // rotation lets send start with a different fallback host each time.

	// mu guards the cached result of conditions, which all receivers share.
	mu        sync.Mutex
	checkedAt time.Time // checkedAt is when the cache was last updated.
	problems  []ft.Condition
	guests    *overview.GuestCount
	err       error
}

// Options configure a Notifier.
type Options struct {
	Cluster *membership.Cluster
	Core    *loop.Core
	// Receivers are this host's receivers of notifications.
	Receivers *notify.Receivers
	// Status returns the status of the cluster, or an error if this host does not lead.
	Status func(context.Context) (overview.Status, error)
	// ClientOf returns an API client for another host.
	ClientOf func(ft.HostID) *api.Client
	Log      zerolog.Logger
}

// New returns a notifier, which does nothing until Run is called.
func New(o Options) *Notifier {
	return &Notifier{ownReceivers: o.Receivers, cluster: o.Cluster, lead: o.Core, status: o.Status, clientOf: o.ClientOf, log: o.Log}
}

// errUnsettled means that the conditions are uncertain, because the leader's view is not settled.
var errUnsettled = errors.New("not every host has reported to the leader")

// conditions returns the cluster's current conditions and its numbers of guests. It returns an error if this host does not
// lead, or if the conditions are not known yet.
func (n *Notifier) conditions(ctx context.Context) ([]ft.Condition, *overview.GuestCount, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if now := time.Now(); now.Sub(n.checkedAt) >= notifyCheckInterval/2 {
		s, err := n.status(ctx)
		if err == nil && !s.Settled {
			err = errUnsettled
		}
		problems := slices.DeleteFunc(summary.Conditions(&s, now), func(c ft.Condition) bool { return c.Kind == ft.ConditionUpgrade })
		n.checkedAt = now
		n.problems = problems
		n.guests = s.GuestCount
		n.err = err
	}
	return n.problems, n.guests, n.err
}

// Run notifies the receivers of all live hosts until ctx ends. Each receiver has its own goroutine, so one that is unreachable
// does not delay the others.
func (n *Notifier) Run(ctx context.Context) error {
	var all sync.WaitGroup
	defer all.Wait()
	var served sync.Map // the names of the receivers that have a goroutine
	for ; ctx.Err() == nil; _ = clock.Sleep(ctx, notifyCheckInterval) {
		for name := range n.routes() {
			if _, running := served.LoadOrStore(name, true); !running {
				all.Go(func() {
					defer served.Delete(name)
					n.serve(ctx, name)
				})
			}
		}
	}
	return nil
}

// serve sends the notifications for one receiver, until ctx ends or no live host has that receiver any more.
func (n *Notifier) serve(ctx context.Context, name string) {
	state := receiver{firstSeenAt: map[string]time.Time{}}
	backoff := notify.RetryDelay
	rescues := announcer{name: name, startedAt: time.Now().Add(-notifyCheckInterval)}
	for delay := time.Duration(0); ; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(delay):
		}
		to, exists := n.routes()[name]
		if !exists {
			return
		}
		state.cfg = to.Receiver
		delay = notifyCheckInterval
		n.announce(ctx, to, &rescues)
		problems, guests, err := n.conditions(ctx)
		if err != nil {
			clear(state.firstSeenAt) // Another host leads, or the conditions are not known yet.
			state.sentSeverities = nil
			continue
		}
		committed := notifiedKeys(new(n.cluster.Voter.Ledger()), to.Name)
		m, notified := state.nextMessage(problems, committed, time.Now())
		if len(m.Began)+len(m.Over) > 0 {
			m.By = n.cluster.Host
			m.Cluster = string(n.cluster.Voter.Ledger().Cluster)
			m.Guests = guests
			if err := state.deliver(m, committed, func(m notify.Message) error { return n.send(ctx, to, m) }); err != nil {
				n.log.Warn().Err(err).Str("notify", to.Name).Str("title", m.Title).Dur("again_in", backoff).Msg("the notification was not sent")
				delay = backoff
				backoff = min(2*backoff, notify.RetryDelayMax)
				continue
			}
			backoff = notify.RetryDelay
			state.recordSent(notified, committed, time.Now())
			if state.uncommitted != nil { // Otherwise the message only repeated known alerts to Alertmanager.
				n.log.Info().Str("notify", to.Name).Str("title", m.Title).Msg("notification sent")
			}
		}
		if state.uncommitted == nil {
			continue
		}
		if err := n.lead.Write(ctx, ledger.Entry{Kind: ledger.EntryNotified, Notified: &ft.Notified{Target: to.Name, Keys: state.uncommitted.keys}}); err == nil {
			state.uncommitted = nil
		} else if !state.uncommitted.warned {
			state.uncommitted.warned = true
			n.log.Warn().Err(err).Str("notify", to.Name).Msg("the notification is not recorded in the cluster state yet: until it is, a new leader would send it again")
		}
	}
}

// notifiedKeys returns the keys of the conditions that the ledger says a receiver has been notified of.
func notifiedKeys(committed *ledger.Ledger, name string) []string {
	for _, t := range committed.Notified {
		if t.Target == name {
			return t.Keys
		}
	}
	return nil
}

// receiver is what this leader knows about one receiver of notifications.
type receiver struct {
	cfg         ft.Receiver
	firstSeenAt map[string]time.Time // firstSeenAt maps the key of each current condition to when this leader first saw it.
	uncommitted *uncommittedKeys     // uncommitted is what the receiver has been notified of, until that is in the ledger. It is nil otherwise.
	lastSentAt  time.Time            // lastSentAt is when the last message was sent. Each message to Alertmanager repeats all current alerts.
	// sentSeverities maps the key of each condition that this leader has sent to the severity labels under which Alertmanager
	// may hold it.
	sentSeverities map[string][]string
}

// deliver sends a message, and tracks under which severity labels Alertmanager may hold each condition, so that the right
// alerts can be resolved later. committed is the ledger's list of the keys that the receiver has been notified of.
func (r *receiver) deliver(m notify.Message, committed []string, send func(notify.Message) error) error {
	if r.sentSeverities == nil {
		r.sentSeverities = map[string][]string{}
	}
	for _, condition := range m.Began {
		severities, known := r.sentSeverities[condition.Key]
		isNew := !slices.Contains(committed, condition.Key)
		if (known || isNew) && !slices.Contains(severities, condition.Severity.String()) {
			// Record it before sending, because the message may arrive even if send fails.
			r.sentSeverities[condition.Key] = append(severities, condition.Severity.String())
		}
	}
	m.Labelled = r.sentSeverities
	if err := send(m); err != nil {
		return err
	}
	for _, condition := range m.Began {
		r.sentSeverities[condition.Key] = []string{condition.Severity.String()}
	}
	for _, key := range m.Over {
		delete(r.sentSeverities, key)
	}
	return nil
}

// uncommittedKeys lists the conditions that a receiver has been notified of, while that list is not yet in the ledger.
type uncommittedKeys struct {
	keys []string
	// keysInLedger is the ledger's list at the time of sending. If that list changes, another leader has sent a message, and keys is
	// out of date.
	keysInLedger []string
	// warned is true once the failure to commit has been logged.
	warned bool
}

// recordSent records a delivered message. notified lists the keys that the receiver now knows, and committed is the ledger's list.
func (r *receiver) recordSent(notified, committed []string, at time.Time) {
	r.lastSentAt = at
	r.uncommitted = nil
	if !slices.Equal(notified, committed) {
		r.uncommitted = &uncommittedKeys{keys: notified, keysInLedger: committed}
	}
}

// nextMessage compares the current conditions with those that the receiver has been notified of. It returns the message to
// send, which is empty if there is nothing new, and the keys that the receiver will know afterwards. committed is the ledger's
// list of notified keys.
//
// A condition is sent only after it has lasted for the receiver's delay. If one problem of a guest is replaced by another, the
// first is not reported as over, except to Alertmanager.
func (r *receiver) nextMessage(current []ft.Condition, committed []string, now time.Time) (m notify.Message, knownKeys []string) {
	notified := committed
	if r.uncommitted != nil && !slices.Equal(r.uncommitted.keysInLedger, committed) {
		r.uncommitted = nil
	}
	if r.uncommitted != nil {
		notified = r.uncommitted.keys
	}
	m = notify.Message{Version: 1, At: now.UTC().Truncate(time.Second), Began: []ft.Condition{}, Over: []string{}}
	ongoing := map[string]bool{} // the keys of the current conditions
	// replaced has an entry for each subject, such as a guest, that has a current condition. The entry is true if the receiver
	// knows that condition after this message.
	replaced := map[string]bool{}
	var alreadyKnown []ft.Condition
	for _, condition := range current {
		known := slices.Contains(notified, condition.Key)
		if !known && !r.cfg.Wants(condition) { // A known condition that has become less severe is not over.
			continue
		}
		ongoing[condition.Key] = true
		if r.firstSeenAt[condition.Key].IsZero() {
			r.firstSeenAt[condition.Key] = now
		}
		isDue := known || now.Sub(r.firstSeenAt[condition.Key]) >= r.cfg.After
		replaced[ft.About(condition.Key)] = replaced[ft.About(condition.Key)] || isDue
		if !isDue {
			continue
		}
		knownKeys = append(knownKeys, condition.Key)
		if known {
			alreadyKnown = append(alreadyKnown, condition)
			continue
		}
		m.Began = append(m.Began, condition)
		m.Severity = max(m.Severity, condition.Severity)
	}
	maps.DeleteFunc(r.firstSeenAt, func(key string, _ time.Time) bool { return !ongoing[key] })
	alertmanager := r.cfg.Form == "alertmanager"
	for _, key := range notified {
		if ongoing[key] {
			continue
		}
		knowsReplacement, hasReplacement := replaced[ft.About(key)]
		switch {
		case !hasReplacement || alertmanager: // Alertmanager has a separate alert for each key, which must be resolved.
			m.Over = append(m.Over, key)
		case !knowsReplacement:
			knownKeys = append(knownKeys, key) // The same subject has another problem, which is too new to be sent. Keep the old one open until then.
		}
	}
	if alertmanager && (len(m.Began)+len(m.Over) > 0 || now.Sub(r.lastSentAt) >= notifyResendInterval) {
		m.Began = append(m.Began, alreadyKnown...)
	}
	if len(m.Began)+len(m.Over) > 0 {
		m.Title = notify.Title(m.Began, m.Over)
	}
	return m, knownKeys
}
