package archive

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/notify"
)

// newOutageNotifier returns the notifier that alerts the archive's receivers when the cluster does not answer. The archive has to send
// this alert, because no host can report the failure of its entire site.
func (a *Archive) newOutageNotifier() *notify.Leaderless {
	name := a.site.sender()
	return notify.NewLeaderless(notify.LeaderlessOptions{
		From: name, Receivers: notify.NewReceivers(a.site.Receivers, a.log), Files: statefile.Dir(a.store.Dir), Log: a.log,
		Text: func(since time.Time, why error) string {
			return fmt.Sprintf("the archive %s has not reached a leader since %s, so the cluster's site may be down (%.200s)", name, ft.ZonedTime(since), why)
		},
	})
}

// localAlarm is an alarm that the archive sends to its own receivers, because the cluster may be down.
type localAlarm struct {
	code  string
	title string // the title when the alarm is raised, which the archive's name completes
	over  string // the title when the alarm is cleared
	// isWarning lowers the alarm's severity, which is otherwise critical.
	isWarning bool
}

func twiceAlarm() localAlarm {
	return localAlarm{code: ft.AlarmRecoveryInstance, title: "a guest is running both in the cluster and on the archive", over: "over: no guest is running twice"}
}

func damagedBootAlarm() localAlarm {
	return localAlarm{code: ft.AlarmArchive, title: "a restored guest may have wrong data on the archive", over: "over: no restored guest has a damaged restore point"}
}

// notification identifies the messages about one localAlarm to one receiver.
type notification struct{ code, receiver string }

// notifyOf tells the receivers if the problems behind an alarm have changed. No problems clear the alarm. A failed notification is
// retried by the next call.
func (a *Archive) notifyOf(ctx context.Context, alarm localAlarm, problems []string) {
	name := a.site.sender()
	receivers := notify.NewReceivers(a.site.Receivers, a.log)
	condition := ft.Condition{
		Key: fmt.Sprintf("%s/%s/%s", ft.ConditionAlarm, name, alarm.code), Kind: ft.ConditionAlarm, Severity: ft.SeverityCritical, Text: strings.Join(problems, ". "),
	}
	if alarm.isWarning {
		condition.Severity = ft.SeverityWarning
	}
	for _, r := range receivers.Public() {
		key := notification{code: alarm.code, receiver: r.Name}
		if a.notified[key] == condition.Text || !r.Wants(condition) {
			continue
		}
		if receivers.Deliver(ctx, r.Name, alarm.message(name, condition)).Error == "" {
			a.notified[key] = condition.Text
		}
	}
}

// message returns the notification that raises the condition or, if the condition has no text, clears it.
func (alarm localAlarm) message(archive ft.HostID, condition ft.Condition) notify.Message {
	m := notify.Message{
		Version: 1, By: archive, At: time.Now().UTC().Truncate(time.Second), Labelled: map[string][]string{condition.Key: {condition.Severity.String()}},
		Began: []ft.Condition{}, Over: []string{condition.Key}, Title: alarm.over,
	}
	if condition.Text != "" {
		m.Began = []ft.Condition{condition}
		m.Over = []string{}
		m.Severity = condition.Severity
		m.Title = fmt.Sprintf("%s %s", alarm.title, archive)
	}
	return m
}

// TestNotify sends a test message to the named receiver, or to all of the archive's receivers if name is empty.
func (s Site) TestNotify(ctx context.Context, name string) (results []wire.NotifyResult) {
	receivers := notify.NewReceivers(s.Receivers, zerolog.Nop())
	for _, r := range s.Receivers {
		if name == "" || name == r.Name {
			results = append(results, receivers.Deliver(ctx, r.Name, notify.TestMessage(s.sender(), "")))
		}
	}
	return results
}

// CheckReceivers returns an error if a receiver names a file that cannot be used.
func (s Site) CheckReceivers() error {
	for _, r := range s.Receivers {
		if setting, err := notify.CheckFiles(r); err != nil {
			return fmt.Errorf("%s of the receiver %s: %w", setting, r.Name, err)
		}
	}
	return nil
}

// sender returns the name under which the archive sends its messages.
func (s Site) sender() ft.HostID {
	invitation, _ := ReadInvitation(s.configPath(invitationFile)) // a message without the name is better than none
	return ft.HostID(cmp.Or(invitation.Name, "archive"))
}
