package metadata

import (
	"fmt"

	"ftagent/internal/ft"
)

// After a failover, a new replica may reuse the images of the former primary. These can contain writes that were never
// acknowledged, so the replica is "uncompared" (Replication.Uncompared) until its data has been compared with the guest's.
//
// The metadata is stored in the form of an interrupted sync, with a replica that was never complete. The attribute "uncompared"
// holds the true state. It is valid only while the role, the generation and the stored state are unchanged.

const uncomparedFormat = "%s %s %t"

// hideUncompared returns the metadata in the form to store, and the value of the attribute "uncompared". If
// Replication.Uncompared is not set, the metadata is unchanged and the attribute is empty.
func hideUncompared(p ft.PairMetadata) (stored ft.PairMetadata, attribute string) {
	if p.Replication == nil || !p.Replication.Uncompared {
		return p, ""
	}
	m := *p.Replication
	attribute = fmt.Sprintf(uncomparedFormat, roleAndGeneration(p), m.State, m.Outdated)
	m.State = ft.ProtectionSeeding
	m.Outdated = p.Role == ft.RoleSecondary
	p.Replication = &m
	return p, attribute
}

// revealUncompared undoes hideUncompared, unless the attribute is out of date.
func revealUncompared(p *ft.PairMetadata, attribute string) {
	m := *p.Replication
	if m.State != ft.ProtectionSeeding || m.Next != "" || m.Outdated != (p.Role == ft.RoleSecondary) {
		return
	}
	var storedTag, state string
	_, err := fmt.Sscanf(attribute, uncomparedFormat, &storedTag, &state, &m.Outdated)
	if err == nil && storedTag == roleAndGeneration(*p) && m.State.UnmarshalText([]byte(state)) == nil {
		m.Uncompared = true
		p.Replication = &m
	}
}
