package address

import (
	"maps"
	"reflect"
	"slices"
	"time"

	"ftagent/internal/ft"
)

// This file provides the state of the hooks for the host's report to the leader.

// hookState is the part of a tracker that is reported.
type hookState struct {
	lastAction ft.AddressAction
	failures   []ft.AddressFailure
	running    ft.AddressAction // a call that has run for at least runningStep, or empty
	runningFor time.Duration
}

// runningStep is the precision with which the duration of a running call is reported. Quick calls therefore cause no reports.
const runningStep = 5 * time.Second

func (t *tracker) state(now time.Time) hookState {
	state := hookState{lastAction: t.lastAction, failures: t.failures()}
	if t.running != nil && now.Sub(t.running.beganAt) >= runningStep {
		state.running = t.running.Action
		state.runningFor = now.Sub(t.running.beganAt).Truncate(runningStep)
	}
	return state
}

// find returns the hook of the guest with the given name. The guest of ftctl selftest has none, because a default hook would
// give it an address that is meant for real guests.
func (r *Reconciler) find(guest string) Hook {
	if guest == "" || ft.IsSelftestPair(guest) {
		return Hook{}
	}
	return r.o.Hooks.Find(guest)
}

// HasHook reports whether this host has an address hook for a guest with the given name, whether or not it is protected yet.
func (r *Reconciler) HasHook(guest string) bool { return r.find(guest) != Hook{} }

// Annotate returns the guests with AddressHook set for each one whose address this host manages. It does not modify its argument.
// It looks for the hooks itself, so that a hook is not reported as missing before the first round.
func (r *Reconciler) Annotate(guests []ft.Guest) []ft.Guest {
	states := r.currentStates()
	guests = slices.Clone(guests)
	for i, g := range guests {
		state, isTracked := states[g.UUID]
		if !isTracked && roleOf(g) == ft.RoleUnset {
			continue
		}
		hook := ft.AddressHook{Host: r.o.Host, Program: r.find(g.Name).Program, Action: state.lastAction}
		hook.Running, hook.RunningS = state.running, state.runningFor.Seconds()
		if len(state.failures) > 0 {
			hook.Action = state.failures[0].Action
			hook.Error = state.failures[0].Error
		}
		if hook.Program != "" {
			guests[i].AddressHook = &hook
		}
	}
	return guests
}

// Failures returns the calls that have failed and are being retried, including those for guests that have left this host.
func (r *Reconciler) Failures() (all []ft.AddressFailure) {
	states := r.currentStates()
	for _, uuid := range slices.Sorted(maps.Keys(states)) {
		all = append(all, states[uuid].failures...)
	}
	return all
}

// currentStates returns the result of the last round, which must not be modified.
func (r *Reconciler) currentStates() map[string]hookState {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.states
}

// publish makes the result of a round available to other goroutines, and forgets the leader's records of untracked guests.
func (r *Reconciler) publish(now time.Time) {
	states := map[string]hookState{}
	for uuid, t := range r.trackers {
		if t.hook != (Hook{}) || t.lostHook != "" {
			states[uuid] = t.state(now)
		}
	}
	r.mu.Lock()
	hasChanged := !maps.EqualFunc(states, r.states, func(a, b hookState) bool { return reflect.DeepEqual(a, b) })
	r.states = states
	maps.DeleteFunc(r.cluster, func(uuid string, _ ft.FailoverRecord) bool { return r.trackers[uuid] == nil })
	r.mu.Unlock()
	if hasChanged {
		r.o.Changed()
	}
}
