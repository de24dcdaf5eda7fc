package virt

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/digitalocean/go-libvirt"

	"ftagent/internal/ft/wire"
	"ftagent/internal/machine/qmp"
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

// channelXML is the target of a channel. libvirt updates its state when a program in the guest opens or closes the port.
type channelXML struct {
	Name  string `xml:"name,attr"`
	State string `xml:"state,attr"`
}

var connectedAgent = channelXML{Name: "org.qemu.guest_agent.0", State: "connected"}

// PingGuestAgent reports whether the QEMU guest agent in a guest answers within a few seconds. An error means that the ping
// could not be sent, for example because the guest has no agent channel or is paused.
func (c *Client) PingGuestAgent(ctx context.Context, uuid string) (answers bool, err error) {
	err = c.AskGuestAgent(ctx, uuid, "guest-ping", nil, nil)
	if slices.ContainsFunc(agentUnresponsive, func(code libvirt.ErrorNumber) bool { return isCode(err, code) }) {
		return false, nil
	}
	return err == nil, err
}

// agentUnresponsive lists libvirt's errors for a guest agent that is not connected or does not answer.
var agentUnresponsive = []libvirt.ErrorNumber{libvirt.ErrAgentUnresponsive, libvirt.ErrAgentUnsynced, libvirt.ErrAgentCommandTimeout}

// AskGuestAgent sends a command to the QEMU guest agent in a guest (virDomainQemuAgentCommand). args and reply may be
// nil. If there is no agent, or it does not answer, the error is an *Error.
func (c *Client) AskGuestAgent(ctx context.Context, uuid, command string, args, reply any) error {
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
	return c.withTaskConn(ctx, func(k *conn) error {
		dom, err := lookup(ctx, k, uuid)
		if err != nil {
			return err
		}
		what := fmt.Sprintf("guest agent of %s: %s", dom.Name, command)
		answer, err := callWithTimeout(ctx, k, k.callTimeout+agentQueueTimeout+time.Duration(seconds)*time.Second, what, func(lv link) (libvirt.OptString, error) {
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

// Reset resets a guest as its reset button would. The QEMU process keeps running.
func (c *Client) Reset(ctx context.Context, uuid string) error {
	doc, err := c.RunningXML(ctx, uuid)
	if err == nil {
		err = checkResettable(doc)
	}
	if err != nil {
		return err
	}
	m, err := c.OpenMonitor(ctx, uuid)
	if err != nil {
		return err
	}
	defer m.Close()
	return qmp.On(m).SystemReset(ctx)
}

// Reboot asks a running guest to reboot, through its guest agent or ACPI (virDomainReboot). The QEMU process keeps running.
func (c *Client) Reboot(ctx context.Context, uuid string) error {
	doc, err := c.RunningXML(ctx, uuid)
	if err == nil {
		err = checkResettable(doc)
	}
	if err != nil {
		return err
	}
	return c.onGuest(ctx, uuid, "reboot", shutdownTimeout, func(lv link, dom libvirt.Domain) error { return lv.DomainReboot(dom, 0) })
}

// checkResettable returns an error if the guest's QEMU would treat a reset as a shutdown.
func checkResettable(doc string) error {
	d, err := readDomain(doc)
	if err == nil && d.OnReboot == "destroy" {
		return errors.New("with <on_reboot>destroy</on_reboot> a reset would shut the guest off")
	}
	return err
}
