package ft

import (
	"fmt"
	"slices"
)

// GroupMetadata is the metadata that each member of a group carries (docs/formats.md, "Metadata of a guest"). It describes the
// whole group, so the group is known as long as one member is visible. If the members' metadata differ, the highest version
// wins.
type GroupMetadata struct {
	Name    string `json:"name"`
	Keep    int    `json:"keep"`    // members that must survive the loss of any one fault domain
	Version int    `json:"version"` // grows with each change to the group
	// SeparateBy replaces the policy's separation for this group.
	SeparateBy SeparateBy   `json:"separate_by,omitempty"`
	Members    []GroupGuest `json:"members"`
}

// GroupGuest is a member in the metadata of a group.
type GroupGuest struct {
	UUID   string `json:"uuid"`
	Name   string `json:"name"` // its name in libvirt
	Pinned bool   `json:"pinned,omitempty"`
}

// groupMax is the maximum number of members in a group.
const groupMax = 32

// DefaultKeep returns how many of n members must survive a loss by default: the majority, or one if there are two members.
func DefaultKeep(n int) int { return min(Majority(n), max(1, n-1)) }

// CheckKeep returns an error unless n is a valid group size and keep is a valid number of members that must survive a loss.
func CheckKeep(keep, n int) error {
	switch {
	case n < 2 || n > groupMax:
		return fmt.Errorf("%d members: want 2 to %d", n, groupMax)
	case keep < 1:
		return fmt.Errorf("keep %d of %d: want at least 1", keep, n)
	case keep >= n:
		return fmt.Errorf("keep %d of %d: the group could not survive the loss of any member; want at most %d", keep, n, n-1)
	}
	return nil
}

// Check returns an error if the metadata are not valid.
func (m *GroupMetadata) Check() error {
	if err := CheckName(m.Name); err != nil {
		return err
	}
	for i, g := range m.Members {
		switch {
		case g.UUID == "" || g.Name == "":
			return fmt.Errorf("member %d has no name or no uuid", i+1)
		case slices.ContainsFunc(m.Members[:i], func(o GroupGuest) bool { return o.UUID == g.UUID }):
			return fmt.Errorf("member %s is listed twice", g.Name)
		}
	}
	if err := m.SeparateBy.Check(); err != nil {
		return fmt.Errorf("separate-by: %w", err)
	}
	return CheckKeep(m.Keep, len(m.Members))
}

// Has reports whether a guest is a member.
func (m *GroupMetadata) Has(uuid string) bool {
	return slices.ContainsFunc(m.Members, func(g GroupGuest) bool { return g.UUID == uuid })
}

// Group is a set of guests of which a certain number must survive the loss of any one fault domain.
type Group struct {
	Name    string        `json:"name"`    // the group's name
	Keep    int           `json:"keep"`    // members that must survive the loss of any one fault domain
	Members []GroupMember `json:"members"` // its guests, by name
	// The level and other labels that define the group's fault domains, overriding the policy.
	SeparateBy SeparateBy `json:"separate_by,omitempty"`
}

// GroupMember is a guest in a group.
type GroupMember struct {
	Instance
	// Down is the reason why the member is not running, such as shut-off. Omitted if it runs as long as its host does. If the
	// member was not seen on any host, `host` is empty.
	Down    string    `json:"down,omitempty"`
	Demand  Resources `json:"demand"`             // the resources that the member uses on its host
	CopyGiB int64     `json:"copy_gib,omitempty"` // storage that must be copied to move it, in GiB
	Pinned  bool      `json:"pinned,omitempty"`   // the member must not be moved
	// Pair is the pair of which the member is an instance, if any. The member is then moved as part of that pair.
	Pair string `json:"pair,omitempty"`
}

// MoveMiB returns how much a move of the member copies: its memory, and storage that is not shared.
func (m *GroupMember) MoveMiB() int64 { return m.Demand.MemoryMiB + 1024*m.CopyGiB }

// Key returns the name that plans use for the member with index i. It never equals the name of a pair.
func (g *Group) Key(i int) string {
	return MemberKey(g.Name, g.Members, i, func(m GroupMember) string { return m.Domain })
}

// MemberKey returns GROUP/NAME for the member with index i, and appends the member's number if its name is not unique.
func MemberKey[M any](group string, members []M, i int, name func(M) string) string {
	memberName := name(members[i])
	for j := range members {
		if j != i && name(members[j]) == memberName { // two members on different hosts have the same name
			return fmt.Sprintf("%s/%s/%d", group, memberName, i+1)
		}
	}
	return group + "/" + memberName
}

// AsPair returns the member with index i in the form in which plans move it: as a pair with a secondary and no primary.
func (g *Group) AsPair(i int) Pair {
	m := &g.Members[i]
	instance := m.Instance
	return Pair{Name: g.Key(i), Secondaries: []Instance{instance}, Demand: m.Demand, CopyGiB: m.CopyGiB, Pinned: m.Pinned}
}

// GroupOutcome is the status of a group before and after a plan.
type GroupOutcome struct {
	Name   string         `json:"name"`             // the group's name
	Before PairCompliance `json:"before"`           // its status before the plan
	After  PairCompliance `json:"after"`            // its status after all moves
	Reason string         `json:"reason,omitempty"` // the problem that remains after the plan, if any
	Remedy string         `json:"remedy,omitempty"` // what an operator can do about the remaining problem
	// Staying lists the members that should leave their host but cannot. Members that are in pairs are listed under the plan's
	// `unresolved` and `staying` instead.
	Staying []GroupStaying `json:"staying,omitempty"`
}

// GroupStaying is a member that stays on a host which is being drained.
type GroupStaying struct {
	Domain string `json:"domain"` // its name in libvirt
	Host   HostID `json:"host"`   // the host that is being drained
	Reason string `json:"reason"` // why it stays, in a few words
}

// GroupSet is a request to make guests a group. The group is written to both the live and the persistent metadata of each
// guest.
type GroupSet struct {
	Name string `json:"name"` // the group's name
	// The guests, by their names in libvirt; HOST/GUEST if two have the same name.
	Members []string `json:"members"`
	Keep    int      `json:"keep,omitempty"`   // Keep is the number of members that must survive a loss. The default is the majority.
	Pinned  []string `json:"pinned,omitempty"` // the members that must not be moved
	// The level and other labels that define the group's fault domains, overriding the policy.
	SeparateBy SeparateBy `json:"separate_by,omitempty"`
}

// validateGroups returns the first error in the groups. The keys of hosts are the known hosts.
func (s *Snapshot) validateGroups(hosts map[HostID]int32) error {
	names := map[string]bool{}
	guests := map[Instance]string{}
	for i := range s.Groups {
		g := &s.Groups[i]
		if err := CheckName(g.Name); err != nil {
			return InList(SnapshotErrorf("name", "%v", err), "groups", i)
		}
		if names[g.Name] {
			return InList(SnapshotErrorf("name", "%q twice", g.Name), "groups", i)
		}
		names[g.Name] = true
		if err := CheckKeep(g.Keep, len(g.Members)); err != nil {
			return InList(SnapshotErrorf("keep", "%v", err), "groups", i)
		}
		if err := g.SeparateBy.Check(); err != nil {
			return InList(SnapshotErrorf("separate_by", "%v", err), "groups", i)
		}
		for j := range g.Members {
			m := &g.Members[j]
			path := fmt.Sprintf("members[%d].", j)
			guest := Instance{Domain: m.Domain, Host: m.Host}
			if m.Domain == "" {
				return InList(SnapshotErrorf(path+"domain", "missing"), "groups", i)
			}
			if _, known := hosts[m.Host]; !known && m.Host != "" {
				return InList(SnapshotErrorf(path+"host", "no host %q", m.Host), "groups", i)
			}
			if otherGroup, twice := guests[guest]; twice && m.Host != "" {
				return InList(SnapshotErrorf(path+"domain", "%q on host %q is already in group %q", m.Domain, m.Host, otherGroup), "groups", i)
			}
			guests[guest] = g.Name
			if err := m.Demand.validate(path + "demand"); err != nil {
				return InList(err, "groups", i)
			}
			if err := checkAmount(path+"copy_gib", m.CopyGiB); err != nil {
				return InList(err, "groups", i)
			}
		}
	}
	return nil
}

// GroupOf returns the group of a guest, or nil.
func (s *Snapshot) GroupOf(uuid string) *Group {
	for i := range s.Groups {
		if slices.ContainsFunc(s.Groups[i].Members, func(m GroupMember) bool { return m.UUID == uuid }) {
			return &s.Groups[i]
		}
	}
	return nil
}

// Movable returns everything that a plan can move: the pairs, followed by the members of groups as pairs. The result must not
// be changed.
func (s *Snapshot) Movable() []Pair {
	all := slices.Clip(s.Pairs) // copied only if there are groups
	for g := range s.Groups {
		for i := range s.Groups[g].Members {
			all = append(all, s.Groups[g].AsPair(i))
		}
	}
	return all
}
