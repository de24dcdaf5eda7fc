package livemigrate

import (
	"fmt"

	"ftagent/internal/ft"
)

// This file has the Executor's access to the records of the leader's orders. A change that must survive a restart is made with
// persist, which writes it to disk before anything acts on it. Other changes are made with changeInMemory.

// enter stores a new order on disk, or finds the known one. It returns the order's status, and whether the order is new.
func (e *Executor) enter(o ft.Order) (ft.OrderStatus, bool, error) {
	e.diskMu.Lock()
	defer e.diskMu.Unlock()
	e.mu.Lock()
	st, isNew, err := e.orders.Enter(e.o.Host, o)
	records := e.orders.Records()
	e.mu.Unlock()
	if err != nil || !isNew {
		return st, false, err
	}
	e.o.Journal.retain(records)
	if err := e.persistLocked(o.ID, func(*StoredOrder) {}); err != nil {
		e.forget(o.ID)
		return ft.OrderStatus{}, false, refuse(ft.RefusedJournal, "%s: %v", e.o.Host, err)
	}
	return st, true, nil
}

// forget removes an order that was not started, from memory and from disk.
func (e *Executor) forget(id string) {
	e.mu.Lock()
	r, _ := e.orders.Get(id)
	e.orders.Forget(id)
	e.mu.Unlock()
	e.o.Journal.drop(r.number)
}

func (e *Executor) get(id string) (StoredOrder, bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.orders.Get(id)
}

// changeInMemory changes the record of an order without writing it to disk, and notifies the agent.
func (e *Executor) changeInMemory(id string, change func(*StoredOrder)) {
	e.mu.Lock()
	e.orders.Change(id, change)
	e.mu.Unlock()
	e.o.OnChange()
}

// persist changes a record on disk, then in memory, and notifies the agent. If it fails, nothing has changed.
func (e *Executor) persist(id string, change func(*StoredOrder)) error {
	e.diskMu.Lock()
	defer e.diskMu.Unlock()
	defer e.o.OnChange()
	return e.persistLocked(id, change)
}

// persistLocked is persist for a caller that holds diskMu.
func (e *Executor) persistLocked(id string, change func(*StoredOrder)) error {
	r, ok := e.get(id)
	if !ok {
		return fmt.Errorf("order %s is not known", id)
	}
	change(&r)
	if err := e.o.Journal.put(&r); err != nil {
		return fmt.Errorf("order %s cannot be stored on disk: %w", id, err)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.orders.Change(id, func(current *StoredOrder) {
		r.Status.Progress = current.Status.Progress // the progress may have been updated during the write
		*current = r
	})
	return nil
}

// persistBestEffort makes a change even if it cannot be written to disk. After a restart the record on disk is then out of date,
// and the order is checked again.
func (e *Executor) persistBestEffort(id string, change func(*StoredOrder)) {
	if err := e.persist(id, change); err != nil {
		e.o.Log.Error().Err(err).Msg("the order could not be stored: after a restart, this agent would not know about it")
		e.changeInMemory(id, change)
	}
}

// end stores how an order ended.
func (e *Executor) end(id string, st ft.OrderStatus) {
	e.persistBestEffort(id, func(r *StoredOrder) {
		r.Status.Phase = st.Phase
		r.Status.Code = st.Code
		r.Status.Detail = st.Detail
		r.Status.Parts = st.Parts
		r.Status.Stayed = st.Stayed
	})
}

func (e *Executor) fail(o ft.Order, err error) { e.end(o.ID, failedStatus(err)) }
