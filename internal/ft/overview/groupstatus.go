package overview

import "ftagent/internal/ft"

// GroupStatus is one group in the output of `ftctl group list`.
type GroupStatus struct {
	Name    string              `json:"name"`    // the group's name
	Keep    int                 `json:"keep"`    // members that must survive the loss of any one fault domain
	Members []GroupMemberStatus `json:"members"` // its guests, by name
	Running int                 `json:"running"` // number of members that are running
	// `compliant`: enough members survive the loss of any one fault domain; `non-compliant`: the loss of some fault domain
	// would stop too many; `unprotected`: fewer members are running than must survive; `unknown`: a label is missing.
	Status ft.PairCompliance `json:"status"`
	Reason string            `json:"reason"` // Reason explains the status in a sentence. It is empty if nothing is wrong.
	// Losses shows the effect of losing each fault domain that contains a member. The fault domains are those of the policy's
	// level and other labels, unless the group has its own `separate_by`.
	Losses []GroupLoss `json:"losses"`
	// The level and other labels that define the group's fault domains, overriding the policy.
	SeparateBy ft.SeparateBy `json:"separate_by,omitempty"`
}

// Key returns the name of a member in plans, like ft.Group.Key.
func (g *GroupStatus) Key(i int) string {
	return ft.MemberKey(g.Name, g.Members, i, func(m GroupMemberStatus) string { return m.Domain })
}

// GroupMemberStatus is a member with its fault domain.
type GroupMemberStatus struct {
	InstanceStatus
	Runs   bool   `json:"runs"`             // the member is running on a host that is not dead
	Why    string `json:"why,omitempty"`    // why the member is not running
	Pinned bool   `json:"pinned,omitempty"` // the member must not be moved
	Pair   string `json:"pair,omitempty"`   // the pair of which the member is an instance, if any
}

// GroupLoss is the effect of losing a fault domain on a group.
type GroupLoss struct {
	Domain string `json:"domain"` // the fault domain, such as rack=r1
	Takes  int    `json:"takes"`  // the number of members running in the fault domain
	Leaves int    `json:"leaves"` // the number of members running elsewhere
}
