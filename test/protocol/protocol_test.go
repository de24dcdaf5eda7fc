package protocol

import (
	"testing"

	"ftagent/internal/base/tier"
)

func TestTheInvariantsHold(t *testing.T) {
	tier.Check(t)
	for name, m := range map[string]Model{
		"one replica that moves":   {Hosts: 3, Replicas: 1, More: 2, Leases: true},
		"two replicas that rejoin": {Hosts: 3, Replicas: 2, More: 2, Leases: true},
		"three replicas":           {Hosts: 4, Replicas: 3, Leases: true},
	} {
		t.Run(name, func(t *testing.T) {
			states, err := m.Check(NoLostWrite, OneWriter, OneOnTheNetwork, AnyReplicaWill)
			if t.Logf("%d states", states); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestEachSafeguardIsNeeded(t *testing.T) {
	for without, breaks := range map[Safeguard]Invariant{
		WriteToEveryReplica:      OneWriter,
		LeaseFromEveryReplica:    OneOnTheNetwork,
		RequireBeforeInSync:      NoLostWrite,
		OutdateBeforeDrop:        NoLostWrite,
		NoDropInTakeover:         OneWriter,
		NoOutdateAfterRevoke:     OneWriter,
		NoRevokeAfterOutdate:     NoLostWrite,
		BootOutdatesAll:          NoLostWrite,
		OnlyPrimaryMakesReplicas: NoLostWrite,
		TakeoverNeedsCurrent:     NoLostWrite,
		NextHasRevoked:           OneWriter,
		NextWaitsForLease:        OneOnTheNetwork,
		NoGiveUpAfterCommit:      OneWriter,
		CommitBeforeRun:          OneWriter,
		CommitOutdatesOthers:     NoLostWrite,
		GiveUpKeepsOthers:        AnyReplicaWill,
		SilentTargetIsGivenUp:    AnyReplicaWill,
	} {
		t.Run(string(without), func(t *testing.T) {
			_, err := Model{Hosts: 3, Replicas: 2, More: 1, Leases: breaks == OneOnTheNetwork, Without: without}.Check(breaks)
			if t.Log(err); err == nil {
				t.Errorf("%q holds without it", breaks)
			}
		})
	}
}
