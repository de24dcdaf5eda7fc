package livemigrate

import (
	"errors"
	"fmt"
	"strings"

	"ftagent/internal/ft"
)

// An error from libvirt does not prove that a migration has failed. So after each migration, the source queries both hosts for
// the guest, and derives the result of the leader's order from where the guest runs.

// Sighting is the result of querying one host for a guest.
type Sighting struct {
	Answered bool          // false if the host could not be queried, so that nothing is known
	State    ft.GuestState // GuestUnknown if the host has answered that it has no such guest
	Leaving  bool          // a migration job is running on the source
	Broken   bool          // the job is a post-copy migration whose connection broke
}

// Place is where a guest was found.
type Place uint8

// The places. PlaceHere is the source, and PlaceThere is the destination. No other host is queried.
const (
	PlaceUnknown Place = iota
	PlaceHere
	PlaceThere
	PlaceBoth    // the guest is active on both hosts; the agent destroys neither copy
	PlaceNowhere // both hosts report that the guest is not active there
)

// Locate concludes where the guest is, from the answers of the source (here) and the destination (there). succeeded means that
// libvirt reported a successful migration, which is sufficient if the destination cannot be queried. Without an answer from the
// source, the place is always unknown.
func Locate(here, there Sighting, succeeded bool) Place {
	if !here.Answered || here.Leaving {
		return PlaceUnknown
	}
	isHere := here.State.Active()
	isThere := there.Answered && there.State.Active() && there.State != ft.GuestIncoming
	switch {
	case isHere && isThere:
		return PlaceBoth
	case isHere && here.State == ft.GuestRunning:
		return PlaceHere // a guest that runs on the source cannot have been migrated
	case isThere, !isHere && succeeded:
		return PlaceThere
	case !isHere && there.Answered && !there.State.Active():
		return PlaceNowhere
	}
	return PlaceUnknown
}

// nowhereChecks is how many consecutive checks must find the guest on neither host before it counts as gone.
const nowhereChecks = 3

// Locator derives the result of an order from where its guest is found. An order ends only once the guest's location is known.
type Locator struct {
	Order ft.Order
	Cause error // why the guest may still be on the source, or nil if libvirt reported success

	nowhereCount int // the number of consecutive checks that found the guest nowhere
}

// Found takes the result of one check, and returns the order's phase, code and detail. The caller repeats the check until the
// phase has ended.
func (s *Locator) Found(at Place) ft.OrderStatus {
	if at == PlaceNowhere {
		s.nowhereCount++
		if s.nowhereCount < nowhereChecks {
			at = PlaceUnknown
		}
	} else {
		s.nowhereCount = 0
	}
	m := s.Order.Move
	switch at {
	case PlaceThere:
		return ft.OrderStatus{Phase: ft.OrderDone}
	case PlaceHere:
		cause := s.Cause
		if cause == nil {
			cause = errors.New("libvirt reported that the guest has moved, but it is still running here")
		}
		st := failedStatus(cause)
		st.Stayed = true
		return st
	case PlaceNowhere:
		return failedStatus(refuse(ft.RefusedNotHere, "%s is running neither on %s nor on %s; someone moved or stopped it (%v)", m.Domain, m.From, m.To, s.Cause))
	case PlaceBoth:
		return ft.OrderStatus{Phase: ft.OrderUnknown, Detail: fmt.Sprintf("%s is running on both %s and %s. ftagent will not stop either copy; stop the wrong one yourself", m.Domain, m.From, m.To)}
	case PlaceUnknown:
	}
	return ft.OrderStatus{Phase: ft.OrderUnknown, Detail: fmt.Sprintf("%s: looking for the host on which %s runs", m.From, m.Domain)}
}

// failedStatus returns the status of an order that has failed with err. A refusal keeps its code.
func failedStatus(err error) ft.OrderStatus {
	code := ft.RefusedMigration
	var refusal *ft.Refusal
	if errors.As(err, &refusal) {
		code = refusal.Code
	}
	oneLine := strings.NewReplacer("\n", "; ").Replace
	parts := ft.PartsOf(err)
	parts.Problem = oneLine(parts.Problem)
	return ft.OrderStatus{Phase: ft.OrderFailed, Code: code, Detail: oneLine(err.Error()), Parts: parts}
}
