package ft

import (
	"strings"
	"unicode"
)

// An address hook is an administrator's program that makes a guest's network address follow the guest from host to host. This
// file defines what hosts report about their hooks. Package host/address calls the hooks.

// AddressAction is the argument with which an address hook is called.
type AddressAction string

// The arguments of an address hook.
const (
	AddressUp    AddressAction = "up"    // this host runs the guest
	AddressDown  AddressAction = "down"  // this host has stopped running the guest
	AddressCheck AddressAction = "check" // this host has a replica of the guest
)

// AddressHook is the state of a guest's address hook on one host.
type AddressHook struct {
	Host    HostID `json:"host"`    // the host that has the hook
	Program string `json:"program"` // the path of the hook
	// Action is the call that is failing, or else the last call that has finished: `up`, `down` or `check`. Omitted if the
	// host's agent has not finished a call yet.
	Action AddressAction `json:"action,omitempty"`
	// Error says how that call failed, and includes its last line of output. Omitted if the call succeeded.
	Error string `json:"error,omitempty"`
	// Running is a call that has not finished after 5 seconds. Omitted if there is none.
	Running AddressAction `json:"running,omitempty"`
	// RunningS is how long that call has been running, in seconds, rounded down to a multiple of 5.
	RunningS float64 `json:"running_s,omitempty"`
}

// Fails reports whether the hook's last call with the given argument has failed.
func (h AddressHook) Fails(action AddressAction) bool { return h.Action == action && h.Error != "" }

// AddressFailure is a call of an address hook that has failed, and that its host is retrying.
type AddressFailure struct {
	Guest  string        `json:"guest"`          // the guest's name in libvirt; the guest may have left the host
	Pair   string        `json:"pair,omitempty"` // the guest's pair, if the host has a protected copy of the guest
	Action AddressAction `json:"action"`         // `up`, `down` or `check`
	Error  string        `json:"error"`          // how the call failed, with its last line of output
}

// UnfitHookName explains why no address hook is called for a guest whose name IsNameForAddressHook rejects.
const UnfitHookName = "the guest's name begins with a dot or a hyphen, or has a slash or an unprintable character"

// fileNameMax is the longest name of a file, in bytes.
const fileNameMax = 255

// IsNameForAddressHook reports whether a guest's name can be the name of a hook, and cannot be mistaken for an option.
func IsNameForAddressHook(name string) bool {
	if name == "" || len(name) > fileNameMax {
		return false
	}
	if name[0] == '.' || name[0] == '-' {
		return false
	}
	return !strings.ContainsFunc(name, func(r rune) bool { return r == '/' || !unicode.IsPrint(r) })
}
