package assess

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
)

// certainty is what the leader knows about whether a guest may still run on a host that does not report it.
type certainty uint8

const (
	hostSilent   certainty = iota // the host is unreachable, and may be powered on
	hostUnknown                   // it is not known on which host the guest ran
	agentStopped                  // the host's agent was stopped cleanly, which leaves its guests running
	certainlyOff                  // the host is fenced, or is alive and would report the guest
)

// certaintyOf returns what is known about the guests of a host. hostView is nil if the host is not a known member of the
// cluster.
func certaintyOf(s leader.State, host ft.HostID, hostView *ft.HostView) certainty {
	switch {
	case host == "":
		return hostUnknown
	case hostView != nil && (hostView.Off || hostView.State == ft.StateAlive), hostView == nil && s.Ledger.Controls.Fence(host) != nil:
		return certainlyOff
	case hostView != nil && hostView.Left:
		return agentStopped
	}
	return hostSilent
}

// risk returns why the guest may still run on the host, or no reason if it is certainly off.
func (c certainty) risk(host ft.HostID) ft.Reason {
	switch c {
	case certainlyOff:
		return ft.Reason{}
	case hostUnknown:
		return reasons.LastHostUnknown.With()
	case agentStopped:
		return reasons.GuestsRunWithoutAgent.With(host)
	case hostSilent:
	}
	return reasons.NotKnownToBeOff.With(host)
}
