package protect

import (
	"context"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
	"ftagent/internal/operation/client"
	"ftagent/internal/operation/move"
	"ftagent/internal/operation/notes"
	"ftagent/internal/operation/plans"
)

const (
	// conversionTimeout limits the wait until a reachable host has turned its guest back into an ordinary one.
	conversionTimeout = time.Minute
	// conversionInterval is how often the host is asked to do so.
	conversionInterval = 2 * time.Second

	leaderFinishesHint = "the leader finishes this automatically once the cause is fixed"
)

// Removal is the end of one guest's protection. It remembers what a run has done.
type Removal struct {
	Guest operation.Guest
	// Pair is the guest's pair before the removal. It needs only a name.
	Pair overview.PairStatus
	// Detach does not wait for the guest's host.
	Detach bool
	// OnEnd gets the error of the removal, or nil. It returns that error, or nil if the operation is to continue.
	OnEnd func(r *operation.Run, err error) error

	// Response is the leader's latest answer. It is nil until the end of the protection is committed.
	Response *wire.Unprotected
	// HasEnded is true once OnEnd was called.
	HasEnded bool
}

// Step returns the next step of a removal that has not ended.
func (m *Removal) Step(ctx context.Context, l Leader, s *operation.State) operation.Step {
	name := m.Guest.Name
	isCommittedEarlier := s.IsResumed && m.Guest.UUID != "" && !s.WantsProtection(m.Guest.UUID)
	if m.Response == nil && m.Pair.Protection != nil && isCommittedEarlier {
		m.Response = &wire.Unprotected{Pair: m.Pair.Name, UUID: m.Guest.UUID, Unfinished: "it has not answered yet"}
	}
	step := operation.Step{Name: "the removal of the protection of " + name, Kind: operation.Final, Guests: []operation.Guest{m.Guest}, OnFailure: m.end}
	step.Do = func(ctx context.Context, r *operation.Run) error { return m.commit(ctx, l, r) }
	if m.Guest.Pair != "" { // Otherwise the request itself has withdrawn a protection that was about to begin.
		step.Harms = []string{"delete the replicas of " + name}
	}
	switch {
	case m.Response != nil:
		step.Name, step.Kind = "the conversion of "+name+" to an ordinary guest", operation.UnderWay
		step.Do = func(ctx context.Context, r *operation.Run) error { return m.awaitHost(ctx, l, r) }
	case s.Phase == operation.Running && m.hasJob(ctx, l): // The disks cannot leave their quorum nodes while libvirt runs a job on them.
		step.Name, step.Kind = "the wait for the job of "+name, operation.Stoppable
		step.Do = func(ctx context.Context, r *operation.Run) error {
			_, err := move.AwaitJob(ctx, l, r, m.Pair)
			return err
		}
	}
	return step
}

func (m *Removal) hasJob(ctx context.Context, l Leader) bool {
	if !m.Pair.Mechanism.Has(ft.DiskReplica) {
		return false
	}
	view, _ := l.FailoverStatus(ctx, m.Pair.Name) // The guest's host refuses anything that would break a job.
	return view.Job != ""
}

func (m *Removal) commit(ctx context.Context, l Leader, r *operation.Run) error {
	response, err := l.Unprotect(ctx, wire.UnprotectRequest{Pair: m.Pair.Name, By: r.By})
	if err != nil && operation.IsTransient(err) {
		return client.UnknownOutcome(ctx, err)
	} else if err != nil {
		return err
	}
	m.Response = &response
	if response.Unfinished != "" && !m.Detach {
		r.Record(m.Guest, m.String())
		return nil
	}
	return m.end(r, nil)
}

// awaitHost waits until the guest's host has finished or is lost. Repeating the request with the guest's UUID asks the host again.
func (m *Removal) awaitHost(ctx context.Context, l Leader, r *operation.Run) error {
	r.IfInterrupted(m.String(), leaderFinishesHint)
	askedAt := time.Now()
	hasFinished, err := r.AwaitWork(ctx, conversionTimeout, func() bool {
		if time.Since(askedAt) < conversionInterval {
			return false
		}
		// An error is ignored, because the end of the protection is already committed.
		if latest, err := l.Unprotect(ctx, wire.UnprotectRequest{Pair: m.Pair.Name, UUID: m.Response.UUID, By: r.By}); err == nil {
			m.Response.Host = latest.Host
			m.Response.HostAway = latest.HostAway
			m.Response.Unfinished = latest.Unfinished
		}
		askedAt = time.Now()
		return m.Response.Unfinished == ""
	})
	switch {
	case err != nil:
		return err
	case !hasFinished:
		return exit.New(exit.Failed, m.String(), leaderFinishesHint)
	}
	return m.end(r, nil)
}

func (m *Removal) end(r *operation.Run, err error) error {
	m.HasEnded = true
	if err != nil {
		r.RecordFailure(m.Guest, err)
	} else {
		r.Record(m.Guest, m.String())
	}
	return m.OnEnd(r, err)
}

// String describes the state of the guest after the end of its protection has been committed.
func (m *Removal) String() string {
	ended := m.Pair.Called() + " is no longer protected"
	switch response := m.Response; {
	case response.HostAway:
		return fmt.Sprintf("%s; %s is not responding, so the guest's replicas are kept until that host is online again", ended, response.Host)
	case response.Unfinished != "":
		return fmt.Sprintf("%s, but %s has not yet converted it to an ordinary guest: %s", ended, response.Host, response.Unfinished)
	case StoppedState(m.Pair) != "":
		return ended + "; it stays " + StoppedState(m.Pair)
	}
	return m.Pair.Called() + plans.UnprotectedSuffix
}

// StoppedState returns the state of a guest that is not running, such as "off". It returns an empty string for a running guest.
func StoppedState(p overview.PairStatus) string {
	if p.Stopped == "" && p.Primary == nil {
		return string(overview.ServiceOff)
	}
	return string(p.Stopped)
}

// DescribeDeletion describes what is deleted when a guest's protection ends.
func DescribeDeletion(p overview.PairStatus) string {
	switch {
	case len(p.Secondaries) == 0:
		return fmt.Sprintf("the protection of %s, and any outdated replica with its disks", p.Called())
	case len(p.Secondaries) > 1 && operation.SharesDisks(p):
		return fmt.Sprintf("the definitions of %s on %s, which have no disks of their own", p.Called(), phrase.SomeHosts(summary.SetOf(&p).Hosts()))
	case len(p.Secondaries) > 1:
		return fmt.Sprintf("the replicas of %s on %s, with their disks", p.Called(), phrase.SomeHosts(summary.SetOf(&p).Hosts()))
	case operation.SharesDisks(p):
		return fmt.Sprintf("the second definition of %s on %s, which has no disks of its own", p.Called(), p.FirstSecondary().Host)
	}
	return fmt.Sprintf("the replica of %s on %s, with its disks", p.Called(), p.FirstSecondary().Host)
}

// NoteRemovals tells the operator what remains, and what stops working, when the protection of some guests ends.
func NoteRemovals(ctx context.Context, l operation.Snapshots, log operation.Log, s *overview.Status, pairs ...overview.PairStatus) {
	guests := operation.IndexGuests(*s)
	for _, p := range pairs {
		notes.Removal(log, p, ft.Move{})
		noteEndOfBackups(log, p.Called(), guests.Of(p.Name))
	}
	noteUnreachable(ctx, l, log, s, pairs)
}

func noteEndOfBackups(log operation.Log, name string, guest *overview.GuestStatus) {
	for _, archived := range guest.Archived {
		note := fmt.Sprintf("it will no longer be backed up to the archive %s", archived.Archive)
		if archived.Points > 0 {
			note += ". The earlier restore points are kept, and the status warns that backups have stopped"
		}
		log.Note(name, note)
	}
}

// noteUnreachable tells the operator which replicas of the pairs cannot be deleted now, because their hosts are unreachable.
func noteUnreachable(ctx context.Context, l operation.Snapshots, log operation.Log, s *overview.Status, pairs []overview.PairStatus) {
	isUnreachable := map[ft.HostID]bool{}
	for i := range s.Hosts {
		if s.Hosts[i].State != ft.StateAlive {
			isUnreachable[s.Hosts[i].Name] = true
		}
	}
	if len(isUnreachable) == 0 || len(pairs) == 0 {
		return
	}
	snapshot, _ := l.Snapshot(ctx) // If the snapshot is unavailable, outdated replicas are not listed.
	outdatedOn := map[string][]ft.HostID{}
	for i := range snapshot.Pairs {
		outdatedOn[snapshot.Pairs[i].Name] = snapshot.Pairs[i].Formers()
	}
	for _, p := range pairs {
		for _, host := range slices.Compact(phrase.InOrder(slices.Concat(outdatedOn[p.Name], summary.SetOf(&p).Hosts()))) {
			if isUnreachable[host] {
				log.Note(p.Called(), fmt.Sprintf("%s is not responding, so the replica there is not deleted until that host is online again", host))
			}
		}
	}
}
