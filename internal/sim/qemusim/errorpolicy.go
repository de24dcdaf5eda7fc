package qemusim

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"ftagent/internal/ft"
)

// This file simulates the error policies of a guest's disks. A process keeps the policies with which it was started.

// AddErrorPolicy sets the policy "stop" on those of the given disks that have none in a guest's persistent definition.
func (h *Host) AddErrorPolicy(ctx context.Context, uuid string, targets []string) error {
	return h.on(ctx, uuid, func(d *Domain) error {
		if d.Config == nil {
			return nil
		}
		for _, target := range targets {
			if d.Config.ErrorPolicies[target] == "" {
				d.Config.setErrorPolicy(target, ft.ErrorPolicyStop)
				d.Config.AddedPolicies = append(slices.Clone(d.Config.AddedPolicies), target)
			}
		}
		return nil
	})
}

// RemoveErrorPolicy undoes AddErrorPolicy, except where the user has since chosen another policy.
func (h *Host) RemoveErrorPolicy(ctx context.Context, uuid string) error {
	return h.on(ctx, uuid, func(d *Domain) error {
		if d.Config == nil {
			return nil
		}
		for _, target := range d.Config.AddedPolicies {
			if d.Config.ErrorPolicies[target] == ft.ErrorPolicyStop {
				d.Config.setErrorPolicy(target, "")
			}
		}
		d.Config.AddedPolicies = nil
		return nil
	})
}

// setErrorPolicy sets or, if policy is empty, removes the error policy of a disk. It replaces the map, which copies of the
// definition share.
func (d *Definition) setErrorPolicy(target, policy string) {
	policies := map[string]string{}
	maps.Copy(policies, d.ErrorPolicies)
	policies[target] = policy
	maps.DeleteFunc(policies, func(_, policy string) bool { return policy == "" })
	d.ErrorPolicies = nil
	if len(policies) > 0 {
		d.ErrorPolicies = policies
	}
}

// setReplicaErrorPolicies gives a replica the error policies of its guest's next start, whose definition is originalDoc.
func (d *Definition) setReplicaErrorPolicies(originalDoc string) {
	next, _ := Read(originalDoc) // A definition that cannot be read has no policies.
	for _, k := range d.Disks {
		d.setErrorPolicy(k.Target, cmp.Or(next.ErrorPolicies[k.Target], d.ErrorPolicies[k.Target], ft.ErrorPolicyStop))
	}
}

// stopsOnErrors reports whether every error of a local disk pauses the guest.
func (q *QEMU) stopsOnErrors() bool {
	live := q.host.domains[q.uuid].Live
	return !slices.ContainsFunc(live.Disks, func(k ft.DiskSpec) bool { return live.ErrorPolicies[k.Target] != ft.ErrorPolicyStop })
}
