package address

import (
	"ftagent/internal/ft"
	"ftagent/internal/host/lease"
)

// This file decides whether this host should have a guest's address. It is a pure function of the current state, so no event can
// be missed.

// Copy is what this host knows about its copy of a guest. The zero value means that the host has no such guest.
type Copy struct {
	Guest      ft.Guest // as it is reported to the leader
	Permission lease.Permission
	// Retired is true if another host has taken over the guest from this copy, whatever the copy's metadata says.
	Retired bool
	// Protected is true if the host has recorded the copy as part of a protected guest, even if its metadata is lost.
	Protected bool
}

// roleOf returns the role of a mirrored guest, a replica or an instance of a COLO pair, and RoleUnset for any other guest.
func roleOf(g ft.Guest) ft.Role {
	if g.Pair == nil || g.Pair.Replication == nil || !g.Pair.Mechanism.IsMirroredOrCOLO() {
		return ft.RoleUnset
	}
	return g.Pair.Role
}

// isReplica reports whether the copy can take over the guest, or will be able to after its resync.
func (c Copy) isReplica() bool {
	return roleOf(c.Guest) == ft.RoleSecondary && !c.Guest.Pair.State().Outdated()
}

// peer returns the host of the other instance according to the copy's metadata, or an empty string.
func (c Copy) peer() ft.HostID {
	if roleOf(c.Guest) == ft.RoleUnset {
		return ""
	}
	return c.Guest.Pair.Replication.Peer.Host
}

// goal is the desired state of a guest's address on this host. The zero value leaves the address as it is.
type goal struct {
	action ft.AddressAction // AddressUp, AddressDown or empty
	reason Reason           // why the address should be down
}

func down(why Reason) goal { return goal{action: ft.AddressDown, reason: why} }

// goalFor returns the desired state of the address of the copy c. The invariant is that the address is brought up only for a copy
// that is running, and that either the cluster allows to run or was the primary when its protection ended.
func (r record) goalFor(c Copy) goal {
	g := c.Guest
	role := roleOf(g)
	wasRenamed := r.Up != nil && r.Up.Guest != g.Name
	protectionHasEnded := r.WasPrimary && role == ft.RoleUnset && !c.Protected
	mayServe := protectionHasEnded || role == ft.RolePrimary && c.Permission == lease.Permitted
	switch {
	case g.UUID == "", wasRenamed:
		return down(ReasonRemoved)
	case c.Retired, role == ft.RoleSecondary:
		return down(ReasonMoved)
	case g.State == ft.GuestShutOff:
		return down(ReasonStopped)
	case role == ft.RolePrimary && c.Permission == lease.Forbidden:
		return down(ReasonLeaseLost)
	case mayServe && g.State == ft.GuestRunning:
		return goal{action: ft.AddressUp}
	}
	return goal{}
}
