package address

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"time"

	"ftagent/internal/host/program"
)

// A hook needs root, which the agent does not have. The agent therefore connects to a socket, and systemd starts a privileged
// helper for each connection. The agent sends a Call as JSON, and the helper replies with an answer when the hook has exited.
// Any further JSON value from the agent cancels the call.

const (
	// Timeout is how long a hook may run.
	Timeout = time.Minute
	// requestMax limits the size of a request in bytes. It is enough for a guest with several hundred interfaces.
	requestMax = 16 << 10
	// quotedMax is how many characters of a hook's output appear in the status. The journal has the rest.
	quotedMax = 100
)

// answer is the helper's reply to a Call.
type answer struct {
	Error  string `json:"error,omitempty"`   // empty if the hook has succeeded
	NoHook bool   `json:"no_hook,omitempty"` // the error is that the guest has no hook
}

var errNoHook = errors.New("has no hook for the guest")

// Helper runs address hooks with root's rights. It trusts nothing that the agent sends.
type Helper struct {
	Hooks   Directory
	Locks   string // the directory with a lock file for each guest
	Timeout time.Duration
	Log     io.Writer // receives the complete output of a hook that has failed
}

// InstalledHelper returns the Helper for this host's hooks.
func InstalledHelper(log io.Writer) Helper {
	return Helper{Hooks: InstalledHooks, Locks: "/run/ftagent-address", Timeout: Timeout, Log: log}
}

// Serve reads one call from in, runs the hook, and writes the answer to out. A running hook continues if the agent disconnects,
// because a repeated up that was interrupted halfway could take the address away for as long as the agent is stopped.
func (h Helper) Serve(ctx context.Context, in io.Reader, out io.Writer) error {
	var reply answer
	if err := h.serve(ctx, json.NewDecoder(io.LimitReader(in, requestMax))); err != nil {
		reply.Error = err.Error()
		reply.NoHook = errors.Is(err, errNoHook)
	}
	return json.NewEncoder(out).Encode(reply)
}

func (h Helper) serve(ctx context.Context, requests *json.Decoder) error {
	var c Call
	if err := requests.Decode(&c); err != nil {
		return notRun(err)
	}
	if err := c.Validate(); err != nil {
		return notRun(err)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	ctx, stop := context.WithTimeoutCause(ctx, h.Timeout, fmt.Errorf("did not finish within %g s", h.Timeout.Seconds()))
	defer stop()
	disconnected := make(chan struct{})
	go func() { // ends when the connection is closed
		if requests.Decode(new(any)) == nil {
			cancel(ErrObsolete)
		} else {
			close(disconnected)
		}
	}()
	unlock, err := lockGuest(ctx, h.Locks, c.UUID, func() { cancel(ErrObsolete) })
	if err != nil {
		return notRun(err)
	}
	defer unlock()
	select {
	case <-disconnected: // The guest may have moved since that agent exited, and the next agent decides again.
		return notRun(errors.New("the agent has disconnected"))
	default:
		return h.run(ctx, c)
	}
}

// run checks the file of a guest's hook, and runs it.
func (h Helper) run(ctx context.Context, c Call) error {
	hook := h.Hooks.Find(c.Guest)
	path := hook.Program
	if hook.LookupError != "" {
		return notRun(errors.New(hook.LookupError))
	}
	if path == "" {
		return notRun(fmt.Errorf("%s %w", h.Hooks, errNoHook))
	}
	if err := checkFile(path); err != nil {
		return notRun(err)
	}
	output, err := program.Run(ctx, program.Command{Path: path, Args: []string{string(c.Action)}, Env: c.environment(), Home: "/root"})
	switch exit, exited := errors.AsType[*exec.ExitError](err); {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		err = context.Cause(ctx)
	case !exited:
		return notRun(explainStart(path, err))
	case exit.Exited():
		err = fmt.Errorf("exited with status %d", exit.ExitCode())
	default:
		err = fmt.Errorf("was terminated (%w)", exit)
	}
	if !errors.Is(err, ErrObsolete) {
		fmt.Fprintf(h.Log, "%s %s for %s %v\n%s", path, c.Action, c.Guest, err, output)
	}
	last := program.LastLine(output)
	if characters := []rune(last); len(characters) > quotedMax {
		last = string(characters[:quotedMax]) + "…"
	}
	if last != "" {
		return fmt.Errorf("%w and printed %q", err, last)
	}
	return err
}

// notRun returns the error of a call whose hook was not started.
func notRun(cause error) error { return fmt.Errorf("could not be run (%w)", cause) }
