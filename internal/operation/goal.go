package operation

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/phrase"
)

// Goal is what an operation is to achieve. It holds what the operator was shown, but not how far the operation has got. Its JSON
// is stored in the ledger.
type Goal interface {
	// String describes the goal in one line that begins with a verb, such as "move web to host-c".
	fmt.Stringer
	action() string
	scope() *Scope
	// check changes nothing in the cluster. It returns whether run would change something, or the reason why the goal is refused.
	// It may complete the goal before it is stored.
	check(ctx context.Context, j *job) (changes bool, err error)
	// run reaches the goal from any state in which an interrupted run may have left the cluster.
	run(ctx context.Context, j *job) error
}

// Scope is the part of a goal that says what it claims.
type Scope struct {
	Guests []Guest     `json:"guests,omitempty"`
	Hosts  []ft.HostID `json:"hosts,omitempty"`
	// Named is true if the operator has typed the guests' names, which must then still belong to the same guests.
	Named bool `json:"named,omitempty"`
	// Detach ends the operation as soon as the leader has begun the work.
	Detach bool `json:"detach,omitempty"`
	// LeaveSnapshots is Runner.LeaveSnapshots.
	LeaveSnapshots bool `json:"leave_snapshots,omitempty"`
}

func (s *Scope) scope() *Scope { return s }

// Names returns the names of the guests, for the description of a goal.
func (s *Scope) Names() string {
	var all []string
	for _, g := range s.Guests {
		all = append(all, g.Name)
	}
	return cmp.Or(phrase.SomeOf(all), "no guest")
}

func (s *Scope) claims() ledger.Claims {
	claims := ledger.Claims{Hosts: s.Hosts}
	for _, g := range s.Guests {
		claims.Guests = append(claims.Guests, g.key())
	}
	return claims
}

// Guest identifies a guest of an operation.
type Guest struct {
	UUID string `json:"uuid,omitempty"` // UUID is empty if no host has reported the guest to this leader.
	Name string `json:"name"`           // the guest's name at the time of the request
	Pair string `json:"pair,omitempty"`
}

func (g Guest) key() string { return cmp.Or(g.UUID, g.Pair, g.Name) }

// ScopeOfGuests returns the scope of an operation on some guests.
func ScopeOfGuests(guests ...ft.GuestStatus) (scope Scope) {
	for _, g := range guests {
		scope.Guests = append(scope.Guests, Guest{UUID: g.UUID, Name: g.Name, Pair: g.Pair})
	}
	return scope
}

// ScopeOfPairs returns the scope of an operation on the guests of some pairs.
func ScopeOfPairs(s ft.Status, pairs ...ft.PairStatus) (scope Scope) {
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
func GuestNamed(s ft.Status, name string) Guest {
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

// resultOf returns a pointer to a goal's result, or nil if it has none.
func resultOf(goal Goal) any {
	if g, hasResult := goal.(interface{ result() any }); hasResult {
		return g.result()
	}
	return nil
}

// Effect returns a text that differs for two goals if the operator must confirm them separately.
func Effect(goal Goal) string {
	effect := goal.String() + toJSON(goal.scope().claims())
	if g, hasDetails := goal.(interface{ details() any }); hasDetails {
		effect += toJSON(g.details())
	}
	return effect
}

// decodeGoal returns the goal of a submission or of a stored task.
func decodeGoal(action string, data []byte) (Goal, error) {
	kind, isKnown := actions[action]
	if !isKnown {
		return nil, &ft.Fault{Code: ft.FaultRefused, Text: fmt.Sprintf("the leader's ftagent does not know the action %q", action), Hint: "upgrade ftagent on all hosts"}
	}
	goal := kind.newGoal()
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.DisallowUnknownFields() // Ignoring a key would do something other than what the operator has asked for.
	if err := decoder.Decode(goal); err != nil {
		return nil, &ft.Fault{Code: ft.FaultInput, Text: "the goal of the operation is malformed: " + err.Error()}
	}
	guests := len(goal.scope().Guests)
	if goal.action() != action || guests == 0 && kind.needsGuests {
		return nil, &ft.Fault{Code: ft.FaultInput, Text: fmt.Sprintf("the goal is incomplete, or does not belong to the action %q", action)}
	}
	return goal, nil
}

// changedSince returns the refusal of a goal that would no longer do what the operator was shown.
func changedSince(format string, args ...any) error {
	return &ft.Fault{Code: ft.FaultRefused, Cause: ft.CauseChanged, NotApplied: true, Text: fmt.Sprintf(format, args...), Hint: "repeat the request"}
}

// toJSON encodes a value of this program's own types.
func toJSON(v any) string {
	text, err := json.Marshal(v)
	if err != nil {
		panic("operation: a value that is not JSON: " + err.Error())
	}
	return string(text)
}
