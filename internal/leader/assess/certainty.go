package assess

import (
	"fmt"

	"ftagent/internal/ft"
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

// riskText returns why the guest may still run on the host, or an empty string if it is certainly off.
func (c certainty) riskText(host ft.HostID) string {
	switch c {
	case certainlyOff:
		return ""
	case hostUnknown:
		return "it is not known where it was running: check whether it still accepts writes, and stop it"
	case agentStopped:
		return fmt.Sprintf("the agent of %[1]s was stopped, and its guests may still be running. Start the agent, or switch the host off (ftctl fence %[1]s)", host)
	case hostSilent:
	}
	return fmt.Sprintf("nobody knows that %[1]s is off. Check its power, or switch it off with ftctl fence %[1]s", host)
}
