package secondary

import (
	"errors"
	"fmt"
	"strings"

	"ftagent/internal/machine/virtxml/domainxml"
	"ftagent/internal/machine/virtxml/metadata"

	"libvirt.org/go/libvirtxml"
)

// WithoutSettings removes from a guest's live XML everything that was added because its process was started as a secondary. A
// transient guest has no other definition, and with these additions its next start would only wait for a migration.
func WithoutSettings(doc string) (string, error) {
	if !strings.Contains(doc, metadata.OriginalNamespace) {
		return doc, nil
	}
	var g Definition
	if err := g.domain.Unmarshal(doc); err != nil {
		return "", fmt.Errorf("domain xml: %w", err)
	}
	m, err := metadata.Read(doc)
	if err != nil {
		return "", err
	}
	kept, err := metadata.Without(m, metadata.OriginalNamespace)
	if err = errors.Join(err, g.removeOwnArguments()); err != nil {
		return "", err
	}
	original, err := metadata.ReadOriginal(m)
	if original != nil && g.domain.Devices != nil {
		err = restoreModes(g.domain.Devices.Disks, original.Definition)
	}
	if err != nil {
		return "", fmt.Errorf("the original definition: %w", err)
	}
	g.domain.Metadata = &libvirtxml.DomainMetadata{XML: kept}
	g.domain.Title = userTitle(g.domain.Title)
	return domainxml.Marshal(&g.domain, doc)
}
