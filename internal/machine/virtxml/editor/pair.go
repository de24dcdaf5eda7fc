package editor

import (
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virtxml/domainxml"
	"ftagent/internal/machine/virtxml/metadata"

	"libvirt.org/go/libvirtxml"
)

// AsStored returns the metadata as it would be read back after SetPair, which does not store every detail. Metadata that
// SetPair would refuse is returned unchanged.
func (Editor) AsStored(p ft.PairMetadata) ft.PairMetadata {
	element, err := metadata.FormatPair(p, metadata.Newer{})
	if err != nil {
		return p
	}
	m, err := metadata.ParsePair(strings.Replace(element, "<pair", `<pair xmlns="`+metadata.PairNamespace+`"`, 1))
	if err != nil {
		return p
	}
	return *m.Metadata
}

// WithPair adds pair metadata to a definition, unless the definition already has some.
func (ed Editor) WithPair(doc string, m ft.PairMetadata) (string, error) {
	if current, err := domainxml.Summarize(doc); err != nil || current.Pair.Metadata != nil {
		return doc, err
	}
	return ed.ReplacePair(doc, m)
}

// ReplacePair returns a definition whose pair metadata is replaced by m.
func (Editor) ReplacePair(doc string, m ft.PairMetadata) (string, error) {
	d, err := domainxml.Read(doc)
	if err != nil {
		return "", err
	}
	elements, err := metadata.FormatPairOf(d.UUID, m, metadata.Newer{})
	if err == nil {
		elements, err = metadata.WithPair(d.Metadata, elements)
	}
	if err != nil {
		return "", err
	}
	d.Metadata = &libvirtxml.DomainMetadata{XML: elements}
	return domainxml.Marshal(d, doc)
}
