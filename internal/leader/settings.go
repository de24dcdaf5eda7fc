package leader

import (
	"time"

	"ftagent/internal/ft"
)

// Settings are the leader's settings from its own configuration file. Settings that affect plans are in ft.Policy instead. The
// zero value means the defaults, without the automatic mode.
type Settings struct {
	// Attempts is the maximum number of attempts per move. Zero means DefaultAttempts.
	Attempts int
	// Replan is the maximum number of follow-up plans for a run. Zero means none.
	Replan int
	Auto   Auto
	Brake  Brake
	// MaxUnprotected is how many COLO pairs moves may leave unprotected at the same time. Zero means DefaultMaxUnprotected.
	MaxUnprotected int
	Failover       FailoverSettings
	Reprotect      Reprotection
	Start          StartSettings
	Verify         Verify
	// KeepStale is how long a stale copy that is safe to delete is kept. Zero means until an operator discards it.
	KeepStale time.Duration
	// Release is the version of this leader's agent.
	Release string
	Ignore  []string // the guests that need no protection
}

// Auto is the automatic mode ([auto] in ftagent.toml).
type Auto struct {
	On bool
	// After is how long a violation must have lasted before it is repaired.
	After time.Duration
	// MovesPerHour is the maximum number of moves per hour, including those of operators.
	MovesPerHour int
	// Windows are the times at which a plan may start. If there are none, a plan may start at any time.
	Windows []ft.Window
	// Cooldown is how long a pair is left alone after a move, successful or not.
	Cooldown time.Duration
	// Even is how much the used share of memory may differ between hosts, from 0 to 1. Zero means no limit.
	Even float64
	// Failback is how long a host must be healthy before the guests that prefer it return. It applies even if On is false. Zero
	// means that guests do not return automatically.
	Failback time.Duration
}

// Brake configures the mass-failure brake: how many hosts must be lost within what time for the leader to suspect the network
// instead of the hosts.
type Brake struct {
	Share  float64       // the share of the hosts, from 0 to 1; zero means DefaultBrakeShare
	Within time.Duration // zero means DefaultBrakeWithin
}

// The defaults of Settings.
const (
	DefaultAttempts     = 3
	DefaultReplan       = 2
	DefaultAfter        = 5 * time.Minute
	DefaultMovesPerHour = 20
	DefaultCooldown     = time.Hour
	DefaultBrakeShare   = 0.25
	DefaultBrakeWithin  = 30 * time.Second

	DefaultMaxUnprotected = 1
)

// AttemptsMax returns the maximum number of attempts per move.
func (s Settings) AttemptsMax() int { return orElse(s.Attempts, DefaultAttempts) }

// UnprotectedMax returns how many COLO pairs moves may leave unprotected at the same time.
func (s Settings) UnprotectedMax() int { return orElse(s.MaxUnprotected, DefaultMaxUnprotected) }

// ShareOrDefault returns the share of the hosts whose loss engages the mass-failure brake.
func (b Brake) ShareOrDefault() float64 { return orElse(b.Share, DefaultBrakeShare) }

// Window returns the time within which the hosts must be lost to engage the mass-failure brake.
func (b Brake) Window() time.Duration { return orElse(b.Within, DefaultBrakeWithin) }

// orElse returns v, or other if v is the zero value.
func orElse[T comparable](v, other T) T {
	var zero T
	if v == zero {
		return other
	}
	return v
}

// Reprotection configures how the leader replaces the lost secondaries of protected guests ([protect] in ftagent.toml).
type Reprotection struct {
	// Always makes the leader replace every lost secondary, in every mode. If it is false, ShouldReplaceSecondary decides for
	// each guest.
	Always bool
	// RebuildAfter is how long a guest waits for the host of its replica to return, before it gets a replica elsewhere.
	RebuildAfter time.Duration
}

// StartSettings limit how long a guest waits for the guests that it must start after.
type StartSettings struct {
	Delay   time.Duration // how long a guest must have run to count as up if no guest agent connects
	Timeout time.Duration // the time after which a waiting guest starts regardless
}

// Verify is the schedule of verifications ([verify] in ftagent.toml).
type Verify struct {
	Every   time.Duration // the interval; zero means never
	Windows []ft.Window   // when a verification may begin; empty means at any time
}
