package fdmatrix

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// StatusVersion is the version of the status that this program writes.
const StatusVersion = 1

// Status returns the parts of the output of `ftctl status` that follow from a snapshot. A leader then adds its name, its term,
// the age of its view, the alarms and the running plan. For a snapshot file those fields stay empty, and the cluster counts as
// settled.
func Status(s ft.Snapshot) overview.Status {
	s = s.Sorted()
	t := Build(s)
	out := overview.Status{
		Version: StatusVersion,
		Settled: true,
		Level:   s.Policy.Separation,
		Summary: t.Compliance(),
		Losses:  t.Losses(),
		Matrix:  overview.StatusMatrix{Domains: t.Columns(), Cells: t.Cells()},
		Hosts:   make([]overview.HostStatus, len(s.Hosts)),
		Pairs:   make([]overview.PairStatus, len(s.Pairs)),
		Alarms:  []ft.Alarm{},
	}
	for i := range t.keys {
		out.Keys = append(out.Keys, t.keyStatus(&t.keys[i]))
	}
	for h, host := range s.Hosts {
		out.Hosts[h] = overview.HostStatus{Host: host, FaultDomain: t.Policy().Name(h), RA: s.Policy.Weights.RA(host.Free)}
	}
	for p := range s.Pairs {
		pair, row := &s.Pairs[p], t.Rows[p]
		why := t.problems(p)
		out.Pairs[p] = overview.PairStatus{
			Name: pair.Name, Mechanism: pair.Mechanism, Defined: pair.Defined,
			Primary: t.instanceStatus(pair.Primary, row.Primary),
			Status:  row.Status, Reason: why.full, Lost: row.Lost,
		}
		out.Pairs[p].DisallowedHosts = pair.DisallowedHosts(s.Hosts)
		if pair.Off != nil {
			out.Pairs[p].Off = t.instanceStatus(pair.Off, t.hostOf(pair.Off))
		}
		for _, secondary := range pair.Secondaries {
			out.Pairs[p].Secondaries = append(out.Pairs[p].Secondaries, *t.instanceStatus(&secondary, t.hostOf(&secondary)))
		}
		if why.Common != why.full {
			out.Pairs[p].Short = new(why.ShortReason)
		}
	}
	out.CountInstances()
	if len(s.Groups) > 0 {
		x := NewGroups(t)
		for g := range s.Groups {
			out.Groups = append(out.Groups, x.Judge(&s.Groups[g]))
		}
	}
	return out
}

// instanceStatus adds the host's fault domain to an instance. It returns nil if instance is nil.
func (t *Table) instanceStatus(instance *ft.Instance, host int) *overview.InstanceStatus {
	if instance == nil {
		return nil
	}
	return &overview.InstanceStatus{Instance: *instance, FaultDomain: t.Policy().Name(host)}
}

// keyStatus returns the matrix for a label other than the levels. It also counts the pairs that must differ in this label but
// whose replicas all share the primary's value.
func (t *Table) keyStatus(k *Key) overview.KeyStatus {
	n, c := len(k.Domains), newColumns(k.Domains)
	out := overview.KeyStatus{Key: k.Name, Matrix: overview.StatusMatrix{Domains: c.domains, Cells: c.cells()}}
	for _, row := range t.Rows {
		if row.Primary < 0 || row.Secondary < 0 {
			continue
		}
		shared := 0
		for _, h := range row.Secondaries() {
			a, b := k.Of[row.Primary], k.Of[h]
			if min(a, b) < 0 || max(a, b) >= n { // a host has no value for the label, or several
				continue
			}
			out.Matrix.Cells[c.position[a]][c.position[b]]++
			if a == b {
				shared++
			}
		}
		if shared > len(row.Others) && row.Has(k.Name) {
			out.Shared++
		}
	}
	return out
}
