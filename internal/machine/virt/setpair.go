package virt

import (
	"context"
	"fmt"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virtxml/domainxml"
	"ftagent/internal/machine/virtxml/metadata"

	"github.com/digitalocean/go-libvirt"
)

// Pair metadata is the element in a guest's libvirt XML in which ftagent stores the guest's role and the state of its protection.
// Package metadata defines its format.

// SetPair writes a guest's pair metadata to its live and its persistent definition, whichever exist. A nil p removes the
// metadata, and malformed metadata is replaced.
//
// The metadata of a protected guest says where its other instances are. To avoid losing that, SetPair refuses to replace it
// with metadata without replication state, unless the guest is no longer protected.
func (c *Client) SetPair(ctx context.Context, uuid string, p *ft.PairMetadata) error {
	if p != nil {
		if err := metadata.CheckPair(*p); err != nil {
			return fmt.Errorf("the metadata of guest %s could not be set: %w", uuid, err)
		}
	}
	return c.daemon.WithTaskConn(ctx, func(k *daemon.Conn) error {
		dom, err := daemon.Lookup(ctx, k, uuid)
		if err != nil {
			return err
		}
		old, err := checkReplaceable(ctx, k, dom, p)
		if err != nil {
			return err
		}
		var text libvirt.OptString // An empty text removes the element.
		if p != nil {
			// What a newer agent has added applies only to the same pair.
			if old.Metadata == nil || old.Metadata.Name != p.Name {
				old.Newer = metadata.Newer{}
			}
			s, err := metadata.FormatPairOf(uuid, *p, old.Newer)
			if err != nil {
				return fmt.Errorf("the metadata of guest %s could not be set: %w", uuid, err)
			}
			text = libvirt.OptString{s}
		}
		return c.setMetadata(ctx, k, dom, "set the metadata of guest "+dom.Name, text, metadata.PairPrefix, metadata.PairNamespace, old.definitions)
	})
}

// DefinedWithoutPair reports whether the definition with which a guest starts next has no pair metadata.
func (c *Client) DefinedWithoutPair(ctx context.Context, uuid string) (bool, error) {
	doc, err := c.guestXML(ctx, uuid, libvirt.DomainXMLInactive)
	return err == nil && !strings.Contains(doc, metadata.PairNamespace), err
}

// checkReplaceable returns the pair metadata that p would replace, and which of the guest's definitions exist. It returns an
// error if the replacement would lose the guest's replication state (virDomainGetXMLDesc, virDomainIsActive,
// virDomainIsPersistent).
func checkReplaceable(ctx context.Context, k *daemon.Conn, dom libvirt.Domain, p *ft.PairMetadata) (existingPair, error) {
	r, err := daemon.Call(ctx, k, "inspect guest "+dom.Name, func(lv driver.Link) (r existingPair, err error) {
		doc, err := lv.DomainGetXMLDesc(dom, 0)
		if err != nil {
			return r, err
		}
		d, err := domainxml.Summarize(doc)
		r.Pair = d.Pair
		if err == nil && r.Metadata.LosesReplication(p) {
			return r, libvirt.Error{Code: uint32(libvirt.ErrOperationInvalid), Message: "its metadata contains the state of its protection. Run ftctl unprotect first"}
		}
		return r, nil
	})
	if err != nil {
		return r, err
	}
	r.definitions, err = existingDefinitions(ctx, k, dom)
	return r, err
}

// existingPair holds a guest's current pair metadata, and says whether the guest has a live definition, a persistent one, or both.
type existingPair struct {
	metadata.Pair
	definitions libvirt.DomainModificationImpact
}
