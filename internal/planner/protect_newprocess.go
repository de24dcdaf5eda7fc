package planner

import (
	"cmp"
	"fmt"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// NewProcess describes a live migration that gives an unprotected guest a new QEMU process, so that the guest can be protected
// without a restart.
type NewProcess struct {
	Via       ft.HostID // the host to migrate it to
	Back      bool      // whether to migrate it back to its own host afterwards
	Secondary ft.HostID // the host that can take its secondary then
}

// newProcessHostsMax limits the number of hosts that NewProcesses examines in detail.
const newProcessHostsMax = 8

// NewProcesses returns the possible migrations for a guest, the host with the most free capacity first. If there are none, why
// gives the reason. The guest is described as the pair that it will become, with its primary on its current host. If spec.Host
// is empty, any host will do.
//
// A migration that copies the guest's disks leaves a stale copy on the source host. That host cannot take the secondary until
// an operator deletes the copy.
func NewProcesses(s ft.Snapshot, guest ft.Pair, spec wire.MigrateSpec) (all []NewProcess, why string, err error) {
	primaryHost := guest.Primary.Host
	type slot struct {
		host ft.HostID
		left float64 // the host's free resources with the guest on it, as one weighted number
	}
	var slots []slot
	t, _ := searchTable(s, keepingReserve)
	for _, h := range t.Snapshot.Hosts {
		refusal := ""
		_, closed := h.Closed()
		switch short := guest.Demand.Short(h.Free); {
		case spec.Host != "" && h.Name != spec.Host, spec.Host == "" && h.Name == primaryHost:
			continue
		case h.Name == primaryHost:
			refusal = "it already runs on that host"
		case closed != "":
			refusal = fmt.Sprintf("%s is %s", h.Name, closed)
		case !spec.Back && h.Unable.Why(guest.Mechanism) != "":
			refusal = fmt.Sprintf("%s %s", h.Name, h.Unable.Text())
		case short != "":
			refusal = fmt.Sprintf("%s has too little capacity: %s", h.Name, short)
		}
		if refusal != "" {
			why = cmp.Or(why, refusal)
			continue
		}
		slots = append(slots, slot{h.Name, s.Policy.Weights.RA(h.Free.Sub(guest.Demand))})
	}
	slices.SortFunc(slots, func(a, b slot) int {
		return cmp.Or(cmp.Compare(b.left, a.left), text.CompareNatural(a.host, b.host))
	})
	for i, c := range slots[:min(len(slots), newProcessHostsMax)] {
		secondary, obstacle, err := secondaryAfter(s, guest, c.host, spec)
		if err != nil {
			return nil, "", err
		}
		if secondary == "" {
			if i == 0 {
				why = fmt.Sprintf("after a migration to %s, %s", c.host, obstacle)
			}
			continue
		}
		all = append(all, NewProcess{Via: c.host, Back: spec.Back, Secondary: secondary})
	}
	if len(all) == 0 {
		return nil, cmp.Or(why, "there is no other host"), nil
	}
	return all, "", nil
}

// secondaryAfter returns the host for a guest's secondary after the guest has been migrated via another host. If there is none,
// the host is empty and the second result says why.
func secondaryAfter(s ft.Snapshot, guest ft.Pair, via ft.HostID, spec wire.MigrateSpec) (ft.HostID, string, error) {
	vacated, current := guest.Primary.Host, via // the host that the guest has left, and the one where it runs then
	if spec.Back {
		vacated, current = current, vacated
	}
	s = withUsed(s)
	for i := range s.Hosts {
		h := &s.Hosts[i]
		if !spec.Back && h.Name == vacated {
			vacate(&s.Policy, h, guest.Demand, true)
		}
		if !spec.Back && h.Name == current {
			occupy(&s.Policy, h, guest.Demand, true)
		}
		// If the disks are copied, a stale copy stays on the vacated host, which then cannot take the secondary.
		h.Cordoned = h.Cordoned || h.Name == vacated && guest.CopyGiB > 0
	}
	instance := *guest.Primary
	instance.Host, guest.Primary = current, &instance
	guest.FirstCopy = true
	s.Pairs = append(slices.Clip(s.Pairs), guest)
	plan, err := Plan(s.Sorted(), Options{Protect: ProtectOptions{Pairs: []string{guest.Name}, Host: spec.Secondary, Only: true}})
	switch {
	case err != nil:
		return "", "", err
	case len(plan.Moves) > 0:
		return plan.Moves[0].To, "", nil
	case len(plan.Unresolved) > 0 && guest.CopyGiB > 0:
		return "", fmt.Sprintf("%s; the stale copy of its disks on %s prevents a replica there", plan.Unresolved[0].Reason, vacated), nil
	case len(plan.Unresolved) > 0:
		return "", plan.Unresolved[0].Reason, nil
	}
	return "", "it would get no replica", nil
}

// AfterNewProcess returns the snapshot in which to plan the secondary of a guest. If the last run migrated the guest to give it
// a new process, its old images are still on the source host and would block a replica there. That host is cordoned in the
// result.
func AfterNewProcess(s ft.Snapshot, last *ft.Run, pair string) ft.Snapshot {
	p := ft.PairByName(s.Pairs, pair)
	if last == nil || p == nil {
		return s
	}
	if p.Primary == nil || p.CopyGiB == 0 {
		return s
	}
	for i, m := range last.Plan.Moves {
		migratedGuest := m.Unpaired && m.Pair == pair && last.Moves[i].Phase == ft.MoveDone
		if !migratedGuest || m.To != p.Primary.Host {
			continue
		}
		s.Hosts = slices.Clone(s.Hosts)
		for i := range s.Hosts {
			s.Hosts[i].Cordoned = s.Hosts[i].Cordoned || s.Hosts[i].Name == m.From
		}
	}
	return s
}

// PlanNewProcess returns the plan that migrates a guest as p describes, and moves nothing else.
func PlanNewProcess(s ft.Snapshot, guest ft.Pair, p NewProcess) (ft.Plan, error) {
	o := Options{Protect: ProtectOptions{Pairs: []string{}, Only: true}}
	plan, err := Plan(s, o)
	if err != nil {
		return plan, err
	}
	primaryHost, name := guest.Primary.Host, guest.Primary.Domain
	why := because(name, "gets a new QEMU process, which carries its packets itself; then its secondary can go to %s", p.Secondary)
	if guest.Mechanism.Has(ft.SharedDisks) {
		why = reason{full: fmt.Sprintf("both hosts see its disks; then its replica goes to %s", p.Secondary)}
	}
	plan.Moves = []ft.Move{{
		ID: 1, Pair: guest.Name, Domain: name, From: primaryHost, To: p.Via, Kind: ft.KindMove, After: []int{}, Wave: 1, Unpaired: true,
		Reason: why.full, Brief: why.brief,
	}}
	if p.Back {
		plan.Moves = append(plan.Moves, ft.Move{
			ID: 2, Pair: guest.Name, Domain: name, From: p.Via, To: primaryHost, Kind: ft.KindMove, After: []int{1}, Wave: 2, Unpaired: true,
			Reason: "back to its own host",
		})
	}
	plan.Unresolved = []ft.Problem{}
	for _, m := range plan.Moves {
		plan.Steps = append(plan.Steps, ft.PlanStep{Moves: []int{m.ID}, Matrix: plan.Matrix.After})
	}
	plan.ID = planID(plan, o)
	return plan, nil
}
