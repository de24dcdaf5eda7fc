package qemu

import (
	"context"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft/wire"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"

	"github.com/digitalocean/go-libvirt"
)

const (
	// agentSeconds is how long libvirt waits for a guest's agent to answer a command.
	agentSeconds = 3
	// freezeSeconds and thawSeconds replace agentSeconds for the commands that flush file systems and run programs in the guest.
	freezeSeconds = int32(wire.FreezeTimeout / time.Second)
	thawSeconds   = 20
	// agentQueueTimeout is how long libvirt may wait before it sends a command: 30 s for other clients' commands, and twice 5 s for
	// guest-sync.
	agentQueueTimeout = (30 + 2*5) * time.Second
)

// PingGuestAgent reports whether the QEMU guest agent in a guest answers within a few seconds. An error means that the ping
// could not be sent, for example because the guest has no agent channel or is paused.
func (ps *Processes) PingGuestAgent(ctx context.Context, uuid string) (answers bool, err error) {
	err = ps.AskGuestAgent(ctx, uuid, "guest-ping", nil, nil)
	if slices.ContainsFunc(agentUnresponsive, func(code libvirt.ErrorNumber) bool { return daemon.IsCode(err, code) }) {
		return false, nil
	}
	return err == nil, err
}

// agentUnresponsive lists libvirt's errors for a guest agent that is not connected or does not answer.
var agentUnresponsive = []libvirt.ErrorNumber{libvirt.ErrAgentUnresponsive, libvirt.ErrAgentUnsynced, libvirt.ErrAgentCommandTimeout}

// AskGuestAgent sends a command to the QEMU guest agent in a guest (virDomainQemuAgentCommand). args and reply may be
// nil. If there is no agent, or it does not answer, the error is an *Error.
func (ps *Processes) AskGuestAgent(ctx context.Context, uuid, command string, args, reply any) error {
	text, err := encodeQMP(command, args)
	if err != nil {
		return err
	}
	seconds := int32(agentSeconds)
	switch command {
	case "guest-fsfreeze-freeze":
		seconds = freezeSeconds
	case "guest-fsfreeze-thaw":
		seconds = thawSeconds
	}
	return ps.daemon.WithTaskConn(ctx, func(k *daemon.Conn) error {
		dom, err := daemon.Lookup(ctx, k, uuid)
		if err != nil {
			return err
		}
		what := fmt.Sprintf("guest agent of %s: %s", dom.Name, command)
		answer, err := daemon.CallWithTimeout(ctx, k, ps.daemon.CallTimeout()+agentQueueTimeout+time.Duration(seconds)*time.Second, what, func(lv driver.Link) (libvirt.OptString, error) {
			return lv.QEMUDomainAgentCommand(dom, text, seconds, 0)
		})
		switch {
		case err != nil:
			return err
		case len(answer) == 0:
			return fmt.Errorf("%s: no answer", what)
		}
		return decodeQMP(command, answer[0], reply)
	})
}
