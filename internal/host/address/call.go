// Package address makes a protected guest's network address follow the guest, by calling the administrator's address hook on each
// of its hosts. The Reconciler in the agent decides which call is due, and the Helper runs the hook as root. See DESIGN.md.
package address

import (
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"ftagent/internal/ft"
)

// Hooks finds and runs the address hooks of one host.
type Hooks interface {
	// Find returns the hook for the guest with the given name, or the zero Hook if there is none.
	Find(guest string) Hook
	// Run calls a guest's hook, and waits until it has exited. If ctx is cancelled with the cause ErrObsolete, the hook is
	// terminated first. If ctx ends for another reason, Run returns immediately and the hook continues. The error's text
	// completes a sentence that begins with the action, such as "up exited with status 1".
	Run(ctx context.Context, c Call) error
}

// ErrObsolete is the cause with which a call is cancelled if the guest needs a different call.
var ErrObsolete = errors.New("was cancelled in favour of a newer call")

// Hook identifies the file of an address hook.
type Hook struct {
	Program string // the path
	Version string // changes whenever the file's content, owner or permissions change
	// LookupError says why it is unknown whether the guest has a hook, with the remedy. Program is then the directory. The helper
	// is still asked, because root may be able to find the hook.
	LookupError string
}

// Call is one call of a guest's address hook. It contains everything that the unprivileged agent can pass to the hook.
type Call struct {
	Action     ft.AddressAction `json:"action"`
	Reason     Reason           `json:"reason"`
	Guest      string           `json:"guest"`
	UUID       string           `json:"uuid"`
	MACs       []string         `json:"macs,omitempty"`
	Host       ft.HostID        `json:"host"`
	OtherHost  ft.HostID        `json:"other_host,omitempty"`
	Generation uint64           `json:"generation,omitempty"`
}

// Reason is the keyword that tells a hook why it is called.
type Reason string

// The reasons for a call. DESIGN.md explains them.
const (
	ReasonStart      Reason = "start"
	ReasonFailover   Reason = "failover"
	ReasonSwitchover Reason = "switchover"
	ReasonRestore    Reason = "restore"
	ReasonRollback   Reason = "rollback"
	ReasonResume     Reason = "resume"
	ReasonRepeat     Reason = "repeat"
	ReasonStopped    Reason = "stopped"
	ReasonMoved      Reason = "moved"
	ReasonLeaseLost  Reason = "lease-lost"
	ReasonRemoved    Reason = "removed"
	ReasonPeriodic   Reason = "periodic"
)

// reasonsFor lists the reasons that are valid for each action.
var reasonsFor = map[ft.AddressAction][]Reason{
	ft.AddressUp:    {ReasonStart, ReasonFailover, ReasonSwitchover, ReasonRestore, ReasonRollback, ReasonResume, ReasonRepeat},
	ft.AddressDown:  {ReasonStopped, ReasonMoved, ReasonLeaseLost, ReasonRemoved},
	ft.AddressCheck: {ReasonPeriodic},
}

var validUUID = regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)

// Validate returns an error unless every value has the form that the manual promises to hooks. This prevents a compromised agent
// from running a program outside the hooks' directory, or from passing arbitrary text to root.
func (c Call) Validate() error {
	switch {
	case !slices.Contains(reasonsFor[c.Action], c.Reason):
		return fmt.Errorf("%q with the reason %q is not a valid call", c.Action, c.Reason)
	case !ft.IsNameForAddressHook(c.Guest):
		return errors.New(ft.UnfitHookName)
	case !validUUID.MatchString(c.UUID):
		return fmt.Errorf("%q is not a UUID", c.UUID)
	case ft.CheckName(string(c.Host)) != nil:
		return fmt.Errorf("%q is not the name of a host", c.Host)
	case c.OtherHost != "" && ft.CheckName(string(c.OtherHost)) != nil:
		return fmt.Errorf("%q is not the name of a host", c.OtherHost)
	}
	for _, mac := range c.MACs {
		if parsed, err := net.ParseMAC(mac); err != nil || parsed.String() != mac {
			return fmt.Errorf("%q is not a MAC address", mac)
		}
	}
	return nil
}

// environment returns the variables that describe the call.
func (c Call) environment() []string {
	return []string{
		"FTAGENT_GUEST=" + c.Guest,
		"FTAGENT_UUID=" + c.UUID,
		"FTAGENT_MACS=" + strings.Join(c.MACs, " "),
		"FTAGENT_HOST=" + string(c.Host),
		"FTAGENT_OTHER_HOST=" + string(c.OtherHost),
		"FTAGENT_REASON=" + string(c.Reason),
		"FTAGENT_GENERATION=" + strconv.FormatUint(c.Generation, 10),
	}
}
