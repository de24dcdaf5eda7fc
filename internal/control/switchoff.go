package control

import (
	"ftagent/internal/ft"
	"ftagent/internal/wire"
)

// fencesItself implements leader.FailoverSettings.HasFence.
func (f FenceDevices) fencesItself() func(ft.HostID) bool {
	if !f.Config.Failover.Fence || len(f.Config.Fence) == 0 {
		return nil
	}
	return func(h ft.HostID) bool { return len(f.Config.FenceOf(h)) > 0 }
}

// fenceItself switches off the hosts that the newest Step wants to be off, by attempt. It aborts the fences that Step
// does not want any more, because the host is heard again or somebody has paused; the devices may have received their
// command by then. Fences that an operator asked for are left alone.
func (l *Controller) fenceItself(wanted map[ft.HostID]int) {
	ledger := l.Voter.Ledger()
	l.mu.Lock()
	defer l.mu.Unlock()
	for h, f := range l.fences {
		if f.attempt > 0 && f.phase == ft.FenceRunning && wanted[h] != f.attempt && f.cancel != nil {
			f.cancel()
		}
	}
	for h, attempt := range wanted {
		if f := l.fences[h]; f != nil && f.phase == ft.FenceRunning {
			continue
		}
		// Step may have read the ledger before it contained the end of the attempt.
		if is := ledger.Controls.SwitchOff(h); is != nil && is.Running && is.Attempt == attempt {
			l.fences[h] = &fencing{request: wire.FenceRequest{Host: h, Reason: is.Reason}, attempt: attempt, phase: ft.FenceRunning}
			l.Wake()
		}
	}
}
