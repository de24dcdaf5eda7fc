// Package hostparts replaces the settings in a definition that a host cannot provide, such as the fixed port of a console.
package hostparts

import (
	"cmp"
	"encoding/xml"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virtxml/credentials"
	"ftagent/internal/machine/virtxml/domainxml"
	"ftagent/internal/machine/virtxml/metadata"
	"ftagent/internal/machine/virtxml/xmltree"
)

// A definition (a guest's libvirt XML) can name things that exist only on one host, such as a console's listen address or a
// host device. Before a QEMU process starts, this file adapts its definition to the local host in two steps. First it restores
// the user's original settings, which are kept in the guest's metadata. Then it replaces the settings that this host cannot
// provide (see hostparts.go). An original setting therefore returns on the first host that can provide it, unless the user has
// edited the setting in the meantime.
//
// The result depends on what the process is for (ft.Use): booting the guest, receiving its live migration, or waiting as a
// replica. A waiting replica is a paused QEMU process that only receives the guest's writes, and must not hold resources that
// other guests need.

// adaptedSpace is the XML namespace of the metadata element that keeps the original values of replaced settings.
const adaptedSpace = "https://ftagent.org/xmlns/adapted/1"

// adaptedXML is the metadata element that lists a guest's replaced settings.
type adaptedXML struct {
	XMLName xml.Name      `xml:"https://ftagent.org/xmlns/adapted/1 adapted"`
	Parts   []replacement `xml:"part"`
}

// replacement records that one host-specific setting (a hostPart) was replaced, and how to restore it.
type replacement struct {
	// Key identifies the setting within the definition.
	Key string `xml:"key,attr"`
	// Cause is causeWaitingReplica, causeHostLacks or causeFailedStart.
	Cause string `xml:"cause,attr"`
	// Note explains the replacement to the user.
	Note     string `xml:"note,attr"`
	State    string `xml:"is,attr"`   // State is the setting's fingerprint (site.fingerprint) after the replacement.
	Original string `xml:",chardata"` // Original is an XML element that holds the setting's original fields.
}

// These are the reasons for a replacement. The values are stored in the guest's metadata.
const (
	causeWaitingReplica = "waits"  // The QEMU process is a waiting replica.
	causeHostLacks      = "lacks"  // The host cannot provide what the setting needs.
	causeFailedStart    = "failed" // An attempt to start the guest has failed.
)

// site is one place in a definition where a kind of host-specific setting (a hostPart) may occur.
type site struct {
	*hostPart
	element *xmltree.Tag
	// deviceName is the name shown to users. key identifies the site in the metadata.
	deviceName, key string
}

// sitesIn returns all sites of a definition, in the order of hostParts.
func sitesIn(domain *xmltree.Tag) (all []site) {
	seen := map[string]int{}
	for i := range hostParts {
		for _, e := range domain.All(hostParts[i].path) {
			p := site{hostPart: &hostParts[i], element: e, deviceName: hostParts[i].name}
			device := deviceOf(e, domain)
			if device.Name == "console" && device.Get("target/@type") == "serial" {
				continue // libvirt makes this console a copy of the first serial port.
			}
			if device != domain {
				p.deviceName = displayName(device)
			}
			p.key = strings.Join([]string{p.deviceName, e.Name + e.Get("@vcpu") + e.Get("@iothread"), p.name}, "/")
			seen[p.key]++
			if seen[p.key] > 1 {
				p.key += fmt.Sprint("/", seen[p.key])
			}
			all = append(all, p)
		}
	}
	return all
}

// fingerprint returns a fingerprint of the setting. It changes when the user edits the setting, but not when libvirt fills in
// defaults.
func (p site) fingerprint() string {
	return fmt.Sprint(p.element.Get("@type"), " ", cmp.Or(p.element.Get("listen/@type"), "address"), " ", p.needs(p.element))
}

// replacementsIn returns the replacements that are recorded in a definition's metadata, and the remaining metadata. Both are
// empty if the definition has never been adapted.
func replacementsIn(doc string) (all []replacement, rest string, err error) {
	if !strings.Contains(doc, adaptedSpace) {
		return nil, "", nil
	}
	m, err := metadata.Read(doc)
	if err != nil || m == nil {
		return nil, "", err
	}
	var stored adaptedXML
	if err := metadata.EachElement(m.XML, adaptedSpace, func(d *xml.Decoder, e xml.StartElement) error { return d.DecodeElement(&stored, &e) }); err != nil {
		return nil, "", err
	}
	rest, err = metadata.Without(m, adaptedSpace)
	return stored.Parts, rest, err
}

// restoreOriginals undoes the stored replacements in a definition, except for settings that the user has edited since. It
// returns the replacements that it has undone, in their stored order.
func restoreOriginals(domain *xmltree.Tag, stored []replacement) (undone []replacement) {
	for _, r := range slices.Backward(stored) {
		sites := sitesIn(domain) // Restoring an element can add further sites.
		i := slices.IndexFunc(sites, func(p site) bool { return p.key == r.Key && p.fingerprint() == r.State })
		original, err := xmltree.Parse(r.Original)
		if i >= 0 && err == nil {
			sites[i].element.CopyFields(sites[i].fields, original)
			undone = slices.Insert(undone, 0, r)
		}
	}
	return undone
}

// Adapt adapts a definition to a host for the given use, and also returns the replacements that the result contains. The more
// starts have failed so far (failedStarts), the more settings are given up.
func Adapt(doc string, h *Host, use ft.Use, failedStarts int) (a ft.Adaptation, replacements []replacement, err error) {
	domain, err := xmltree.Parse(doc)
	if err != nil {
		return a, nil, err
	}
	stored, otherMetadata, err := replacementsIn(doc)
	if err != nil {
		return a, nil, err
	}
	if len(stored) > 0 {
		domain.Child("metadata").Children = []*xmltree.Tag{{Raw: otherMetadata}}
	}
	undone := restoreOriginals(domain, stored)
	for _, p := range sitesIn(domain) {
		if !p.element.IsIn(domain) { // The element was removed by an earlier replacement.
			continue
		}
		cause, why := h.conflictWith(p, use, failedStarts)
		if cause == "" {
			continue
		}
		alreadyReplaced := slices.ContainsFunc(undone, func(r replacement) bool { return r.Key == p.key && r.Cause != causeWaitingReplica })
		// A vital setting connects the guest to its clients, unless the guest already runs without it.
		essential := p.vital && !alreadyReplaced
		if cause == causeHostLacks && (p.replace == nil || essential) {
			a.Lacks = cmp.Or(a.Lacks, why+" ("+p.deviceName+")")
		}
		if p.replace == nil || (essential && use == ft.UseReceive) {
			continue
		}
		original := (&xmltree.Tag{Name: "was"}).CopyFields(p.fields, p.element).String()
		effect := p.replace(p.element, h)
		if (&xmltree.Tag{Name: "was"}).CopyFields(p.fields, p.element).String() != original {
			note := fmt.Sprintf("%s: %s, so %s", p.deviceName, why, effect)
			replacements = append(replacements, replacement{Key: p.key, Cause: cause, Note: note, State: p.fingerprint(), Original: original})
		}
	}
	a.Definition = doc
	a.Notes = notesOf(replacements)
	a.Changed = !slices.EqualFunc(stored, replacements, func(a, b replacement) bool { return a.Key == b.Key && a.State == b.State && a.Cause == b.Cause })
	if !a.Changed {
		return a, replacements, nil
	}
	if len(replacements) > 0 {
		element, err := xml.Marshal(adaptedXML{Parts: replacements})
		if err != nil {
			return a, nil, err
		}
		domain.Child("metadata").Add("").Raw = string(element)
	}
	a.Definition = domain.String()
	return a, replacements, nil
}

// notesOf returns the distinct notes of some replacements, except those that only apply while a replica waits.
func notesOf(all []replacement) (notes []string) {
	for _, r := range all {
		if r.Cause != causeWaitingReplica && !slices.Contains(notes, r.Note) {
			notes = append(notes, r.Note)
		}
	}
	return notes
}

// conflictWith returns the cause and an explanation if the guest cannot keep a setting on this host. The cause is empty if the
// guest can keep it.
func (h *Host) conflictWith(p site, use ft.Use, failedStarts int) (cause, why string) {
	needs := p.needs(p.element)
	if i := slices.IndexFunc(needs, h.replicaMustOmit); i >= 0 && use == ft.UseWait && p.replace != nil {
		return causeWaitingReplica, "a replica does not use " + needs[i].text()
	}
	for _, n := range needs {
		kind := needKinds[n.Kind]
		heldByGuest := h.Process != nil && slices.Contains(h.Process.All, n)
		switch guest := h.Others[n]; {
		// Conflicts over these needs matter only to a waiting replica, or the guest's own process already holds the resource.
		case n.Kind == needListener, kind.collidesWith != "", heldByGuest && kind.exclusive:
			continue
		case guest != "" && kind.exclusive:
			return causeHostLacks, fmt.Sprintf("guest %s is using %s", guest, n.text())
		}
		result := Unmet
		if n.Kind != needAnswer && n.Kind != needOtherHost {
			result = h.Meets(n)
		}
		newForRunningGuest := h.Process != nil && !heldByGuest
		switch {
		case result == Unmet:
			return causeHostLacks, n.text() + " " + kind.problem
		case result == Unchecked && p.replace == nil && newForRunningGuest:
			return causeHostLacks, fmt.Sprintf("its next start needs %s, which cannot be checked until the guest is restarted", n.text())
		// Give up the setting if it may have caused a failed start: first the unchecked settings, after more failures all that
		// are not vital.
		case result == Unchecked && failedStarts >= ft.FailedForUnchecked, failedStarts >= ft.FailedForAll && !p.vital, h.Process.hasReplaced(p.key, causeFailedStart):
			cause, why = causeFailedStart, "a start with "+n.text()+" has failed"
		}
	}
	return cause, why
}

// replicaMustOmit reports whether a waiting replica must give up a resource because another guest may need it.
//
// A replica may keep a port or CID that libvirt chooses, unless libvirt could choose the fixed one of a guest that is shut off.
// A replica must not create a file on shared storage, because QEMU would truncate the file that the running guest uses.
func (h *Host) replicaMustOmit(n Need) bool {
	kind := needKinds[n.Kind]
	for theirs := range h.Others {
		if theirs.Kind == kind.collidesWith && (h.Process == nil || slices.Contains(h.Process.All, Need{n.Kind, theirs.Name})) {
			return true
		}
	}
	return kind.replicaOmits || n.Kind == NeedPath && h.Shared(n.Name)
}

func (n Need) text() string { return fmt.Sprintf(needKinds[n.Kind].format, n.Name) }

// Needs describes what a definition needs from its host, and which of its settings were replaced.
type Needs struct {
	All      []Need
	replaced []replacement
	Notes    []string // Notes explains the replacements that the user has not edited since.
}

func (n *Needs) hasReplaced(key, cause string) bool {
	return n != nil && slices.ContainsFunc(n.replaced, func(r replacement) bool { return r.Key == key && r.Cause == cause })
}

// NeedsOf returns the needs of a definition. It ignores XML that it cannot parse, because a parse error must not hide the
// guest from the guest list.
func NeedsOf(doc string) (n Needs) {
	domain, err := xmltree.Parse(doc)
	if err != nil {
		return n
	}
	for _, p := range sitesIn(domain) {
		n.All = append(n.All, p.needs(p.element)...)
	}
	n.replaced, _, _ = replacementsIn(doc)
	n.Notes = notesOf(restoreOriginals(domain, n.replaced))
	return n
}

// RestartReason returns why a running QEMU process is unsuitable for a use, given its live definition and its definition for
// the next start. It compares the replacements instead of the definitions, because libvirt fills in defaults. This ensures that
// a process is never restarted twice for the same reason.
func RestartReason(running, next string, h *Host, use ft.Use) (string, error) {
	current := NeedsOf(running)
	if use != ft.UseWait {
		if i := slices.IndexFunc(current.replaced, func(r replacement) bool { return r.Cause == causeWaitingReplica }); i >= 0 {
			return current.replaced[i].Note, nil
		}
		if credentials.WithPasswords(running, next) != running {
			return "its console has a different password", nil
		}
		if domainxml.HasOtherErrorPolicy(running, next) {
			return "a disk has a different error policy", nil
		}
		return "", nil
	}
	h.Process = &current
	_, wanted, err := Adapt(next, h, use, 0)
	for _, w := range wanted {
		if w.Cause == causeWaitingReplica && !current.hasReplaced(w.Key, causeWaitingReplica) {
			return w.Note, nil
		}
	}
	return "", err
}
