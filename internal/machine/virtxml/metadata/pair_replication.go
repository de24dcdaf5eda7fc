package metadata

import (
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"ftagent/internal/ft"
)

// This file reads and writes the part of the pair metadata (see pair.go) that holds the state of a mirrored guest or COLO pair.
// The fields of ft.Replication explain the attributes. A "generation" is the serial number of a guest's replica, which tells a
// new replica from an earlier one.

// replicationReader collects the replication state while the pair element of a protected guest is parsed.
type replicationReader struct {
	replication ft.Replication
	// hasReplication means that the element contains replication state.
	hasReplication bool
	newer          Newer
	// requiredGeneration is the generation of the replica that the guest's writes must wait for, from the attribute "latched".
	// Stored metadata may have the attribute of an earlier generation, so the value counts only if it equals the current
	// generation.
	requiredGeneration int
	// uncompared is the attribute that revealUncompared evaluates.
	uncompared string
	// setTag is the tag of the list of replicas (setXML.Of). See roleAndGeneration.
	setTag string
	// exportsTag is the first word of the attribute "exports". See roleAndGeneration.
	exportsTag string
}

// setAttr parses one attribute of the replication state, and reports whether its name is known.
func (c *replicationReader) setAttr(name, value string) (known bool, err error) {
	switch name {
	case "generation":
		err = parseNumber(value, &c.replication.Generation)
	case "state":
		err = c.replication.State.UnmarshalText([]byte(value))
	case "next":
		c.replication.Next = ft.HostID(value)
	case "strict":
		c.replication.Strict, err = strconv.ParseBool(value)
	case "require-watchdog":
		c.replication.RequireWatchdog, err = strconv.ParseBool(value)
	case "vhost":
		c.replication.VHost, err = strconv.ParseBool(value)
	case "autostart":
		c.replication.Autostart, err = strconv.ParseBool(value)
	case "shared":
		c.replication.Shared = strings.Fields(value)
	case "order":
		c.replication.DiskOrder = strings.Fields(value)
	case "exports":
		listTag, numbers, _ := strings.Cut(value, " ")
		c.exportsTag = listTag
		c.replication.Exports, err = numbersIn(numbers)
	case "drops":
		err = parseNumber(value, &c.replication.Drops)
	case "images":
		c.replication.Images = strings.Fields(value)
	case "activity-log":
		c.replication.ActivityLog = ft.LogMode(value)
	case "log-resync":
		c.replication.LogResync, err = strconv.ParseInt(value, 10, 64)
	case "made":
		err = parseNumber(value, &c.replication.ImagesCreatedFor)
	case "machine":
		c.replication.Machine = value
	case "sources":
		c.replication.Sources = value
	case "tpm":
		c.replication.TPM = value
	case "diskless":
		c.replication.LocalDiskFailure = value
	case "uncompared":
		c.uncompared = value
	case "latched":
		err = parseNumber(value, &c.requiredGeneration)
	case "fenced":
		c.replication.Outdated, err = strconv.ParseBool(value)
	default:
		return false, nil
	}
	c.hasReplication = true
	return true, err
}

// roleAndGeneration returns a tag such as "primary/3", which is stored with the lists of images, exports and replicas. Stored
// metadata may still have the list of another role or generation. Such a list is out of date, and is ignored because its tag no
// longer matches.
func roleAndGeneration(p ft.PairMetadata) string {
	return fmt.Sprintf("%v/%d", p.Role, p.Replication.Generation)
}

func parseNumber(value string, p *int) error {
	n, err := strconv.ParseUint(value, 10, 31)
	if err != nil {
		return fmt.Errorf("%q: want a number", value)
	}
	*p = int(n)
	return nil
}

// replicationXML are the elements inside a pair element.
type replicationXML struct {
	Peer  *peerXML  `xml:"peer"`
	Ports *portsXML `xml:"ports"`
	Net   *netXML   `xml:"net"`
	Disk  *diskXML  `xml:"disk"`

	Suspended *suspendedXML `xml:"suspended"`
	Set       *setXML       `xml:"set"`
}

// suspendedXML records who has suspended a guest's mirroring, why, and until when.
type suspendedXML struct {
	Until string `xml:"until,attr,omitempty"`
	By    string `xml:"by,attr,omitempty"`
	Why   string `xml:"why,attr,omitempty"`
}

func (x suspendedXML) suspension() (*ft.Suspension, error) {
	s := &ft.Suspension{By: x.By, Why: x.Why}
	if x.Until == "" {
		return s, nil
	}
	var err error
	s.Until, err = time.Parse(time.RFC3339, x.Until)
	return s, err
}

type peerXML struct {
	Host    ft.HostID `xml:"host,attr"`
	Address string    `xml:"address,attr"`
}

type portsXML struct {
	Migrate int `xml:"migrate,attr"`
	Mirror  int `xml:"mirror,attr"`
	Compare int `xml:"compare,attr"`
	NBD     int `xml:"nbd,attr"`
	// More holds further port numbers, separated by spaces.
	More string `xml:"more,attr,omitempty"`
}

func portsOf(p ft.Ports) portsXML {
	return portsXML{Migrate: p.Migrate, Mirror: p.Mirror, Compare: p.Compare, NBD: p.NBD, More: strings.Trim(fmt.Sprint(p.More), "[]")}
}

func (x portsXML) ports() (ft.Ports, error) {
	more, err := numbersIn(x.More)
	return ft.Ports{Migrate: x.Migrate, Mirror: x.Mirror, Compare: x.Compare, NBD: x.NBD, More: more}, err
}

// numbersIn parses numbers that are separated by spaces.
func numbersIn(list string) (all []int, err error) {
	for _, text := range strings.Fields(list) {
		var n int
		if err := parseNumber(text, &n); err != nil {
			return all, err
		}
		all = append(all, n)
	}
	return all, nil
}

type netXML struct {
	NetDev string `xml:"netdev,attr"`
	Bridge string `xml:"bridge,attr,omitempty"`
	Count  int    `xml:"count,attr,omitempty"`
}

type diskXML struct {
	Top   string `xml:"top,attr"`
	Local string `xml:"local,attr"`
	GiB   int64  `xml:"gib,attr,omitempty"`
	Count int    `xml:"count,attr,omitempty"`
}

// readChildren reads the children of the pair element, up to its end tag. invalid lists the children with invalid content, and
// err reports malformed XML.
func (c *replicationReader) readChildren(d *xml.Decoder) (invalid []error, err error) {
	for {
		t, err := d.Token()
		if err != nil {
			if errors.Is(err, io.EOF) {
				err = io.ErrUnexpectedEOF
			}
			return nil, err
		}
		switch t := t.(type) {
		case xml.EndElement:
			return invalid, nil
		case xml.CharData:
			if strings.TrimSpace(string(t)) != "" {
				c.hasReplication = true
				invalid = append(invalid, fmt.Errorf("text %q inside", strings.TrimSpace(string(t))))
			}
		case xml.StartElement:
			if err := c.readChild(d, t); err != nil {
				if syntax := new(xml.SyntaxError); errors.As(err, &syntax) {
					return nil, err
				}
				invalid = append(invalid, fmt.Errorf("element %q: %w", t.Name.Local, err))
			}
		}
	}
}

// readChild parses one child of the pair element. An unknown child is kept in c.newer, and does not count as replication state.
func (c *replicationReader) readChild(d *xml.Decoder, e xml.StartElement) error {
	m := &c.replication
	hadReplication := c.hasReplication
	c.hasReplication = true
	switch e.Name.Local {
	case "peer":
		var x peerXML
		if err := d.DecodeElement(&x, &e); err != nil {
			return err
		}
		m.Peer = ft.Peer(x)
		return ft.CheckName(string(x.Host))
	case "ports":
		var x portsXML
		err := d.DecodeElement(&x, &e)
		if err == nil {
			m.Ports, err = x.ports()
		}
		return err
	case "net":
		var x netXML
		err := d.DecodeElement(&x, &e)
		m.NetDev = x.NetDev
		m.Bridge = x.Bridge
		m.NICs = max(0, x.Count)
		return err
	case "disk":
		var x diskXML
		err := d.DecodeElement(&x, &e)
		m.Disk = x.Top
		m.Local = x.Local
		m.DiskGiB = max(0, x.GiB)
		m.Disks = max(0, x.Count)
		return err
	case "set":
		var x setXML
		err := d.DecodeElement(&x, &e)
		c.setTag = x.Of
		if err == nil {
			m.Set, err = x.replicas()
		}
		return err
	case "suspended":
		var x suspendedXML
		err := d.DecodeElement(&x, &e)
		if err == nil {
			m.Suspended, err = x.suspension()
		}
		return err
	}
	c.hasReplication = hadReplication
	var x elementXML
	err := d.DecodeElement(&x, &e)
	c.newer.Elements = append(c.newer.Elements, x)
	c.newer.removeNamespaces()
	return err
}

// replicationElements returns the child elements of the pair element for a replication state, and omits those without values.
func replicationElements(m *ft.Replication) (x replicationXML) {
	if m == nil {
		return x
	}
	if m.Peer.Host != "" {
		p := peerXML(m.Peer)
		x.Peer = &p
	}
	if p := m.Ports; p.Migrate != 0 || p.Mirror != 0 {
		x.Ports = new(portsOf(p))
	}
	if m.NetDev != "" {
		x.Net = &netXML{NetDev: m.NetDev, Bridge: m.Bridge, Count: m.NICs}
	}
	if m.Disk != "" {
		x.Disk = &diskXML{Top: m.Disk, Local: m.Local, GiB: m.DiskGiB, Count: m.Disks}
	}
	if s := m.Suspended; s != nil {
		x.Suspended = &suspendedXML{By: s.By, Why: s.Why}
		if !s.Until.IsZero() {
			x.Suspended.Until = s.Until.UTC().Format(time.RFC3339)
		}
	}
	return x
}
