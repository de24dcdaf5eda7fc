package notify

import (
	"bytes"
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/base/text"
	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// RetryDelay is the wait after the first failed delivery. The wait doubles with each further failure, up to RetryDelayMax.
const (
	RetryDelay    = 5 * time.Second
	RetryDelayMax = 5 * time.Minute
)

// kindTest is the kind of the condition in a test notification.
const kindTest = "test"

// Receivers holds the notification receivers that are configured on this machine. They can be replaced at any time.
type Receivers struct {
	all atomic.Pointer[[]config.Notify]
	log zerolog.Logger

	after    func(wait time.Duration, do func()) // time.AfterFunc, except in tests
	deferred atomic.Int32                        // the number of mails that wait for a retry
}

// NewReceivers returns the receivers of a configuration.
func NewReceivers(all []config.Notify, log zerolog.Logger) *Receivers {
	r := &Receivers{log: log, after: func(wait time.Duration, do func()) { time.AfterFunc(wait, do) }}
	r.Replace(all)
	return r
}

// Replace installs the receivers of a reloaded configuration.
func (r *Receivers) Replace(all []config.Notify) { r.all.Store(&all) }

// All returns the settings of all receivers. The caller must not modify them.
func (r *Receivers) All() []config.Notify { return *r.all.Load() }

// Public returns the description of each receiver that is reported to the leader.
func (r *Receivers) Public() (all []ft.Receiver) {
	for _, n := range r.All() {
		all = append(all, n.Public())
	}
	return all
}

// Deliver makes one attempt to send a message to the named receiver. The only exception is a mail that has reached some
// recipients. It counts as delivered, and is retried in the background for the deferred ones.
func (r *Receivers) Deliver(ctx context.Context, name string, m Message) wire.NotifyResult {
	all := r.All()
	result := wire.NotifyResult{Name: name}
	i := slices.IndexFunc(all, func(n config.Notify) bool { return n.Name == name })
	if i < 0 {
		result.Error = "there is no such receiver"
		return result
	}
	isTest := len(m.Began) == 1 && m.Began[0].Kind == kindTest
	if isTest && callsMailer(all[i].Program) { // Warn in any case, because mail(1) may succeed although its sendmail fails.
		result.Note = "its program seems to call sendmail or mail, which fail in the sandbox of the service; use [[mail]] instead"
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, connectTimeout) // Postfix's sendmail would retry forever.
		defer cancel()
	}
	err := Send(ctx, all[i], m)
	switch partial, isPartial := errors.AsType[*partialDelivery](err); {
	case isPartial && !isTest:
		r.log.Warn().Err(err).Str("notify", name).Msg("a recipient was not notified")
		if len(partial.deferred) > 0 {
			r.queue(name, m, partial.deferred)
		}
	case err != nil:
		result.Error = err.Error()
	}
	return result
}

// TestMessage returns the message of ftctl notify test. byWhom is appended to its text.
func TestMessage(from ft.HostID, byWhom string) Message {
	condition := ft.Condition{Key: "test/ftctl/notify", Kind: kindTest, Text: strings.TrimSpace("this is a test, and nothing is wrong " + byWhom)}
	return Message{Version: 1, By: from, At: time.Now().UTC(), Title: condition.Text, Began: []ft.Condition{condition}, Over: []string{}, Labelled: map[string][]string{condition.Key: nil}}
}

// mailer matches the name of a program that submits mail to the local queue, unless the name is in a shell comment.
var mailer = regexp.MustCompile(`(?m)^([^#\n]*[ \t/|;("'])?(sendmail|mailx?|s-nail|mutt)($|[\s"'])`)

// callsMailer reports whether a program is a local mailer such as sendmail, or a script that mentions one.
func callsMailer(program string) bool {
	content, _ := text.ReadBinaryFile(program) // If the program cannot be read, the attempt to run it reports the error.
	return mailer.MatchString(program) || bytes.HasPrefix(content, []byte("#!")) && mailer.Match(content)
}

// CheckFiles checks the CA, password and secret files of a receiver. If one cannot be used, it returns the name of its setting
// and the error.
func CheckFiles(n config.Notify) (setting string, err error) {
	setting, secret := "secret_file", n.SecretFile
	if n.Mail != nil {
		if _, err := readAuthorities(n.Mail.CAFile); err != nil {
			return "ca_file", err
		}
		setting, secret = "password_file", n.Mail.PasswordFile
	}
	if secret != "" {
		_, err = ReadSecret(secret)
	}
	return setting, err
}
