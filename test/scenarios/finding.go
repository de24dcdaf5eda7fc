package scenarios

import (
	"errors"
	"fmt"
)

// Check is a property that the product must have. A failing scenario is shrunk only for as long as it fails the same Check.
type Check string

// These are the checks that a scenario can fail.
const (
	Stale        Check = "no guest runs from stale disks"
	Damage       Check = "nothing is damaged"
	Protected    Check = "a protected guest restarts with all of its data"
	DesiredState Check = "each guest is in its desired state"
	Converges    Check = "the cluster repairs itself"
	Addresses    Check = "only the host that runs a guest has its address"
	StaleCopy    Check = "each stale copy is removed or reported"
	Answer       Check = "a command exits in time, and gives a reason if it fails"
	Advice       Check = "advice helps"
	Lossless     Check = "advice that loses data comes last, and says how much"
	DeadEnd      Check = "advice recovers a guest with the newest surviving data"
	Allowed      Check = "a guest keeps to its allowed hosts, and keeps its preferred host"
	Cancelled    Check = "no step begins after a cancellation"
	Ends         Check = "every operation ends"
	Recorded     Check = "each operation has one start event and one result event"
	Once         Check = "no rollback is made twice"
	DryRun       Check = "a dry run predicts the real run"
	Expectation  Check = "a command does what is expected"
)

// Finding is the error for a failed Check.
type Finding struct {
	Check Check
	Text  string
}

func found(check Check, format string, args ...any) error {
	return &Finding{check, fmt.Sprintf(format, args...)}
}

func (f *Finding) Error() string { return fmt.Sprintf("[%s] %s", f.Check, f.Text) }

// CheckOf returns the Check that failed, given an error from Play. It returns an empty Check if err is not a Finding.
func CheckOf(err error) Check {
	if f, ok := errors.AsType[*Finding](err); ok {
		return f.Check
	}
	return ""
}
