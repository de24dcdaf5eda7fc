package reserve

import (
	"slices"

	"ftagent/internal/ft"
)

// label is one way in which hosts fail together: a level such as rack, or a custom label such as power.
type label struct {
	level ft.Level // LevelUnset for a custom label
	key   string   // the name of a custom label
	// inPolicy is true if every guest must survive the loss of one of the label's fault domains. Otherwise only some guests
	// have requested the label, and only the hosts of their replicas reserve for it.
	inPolicy bool
	names    []string // per fault domain: its name for messages, such as "rack r1"
	// domainOf is each host's index in names. It is -1 if the host does not have the label, or has several values and so
	// survives the loss of any one.
	domainOf []int
}

// failure is the loss of one fault domain. Its fields are indices into Cluster.labels and label.names.
type failure struct{ label, domain int }

// findLabels lists the labels by which the policy or any pair separates instances, beginning with the policy's level. A single
// host can always fail, whatever its labels are.
func (c *Cluster) findLabels(pairs []ft.Pair) {
	c.addLabel(label{level: max(c.policy.Separation, ft.LevelHost), inPolicy: true})
	for _, key := range c.policy.Keys {
		c.addLabel(label{key: key, inPolicy: true})
	}
	c.addLabel(label{level: ft.LevelHost, inPolicy: true})
	for i := range pairs {
		c.addLabelsOf(&pairs[i])
	}
}

// addLabelsOf adds the labels that a pair has requested for itself.
func (c *Cluster) addLabelsOf(p *ft.Pair) {
	if p.Separation == ft.LevelUnset && len(p.SeparateBy) == 0 {
		return
	}
	c.addLabel(label{level: p.Level(c.policy)})
	for _, key := range p.Keys(c.policy) {
		c.addLabel(label{key: key})
	}
}

// addLabel groups the hosts by a label, unless the cluster has that label already.
func (c *Cluster) addLabel(l label) {
	if slices.ContainsFunc(c.labels, func(o label) bool { return o.level == l.level && o.key == l.key }) {
		return
	}
	known := make(map[string]int, len(c.Hosts))
	l.domainOf = make([]int, len(c.Hosts))
	for i := range c.Hosts {
		name := l.domainName(c.Hosts[i].facts)
		if name == "" {
			l.domainOf[i] = -1
			continue
		}
		d, found := known[name]
		if !found {
			d = len(l.names)
			known[name] = d
			l.names = append(l.names, name)
		}
		l.domainOf[i] = d
	}
	c.labels = append(c.labels, l)
	for i := range c.Hosts {
		c.Hosts[i].recount()
	}
}

// domainName names the fault domain whose loss would stop a host. It returns an empty string if there is none.
func (l *label) domainName(h *ft.Host) string {
	if l.level == ft.LevelHost {
		return string(h.Name)
	}
	if l.level != ft.LevelUnset {
		if path := h.Domain(l.level); path != "" {
			return l.level.String() + " " + string(path)
		}
		return ""
	}
	if values := h.Labels.More.Values(l.key); len(values) == 1 {
		return l.key + " " + values[0]
	}
	return ""
}

// isPromisedTo reports whether a pair must survive the loss of one of the label's fault domains.
func (l *label) isPromisedTo(p *ft.Pair, policy *ft.Policy) bool {
	switch {
	case l.inPolicy:
		return true
	case l.level != ft.LevelUnset:
		return p.Level(*policy) == l.level
	}
	return slices.Contains(p.Keys(*policy), l.key)
}

// failureOf returns the failure at the label with index l that would stop the host from and spare h. It returns false if there
// is none, or if from is nil.
func (h *Host) failureOf(l int, from *Host) (failure, bool) {
	if from == nil {
		return failure{}, false
	}
	of := h.cluster.labels[l].domainOf
	d := of[from.index]
	return failure{l, d}, d >= 0 && d != of[h.index]
}

// nameOf names the fault domain that is lost in a failure.
func (c *Cluster) nameOf(f failure) string { return c.labels[f.label].names[f.domain] }
