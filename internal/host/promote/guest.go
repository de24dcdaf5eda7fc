package promote

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ftagent/internal/host/program"
)

// GuestAgent sends commands to the QEMU guest agents of this host's guests.
type GuestAgent interface {
	// AskGuestAgent runs a command of the guest agent. args and reply are its JSON.
	AskGuestAgent(ctx context.Context, uuid, command string, args, reply any) error
}

const (
	// pollEvery is how often the guest agent is asked whether the program has exited.
	pollEvery = time.Second
	// guestAgentTimeout is how long the guest agent may fail to answer while the program runs. It may be restarting, or its guest
	// may be busy.
	guestAgentTimeout = 30 * time.Second
)

// callInGuest runs a program inside the guest, and returns its output. If ctx ends first, the program keeps running, because
// the guest agent has no command to terminate it.
func callInGuest(ctx context.Context, c command) (output string, err error) {
	ask := c.guests.AskGuestAgent
	var process struct {
		PID int64 `json:"pid"`
	}
	args := map[string]any{"path": c.method.Program, "env": program.Environment(c.env), "capture-output": true}
	if err := ask(ctx, c.uuid, "guest-exec", args, &process); err != nil {
		return "", err
	}
	tick := time.NewTicker(pollEvery)
	defer tick.Stop()
	lastAnswer := time.Now()
	for {
		var status struct {
			Exited   bool   `json:"exited"`
			ExitCode int    `json:"exitcode"`
			Signal   int    `json:"signal"`
			Out      []byte `json:"out-data"` // base64 in JSON
			Err      []byte `json:"err-data"`
		}
		err := ask(ctx, c.uuid, "guest-exec-status", map[string]any{"pid": process.PID}, &status)
		switch {
		case err != nil && time.Since(lastAnswer) > guestAgentTimeout:
			return "", fmt.Errorf("it was started, and its result is not known: %w", err)
		case err == nil && status.Exited:
			output := string(status.Out) + string(status.Err)
			switch {
			case status.Signal != 0:
				return output, fmt.Errorf("signal %d", status.Signal)
			case status.ExitCode != 0:
				return output, fmt.Errorf("exit status %d", status.ExitCode)
			}
			return output, nil
		case err == nil:
			lastAnswer = time.Now()
		}
		select {
		case <-ctx.Done():
			return "", errors.New("it may still be running there")
		case <-tick.C:
		}
	}
}
