package metadata

import (
	"encoding/xml"
	"errors"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/migrations"

	"libvirt.org/go/libvirtxml"
)

// "Pair metadata" is the <pair> element that ftagent stores in the libvirt XML of every protected guest and of its replicas. It
// records the domain's role (primary or secondary), the kind of protection and its current state, so that an agent can continue
// after a restart. This file converts the element to and from ft.PairMetadata, whose fields explain the attributes.
// Agents of different versions read and rewrite the same element, so unknown content is preserved (see Newer).

const (
	// PairNamespace is the XML namespace of the pair metadata, which docs/formats.md describes.
	PairNamespace = "https://ftagent.org/xmlns/pair/1"
	// PairPrefix is the prefix that libvirt gives to that namespace.
	PairPrefix = "ft"
)

// Pair is the parsed pair metadata of a guest.
type Pair struct {
	Metadata *ft.PairMetadata // Metadata is nil if the guest has no pair metadata.
	UUID     string           // UUID names the guest that the metadata was written for, if that is known.
	Newer    Newer
}

// uuidAttribute names the attribute with the UUID of the guest that the metadata was written for. It is needed because cloning
// a guest also copies its metadata.
const uuidAttribute = "uuid"

// BelongsTo reports whether the metadata is that of the guest with this UUID, not of one that it was cloned from.
func (m Pair) BelongsTo(uuid string) bool { return m.UUID == "" || strings.EqualFold(m.UUID, uuid) }

// FormatPairOf returns the pair element for the guest with this UUID. Only mirrored guests get the UUID attribute.
func FormatPairOf(uuid string, p ft.PairMetadata, newer Newer) (string, error) {
	if p.Mechanism.Has(ft.DiskReplica) {
		newer.Attrs = append(slices.Clip(newer.Attrs), xml.Attr{Name: xml.Name{Local: uuidAttribute}, Value: uuid})
	}
	return FormatPair(p, newer)
}

// Newer is what the agent of a newer version has written into a pair element. It is ignored, but kept when the
// element is rewritten.
type Newer struct {
	Attrs    []xml.Attr   `xml:",any,attr"`
	Elements []elementXML `xml:",any"`
}

type elementXML struct {
	XMLName xml.Name
	Text    string `xml:",chardata"`
	Newer
}

func (x *Newer) addAttr(name, value string) {
	x.Attrs = append(x.Attrs, xml.Attr{Name: xml.Name{Local: name}, Value: value})
}

// removeNamespaces removes all namespaces, because the content is written back in the namespace of the pair element.
func (x *Newer) removeNamespaces() {
	x.Attrs = slices.DeleteFunc(x.Attrs, isNamespaceDeclaration)
	for i := range x.Elements {
		x.Elements[i].XMLName.Space = ""
		x.Elements[i].removeNamespaces()
	}
}

// String lists the unknown attributes and elements. It returns an empty string if there are none.
func (x Newer) String() string {
	var all []string
	for _, a := range x.Attrs {
		all = append(all, fmt.Sprintf("%s=%q", a.Name.Local, a.Value))
	}
	for _, e := range x.Elements {
		all = append(all, "<"+e.XMLName.Local+">")
	}
	return strings.Join(all, ", ")
}

// ParsePair parses the pair element in the content of a domain's <metadata>, and ignores elements in other namespaces. It
// tolerates attributes and elements of newer versions. It returns an error if the pair's name, role or mechanism is unclear,
// because such a guest must not be moved.
func ParsePair(metadata string) (Pair, error) {
	m, err := DecodePair(metadata)
	if err != nil || m.Metadata == nil {
		return m, err
	}
	current, err := migrations.Metadata(*m.Metadata)
	if err != nil {
		return Pair{}, err
	}
	m.Metadata = &current
	return m, nil
}

// DecodePair is like ParsePair, but returns the metadata as they are stored, without migrating them.
func DecodePair(metadata string) (Pair, error) {
	var m Pair
	err := EachElement(metadata, PairNamespace, func(d *xml.Decoder, e xml.StartElement) (err error) {
		if e.Name.Local != "pair" {
			return fmt.Errorf("element %q of %s: want pair", e.Name.Local, PairNamespace)
		}
		if m.Metadata != nil {
			return errors.New("two pair elements: want one")
		}
		if m, err = readPairXML(d, e); err != nil {
			return fmt.Errorf("pair: %w", err)
		}
		return nil
	})
	if err != nil {
		return Pair{}, err
	}
	return m, nil
}

// readPairXML reads one pair element to its end.
func readPairXML(d *xml.Decoder, e xml.StartElement) (Pair, error) {
	var p ft.PairMetadata
	var reader replicationReader
	var errs []error
	uuid := ""
	seen := map[string]bool{}
	for _, a := range e.Attr {
		if a.Name.Space != "" || a.Name.Local == "xmlns" {
			continue // This is a namespace declaration, or belongs to another tool.
		}
		if seen[a.Name.Local] {
			errs = append(errs, fmt.Errorf("attribute %q: twice", a.Name.Local))
			continue
		}
		seen[a.Name.Local] = true
		if a.Name.Local == uuidAttribute {
			uuid = a.Value
			continue
		}
		known, err := setAttr(&p, a.Name.Local, a.Value)
		if !known {
			known, err = reader.setAttr(a.Name.Local, a.Value)
		}
		// A newer version may define further values for these attributes.
		extensible := slices.Contains([]string{"separation", "separate-by", "state"}, a.Name.Local)
		switch {
		case !known, err != nil && extensible:
			reader.newer.addAttr(a.Name.Local, a.Value)
		case err != nil:
			errs = append(errs, fmt.Errorf("attribute %q: %w", a.Name.Local, err))
		}
	}
	for _, name := range []string{"name", "role"} {
		if !seen[name] {
			errs = append(errs, fmt.Errorf("attribute %q: missing", name))
		}
	}
	childErrs, err := reader.readChildren(d)
	if err != nil {
		return Pair{}, err
	}
	errs = append(errs, childErrs...)
	if reader.hasReplication && !p.Mechanism.IsMirroredOrCOLO() {
		errs = append(errs, errors.New("it has a state, a generation or content, which only a pair of mechanism mirror or colo may have"))
	}
	if len(errs) > 0 {
		return Pair{}, OneLine(errs)
	}
	if reader.hasReplication {
		p.Replication = &reader.replication
		// The attribute names the generation for which it was set, and is out of date for any other.
		reader.replication.ReplicaRequired = reader.requiredGeneration > 0 && reader.requiredGeneration == reader.replication.Generation
		// The lists of images, exports and replicas are valid only if their tag matches the current role and generation.
		if list := reader.replication.Images; len(list) > 1 && list[0] == roleAndGeneration(p) {
			reader.replication.Images = list[1:]
		} else {
			reader.replication.Images = nil
		}
		if reader.exportsTag != roleAndGeneration(p) {
			reader.replication.Exports = nil
		}
		if reader.setTag != roleAndGeneration(p) {
			reader.replication.Set = nil
		}
		revealUncompared(&p, reader.uncompared)
	}
	return Pair{&p, uuid, reader.newer}, nil
}

// setAttr sets one attribute of PairMetadata and reports whether it exists.
func setAttr(p *ft.PairMetadata, name, value string) (known bool, err error) {
	switch name {
	case "name":
		p.Name = value
		return true, ft.CheckName(value)
	case "role":
		return true, p.Role.UnmarshalText([]byte(value))
	case "mechanism":
		return true, p.Mechanism.UnmarshalText([]byte(value))
	case "separation":
		return true, p.Separation.UnmarshalText([]byte(value))
	case "separate-by":
		by, err := ft.ParseSeparateBy(value)
		if err == nil {
			p.SeparateBy = by
		}
		return true, err
	case "pinned":
		p.Pinned = value == "true"
		if value != "true" && value != "false" {
			return true, fmt.Errorf("%q: want true or false", value)
		}
		return true, nil
	}
	// All other known attributes are migration options.
	options := p.Migration
	if options == nil {
		options = &ft.MigrationOptions{}
	}
	known, err = options.Set(name, value)
	if known {
		p.Migration = options
	}
	return known, err
}

// FormatPair returns the element in the form for virDomainSetMetadata: without the namespace, which libvirt adds from
// the arguments of the call.
func FormatPair(p ft.PairMetadata, newer Newer) (string, error) {
	if err := CheckPair(p); err != nil {
		return "", err
	}
	// An uncompared replica is stored like an interrupted sync. See pair_uncompared.go.
	p, uncompared := hideUncompared(p)
	x := struct {
		XMLName         xml.Name   `xml:"pair"`
		Name            string     `xml:"name,attr"`
		Role            string     `xml:"role,attr"`
		Mechanism       string     `xml:"mechanism,attr"`
		Separation      string     `xml:"separation,attr,omitempty"`
		SeparateBy      string     `xml:"separate-by,attr,omitempty"`
		Pinned          bool       `xml:"pinned,attr,omitempty"`
		Generation      int        `xml:"generation,attr,omitempty"`
		State           string     `xml:"state,attr,omitempty"`
		Next            ft.HostID  `xml:"next,attr,omitempty"`
		Strict          bool       `xml:"strict,attr,omitempty"`
		Watchdog        bool       `xml:"require-watchdog,attr,omitempty"`
		Fenced          bool       `xml:"fenced,attr,omitempty"`
		Uncompared      string     `xml:"uncompared,attr,omitempty"`
		ReplicaRequired int        `xml:"latched,attr,omitempty"`
		Diskless        string     `xml:"diskless,attr,omitempty"`
		VHost           bool       `xml:"vhost,attr,omitempty"`
		Autostart       bool       `xml:"autostart,attr,omitempty"`
		Shared          string     `xml:"shared,attr,omitempty"`
		Sources         string     `xml:"sources,attr,omitempty"`
		Order           string     `xml:"order,attr,omitempty"`
		Exports         string     `xml:"exports,attr,omitempty"`
		Drops           int        `xml:"drops,attr,omitempty"`
		Images          string     `xml:"images,attr,omitempty"`
		Made            int        `xml:"made,attr,omitempty"`
		Log             ft.LogMode `xml:"activity-log,attr,omitempty"`
		LogResync       int64      `xml:"log-resync,attr,omitempty"`
		Machine         string     `xml:"machine,attr,omitempty"`
		TPM             string     `xml:"tpm,attr,omitempty"`
		Others          []xml.Attr `xml:",any,attr"`
		replicationXML
		Elements []elementXML `xml:",any"`
	}{
		Name: p.Name, Role: p.Role.String(), Mechanism: p.Mechanism.String(), Separation: p.Separation.String(), SeparateBy: p.SeparateBy.String(), Pinned: p.Pinned,
		replicationXML: replicationElements(p.Replication), Elements: newer.Elements, Uncompared: uncompared,
	}
	if replication := p.Replication; replication != nil {
		x.Generation = replication.Generation
		x.State = replication.State.String()
		x.Next = replication.Next
		x.Strict = replication.Strict
		x.Fenced = replication.Outdated
		x.VHost = replication.VHost
		x.Autostart = replication.Autostart
		x.Shared = strings.Join(replication.Shared, " ")
		x.Sources = replication.Sources
		x.Order = strings.Join(replication.DiskOrder, " ")
		x.Machine = replication.Machine
		x.TPM = replication.TPM
		x.Watchdog = replication.RequireWatchdog
		x.Diskless = replication.LocalDiskFailure
		x.Log, x.LogResync = replication.ActivityLog, replication.LogResync
		x.Set = setOf(p)
		x.Made = replication.ImagesCreatedFor
		if replication.ReplicaRequired {
			x.ReplicaRequired = replication.Generation
		}
		x.Drops = replication.Drops
		if len(replication.Exports) > 0 {
			x.Exports = roleAndGeneration(p) + " " + strings.Trim(fmt.Sprint(replication.Exports), "[]")
		}
		if len(replication.Images) > 0 {
			x.Images = roleAndGeneration(p) + " " + strings.Join(replication.Images, " ")
		}
	}
	for _, name := range ft.MigrationOptionNames {
		if text := p.Migration.Text(name); text != "" {
			x.Others = append(x.Others, xml.Attr{Name: xml.Name{Local: name}, Value: text})
		}
	}
	for _, a := range newer.Attrs {
		// Drop a newer version's value if this version writes the same attribute.
		switch name := a.Name.Local; {
		case name == "state":
		case name == "separation" && x.Separation != "":
		case name == "separate-by" && x.SeparateBy != "":
		default:
			x.Others = append(x.Others, a)
		}
	}
	b, err := xml.Marshal(x)
	return string(b), err
}

// CheckPair returns an error if ParsePair would not accept the metadata.
func CheckPair(p ft.PairMetadata) error {
	var errs []error
	if err := ft.CheckName(p.Name); err != nil {
		errs = append(errs, err)
	}
	if err := new(ft.Role).UnmarshalText([]byte(p.Role.String())); err != nil {
		errs = append(errs, err)
	}
	if err := new(ft.Mechanism).UnmarshalText([]byte(p.Mechanism.String())); err != nil {
		errs = append(errs, err)
	}
	if p.Replication != nil && !p.Mechanism.IsMirroredOrCOLO() {
		errs = append(errs, fmt.Errorf("a pair of mechanism %v has no replication state", p.Mechanism))
	}
	if p.Separation != ft.LevelUnset {
		if err := new(ft.Level).UnmarshalText([]byte(p.Separation.String())); err != nil {
			errs = append(errs, err)
		}
	}
	if err := p.SeparateBy.Check(); err != nil {
		errs = append(errs, err)
	}
	if err := p.Migration.Check(); err != nil {
		errs = append(errs, err)
	}
	if len(errs) > 0 {
		return fmt.Errorf("pair: %w", OneLine(errs))
	}
	return nil
}

// OneLine joins several errors into one line, for a table or an alarm.
func OneLine(errs []error) error {
	if len(errs) == 1 {
		return errs[0]
	}
	texts := make([]string, len(errs))
	for i, err := range errs {
		texts[i] = err.Error()
	}
	return errors.New(strings.Join(texts, "; "))
}

// WithPair returns a domain's metadata with an element from FormatPair in place of the old pair metadata and the stored
// original definition.
func WithPair(m *libvirtxml.DomainMetadata, element string) (string, error) {
	element = strings.Replace(element, "<pair ", `<pair xmlns="`+PairNamespace+`" `, 1)
	kept, err := Without(m, PairNamespace, OriginalNamespace)
	return kept + element, err
}
