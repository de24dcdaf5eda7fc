package host

import (
	"fmt"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/host/copystate"
)

// Faults returns the lasting faults of the given guests of this host, for its report. It asks neither libvirt nor QEMU.
func (h *Host) Faults(guests []ft.Guest) (all []ft.HostFault) {
	if !h.Protects() {
		return nil
	}
	for _, g := range guests {
		for _, find := range []func(ft.Guest) ft.HostFault{h.frozenFault, h.damagedReplicaFault, h.lostRollbackFault, h.unsentTPMFault} {
			if fault := find(g); fault.Code != "" {
				fault.Guest = g.UUID
				all = append(all, fault)
			}
		}
	}
	return all
}

// frozenFault returns the fault of a guest that cannot be thawed after a backup. Like the following functions, it returns the zero
// value if the guest does not have the fault.
func (h *Host) frozenFault(g ft.Guest) ft.HostFault {
	if g.State != ft.GuestRunning || !h.freezer.StaysFrozen(g.UUID) {
		return ft.HostFault{}
	}
	return ft.HostFault{
		Code: ft.AlarmFrozen, Effect: ft.EffectService,
		Text:   fmt.Sprintf("%s was frozen for a backup on %s, and its guest agent does not thaw it", g.Name, h.o.Name),
		Remedy: "if it cannot write, run " + text.Command("virsh reset", g.Name) + " there",
	}
}

// damagedReplicaFault returns the fault of a replica that refuses every failover, because it cannot tell what it has promised.
func (h *Host) damagedReplicaFault(g ft.Guest) ft.HostFault {
	if g.Pair == nil || g.Pair.Role != ft.RoleSecondary || g.Pair.Replication == nil {
		return ft.HostFault{}
	}
	state := h.gate.CopyStates.Of(g.UUID)
	decision := state.Replicas[g.Pair.Replication.Peer.Host]
	if state.Takeover.Stage != copystate.StageUnknown && decision.Outcome != copystate.OutcomeUnknown {
		return ft.HostFault{}
	}
	return ft.HostFault{
		Code: ft.AlarmReplicaState, Effect: ft.EffectTakeover,
		Text:   fmt.Sprintf("the replica of %s on %s cannot take over, because its stored state is damaged", g.Name, h.o.Name),
		Remedy: "move it with " + text.Command("ftctl protect {} --to HOST --move", g.Name),
	}
}

// lostRollbackFault returns the fault of a guest whose disks a rollback has partly written, if the record of the rollback is damaged.
func (h *Host) lostRollbackFault(g ft.Guest) ft.HostFault {
	if h.restorer == nil || !h.restorer.HadDamagedRecord(g.UUID) || !h.gate.CopyStates.IsBeingRewritten(g.UUID) {
		return ft.HostFault{}
	}
	if slices.ContainsFunc(h.Restores(), func(r ft.RestoreProgress) bool { return r.UUID == g.UUID }) {
		return ft.HostFault{}
	}
	return ft.HostFault{
		Code:   ft.AlarmRestore,
		Text:   fmt.Sprintf("%s cannot start on %s, because its rollback was interrupted and cannot be resumed", g.Name, h.o.Name),
		Remedy: "repeat ftctl restore",
	}
}

// unsentTPMFault returns the fault of a guest that a failover would start with an older state of its TPM.
func (h *Host) unsentTPMFault(g ft.Guest) ft.HostFault {
	if !runsAsPrimary(g) {
		return ft.HostFault{}
	}
	replica := h.mirror.LacksTPM(g.UUID)
	if replica == "" {
		return ft.HostFault{}
	}
	return ft.HostFault{
		Code: ft.AlarmReplicaState, Effect: ft.EffectProtection,
		Text:   fmt.Sprintf("%s cannot send the TPM state of %s to its replica on %s", h.o.Name, g.Name, replica),
		Remedy: "journalctl -u ftagent shows the error",
	}
}
