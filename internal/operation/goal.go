// Package operation has what all changes of several steps share. A [Goal] says what is to be achieved, its plan returns an [Effect]
// with the remaining steps, and a [Run] takes them. The families of goals are in the packages below this one. See DESIGN.md.
package operation

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
)

// Goal is what an operation is to achieve. It holds what the operator was shown, but not how far the operation has got. Its JSON
// is stored in the ledger, and is read by leaders of other versions.
//
// Each goal also has a method Plan, which is a [Planner] with a further argument: the part of the leader that its family needs.
type Goal interface {
	// String describes the goal in one line that begins with a verb, such as "move web to host-c".
	fmt.Stringer
	// Action returns one of the Action constants.
	Action() string
	// Claimed returns the goal's scope.
	Claimed() *Scope
}

// Surveyor is a goal whose plan may need the status of all guests, and not only that of the claimed ones.
type Surveyor interface{ NeedsAllGuests() bool }

// HostCloser is a goal that closes hosts, so that whoever cancels it must be told what becomes of them.
type HostCloser interface {
	// AfterCancel says in one line whether a cancellation reopens the hosts. stopsWork is as in ledger.TaskCancel.
	AfterCancel(stopsWork bool) string
}

// The names of the actions. They are published, and stored in the ledger.
const (
	ActionProtect    = "protect"
	ActionProtectAll = "protect-all"
	ActionApply      = "apply"
	ActionUnprotect  = "unprotect"
	ActionStart      = "start"
	ActionStop       = "stop"
	ActionReboot     = "reboot"
	ActionSwitchover = "switchover"
	ActionFailback   = "failback"
	ActionDrain      = "drain"
	ActionMaintain   = "maintain"
	ActionFailover   = "failover"
	ActionResize     = "resize"
	ActionVerify     = "verify"
	ActionDiscard    = "discard"
	ActionTakePoint  = "take-restore-point"
	ActionRestore    = "restore"
	ActionRehearse   = "restore-isolated"
	ActionEndRestore = "cancel-restore"
)

// The names of the actions that the leader may not know during a rolling upgrade. See client.Fallback.
const (
	ActionRebalance = "rebalance"
	ActionShutdown  = "shutdown"
)

// Scope is the part of a goal that says what it claims.
type Scope struct {
	Guests []Guest     `json:"guests,omitempty"`
	Hosts  []ft.HostID `json:"hosts,omitempty"`
	// Named is true if the operator has typed the guests' names, which must then still belong to the same guests.
	Named bool `json:"named,omitempty"`
	// Detach ends the operation as soon as the leader has begun the work.
	Detach bool `json:"detach,omitempty"`
	// LeaveSnapshots allows planned moves of guests that have libvirt snapshots, which stay behind.
	LeaveSnapshots bool `json:"leave_snapshots,omitempty"`
}

// Claimed implements Goal.
func (s *Scope) Claimed() *Scope { return s }

// Names returns the names of the guests, for the description of a goal.
func (s *Scope) Names() string {
	var all []string
	for _, g := range s.Guests {
		all = append(all, g.Name)
	}
	return cmp.Or(phrase.SomeOf(all), "no guest")
}

// Claims returns the scope in the form in which the ledger stores it.
func (s *Scope) Claims() ledger.Claims {
	claims := ledger.Claims{Hosts: s.Hosts}
	for _, g := range s.Guests {
		claims.Guests = append(claims.Guests, g.Key())
	}
	return claims
}

// Guest identifies a guest of an operation.
type Guest struct {
	UUID string `json:"uuid,omitempty"` // UUID is empty if no host has reported the guest to this leader.
	Name string `json:"name"`           // the guest's name at the time of the request
	Pair string `json:"pair,omitempty"`
}

// Key identifies the guest in claims and marks.
func (g Guest) Key() string { return cmp.Or(g.UUID, g.Pair, g.Name) }

// ScopeOfGuests returns the scope of an operation on some guests.
func ScopeOfGuests(guests ...overview.GuestStatus) (scope Scope) {
	for _, g := range guests {
		scope.Guests = append(scope.Guests, Guest{UUID: g.UUID, Name: g.Name, Pair: g.Pair})
	}
	return scope
}

// ScopeOfPairs returns the scope of an operation on the guests of some pairs.
func ScopeOfPairs(s overview.Status, pairs ...overview.PairStatus) (scope Scope) {
	uuids := map[string]string{}
	for i := range s.Guests {
		uuids[s.Guests[i].Pair] = cmp.Or(uuids[s.Guests[i].Pair], s.Guests[i].UUID)
	}
	for _, p := range pairs {
		scope.Guests = append(scope.Guests, Guest{UUID: uuids[p.Name], Name: p.Called(), Pair: p.Name})
	}
	return scope
}

// GuestNamed returns the guest that a typed name refers to. If the status does not show one such guest, the result has only the
// name, which the steps report as wrong.
func GuestNamed(s overview.Status, name string) Guest {
	if guest, err := FindGuest(&s, name); err == nil {
		return ScopeOfGuests(guest).Guests[0]
	}
	return Guest{Name: name}
}

// ByName returns the scope for guests that the operator has named.
func (s Scope) ByName() Scope {
	s.Named = true
	return s
}

// Outcome is the part of a goal that receives its result. The result is set even after an error, as far as it is known.
type Outcome[R any] struct {
	Result R `json:"-"`
}

func (o *Outcome[R]) result() any { return &o.Result }

// ResultOf returns a pointer to a goal's result, or nil if it has none.
func ResultOf(goal Goal) any {
	if g, hasResult := goal.(interface{ result() any }); hasResult {
		return g.result()
	}
	return nil
}

// JSON encodes a value of this program's own types.
func JSON(v any) string {
	text, err := json.Marshal(v)
	if err != nil {
		panic("operation: a value that is not JSON: " + err.Error())
	}
	return string(text)
}

// Covers reports whether a move of a plan is for one of the guests, or leaves one of the hosts.
func (s *Scope) Covers(m ft.Move) bool {
	isMoved := func(g Guest) bool { return g.Pair == m.Pair || g.Pair == "" && g.Name == m.Domain }
	return slices.Contains(s.Hosts, m.From) || slices.ContainsFunc(s.Guests, isMoved)
}

// NewID returns a random ID for an operation.
func NewID() string { return "t-" + strings.ToLower(rand.Text()[:12]) }

// IsID reports whether a word is the ID of an operation, or the beginning of one.
func IsID(word string) bool { return strings.HasPrefix(word, "t-") }
