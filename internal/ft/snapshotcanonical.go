package ft

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"ftagent/internal/base/text"
)

// A Snapshot describes the hosts and protected guests from which the planner makes a plan. Each plan records a hash of its
// snapshot, the fingerprint, so equal snapshots must always give the same bytes. This file sorts a snapshot and writes it as
// JSON in that canonical form. In the append functions, key is the literal JSON text that precedes a value, including any comma
// or opening brace.

// Sorted returns the snapshot with hosts, pairs, rules and groups sorted bytewise by name, which is their order in JSON. Lists
// that were already sorted are shared with s, so treat the result as read-only.
func (s Snapshot) Sorted() Snapshot { return s.sortedBy(strings.Compare) }

// Natural is like Sorted, but uses natural order (host-9 before host-10), which is the order in which the planner considers
// hosts and pairs.
func (s Snapshot) Natural() Snapshot { return s.sortedBy(text.CompareNatural[string]) }

func (s Snapshot) sortedBy(compare func(a, b string) int) Snapshot {
	s.Hosts = sorted(s.Hosts, func(h *Host) string { return string(h.Name) }, compare)
	s.Pairs = sorted(s.Pairs, func(p *Pair) string { return p.Name }, compare)
	s.Rules = sorted(s.Rules, func(r *Rule) string { return r.Name }, compare)
	s.Groups = sorted(s.Groups, func(g *Group) string { return g.Name }, compare)
	return s
}

// sorted returns the list stably sorted by name. Most lists are large and already sorted, so such a list is returned without
// being copied.
func sorted[T any](list []T, name func(*T) string, compare func(a, b string) int) []T {
	type place struct {
		name  string
		index int
	}
	byName := func(a, b place) int { return cmp.Or(compare(a.name, b.name), a.index-b.index) }
	alreadySorted := true
	for i := 1; alreadySorted && i < len(list); i++ {
		alreadySorted = compare(name(&list[i-1]), name(&list[i])) <= 0
	}
	if alreadySorted {
		return list
	}
	order := make([]place, len(list)) // Sorting names and indexes is much faster than sorting whole pairs.
	for i := range list {
		order[i] = place{name(&list[i]), i}
	}
	slices.SortFunc(order, byName)
	out := make([]T, len(list))
	for i := range order {
		out[i] = list[order[i].index]
	}
	return out
}

// Canonical returns the snapshot as JSON in a canonical form: sorted by name, with one line per host,
// pair and rule. `ftctl cluster dump` writes this form.
//
// The output equals that of encoding/json, which a test checks. Writing it by hand takes a tenth of
// the time, and every plan needs its snapshot's fingerprint.
func (s Snapshot) Canonical() []byte {
	return s.appendTo(make([]byte, 0, 400*(len(s.Hosts)+len(s.Pairs)+4)), keepBytes)
}

// appendTo appends the canonical bytes to b. After each line it calls flush, which may consume the bytes so far, and returns
// the buffer to continue with.
func (s Snapshot) appendTo(b []byte, flush func([]byte) []byte) []byte {
	s = s.Sorted()
	b = append(b, "{\n  \"version\": "...)
	b = strconv.AppendInt(b, int64(s.Version), 10)
	b = append(b, ",\n  \"policy\": "...)
	b = appendPolicy(b, s.Policy)
	b = append(b, ",\n  \"hosts\": ["...)
	b = appendLines(b, s.Hosts, appendHost, flush)
	b = append(b, "],\n  \"pairs\": ["...)
	b = appendLines(b, s.Pairs, appendPair, flush)
	b = appendOptionalList(b, "rules", s.Rules, appendRule, flush)
	b = appendOptionalList(b, "groups", s.Groups, appendJSON, flush)
	return append(b, canonicalEnd...)
}

// canonicalEnd closes the last list of the canonical form, and the snapshot itself.
const canonicalEnd = "]\n}\n"

// ExtendCanonical adds a list to the result of Canonical, unless the list is empty. It may overwrite canonical.
func ExtendCanonical[T any](canonical []byte, key string, list []T) []byte {
	b := bytes.TrimSuffix(canonical, []byte(canonicalEnd))
	b = appendOptionalList(b, key, list, appendJSON, keepBytes)
	return append(b, canonicalEnd...)
}

// keepBytes is the flush function that consumes nothing.
func keepBytes(b []byte) []byte { return b }

// appendOptionalList closes the preceding JSON list, appends the new one, and leaves it unclosed. It appends nothing if the new
// list is empty.
func appendOptionalList[T any](b []byte, key string, list []T, appendItem func([]byte, *T) []byte, flush func([]byte) []byte) []byte {
	if len(list) == 0 {
		return b
	}
	return appendLines(fmt.Appendf(b, "],\n  %q: [", key), list, appendItem, flush)
}

// appendLines appends the items of a JSON list, one per line, without the brackets.
func appendLines[T any](b []byte, list []T, appendItem func([]byte, *T) []byte, flush func([]byte) []byte) []byte {
	for i := range list {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(b, "\n    "...)
		b = flush(appendItem(b, &list[i]))
	}
	if len(list) > 0 {
		b = append(b, "\n  "...)
	}
	return b
}

func appendJSON[T any](b []byte, v *T) []byte {
	out, err := json.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("ft: a %T is not JSON: %v", v, err))
	}
	return append(b, out...)
}

func appendPolicy(b []byte, p Policy) []byte {
	b = appendText(b, `{"separation": `, p.Separation.String())
	b = appendNames(b, `, "keys": [`, p.Keys)
	b = appendText(b, `, "approach": `, p.Approach.String())
	b = appendFloat(b, `, "weights": {"cpu": `, p.Weights.CPU)
	b = appendFloat(b, `, "memory": `, p.Weights.Memory)
	b = appendFloat(b, `, "disk": `, p.Weights.Disk)
	b = appendFloat(b, `, "nic": `, p.Weights.NIC)
	b = appendInt(b, `}, "limits": {"cluster": `, int64(p.Limits.Cluster))
	b = appendInt(b, `, "host_out": `, int64(p.Limits.HostOut))
	b = appendInt(b, `, "host_in": `, int64(p.Limits.HostIn))
	if p.Limits.DomainOut != nil {
		b = appendInt(b, `, "domain_out": `, int64(*p.Limits.DomainOut))
	}
	if p.Limits.DomainIn != nil {
		b = appendInt(b, `, "domain_in": `, int64(*p.Limits.DomainIn))
	}
	b = append(b, '}')
	if p.SyncBandwidthMiB != 0 {
		b = appendInt(b, `, "colo_bandwidth_mib_per_s": `, p.SyncBandwidthMiB)
	}
	if p.BandwidthMiB != 0 {
		b = appendInt(b, `, "bandwidth_mib_per_s": `, p.BandwidthMiB)
	}
	if p.Reserve != ReserveEachReplica {
		b = appendText(b, `, "reserve": `, p.Reserve.String())
	}
	return append(b, '}')
}

// appendNames appends a JSON list of names, or nothing if there are none. key is the text up to and including the opening
// bracket.
func appendNames[T ~string](b []byte, key string, names []T) []byte {
	prefix := key
	for _, name := range names {
		b = appendText(b, prefix, string(name))
		prefix = ", "
	}
	if len(names) > 0 {
		b = append(b, ']')
	}
	return b
}

func appendHost(b []byte, h *Host) []byte {
	b = appendText(b, `{"name": `, string(h.Name))
	b = append(b, `, "labels": {`...)
	comma := ""
	for i, v := range [4]string{h.Labels.Datacenter, h.Labels.Pod, h.Labels.Rack, h.Labels.Chassis} {
		if v != "" {
			b = append(b, comma...)
			b = appendText(b, [4]string{`"datacenter": `, `"pod": `, `"rack": `, `"chassis": `}[i], v)
			comma = ", "
		}
	}
	b = appendCustomLabels(b, h.Labels.More, comma != "")
	b = appendResources(b, `, "capacity": `, h.Capacity)
	b = appendResources(b, `, "free": `, h.Free)
	if !h.Used.IsZero() {
		b = appendInt(b, `, "used": {"cpu": `, h.Used.CPU)
		b = append(appendInt(b, `, "memory_mib": `, h.Used.MemoryMiB), '}')
	}
	b = appendText(b, `, "state": `, h.State.String())
	b = strconv.AppendBool(append(b, `, "cordoned": `...), h.Cordoned)
	b = strconv.AppendBool(append(b, `, "draining": `...), h.Draining)
	if u := h.Unable; u != (Unable{}) {
		b = append(b, `, "unable": {`...)
		comma = ""
		if u.Mirror != "" {
			b = appendText(b, `"mirror": `, u.Mirror)
			comma = ", "
		}
		if u.COLO != "" {
			b = appendText(b, comma+`"colo": `, u.COLO)
			comma = ", "
		}
		if u.Unsupported {
			b = append(b, comma+`"older": true`...)
		}
		b = append(b, '}')
	}
	return append(b, '}')
}

func appendPair(b []byte, p *Pair) []byte {
	b = appendText(b, `{"name": `, p.Name)
	b = appendText(b, `, "mechanism": `, p.Mechanism.String())
	b = appendInstance(b, `, "primary": `, p.Primary)
	secondary, others := SplitSecondaries(p.Secondaries)
	b = appendInstance(b, `, "secondary": `, secondary)
	if len(others) > 0 {
		prefix := `, "others": [`
		for i := range others {
			b = appendInstance(b, prefix, &others[i])
			prefix = ", "
		}
		b = append(b, ']')
	}
	if p.Replicas != 0 {
		b = appendInt(b, `, "replicas": `, int64(p.Replicas))
	}
	b = appendNames(b, `, "allowed_hosts": [`, p.AllowedHosts)
	b = appendResources(b, `, "demand": `, p.Demand)
	if p.CacheMiB != 0 {
		b = appendInt(b, `, "cache_mib": `, p.CacheMiB)
	}
	if p.Separation != LevelUnset {
		b = appendText(b, `, "separation": `, p.Separation.String())
	}
	b = appendNames(b, `, "separate_by": [`, p.SeparateBy)
	b = strconv.AppendBool(append(b, `, "pinned": `...), p.Pinned)
	if p.CopyGiB != 0 {
		b = appendInt(b, `, "copy_gib": `, p.CopyGiB)
	}
	if p.Strict {
		b = append(b, `, "strict": true`...)
	}
	if p.Conflict != "" {
		b = appendText(b, `, "conflict": `, p.Conflict)
	}
	if p.Unseen != "" {
		b = appendText(b, `, "unseen": `, p.Unseen)
	}
	if p.Off != nil {
		b = appendInstance(b, `, "off": `, p.Off)
	}
	if p.Former != "" {
		b = appendText(b, `, "former": `, string(p.Former))
	}
	b = appendNames(b, `, "other_formers": [`, p.OtherFormers)
	if len(p.Namesakes) > 0 {
		b = appendJSON(append(b, `, "namesakes": `...), &p.Namesakes)
	}
	if p.Suspended != "" {
		b = appendText(b, `, "suspended": `, p.Suspended)
	}
	if p.Waits != "" {
		b = appendText(b, `, "waits": `, p.Waits)
	}
	if p.Priority != 0 {
		b = appendInt(b, `, "priority": `, int64(p.Priority))
	}
	if p.Resident {
		b = append(b, `, "resident": true`...)
	}
	if !p.BootExtra.IsZero() {
		b = appendInt(b, `, "boot_extra": {"cpu": `, p.BootExtra.CPU)
		b = append(appendInt(b, `, "memory_mib": `, p.BootExtra.MemoryMiB), '}')
	}
	if p.FirstCopy {
		b = append(b, `, "first_copy": true`...)
	}
	return append(b, '}')
}

func appendInstance(b []byte, key string, instance *Instance) []byte {
	b = append(b, key...)
	if instance == nil {
		return append(b, "null"...)
	}
	b = appendText(b, `{"domain": `, instance.Domain)
	b = appendText(b, `, "host": `, string(instance.Host))
	if instance.UUID != "" {
		b = appendText(b, `, "uuid": `, instance.UUID)
	}
	return append(b, '}')
}

func appendRule(b []byte, r *Rule) []byte {
	b = appendText(b, `{"name": `, r.Name)
	b = appendText(b, `, "type": `, r.Type.String())
	b = append(b, `, "members": [`...)
	comma := ""
	for _, m := range sorted(r.Members, func(m *string) string { return *m }, strings.Compare) {
		b = appendText(b, comma, m)
		comma = ", "
	}
	b = appendText(b, `], "scope": `, r.Scope.String())
	b = appendText(b, `, "level": `, max(r.Level, LevelHost).String())
	return append(b, '}')
}

func appendResources(b []byte, key string, r Resources) []byte {
	b = append(b, key...)
	b = appendInt(b, `{"cpu": `, r.CPU)
	b = appendInt(b, `, "memory_mib": `, r.MemoryMiB)
	b = appendInt(b, `, "disk_gib": `, r.DiskGiB)
	b = appendInt(b, `, "nic_mbps": `, r.NICMbps)
	if r.HugeMiB != 0 {
		b = appendInt(b, `, "huge_mib": `, r.HugeMiB)
	}
	return append(b, '}')
}

func appendInt(b []byte, key string, v int64) []byte {
	return strconv.AppendInt(append(b, key...), v, 10)
}

// appendFloat writes the same as encoding/json. Validate rejects values that JSON cannot express.
func appendFloat(b []byte, key string, v float64) []byte {
	out, err := json.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("ft: a weight is not a number: %v", err))
	}
	return append(append(b, key...), out...)
}

// appendText appends key verbatim, followed by v as a JSON string. It calls encoding/json only if v needs escaping.
func appendText(b []byte, key, v string) []byte {
	b = append(b, key...)
	for i := range len(v) {
		if mayNeedEscape(v[i]) {
			out, err := json.Marshal(v)
			if err != nil {
				panic(fmt.Sprintf("ft: a string is not JSON: %v", err))
			}
			return append(b, out...)
		}
	}
	b = append(b, '"')
	b = append(b, v...)
	return append(b, '"')
}

// mayNeedEscape reports whether encoding/json might escape a string that contains the byte c.
func mayNeedEscape(c byte) bool {
	switch c {
	case '"', '\\', '<', '>', '&':
		return true
	}
	return c < ' ' || c > '~'
}

// Fingerprint returns "sha256:…" of the canonical bytes, so it does not depend on the order or
// formatting of the input.
func (s Snapshot) Fingerprint() string {
	if s.Policy.Reserve == ReserveEachReplica {
		s = s.WithoutReserveFacts()
	}
	sum := sha256.New()
	const chunkBytes = 32 << 10 // small enough to fit into the processor's cache
	rest := s.appendTo(make([]byte, 0, 2*chunkBytes), func(b []byte) []byte {
		if len(b) < chunkBytes {
			return b
		}
		sum.Write(b)
		return b[:0]
	})
	sum.Write(rest)
	return "sha256:" + hex.EncodeToString(sum.Sum(nil))
}
