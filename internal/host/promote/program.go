package promote

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"ftagent/internal/host/program"
)

// This file runs an operator's program, such as the one that promotes a standby database after a failover. The program runs on
// this host, or inside the guest (see guest.go). A program on the host runs with the agent's rights, so its file is checked first.

// endGrace is how long a promotion may continue when the agent is stopped. systemd waits for 30 s.
const endGrace = 20 * time.Second

// call runs a promotion program with the environment that docs/pairs.md documents, and returns its output. If ctx ends, the
// program gets another endGrace to finish. The error is a single line for the operator.
func (r *Runner) call(ctx context.Context, j job) (output string, err error) {
	runCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.o.Timeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() {
		select {
		case <-runCtx.Done():
		case <-time.After(endGrace):
			cancel()
		}
	})()
	output, err = command{method: j.method, env: r.environment(j.request), guests: r.o.Guests, uuid: j.request.Guest.UUID}.run(runCtx)
	last := program.LastLine(output)
	switch {
	case errors.Is(runCtx.Err(), context.DeadlineExceeded):
		err = fmt.Errorf("%v did not finish within %v (promotion.timeout)", j.method, r.o.Timeout)
	case runCtx.Err() != nil:
		err = fmt.Errorf("%v was aborted: the agent of %s is stopping", j.method, r.o.Host)
	case err != nil && last == "":
		err = fmt.Errorf("%v: %w", j.method, err)
	case err != nil:
		err = fmt.Errorf("%v failed with %w: %s", j.method, err, last)
	}
	return output, err
}

// command is a program with what it needs to run.
type command struct {
	method Method
	env    []string
	guests GuestAgent
	uuid   string
}

func (c command) run(ctx context.Context) (output string, err error) {
	if c.method.InGuest {
		return callInGuest(ctx, c)
	}
	return program.Run(ctx, program.Command{Path: c.method.Program, Env: c.env, Home: os.Getenv("HOME")})
}

// environment returns the variables that describe the failover.
func (r *Runner) environment(q Request) []string {
	return []string{
		"FTAGENT_PAIR=" + q.Pair,
		"FTAGENT_GUEST=" + q.Guest.Name,
		"FTAGENT_UUID=" + q.Guest.UUID,
		"FTAGENT_HOST=" + string(r.o.Host),
		"FTAGENT_LOST_HOST=" + string(q.Promotion.Lost),
		"FTAGENT_REASON=" + program.PrintableLine(q.Promotion.Reason),
		"FTAGENT_FAILOVER=" + q.Promotion.ID,
	}
}
