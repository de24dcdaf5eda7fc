package gossip

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"time"
	"unicode/utf8"

	"github.com/hashicorp/memberlist"

	"ftagent/internal/ft"
)

// This file encodes and validates the gossip messages. There are four kinds: a host's availability (its capacity and free
// resources), the current leadership, the goodbye of an agent that is stopping, and the complete state, which two hosts
// exchange periodically in memberlist's push/pull. An epoch numbers the starts of a host's agent.
//
// Every message has one byte for the version, one for the kind, and JSON with short keys. An availability takes about 130
// bytes, so that several fit into one packet.
const (
	messageVersion = 1

	kindAvailability = 'a'
	kindLeadership   = 'l'
	kindGoodbye      = 'b'
	kindState        = 's'
)

// Limits for what is sent and accepted.
const (
	messageMax    = 700     // bytes of a gossip message; two fit into a packet of 1400 bytes
	stateMax      = 4 << 20 // bytes of a push/pull state; enough for hostsMax availabilities of maximum size
	hostsMax      = 4096    // hosts in a push/pull state, and in memory
	hypervisorMax = 256     // bytes of Availability.Hypervisor; longer text is truncated
	ordinaryMax   = 100_000 // value of Availability.Ordinary, so that sums cannot overflow
	versionMax    = 64      // bytes of the agent's version
	amountMax     = 1 << 53 // amount of a resource; larger numbers are not exact in JSON
	ageMax        = deadHostRetention
)

// errVersion reports a message from an agent with an unknown version, newer or older.
var errVersion = errors.New("unknown version")

// wireAvailability is the compact JSON form of an ft.Availability.
type wireAvailability struct {
	Host       ft.HostID `json:"h"`
	Epoch      uint64    `json:"e"`
	Seq        uint64    `json:"s"`
	Capacity   []int64   `json:"c"`
	Free       []int64   `json:"f"`
	Hypervisor string    `json:"x,omitempty"`
	AgeMS      int64     `json:"g,omitempty"` // AgeMS is how long the sender has had this availability. It is set only in a push/pull state.
	// Huge has the total and the free memory in huge pages, in MiB. It is nil if the host has none.
	Huge []int64 `json:"p,omitempty"`
	// ResetAfterMS is omitted if no watchdog is armed.
	ResetAfterMS int64 `json:"r,omitempty"`
	// Ordinary, Held and Stranded are the fields of the same names in ft.Availability.
	Ordinary int    `json:"o,omitempty"`
	Held     bool   `json:"w,omitempty"`
	Stranded string `json:"t,omitempty"`
}

type wireLeadership struct {
	Leader  ft.HostID    `json:"l"`
	Term    ft.Term      `json:"t"`
	Cluster ft.ClusterID `json:"c,omitempty"`
}

// wireGoodbye announces that the agent with the given epoch is stopping normally.
type wireGoodbye struct {
	Host  ft.HostID `json:"h"`
	Epoch uint64    `json:"e"`
}

// wireState is the complete gossip state, which two hosts exchange in a push/pull.
type wireState struct {
	Availabilities []wireAvailability `json:"a"`
	Leadership     wireLeadership     `json:"l"`
	Goodbyes       []wireGoodbye      `json:"b"`
}

// wireMeta is the JSON form of the node metadata. Labels holds the datacenter, pod, rack and chassis, in this order.
type wireMeta struct {
	V       int       `json:"v"`
	API     string    `json:"a"`
	Labels  [4]string `json:"l"`
	More    string    `json:"m,omitempty"` // labels with other keys
	Version string    `json:"s,omitempty"`
	Epoch   uint64    `json:"e"`
	// If the metadata is too long, Version, Cluster and HasLedger are omitted in this order until it fits.
	Cluster   ft.ClusterID `json:"c,omitempty"`
	HasLedger bool         `json:"w,omitempty"`
}

func encode(kind byte, v any) ([]byte, error) {
	b, err := json.Marshal(v)
	if err != nil {
		return nil, fmt.Errorf("encode message %q: %w", kind, err)
	}
	return append([]byte{messageVersion, kind}, b...), nil
}

func toWire(a ft.Availability, age time.Duration) wireAvailability {
	w := wireAvailability{Host: a.Host, Epoch: a.ReportVersion.Epoch, Seq: a.ReportVersion.Seq, Hypervisor: a.Hypervisor, AgeMS: max(0, age.Milliseconds()), ResetAfterMS: a.ResetAfter.Milliseconds()}
	w.Ordinary = a.Ordinary
	w.Held = a.Held
	w.Stranded = a.Stranded
	if a.Capacity.HugeMiB > 0 {
		w.Huge = []int64{a.Capacity.HugeMiB, a.Free.HugeMiB}
	}
	for i := range ft.ResourceNames {
		w.Capacity = append(w.Capacity, a.Capacity.At(i))
		w.Free = append(w.Free, a.Free.At(i))
	}
	return w
}

// shorten cuts a text to the limit, without splitting a character.
func shorten(s string, limit int) string {
	if len(s) <= limit {
		return s
	}
	for limit > 0 && !utf8.RuneStart(s[limit]) {
		limit--
	}
	return s[:limit]
}

// message is a decoded message of any kind. It holds the facts to merge into the state.
type message struct {
	availabilities []agedAvailability
	leadership     ft.Leadership
	cluster        ft.ClusterID // cluster is the leader's cluster, or empty if the sender did not name it.
	goodbyes       []wireGoodbye
}

// agedAvailability is a received availability, with how long its sender has had it.
type agedAvailability struct {
	ft.Availability
	age time.Duration
}

// decode parses and validates a message from another host. One invalid entry in a push/pull state rejects the entire state,
// because its sender is either faulty or not an agent.
func decode(b []byte) (message, error) {
	if len(b) < 2 {
		return message{}, errors.New("message is truncated")
	}
	if b[0] != messageVersion {
		return message{}, fmt.Errorf("message of version %d: %w", b[0], errVersion)
	}
	limit := messageMax
	if b[1] == kindState {
		limit = stateMax
	}
	if len(b) > limit {
		return message{}, fmt.Errorf("message %q of %d bytes: the limit is %d", b[1], len(b), limit)
	}
	var s wireState
	var err error
	switch body := b[2:]; b[1] {
	case kindAvailability:
		s.Availabilities = make([]wireAvailability, 1)
		err = json.Unmarshal(body, &s.Availabilities[0])
	case kindLeadership:
		err = json.Unmarshal(body, &s.Leadership)
	case kindGoodbye:
		s.Goodbyes = make([]wireGoodbye, 1)
		err = json.Unmarshal(body, &s.Goodbyes[0])
	case kindState:
		err = json.Unmarshal(body, &s)
	default:
		return message{}, fmt.Errorf("message of kind %q: %w", b[1], errVersion)
	}
	if err != nil {
		return message{}, fmt.Errorf("message %q: %w", b[1], err)
	}
	return s.check()
}

func (s wireState) check() (message, error) {
	if len(s.Availabilities) > hostsMax || len(s.Goodbyes) > hostsMax {
		return message{}, fmt.Errorf("state of %d hosts: the limit is %d", max(len(s.Availabilities), len(s.Goodbyes)), hostsMax)
	}
	m := message{leadership: ft.Leadership{Leader: s.Leadership.Leader, Term: s.Leadership.Term}, cluster: s.Leadership.Cluster, goodbyes: s.Goodbyes}
	if l := m.leadership.Leader; l != "" {
		if err := ft.CheckName(string(l)); err != nil {
			return message{}, fmt.Errorf("leader: %w", err)
		}
	}
	for _, g := range s.Goodbyes {
		if err := ft.CheckName(string(g.Host)); err != nil {
			return message{}, fmt.Errorf("goodbye: %w", err)
		}
	}
	for _, w := range s.Availabilities {
		h, err := w.check()
		if err != nil {
			return message{}, fmt.Errorf("availability: %w", err)
		}
		m.availabilities = append(m.availabilities, h)
	}
	return m, nil
}

func (w wireAvailability) check() (agedAvailability, error) {
	if err := ft.CheckName(string(w.Host)); err != nil {
		return agedAvailability{}, err
	}
	if len(w.Hypervisor) > hypervisorMax {
		return agedAvailability{}, fmt.Errorf("of %s: hypervisor text of %d bytes: the limit is %d", w.Host, len(w.Hypervisor), hypervisorMax)
	}
	if size := len(w.Hypervisor) + len(w.Stranded); size > hypervisorMax { // A host whose libvirt does not answer lists no guests.
		return agedAvailability{}, fmt.Errorf("of %s: %d bytes about its hypervisor and its guests: the limit is %d", w.Host, size, hypervisorMax)
	}
	capacity, err := parseResources(w.Capacity)
	if err != nil {
		return agedAvailability{}, fmt.Errorf("of %s: capacity: %w", w.Host, err)
	}
	free, err := parseResources(w.Free)
	if err != nil {
		return agedAvailability{}, fmt.Errorf("of %s: free: %w", w.Host, err)
	}
	if len(w.Huge) >= 2 {
		capacity.HugeMiB = max(0, min(w.Huge[0], capacity.MemoryMiB))
		free.HugeMiB = max(0, min(w.Huge[1], free.MemoryMiB))
	}
	return agedAvailability{
		Availability: ft.Availability{
			Host: w.Host, ReportVersion: ft.ReportVersion{Epoch: w.Epoch, Seq: w.Seq},
			Capacity: capacity, Free: free, Hypervisor: w.Hypervisor, ResetAfter: duration(w.ResetAfterMS),
			Ordinary: max(0, min(w.Ordinary, ordinaryMax)), Held: w.Held, Stranded: w.Stranded,
		},
		age: duration(w.AgeMS),
	}, nil
}

// duration converts milliseconds from a message to a duration between 0 and ageMax.
func duration(ms int64) time.Duration {
	return time.Duration(max(0, min(ms, ageMax.Milliseconds()))) * time.Millisecond
}

// parseResources validates the resource amounts in a message, which are in the order of ft.ResourceNames.
func parseResources(v []int64) (ft.Resources, error) {
	if len(v) < len(ft.ResourceNames) {
		return ft.Resources{}, fmt.Errorf("%d resources: want %d", len(v), len(ft.ResourceNames))
	}
	for i, n := range v[:len(ft.ResourceNames)] { // a newer host may send more
		if n < 0 || n > amountMax {
			return ft.Resources{}, fmt.Errorf("%s %d is out of range", ft.ResourceNames[i], n)
		}
	}
	return ft.Resources{CPU: v[0], MemoryMiB: v[1], DiskGiB: v[2], NICMbps: v[3]}, nil
}

// meta is what a host announces in memberlist's node metadata.
type meta struct {
	api     string
	labels  ft.Labels
	version string
	epoch   uint64

	cluster   ft.ClusterID
	hasLedger bool
}

func (m meta) encode() ([]byte, error) {
	l := m.labels
	w := wireMeta{V: messageVersion, API: m.api, Labels: [4]string{l.Datacenter, l.Pod, l.Rack, l.Chassis}, More: string(l.More), Version: m.version, Epoch: m.epoch, Cluster: m.cluster, HasLedger: m.hasLedger}
	b, err := json.Marshal(w)
	// If long labels make the metadata too large, drop optional fields until it fits. HasLedger goes last, because a
	// reinstalled host must learn that a ledger exists.
	for _, dropField := range []func(){func() { w.Version = "" }, func() { w.Cluster = "" }, func() { w.HasLedger = false }} {
		if err == nil && len(b) > memberlist.MetaMaxSize {
			dropField()
			b, err = json.Marshal(w)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("metadata: %w", err)
	}
	if len(b) > memberlist.MetaMaxSize {
		return nil, fmt.Errorf("labels: this host's metadata takes %d bytes, but the gossip limit is %d; shorten the labels by %d characters",
			len(b), memberlist.MetaMaxSize, len(b)-memberlist.MetaMaxSize)
	}
	return b, nil
}

func decodeMeta(b []byte) (meta, error) {
	var w wireMeta
	if len(b) > memberlist.MetaMaxSize {
		return meta{}, fmt.Errorf("metadata of %d bytes: the limit is %d", len(b), memberlist.MetaMaxSize)
	}
	if err := json.Unmarshal(b, &w); err != nil {
		return meta{}, fmt.Errorf("metadata: %w", err)
	}
	if w.V != messageVersion {
		return meta{}, fmt.Errorf("metadata of version %d: %w", w.V, errVersion)
	}
	more, err := ft.ParseMoreLabels(w.More)
	if err != nil {
		return meta{}, fmt.Errorf("metadata: labels: %w", err)
	}
	m := meta{
		api: w.API, version: w.Version, epoch: w.Epoch,
		labels:  ft.Labels{Datacenter: w.Labels[0], Pod: w.Labels[1], Rack: w.Labels[2], Chassis: w.Labels[3], More: more},
		cluster: w.Cluster, hasLedger: w.HasLedger,
	}
	return m, m.check()
}

func (m meta) check() error {
	var errs []error
	if _, _, err := net.SplitHostPort(m.api); err != nil {
		errs = append(errs, fmt.Errorf("api: %q is not address:port", m.api))
	}
	if len(m.version) > versionMax {
		errs = append(errs, fmt.Errorf("version: %d bytes: the limit is %d", len(m.version), versionMax))
	}
	l := m.labels
	for _, label := range []struct{ at, text string }{{"datacenter", l.Datacenter}, {"pod", l.Pod}, {"rack", l.Rack}, {"chassis", l.Chassis}} {
		if label.text == "" {
			continue
		}
		if err := ft.CheckName(label.text); err != nil {
			errs = append(errs, fmt.Errorf("label %s: %w", label.at, err))
		}
	}
	if m.epoch == 0 {
		errs = append(errs, errors.New("epoch: missing"))
	}
	return errors.Join(errs...)
}
