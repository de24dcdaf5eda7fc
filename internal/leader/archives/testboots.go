package archives

import (
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/verify"
)

// A test boot starts a guest from one of its replicas in isolation, to check that the replica would boot after a failover. This
// file decides which scheduled test boots are due, and shows their results in the status.

// testBootRetryDelay is the delay before a failed test boot is repeated, unless the schedule's interval is shorter.
const testBootRetryDelay = time.Hour

// DueBoot is a replica whose scheduled test boot may begin.
type DueBoot struct {
	Pair, UUID string
	Host       ft.HostID
}

// Of returns the description of the replica that is stored with the result of its test boot.
func (b DueBoot) Of() string { return "the replica on " + string(b.Host) }

// BootsDue returns the test boots that are due now, starting with the guest that has waited longest. A guest's replicas are
// booted in rotation. last holds the result of each guest's last test boot, by UUID.
func BootsDue(now time.Time, schedule leader.Verify, v *ft.View, last map[string]*ft.TestBootOutcome) (due []DueBoot) {
	inWindow := len(schedule.Windows) == 0 || slices.ContainsFunc(schedule.Windows, func(w ft.Window) bool { return w.Contains(now) })
	if schedule.Every == 0 || !inWindow {
		return nil
	}
	recordOf := func(uuid string) *ft.TestBootOutcome {
		if r := last[uuid]; r != nil {
			return r
		}
		return &ft.TestBootOutcome{}
	}
	for _, pair := range v.Protected {
		record, replicas := recordOf(pair.UUID), bootableReplicas(v, pair)
		previous := slices.IndexFunc(replicas, func(b DueBoot) bool { return b.Of() == record.Of })
		every, next := schedule.Every, previous+1
		if record.Failed() { // repeat the same replica, because a successful boot of another must not clear the alarm
			every, next = min(every, testBootRetryDelay), max(previous, 0)
		}
		if len(replicas) > 0 && now.Sub(record.At) >= every {
			due = append(due, replicas[next%len(replicas)])
		}
	}
	slices.SortStableFunc(due, func(a, b DueBoot) int { return recordOf(a.UUID).At.Compare(recordOf(b.UUID).At) })
	return due
}

func bootableReplicas(v *ft.View, pair ft.PairView) (all []DueBoot) {
	p := ft.PairByName(v.Snapshot.Pairs, pair.Pair)
	if p == nil || ft.IsSelftest(pair.UUID) {
		return nil
	}
	for _, replica := range p.Secondaries {
		if _, _, refusal := verify.Bootable(v, pair.Pair, replica.Host); refusal == nil {
			all = append(all, DueBoot{Pair: pair.Pair, UUID: pair.UUID, Host: replica.Host})
		}
	}
	return all
}

// PublishTestBoots adds the last scheduled test boot of each mirrored guest to a status, and an alarm if it has failed.
func PublishTestBoots(s *overview.Status, last map[string]*ft.TestBootOutcome) {
	for i := range s.Guests {
		guest := &s.Guests[i]
		if guest.Kind != ft.MechanismMirror.String() {
			continue
		}
		guest.TestBoot = last[guest.UUID]
		if guest.TestBoot.Failed() {
			s.Alarms = append(s.Alarms, bootAlarm(guest, guest.TestBoot))
		}
	}
}

func bootAlarm(guest *overview.GuestStatus, r *ft.TestBootOutcome) ft.Alarm {
	message := reasons.TestBootFailed.With(guest.Name, r.Of, ft.ZonedDate(r.At.Local()), r.Error).String()
	return ft.Alarm{Code: ft.AlarmTestBoot, Pair: guest.Pair, Text: message}
}
