package peer

import (
	"fmt"
	"regexp"
	"strings"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// Agents up to 99d470b lack the keys and endpoints in this file.

// refusesEncryption is how agents up to 4385de97 refuse the replica of an encrypted disk.
var refusesEncryption = regexp.MustCompile(`cannot be protected: .*its disk \w+ is encrypted`)

// explain returns what an error means for the caller, if the agent is too old for the request. Other errors stay as they are.
func explain(c api.Call, err error) error {
	if key := ft.UnknownField(err); key != "" {
		return unknownKey(c, key, err)
	}
	if api.IsTooOld(err) {
		return unknownEndpoint(c, err)
	}
	if r, is := c.Body.(wire.PowerRequest); is && r.Do == wire.PowerReboot && strings.HasPrefix(err.Error(), `do "reboot"`) { // up to 5e5d5052
		return oldLeader("to reboot a guest", "upgrade it, or use ftctl virsh")
	}
	if _, creates := c.Body.(wire.CreateSecondary); creates && refusesEncryption.MatchString(err.Error()) {
		return oldHost(c, "too old for encrypted disks; upgrade it")
	}
	return err
}

func unknownKey(c api.Call, key string, err error) error {
	switch r := c.Body.(type) {
	case wire.PlanRequest:
		switch {
		case key == "even":
			return oldLeader("for --even", "upgrade it, or use --level-load")
		case r.Relocate != nil:
			return oldLeader("for --to; upgrade it", "")
		case r.Migrate != nil:
			return oldLeader("to migrate a guest first; nothing was changed", "upgrade it, or use --restart")
		}
	case wire.ProtectRequest:
		if key == "start" {
			return oldLeader("for --priority and --after; upgrade it", "")
		}
	case wire.FailoverRequest:
		switch {
		case key == "outdated":
			return oldLeader("for --outdated; upgrade it", "")
		case r.Switch:
			return oldLeader("for this; upgrade it", "")
		}
	case wire.SecondaryRef:
		switch key {
		case "kind":
			return oldHost(c, fmt.Sprintf("older than on %s and does not support %v guests; upgrade it", c.From, r.Kind))
		case "outdated":
			return oldHost(c, "too old to start an outdated replica; upgrade it")
		}
	case wire.RestoreRequest:
		if key == "stay_off" {
			return oldLeader("to restore a guest without starting it", "upgrade it, or restore the guest by its name, which starts it")
		}
	case wire.RestoreOrder:
		if key == "stay_off" {
			return oldHost(c, "too old to restore a guest without starting it; upgrade it, or restore the guest by its name")
		}
	case ft.Order:
		return olderHost(c)
	}
	return err
}

func unknownEndpoint(c api.Call, err error) error {
	switch c.Path {
	case "/v1/protections/all":
		return oldLeader("for --all", "upgrade it, or protect the guests one by one")
	case "/v1/power":
		return oldLeader("to start and stop guests", "upgrade it, or use virsh on the host that ftctl guests names")
	case "/v1/upgrade":
		return &ft.Fault{
			Code: ft.FaultRefused, NotApplied: true, Hint: "upgrade ftagent there; ftctl leader names the leader",
			Text: "the upgrade cannot be finished while the leader, or the host that ftctl talks to, has an older agent",
		}
	case "/v1/colo/medium":
		return nil // it copies no read-only images
	case "/v1/colo/receive-attaching":
		return &ft.Refusal{Code: ft.RefusedMechanism, Detail: fmt.Sprintf("the ftagent of %s is too old for a guest with disks on shared storage; upgrade it", c.To)}
	case "/v1/disks/grow", "/v1/replicas/grow":
		return oldHost(c, "too old to resize a disk; upgrade it")
	case "/v1/replicas/reboot":
		return oldHost(c, "too old to reboot a guest; upgrade it, or use ftctl virsh")
	case "/v1/replicas/withdraw":
		return oldHost(c, "too old to tell whether it has started the guest")
	case "/v1/colo/suspend", "/v1/replicas/power", "/v1/replicas/verify", "/v1/replicas/testboot", "/v1/replicas/sums":
		return olderHost(c)
	}
	if strings.HasPrefix(c.Path, "/v1/guests/") && strings.HasSuffix(c.Path, "/settings") {
		return olderHost(c)
	}
	if strings.HasPrefix(c.Path, "/v1/guests/") && strings.HasSuffix(c.Path, "/group") {
		return &ft.Fault{Code: ft.FaultRefused, Text: "the agent there is older and does not support groups", Hint: "upgrade ftagent there, and repeat the command"}
	}
	return err
}

func oldLeader(what, hint string) error {
	return &ft.Fault{Code: ft.FaultRefused, Text: "the leader's ftagent is too old " + what, Hint: hint}
}

func oldHost(c api.Call, is string) error {
	return &ft.Refusal{Code: ft.RefusedVersion, Detail: fmt.Sprintf("ftagent on %s is %s", c.To, is)}
}

func olderHost(c api.Call) error {
	return oldHost(c, fmt.Sprintf("older than on %s; upgrade it", c.From))
}
