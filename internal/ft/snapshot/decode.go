package snapshot

import (
	"bytes"
	"encoding"
	"errors"
	"fmt"
	"io"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
	jsonv1 "github.com/go-json-experiment/json/v1"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
)

// snapshotBytesMax is the largest snapshot that Decode accepts. For comparison, 200,000 pairs take about 80 MB.
const snapshotBytesMax = 512 << 20

// Decode reads a snapshot (docs/formats.md, "Snapshot") strictly, fills in the defaults and
// validates it. Hosts, pairs and rules are returned sorted by name. Every error in the content is a
// *SnapshotError with the path in the file.
func Decode(r io.Reader) (ft.Snapshot, error) {
	data, err := io.ReadAll(io.LimitReader(r, snapshotBytesMax+1))
	if err != nil {
		return ft.Snapshot{}, text.WithoutPath(err)
	}
	if len(data) > snapshotBytesMax {
		return ft.Snapshot{}, ft.SnapshotErrorf("", "larger than %v", ft.MiB(snapshotBytesMax>>20))
	}
	if text.IsUTF16(data) {
		return ft.Snapshot{}, ft.SnapshotErrorf("", "%v", text.ErrUTF16)
	}
	data = bytes.TrimPrefix(data, text.ByteOrderMark)
	var w snapshotWire
	if err := json.Unmarshal(data, &w, json.RejectUnknownMembers(true), strictEnums); err != nil {
		// For a file of another version, report the version rather than the first unknown field.
		var v struct {
			Version *int64 `json:"version"`
		}
		if json.Unmarshal(data, &v) == nil && v.Version != nil && *v.Version != ft.SnapshotVersion {
			return ft.Snapshot{}, ft.WrongSnapshotVersion(*v.Version)
		}
		return ft.Snapshot{}, explainJSON(data, err)
	}
	s, err := w.toSnapshot()
	if err != nil {
		return ft.Snapshot{}, err
	}
	if err := s.Validate(); err != nil { // before sorting, so that the paths match the file
		return ft.Snapshot{}, err
	}
	return s.Sorted(), nil
}

// strictEnums is a decoding option that rejects unknown enum values. In a file that a user may have written, an unknown value
// is probably a typing mistake.
var strictEnums = json.WithUnmarshalers(json.UnmarshalFromFunc(func(d *jsontext.Decoder, v encoding.TextUnmarshaler) error {
	if d.PeekKind() != '"' {
		return errors.ErrUnsupported // ErrUnsupported makes the decoder fall back to its default behaviour.
	}
	t, err := d.ReadToken()
	if err != nil {
		return err
	}
	return v.UnmarshalText([]byte(t.String()))
}))

// UnmarshalStrict is like json.Unmarshal, but rejects unknown keys and unknown enum values.
func UnmarshalStrict(data []byte, v any) error {
	return json.Unmarshal(data, v, jsonv1.DefaultOptionsV1(), json.RejectUnknownMembers(true), strictEnums)
}

// UnknownKey returns the unknown key that makes UnmarshalStrict reject data. It returns an empty string if data is valid or is
// rejected for another reason.
func UnknownKey(data []byte, v any) string {
	err := json.Unmarshal(data, v, jsonv1.DefaultOptionsV1(), json.RejectUnknownMembers(true), strictEnums, jsonv1.ReportErrorsWithLegacySemantics(false))
	if e, ok := errors.AsType[*json.SemanticError](err); ok && errors.Is(e.Err, json.ErrUnknownName) {
		return e.JSONPointer.LastToken()
	}
	return ""
}

// snapshotWire is a snapshot as it is written in the file. It and the other wire types use pointers for values whose absence
// must be detected. A JSON null counts as absent. The wire types' conversion methods fill in defaults, and return an error for
// a missing required field.
type snapshotWire struct {
	Version *int64 `json:"version"`
	Policy  struct {
		Separation *ft.Level    `json:"separation"`
		Keys       []string     `json:"keys"`
		Approach   *ft.Approach `json:"approach"`
		Weights    struct {
			CPU    *float64 `json:"cpu"`
			Memory *float64 `json:"memory"`
			Disk   *float64 `json:"disk"`
			NIC    *float64 `json:"nic"`
		} `json:"weights"`
		Limits struct {
			Cluster   *int `json:"cluster"`
			HostOut   *int `json:"host_out"`
			HostIn    *int `json:"host_in"`
			DomainOut *int `json:"domain_out"`
			DomainIn  *int `json:"domain_in"`
		} `json:"limits"`
		SyncBandwidthMiB int64          `json:"colo_bandwidth_mib_per_s"`
		BandwidthMiB     int64          `json:"bandwidth_mib_per_s"`
		Reserve          ft.ReserveMode `json:"reserve"`
	} `json:"policy"`
	Hosts   []hostWire       `json:"hosts"`
	Pairs   []pairWire       `json:"pairs"`
	Rules   []ruleWire       `json:"rules"`
	Groups  []ft.Group       `json:"groups"`
	Guests  []ft.GuestStatus `json:"guests"`
	Unheard []ft.UnheardHost `json:"unheard"`
}

type hostWire struct {
	Name     *ft.HostID     `json:"name"`
	Labels   ft.Labels      `json:"labels"`
	Capacity *resourcesWire `json:"capacity"`
	Free     *resourcesWire `json:"free"`
	Used     ft.Compute     `json:"used"`
	State    ft.HostState   `json:"state"`
	Cordoned bool           `json:"cordoned"`
	Draining bool           `json:"draining"`
	Unable   ft.Unable      `json:"unable"`
}

type resourcesWire struct {
	CPU       *int64 `json:"cpu"`
	MemoryMiB *int64 `json:"memory_mib"`
	DiskGiB   *int64 `json:"disk_gib"`
	NICMbps   *int64 `json:"nic_mbps"`
	HugeMiB   int64  `json:"huge_mib"`
}

type pairWire struct {
	Name       *string        `json:"name"`
	Mechanism  ft.Mechanism   `json:"mechanism"`
	Primary    primaryWire    `json:"primary"`
	Secondary  *instanceWire  `json:"secondary"`
	Off        *instanceWire  `json:"off"`
	Others     []instanceWire `json:"others"`
	Replicas   int            `json:"replicas"`
	Demand     *resourcesWire `json:"demand"`
	CacheMiB   int64          `json:"cache_mib"`
	Separation ft.Level       `json:"separation"`
	SeparateBy ft.SeparateBy  `json:"separate_by"`
	Pinned     bool           `json:"pinned"`
	CopyGiB    int64          `json:"copy_gib"`
	Strict     bool           `json:"strict"`
	Conflict   string         `json:"conflict"`
	Unseen     string         `json:"unseen"`
	Former     ft.HostID      `json:"former"`
	Formers    []ft.HostID    `json:"other_formers"`
	Priority   int            `json:"priority"`
	Suspended  string         `json:"suspended"`
	Waits      string         `json:"waits"`
	Resident   bool           `json:"resident"`
	FirstCopy  bool           `json:"first_copy"`
	BootExtra  ft.Compute     `json:"boot_extra"`

	AllowedHosts ft.AllowedHosts `json:"allowed_hosts"`
}

type instanceWire struct {
	Domain *string    `json:"domain"`
	Host   *ft.HostID `json:"host"`
	UUID   string     `json:"uuid"`
}

// primaryWire distinguishes null (not seen on any host) from a missing primary.
type primaryWire struct {
	instance *instanceWire
	present  bool
}

// UnmarshalJSONFrom reads an instance or null, and records that the key was present.
func (p *primaryWire) UnmarshalJSONFrom(dec *jsontext.Decoder) error {
	p.present = true
	return json.UnmarshalDecode(dec, &p.instance)
}

type ruleWire struct {
	Name    *string     `json:"name"`
	Type    ft.RuleType `json:"type"`
	Members []string    `json:"members"`
	Scope   ft.Scope    `json:"scope"`
	Level   *ft.Level   `json:"level"`
}

// toSnapshot converts the file's content to an ft.Snapshot. It fills in the defaults, and returns an error for a missing required
// field.
func (w *snapshotWire) toSnapshot() (ft.Snapshot, error) {
	switch {
	case w.Version == nil:
		return ft.Snapshot{}, missing("version")
	case *w.Version != ft.SnapshotVersion:
		return ft.Snapshot{}, ft.WrongSnapshotVersion(*w.Version)
	case w.Hosts == nil:
		return ft.Snapshot{}, missing("hosts")
	case w.Pairs == nil:
		return ft.Snapshot{}, missing("pairs")
	}
	s := ft.Snapshot{Version: ft.SnapshotVersion, Policy: w.toPolicy(), Hosts: make([]ft.Host, len(w.Hosts)), Pairs: make([]ft.Pair, len(w.Pairs)), Groups: w.Groups}
	s.Guests = w.Guests
	s.Unheard = w.Unheard
	for i := range w.Hosts {
		if err := w.Hosts[i].toHost(&s.Hosts[i]); err != nil {
			return ft.Snapshot{}, ft.InList(err, "hosts", i)
		}
	}
	for i := range w.Pairs {
		if err := w.Pairs[i].toPair(&s.Pairs[i]); err != nil {
			return ft.Snapshot{}, ft.InList(err, "pairs", i)
		}
	}
	if len(w.Rules) > 0 {
		s.Rules = make([]ft.Rule, len(w.Rules))
	}
	for i := range w.Rules {
		if err := w.Rules[i].toRule(&s.Rules[i]); err != nil {
			return ft.Snapshot{}, ft.InList(err, "rules", i)
		}
	}
	return s, nil
}

// toPolicy returns the default policy, overridden by the values that the file sets.
func (w *snapshotWire) toPolicy() ft.Policy {
	p := ft.DefaultPolicy()
	from := &w.Policy
	setIfPresent(&p.Separation, from.Separation)
	p.Keys = from.Keys
	setIfPresent(&p.Approach, from.Approach)
	setIfPresent(&p.Weights.CPU, from.Weights.CPU)
	setIfPresent(&p.Weights.Memory, from.Weights.Memory)
	setIfPresent(&p.Weights.Disk, from.Weights.Disk)
	setIfPresent(&p.Weights.NIC, from.Weights.NIC)
	setIfPresent(&p.Limits.Cluster, from.Limits.Cluster)
	setIfPresent(&p.Limits.HostOut, from.Limits.HostOut)
	setIfPresent(&p.Limits.HostIn, from.Limits.HostIn)
	p.Limits.DomainOut = from.Limits.DomainOut
	p.Limits.DomainIn = from.Limits.DomainIn
	p.SyncBandwidthMiB = from.SyncBandwidthMiB
	p.BandwidthMiB = from.BandwidthMiB
	p.Reserve = from.Reserve
	return p
}

func (w *hostWire) toHost(h *ft.Host) error {
	if w.Name == nil {
		return missing("name")
	}
	*h = ft.Host{Name: *w.Name, Labels: w.Labels, Used: w.Used, State: w.State, Cordoned: w.Cordoned, Draining: w.Draining, Unable: w.Unable}
	if err := w.Capacity.toResources("capacity", &h.Capacity); err != nil {
		return err
	}
	return w.Free.toResources("free", &h.Free)
}

func (w *resourcesWire) toResources(name string, r *ft.Resources) error {
	if w == nil {
		return missing(name)
	}
	for n, v := range [4]*int64{w.CPU, w.MemoryMiB, w.DiskGiB, w.NICMbps} {
		if v == nil {
			return missing(name + "." + ft.ResourceNames[n])
		}
	}
	*r = ft.Resources{CPU: *w.CPU, MemoryMiB: *w.MemoryMiB, DiskGiB: *w.DiskGiB, NICMbps: *w.NICMbps, HugeMiB: w.HugeMiB}
	return nil
}

func (w *pairWire) toPair(p *ft.Pair) (err error) {
	if w.Name == nil {
		return missing("name")
	}
	if !w.Primary.present {
		return missing("primary")
	}
	*p = ft.Pair{
		Name:       *w.Name,
		Mechanism:  w.Mechanism,
		CacheMiB:   w.CacheMiB,
		Separation: w.Separation,
		SeparateBy: w.SeparateBy,
		Pinned:     w.Pinned,
		CopyGiB:    w.CopyGiB,
		Strict:     w.Strict,
		Conflict:   w.Conflict,
		Unseen:     w.Unseen,
		Former:     w.Former,
		Suspended:  w.Suspended,
		Waits:      w.Waits,
		Priority:   w.Priority,
		Resident:   w.Resident,
		FirstCopy:  w.FirstCopy,
		BootExtra:  w.BootExtra.Max(ft.Compute{}),
	}
	p.AllowedHosts = w.AllowedHosts
	if p.Primary, err = w.Primary.instance.toInstance("primary"); err != nil {
		return err
	}
	secondary, err := w.Secondary.toInstance("secondary")
	switch {
	case err != nil:
		return err
	case secondary != nil:
		p.Secondaries = []ft.Instance{*secondary}
	case len(w.Others) > 0:
		return ft.SnapshotErrorf("others", "there is no secondary, which is the first replica")
	}
	if p.Off, err = w.Off.toInstance("off"); err != nil {
		return err
	}
	p.Replicas = w.Replicas
	p.OtherFormers = append(p.OtherFormers, w.Formers...)
	for i := range w.Others {
		instance, err := w.Others[i].toInstance(fmt.Sprintf("others[%d]", i))
		if err != nil {
			return err
		}
		p.Secondaries = append(p.Secondaries, *instance)
	}
	return w.Demand.toResources("demand", &p.Demand)
}

// toInstance converts an instance, and returns nil if w is nil. name is the key of the instance, for error messages.
func (w *instanceWire) toInstance(name string) (*ft.Instance, error) {
	switch {
	case w == nil:
		return nil, nil
	case w.Domain == nil:
		return nil, missing(name + ".domain")
	case w.Host == nil:
		return nil, missing(name + ".host")
	}
	return &ft.Instance{Domain: *w.Domain, Host: *w.Host, UUID: w.UUID}, nil
}

func (w *ruleWire) toRule(r *ft.Rule) error {
	switch {
	case w.Name == nil:
		return missing("name")
	case w.Type == ft.RuleUnset:
		return missing("type")
	case w.Members == nil:
		return missing("members")
	}
	*r = ft.Rule{Name: *w.Name, Type: w.Type, Members: w.Members, Scope: w.Scope, Level: ft.LevelHost}
	setIfPresent(&r.Level, w.Level)
	return nil
}

// setIfPresent copies *from to *to, unless from is nil.
func setIfPresent[T any](to, from *T) {
	if from != nil {
		*to = *from
	}
}

func missing(path string) error { return ft.SnapshotErrorf(path, "missing") }
