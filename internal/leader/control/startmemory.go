package control

import (
	"slices"
	"sync"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/assess"
)

// startsUnderWay lists the guests that operators are starting, and that their hosts may not have reported as running yet. Without it,
// concurrent starts would all be admitted into the same free memory.
type startsUnderWay struct {
	mu    sync.Mutex
	uuids map[ft.HostID][]string
}

// admitStart returns an error if a guest must not be started for lack of memory. Otherwise it counts the guest on its host until done
// is called, unless the request is a dry run.
func (l *Controller) admitStart(r wire.PowerRequest, host ft.HostID, guest ft.Guest, isDryRun bool) (done func(), err error) {
	s := &l.starts
	s.mu.Lock()
	defer s.mu.Unlock()
	if !r.Overcommit {
		others := slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(slices.Concat(s.uuids[host], r.With)))), func(uuid string) bool { return uuid == guest.UUID })
		// The view is read under the lock, so that it shows every start that has left the list.
		err = assess.CheckStartMemory(l.Voter.Ledger().FailoverRecords, new(l.View()), host, guest, others)
	}
	if err != nil || isDryRun {
		return func() {}, err
	}
	if s.uuids == nil {
		s.uuids = map[ft.HostID][]string{}
	}
	s.uuids[host] = append(s.uuids[host], guest.UUID)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		i := slices.Index(s.uuids[host], guest.UUID)
		s.uuids[host] = slices.Delete(s.uuids[host], i, i+1)
	}, nil
}
