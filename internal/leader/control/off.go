package control

import (
	"fmt"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
)

// This file has the check for guests that are shut off. Such a guest can be protected without being started.

// checkCanProtectShutOff returns an error if a guest that is shut off cannot be protected yet. Until the cluster's upgrade is finished, an
// older agent could become the leader, and it would mistake such a guest for one that has failed.
func (l *Controller) checkCanProtectShutOff(guest string, at ft.HostID) error {
	if l.Voter.Ledger().Version >= ft.LedgerOwnership {
		return nil
	}
	return &ft.Fault{
		Code: ft.FaultInput, Text: guest + " is off, and only a running guest can be protected until the cluster's upgrade is finished",
		Hint: fmt.Sprintf("virsh start %[1]s on %[2]s, and then ftctl protect %[1]s", text.Shell(guest), at),
	}
}
