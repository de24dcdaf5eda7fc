package notify

import (
	"context"
	"slices"
	"time"

	"ftagent/internal/config"
)

// A mail that has reached some recipients counts as delivered, so that the sender does not repeat it to them. The machine that has sent
// it repeats it for the recipients that the server has deferred. These retries are kept in memory only.

const (
	// deferredFirstWait is the wait before the first retry. It doubles up to deferredMaxWait.
	deferredFirstWait = 30 * time.Second
	deferredMaxWait   = time.Hour
	// deferredAttempts is the number of retries, which take about two days.
	deferredAttempts = 54
	// deferredMailsMax limits the mails that wait, so that their retries do not use up the server's rate limit for new alarms.
	deferredMailsMax = 50
)

// deferredMail is a mail that some recipients of a receiver have yet to get.
type deferredMail struct {
	receiver string
	message  Message
	to       []string
	attempts int
	wait     time.Duration
}

func (r *Receivers) queue(receiver string, m Message, to []string) {
	if r.deferred.Add(1) > deferredMailsMax {
		r.giveUp(deferredMail{receiver: receiver, message: m, to: to})
		return
	}
	r.retryLater(deferredMail{receiver: receiver, message: m, to: to, wait: deferredFirstWait})
}

func (r *Receivers) retryLater(mail deferredMail) {
	r.after(mail.wait, func() {
		mail.to = r.retry(mail)
		mail.attempts++
		mail.wait = min(2*mail.wait, deferredMaxWait)
		switch {
		case len(mail.to) == 0:
			r.deferred.Add(-1)
		case mail.attempts == deferredAttempts:
			r.giveUp(mail)
		default:
			r.retryLater(mail)
		}
	})
}

// retry sends a mail with the receiver's present settings, and returns the recipients that are still deferred.
func (r *Receivers) retry(mail deferredMail) []string {
	all := r.All()
	i := slices.IndexFunc(all, func(n config.Notify) bool { return n.Name == mail.receiver && n.Mail != nil })
	if i < 0 {
		return nil
	}
	settings := *all[i].Mail
	settings.To = slices.DeleteFunc(mail.to, func(to string) bool { return !slices.Contains(settings.To, to) })
	if len(settings.To) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), Timeout)
	defer cancel()
	result := submitMail(ctx, &settings, mail.message)
	if result.err != nil {
		r.log.Warn().Err(result.err).Str("notify", mail.receiver).Msg("a recipient was not notified")
	}
	return result.deferred
}

func (r *Receivers) giveUp(mail deferredMail) {
	r.deferred.Add(-1)
	r.log.Warn().Str("notify", mail.receiver).Strs("to", mail.to).Str("title", mail.message.Title).Msg("a deferred mail is given up")
}
