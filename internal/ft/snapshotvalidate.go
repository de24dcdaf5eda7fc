package ft

import (
	"fmt"
	"math"
)

// amountMax is the limit for every amount in a snapshot, so that sums over a cluster cannot overflow.
const amountMax = 1 << 44

// Validate returns the first error in a snapshot as a *SnapshotError, or nil. It checks names,
// amounts, references and limits (docs/formats.md), and takes about 5 ms for 20,000 pairs.
func (s Snapshot) Validate() error {
	if s.Version != SnapshotVersion {
		return WrongSnapshotVersion(int64(s.Version))
	}
	if err := s.Policy.validate(); err != nil {
		return err
	}
	hosts := make(map[HostID]int32, len(s.Hosts)) // index in the list, by name
	for i := range s.Hosts {
		h := &s.Hosts[i]
		if err := h.validate(); err != nil {
			return InList(err, "hosts", i)
		}
		if _, twice := hosts[h.Name]; twice {
			return InList(SnapshotErrorf("name", "%q twice", h.Name), "hosts", i)
		}
		hosts[h.Name] = int32(i)
	}
	maxInstances := 0
	for i := range s.Pairs {
		// Primary and Off, plus the secondaries.
		maxInstances += 2 + len(s.Pairs[i].Secondaries)
	}
	pairs := newNameTable(len(s.Pairs))
	guests := newNameTable(maxInstances)
	for i := range s.Pairs {
		p := &s.Pairs[i]
		if err := p.validate(); err != nil {
			return InList(err, "pairs", i)
		}
		if err := s.registerInstances(i, hosts, guests); err != nil {
			return InList(err, "pairs", i)
		}
		if pairs.add(p.Name, everywhere, int32(i)) != int32(i) {
			return InList(SnapshotErrorf("name", "%q twice", p.Name), "pairs", i)
		}
	}
	rules := make(map[string]bool, len(s.Rules))
	for i := range s.Rules {
		r := &s.Rules[i]
		if err := r.validate(pairs); err != nil {
			return InList(err, "rules", i)
		}
		if rules[r.Name] {
			return InList(SnapshotErrorf("name", "%q twice", r.Name), "rules", i)
		}
		rules[r.Name] = true
	}
	return s.validateGroups(hosts)
}

func (p Policy) validate() error {
	if p.Separation < LevelHost || p.Separation > LevelDatacenter {
		return SnapshotErrorf("policy.separation", "not a level")
	}
	if err := checkKeys(p.Keys); err != nil {
		return SnapshotErrorf("policy.keys", "%v", err)
	}
	if p.Approach > ApproachOptimal {
		return SnapshotErrorf("policy.approach", "not an approach")
	}
	if p.Reserve > ReserveOneFailure {
		return SnapshotErrorf("policy.reserve", "want %s", reserveModeNames.List())
	}
	w := p.Weights
	for i, v := range [4]float64{w.CPU, w.Memory, w.Disk, w.NIC} {
		if v < 0 || math.IsNaN(v) || v > 1e6 {
			return SnapshotErrorf("policy.weights."+[4]string{"cpu", "memory", "disk", "nic"}[i], "%v is not a weight: want 0 to 1000000", v)
		}
	}
	l := p.Limits
	for i, v := range [5]*int{&l.Cluster, &l.HostOut, &l.HostIn, l.DomainOut, l.DomainIn} {
		if v != nil && *v < 1 {
			return SnapshotErrorf("policy.limits."+[5]string{"cluster", "host_out", "host_in", "domain_out", "domain_in"}[i],
				"%d would prevent all migrations: want 1 or more", *v)
		}
	}
	if err := checkAmount("policy.bandwidth_mib_per_s", p.BandwidthMiB); err != nil {
		return err
	}
	return checkAmount("policy.colo_bandwidth_mib_per_s", p.SyncBandwidthMiB)
}

func (h *Host) validate() error {
	if err := checkNameFast(string(h.Name)); err != nil {
		return SnapshotErrorf("name", "%v", err)
	}
	l := h.Labels
	for i, v := range [4]string{l.Datacenter, l.Pod, l.Rack, l.Chassis} {
		if v == "" {
			continue // not part of the path
		}
		if err := checkNameFast(v); err != nil {
			return SnapshotErrorf("labels."+[4]string{"datacenter", "pod", "rack", "chassis"}[i], "%v", err)
		}
	}
	if h.State > StateDead {
		return SnapshotErrorf("state", "not a host state")
	}
	if err := h.Capacity.validate("capacity"); err != nil {
		return err
	}
	if err := h.Free.validate("free"); err != nil {
		return err
	}
	if err := (Resources{CPU: h.Used.CPU, MemoryMiB: h.Used.MemoryMiB}).validate("used"); err != nil {
		return err
	}
	if h.Free.Fits(h.Capacity) {
		return nil
	}
	for n, name := range ResourceNames {
		if h.Free.At(n) > h.Capacity.At(n) {
			return SnapshotErrorf("free."+name, "%d is above the capacity of %d", h.Free.At(n), h.Capacity.At(n))
		}
	}
	if h.Free.HugeMiB > h.Capacity.HugeMiB || h.Free.Ordinary() > h.Capacity.Ordinary() {
		return SnapshotErrorf("free.huge_mib", "%d MiB in huge pages and %d others are above the capacity of %d and %d",
			h.Free.HugeMiB, h.Free.Ordinary(), h.Capacity.HugeMiB, h.Capacity.Ordinary())
	}
	return nil
}

func (r Resources) validate(path string) error {
	if r.HugeMiB < 0 || r.HugeMiB > max(r.MemoryMiB, 0) {
		return SnapshotErrorf(path+".huge_mib", "%d is not part of memory_mib, %d", r.HugeMiB, r.MemoryMiB)
	}
	// One test for all four: the OR is below amountMax, a power of two, only if every amount is.
	if uint64(r.CPU)|uint64(r.MemoryMiB)|uint64(r.DiskGiB)|uint64(r.NICMbps) < amountMax {
		return nil
	}
	for n, name := range ResourceNames {
		if err := checkAmount(path+"."+name, r.At(n)); err != nil {
			return err
		}
	}
	return nil
}

// checkNameFast is CheckName, but skips the regular expression for valid names: checking 20,000 pairs takes 1 ms instead of 15.
func checkNameFast(s string) error {
	for i := range len(s) {
		c := s[i]
		switch {
		case c >= 'a' && c <= 'z', c >= '0' && c <= '9', c >= 'A' && c <= 'Z':
		case i > 0 && isNamePunctuation(c):
		default:
			return CheckName(s)
		}
	}
	if s == "" || len(s) > 128 {
		return CheckName(s)
	}
	return nil
}

// isNamePunctuation reports whether c is one of the punctuation characters that a name may contain after its first character.
func isNamePunctuation(c byte) bool {
	switch c {
	case '-', '.', '_', ':':
		return true
	}
	return false
}

// checkAmount returns a SnapshotError if v is negative or too large.
func checkAmount(path string, v int64) error {
	switch {
	case v < 0:
		return SnapshotErrorf(path, "%d is negative", v)
	case v >= amountMax:
		return SnapshotErrorf(path, "%d is too large", v)
	}
	return nil
}

func (p *Pair) validate() error {
	if err := checkNameFast(p.Name); err != nil {
		return SnapshotErrorf("name", "%v", err)
	}
	if p.Mechanism >= MechanismUnknown {
		return SnapshotErrorf("mechanism", "not a mechanism")
	}
	if p.Separation > LevelDatacenter {
		return SnapshotErrorf("separation", "not a level")
	}
	if err := p.SeparateBy.Check(); err != nil {
		return SnapshotErrorf("separate_by", "%v", err)
	}
	if primary, secondary := p.Primary, p.FirstSecondary(); primary != nil && secondary != nil {
		if primary.Domain == secondary.Domain && primary.Host == secondary.Host {
			return SnapshotErrorf("secondary", "is the primary itself: domain %q on host %q", secondary.Domain, secondary.Host)
		}
	}
	if err := p.AllowedHosts.Check(); err != nil {
		return SnapshotErrorf("allowed_hosts", "%v", err)
	}
	if len(p.AllowedHosts) > 0 && !p.Mechanism.IsMirroredOrCOLO() {
		return SnapshotErrorf("allowed_hosts", "only a mirrored guest or a COLO pair can be restricted")
	}
	if err := p.validateSet(); err != nil {
		return err
	}
	if err := p.Demand.validate("demand"); err != nil {
		return err
	}
	if p.CacheMiB < 0 || p.CacheMiB > p.Demand.Ordinary() {
		return SnapshotErrorf("cache_mib", "%d is not part of the demand's ordinary memory, %d", p.CacheMiB, p.Demand.Ordinary())
	}
	return checkAmount("copy_gib", p.CopyGiB)
}

// registerInstances adds the primary and the secondaries of the pair with the given index to guests. It checks that they are on
// known hosts and belong to no other pair.
func (s *Snapshot) registerInstances(pair int, hosts map[HostID]int32, guests *nameTable) error {
	p := &s.Pairs[pair]
	instances := []*Instance{p.Primary, p.Off}
	paths := []string{"primary", "off"}
	for i := range p.Secondaries {
		instances = append(instances, &p.Secondaries[i])
		paths = append(paths, secondaryPath(i))
	}
	for i, instance := range instances {
		if instance == nil {
			continue
		}
		path := paths[i]
		if instance.Domain == "" {
			return SnapshotErrorf(path+".domain", "empty")
		}
		host, known := hosts[instance.Host]
		if !known {
			return SnapshotErrorf(path+".host", "no host %q", instance.Host)
		}
		other := s.Pairs[guests.add(instance.Domain, host, int32(pair))].Name
		if other != p.Name { // duplicate pair names are reported elsewhere
			return SnapshotErrorf(path+".domain", "%q on host %q already belongs to pair %q", instance.Domain, instance.Host, other)
		}
	}
	return nil
}

func (r *Rule) validate(pairs *nameTable) error {
	if err := checkNameFast(r.Name); err != nil {
		return SnapshotErrorf("name", "%v", err)
	}
	if r.Type != RuleAffinity && r.Type != RuleAntiAffinity {
		return SnapshotErrorf("type", "not a rule type")
	}
	if r.Scope > ScopeBoth {
		return SnapshotErrorf("scope", "not a scope")
	}
	if r.Level > LevelDatacenter {
		return SnapshotErrorf("level", "not a level")
	}
	if len(r.Members) == 0 {
		return SnapshotErrorf("members", "empty")
	}
	seen := make(map[string]bool, len(r.Members))
	for i, m := range r.Members {
		switch {
		case !pairs.has(m, everywhere):
			return SnapshotErrorf(fmt.Sprintf("members[%d]", i), "no pair %q", m)
		case seen[m]:
			return SnapshotErrorf(fmt.Sprintf("members[%d]", i), "%q twice", m)
		}
		seen[m] = true
	}
	return nil
}
