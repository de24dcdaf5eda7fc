// Package samples is the input of packaging/lint/selftest. Exactly the lines that end in "// want" must have a finding.
package samples

import "strings"

func call() error                { return nil }
func two() (int, error)          { return 0, nil }
func three() (_, _ int, _ error) { return }
func use(...any)                 {}

// Conditions has long and short conditions.
func Conditions(a, b, c, d bool, s string) {
	use(a && b && c && d)      // want
	use(a && (b || !(c && d))) // want
	use(a ||                   // want
		b || // it's "spread
		c ||
		d)
	use(a && b && c)
	use(a && b && s == "&& ||")
}

// Assignments has statements with several variables.
func Assignments(a, b, c int, err error) {
	use(a, b, c, err)
	a, b, c = b, c, a        // want
	d, e, f, g := 1, 2, 3, 4 // want
	use(a, b, c, d, e, f, g)
	a, b = b, a
	use(a, b)
	a, b, err = three()
	use(a, b, err)
	a, b, c = 1, 2, 3 //nolint:gocritic // shows that an exception is possible
	use(a, b, c)
}

type result struct {
	n, m int
	ok   bool
	err  error
}

// Ifs has if statements that begin with another statement.
func Ifs(r *result, counts map[int]int, other bool) {
	if r.n = r.m; r.n > 0 { // want
		use()
	}
	if r.err = call(); other { // want
		use()
	}
	if r.err = call(); other { // want
		use()
	} else {
		use(r)
	}
	if r.err = call(); other { // want
		use()
	} else if r.ok {
		use(r)
	}
	if r.n, r.err = two(); other { // want
		use()
	}
	if r.n, r.m, r.err = three(); other { // want
		use()
	}
	if r.n, r.m = 1, 2; r.n > 0 { // want
		use()
	}
	if r.n += 2; r.n > 0 { // want
		use()
	}
	if r.n++; r.n > 0 { // want
		use()
	}
	if use(); other { // want
		use()
	}
	if r.err = call(); r.err != nil {
		use()
	}
	if r.n, r.err = two(); r.err != nil {
		use()
	}
	if r.n, r.m, r.err = three(); r.err != nil {
		use()
	}
	if r.n, r.ok = counts[0]; r.ok {
		use()
	}
	if n := r.n; n > 0 {
		use()
	}
}

// Names has retired and ordinary identifiers.
func Names() {
	var half, otherHalf, recoveryTwin, errand, heirs, ReplicaWish, Prospect, Fate, hasTold, roster, bell, Powered, is, latched, logKeeper, custody, lastBeat, leftovers, heartbeat, behalf, poweredOff, isPoweredOff int
	use(half)         // want
	use(otherHalf)    // want
	use(recoveryTwin) // want
	use(errand)       // want
	use(heirs)        // want
	use(ReplicaWish)  // want
	use(Prospect)     // want
	use(Fate)         // want
	use(hasTold)      // want
	use(roster)       // want
	use(bell)         // want
	use(Powered)      // want
	use(is)           // want
	use(latched)      // want
	use(logKeeper)    // want
	use(custody)      // want
	use(lastBeat)     // want
	use(leftovers)    // want
	use(heartbeat, behalf, poweredOff, isPoweredOff)
	use(strings.NewReader("half").Len())
}

// Text has retired terms, ordinary senses and released names.
type Text struct {
	A int // The host has room. // want
	B int // Half of the voters use the page cache, and report "latched".
	C int `json:"twin"`
}

// These are messages and released values.
const (
	Message = "the guest restarts by itself" // want
	Value   = "twin"
	Help    = `Usage:
Starts a twin. // want
`
)

// These are mentions of other releases.
const (
	Refusal = "the agent is too old for this request" // want
	Other   = "the report is too old, and QEMU is older than 9.0"
)
