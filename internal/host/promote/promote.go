// Package promote runs the operator's promotion program for a replicated pair, at most once for each failover. A replicated
// pair is two guests that replicate their own data, such as a database and its standby. The package also runs the program that
// decides whether a member of a group may be moved (see MoveCheck).
//
// Mirrored guests and COLO pairs have no promotion program, because package protect promotes them.
package promote

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/base/atomicfile"
	"ftagent/internal/ft"
	"ftagent/internal/host/program"
)

// Options configure a Runner.
type Options struct {
	Host ft.HostID
	// Programs is the directory with the promotion programs. Each is named after its pair, and the one named default serves all
	// other pairs.
	Programs string
	// StateDir is the directory in which outcomes are stored.
	StateDir string
	// InGuest is a program that the QEMU guest agent runs in the guest if Programs has none for the pair. It may be empty. If
	// it is set, Guests is required.
	InGuest string
	Guests  GuestAgent
	Timeout time.Duration
	// Done is called with the guest's UUID after a successful promotion.
	Done func(ctx context.Context, uuid string)
	// Changed is called last, after every promotion, whether or not it has succeeded.
	Changed func()
	Log     zerolog.Logger
}

// Runner runs promotions on one host.
type Runner struct {
	o    Options
	jobs chan job

	mu       sync.Mutex
	outcomes map[string]Outcome // latest outcome by guest UUID
}

// Phase is the progress of a promotion.
type Phase string

// The phases of a promotion, as stored on disk.
const (
	Running Phase = "running"
	Done    Phase = "done"
	Failed  Phase = "failed"
)

// Outcome is the state or result of a promotion.
type Outcome struct {
	Failover string    `json:"failover"` // ft.Promotion.ID
	Pair     string    `json:"pair"`
	Phase    Phase     `json:"phase"`
	Detail   string    `json:"detail,omitempty"` // why it failed
	Began    time.Time `json:"began"`
	Ended    time.Time `json:"ended,omitzero"`
}

// Request asks to promote a guest.
type Request struct {
	Promotion ft.Promotion
	Pair      string
	Guest     ft.Guest
}

// job is a promotion that Begin hands to Run.
type job struct {
	request Request
	method  Method
	outcome Outcome
}

// Method names the program that promotes a secondary, and where it runs. The zero value means that there is no program.
type Method struct {
	Program string // path
	InGuest bool
}

func (m Method) String() string {
	if m.InGuest {
		return m.Program + " in the guest"
	}
	return m.Program
}

const outcomeSuffix = ".json"

// New returns a Runner, and loads the outcomes of the promotions that earlier agents ran on this host. If an agent did not see
// the end of a promotion, its progress is unknown. Such a promotion counts as failed, and is not run again.
func New(o Options) (*Runner, error) {
	r := &Runner{o: o, jobs: make(chan job), outcomes: map[string]Outcome{}}
	if err := os.MkdirAll(o.StateDir, 0o750); err != nil {
		return nil, fmt.Errorf("promotions on disk: %w", err)
	}
	files, err := os.ReadDir(o.StateDir)
	if err != nil {
		return nil, fmt.Errorf("promotions on disk: %w", err)
	}
	for _, f := range files {
		uuid, ours := strings.CutSuffix(f.Name(), outcomeSuffix)
		if !ours {
			continue
		}
		outcome := Outcome{}
		path := filepath.Join(o.StateDir, f.Name())
		data, err := os.ReadFile(path)
		if err == nil {
			err = json.Unmarshal(data, &outcome)
		}
		if err != nil {
			return nil, fmt.Errorf("promotions in %s: %w. It records which promotions must not run twice; move it away when no failover is under way", path, err)
		}
		if outcome.Phase != Done && outcome.Phase != Failed {
			outcome.Phase = Failed
			outcome.Detail = fmt.Sprintf("the agent of %s stopped while the promotion was running, so the result is not known", o.Host)
		}
		r.outcomes[uuid] = outcome
	}
	return r, nil
}

// Known returns the outcome of a guest's promotion for a failover, and false if it was never started.
func (r *Runner) Known(uuid, failover string) (Outcome, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	outcome, ok := r.outcomes[uuid]
	return outcome, ok && outcome.Failover == failover
}

// Begin starts a promotion, unless it was already started, and returns its outcome so far. The outcome is on disk before the
// program runs, so that a crash cannot make the program run twice for one failover.
func (r *Runner) Begin(ctx context.Context, q Request) (Outcome, error) {
	method, err := r.Method(q.Pair)
	if err == nil && method == (Method{}) {
		err = fmt.Errorf("there is no promotion program for it in %s", r.o.Programs)
	}
	if err != nil {
		return Outcome{}, &ft.Refusal{Code: ft.RefusedPromotion, Detail: fmt.Sprintf("%s: %v", r.o.Host, err)}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	earlier, ok := r.outcomes[q.Guest.UUID]
	switch {
	case ok && earlier.Failover == q.Promotion.ID:
		return earlier, nil
	case ok && earlier.Phase == Running:
		return earlier, fmt.Errorf("the promotion of %s for an earlier failover is still running", q.Pair)
	}
	outcome := Outcome{Failover: q.Promotion.ID, Pair: q.Pair, Phase: Running, Began: time.Now()}
	if err := r.save(q.Guest.UUID, outcome); err != nil {
		return outcome, err
	}
	r.outcomes[q.Guest.UUID] = outcome
	select {
	case r.jobs <- job{q, method, outcome}:
		return outcome, nil
	case <-ctx.Done(): // the agent is exiting; the record on disk says that the program may have run
		return outcome, ctx.Err()
	}
}

// Run runs promotions until ctx ends, and then waits a limited time for those that are still running.
func (r *Runner) Run(ctx context.Context) error {
	var all sync.WaitGroup
	defer all.Wait()
	for {
		select {
		case <-ctx.Done():
			return nil
		case j := <-r.jobs:
			all.Go(func() { r.execute(ctx, j) })
		}
	}
}

// execute runs the program of one promotion, and stores and reports the outcome.
func (r *Runner) execute(ctx context.Context, j job) {
	q, outcome := j.request, j.outcome
	log := r.o.Log.With().Str("pair", q.Pair).Str("guest", q.Guest.Name).Stringer("program", j.method).Logger()
	log.Warn().Str("lost", string(q.Promotion.Lost)).Msg("promotion started")
	output, err := r.call(ctx, j)
	outcome.Phase, outcome.Ended = Done, time.Now()
	if err != nil {
		outcome.Phase, outcome.Detail = Failed, err.Error()
	}
	r.mu.Lock()
	r.outcomes[q.Guest.UUID] = outcome
	saveErr := r.save(q.Guest.UUID, outcome)
	r.mu.Unlock()
	if saveErr != nil {
		log.Error().Err(saveErr).Msg("the result of a promotion could not be stored")
	}
	log.Warn().AnErr("error", err).Str("output", output).Dur("took_ms", outcome.Ended.Sub(outcome.Began)).Msg("promotion finished")
	if err == nil {
		r.o.Done(context.WithoutCancel(ctx), q.Guest.UUID)
	}
	r.o.Changed()
}

// save writes an outcome to disk so that it survives a power failure.
func (r *Runner) save(uuid string, outcome Outcome) error {
	data, err := json.Marshal(outcome)
	if err != nil {
		return err
	}
	path := filepath.Join(r.o.StateDir, uuid+outcomeSuffix)
	if err := atomicfile.Write(path, append(data, '\n'), 0o600); err != nil {
		return fmt.Errorf("the promotion of %s was not recorded: %w", outcome.Pair, err)
	}
	return nil
}

// Method returns the program that promotes the secondary of a pair. It returns an error if other users can modify the
// executable, because they could then act with the agent's rights over the host's guests.
func (r *Runner) Method(pair string) (Method, error) {
	return methodFor(pair, r.o.Programs, r.o.InGuest, r.o.Guests)
}

// methodFor returns the program for a pair or a group. It prefers the file in the directory programs that is named after the
// pair or group, then the one named default, and then the program inGuest inside the guest. It returns the zero Method if there
// is none.
func methodFor(pairOrGroup, programs, inGuest string, guests GuestAgent) (Method, error) {
	names := []string{"default"}
	if ft.CheckName(pairOrGroup) == nil {
		names = []string{pairOrGroup, "default"}
	}
	for _, name := range names {
		path := filepath.Join(programs, name)
		switch err := program.Check(path); {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return Method{}, err
		default:
			return Method{Program: path}, nil
		}
	}
	if inGuest != "" && guests != nil {
		return Method{inGuest, true}, nil
	}
	return Method{}, nil
}

// All returns the names of the usable promotion programs on this host, so that hosts can be compared, and an error text for
// each unusable one.
func (r *Runner) All() (names, problems []string) { return programs(r.o.Programs, r.o.InGuest) }

// programs implements Runner.All and MoveCheck.All for the programs in dir.
func programs(dir, inGuest string) (names, problems []string) {
	files, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		problems = append(problems, err.Error())
	}
	for _, f := range files {
		if f.IsDir() || ft.CheckName(f.Name()) != nil {
			continue // not the name of a pair
		}
		if err := program.Check(filepath.Join(dir, f.Name())); err != nil {
			problems = append(problems, err.Error())
			continue
		}
		names = append(names, f.Name())
	}
	if inGuest != "" {
		names = append(names, inGuest+" in the guest")
	}
	return names, problems
}
