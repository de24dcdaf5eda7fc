package cluster

import (
	"errors"
	"fmt"
	"slices"

	"ftagent/internal/ft"
)

// The answers in this file come from the simulated QEMUs and disks, and from the plain fields of the metadata and the ledger.
// They must not use the states and transitions of package ft or the ownership rules, because a wrong rule would then confirm
// itself.

// checkNoFalseClaim returns an error if an instance's new metadata claims data that it did not have according to its old
// metadata. Only a resync supplies such data, and a resync redefines the instance.
func checkNoFalseClaim(was, is *ft.PairMetadata) error {
	if was.Replication == nil || is.Replication == nil {
		return nil
	}
	before, after := was.Replication, is.Replication
	isCurrentReplica := is.Role == ft.RoleSecondary && !after.Outdated
	wasHalfCopied := was.Role == ft.RoleSecondary && was.Mechanism == ft.MechanismMirror && before.State == ft.ProtectionSeeding
	beginsResync := after.Generation > before.Generation && after.State == ft.ProtectionSeeding
	undoesResync := after.Generation < before.Generation && after.Outdated
	staysReplica := was.Role == ft.RoleSecondary && is.Role == ft.RoleSecondary
	switch {
	case staysReplica && (beginsResync || undoesResync):
	case was.Role == ft.RoleSecondary && before.Outdated && isCurrentReplica:
		return errors.New("an outdated replica becomes current")
	case was.Role == ft.RolePrimary && before.LocalDiskFailure != "" && isCurrentReplica:
		return errors.New("a failed disk becomes a current replica")
	case wasHalfCopied && is.Role == ft.RolePrimary:
		return errors.New("an incomplete replica becomes the guest")
	case wasHalfCopied && before.Outdated && after.State == ft.ProtectionProtected:
		return errors.New("an abandoned copy becomes complete")
	}
	return nil
}

// checkTrulyProtected returns nil if exactly one primary of the guest replicates to a secondary that could take over without
// data loss, and the ledger names no other host.
func (s *Sim) checkTrulyProtected(g *guest) error {
	var feeding []ft.HostID
	instances := s.instances(g)
	for _, x := range instances {
		if x.metadata().Role == ft.RolePrimary && slices.ContainsFunc(instances, x.isBackedBy) {
			feeding = append(feeding, x.at.name)
		}
	}
	if len(feeding) != 1 {
		return fmt.Errorf("the primaries with a whole and current secondary are on %v", feeding)
	}
	if record, stored := s.truth.ledger.StoredGuest(g.uuid); stored && record.PrimaryHost != "" && record.PrimaryHost != feeding[0] {
		return fmt.Errorf("it runs on %s, and belongs on %s", feeding[0], record.PrimaryHost)
	}
	return nil
}

// isBackedBy reports whether other is a secondary that receives all changes of the primary x, is missing no data, and has not
// been outdated by its host or the ledger.
func (x *instance) isBackedBy(other *instance) bool {
	m := other.metadata()
	if m.Role != ft.RoleSecondary || m.Replication.Outdated {
		return false
	}
	if record, stored := x.s.truth.ledger.StoredGuest(x.d.g.uuid); stored && record.Spent.Has(m.Replication.Generation) {
		return false
	}
	if !x.mirrored() {
		return x.inSync() && x.qemu().With == other.qemu()
	}
	return m.Replication.State == ft.ProtectionProtected && slices.Contains(x.replicas(), other) && !other.lacks()
}
