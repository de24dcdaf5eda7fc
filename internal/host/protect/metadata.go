package protect

import (
	"context"
	"errors"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/host/metadata"
)

// The "pair metadata" are ftagent's state of a primary or secondary, and are stored in its libvirt definition. They change only
// through events (ft.ReplicationEvent), and a write fails if someone else has changed them since they were read.

// Store returns the store through which the metadata of primaries are written.
func (e *Engine) Store() metadata.Store {
	return metadata.Store{Libvirt: e.Hypervisor, Workers: e.Workers, CopyStates: e.Gate.CopyStates}
}

// Store returns the store through which the metadata of secondaries are written.
func (h *Secondaries) Store() metadata.Store {
	return metadata.Store{Libvirt: h.Hypervisor, Workers: h.Workers, CopyStates: h.Gate.CopyStates}
}

// Apply applies events to the metadata of a secondary. It fails if the stored metadata differ from g.Pair. The caller must have
// exclusive access to the secondary.
func (h *Secondaries) Apply(ctx context.Context, g ft.Guest, events ...ft.ReplicationEvent) error {
	_, err := h.Store().Update(ctx, g.UUID, *g.Pair, events...)
	return err
}

// Apply applies events to the metadata of the job's guest, updates their list of the images that ftagent owns (see images.go),
// and writes them to libvirt.
func (t *Job) Apply(ctx context.Context, events ...ft.ReplicationEvent) error {
	before, disks := *t.Metadata.Replication, t.Definition.Guest().Disks
	images := ft.Reconfigure(func(m *ft.Replication) { m.Images = copiedImages(before, *m, disks) })
	return t.Write(ctx, append(slices.Clip(events), images)...)
}

// Write is like Apply, but does not update the list of images. It refuses if the guest has been failed over to another host.
func (t *Job) Write(ctx context.Context, events ...ft.ReplicationEvent) error {
	if t.Metadata.State() == ft.FormerPrimary { // The lease cannot show this, because the enforcer forgets the lease of a former primary.
		return Refuse(ft.RefusedOutdated, "%s was failed over in the meantime", t.Called())
	}
	next, err := t.Metadata.Apply(events...)
	if err != nil {
		return err
	}
	switch err = t.Store().Replace(ctx, t.Order.GuestUUID(), &next, t.expected...); {
	case err == nil:
		t.Metadata = next
		t.expected = []*ft.PairMetadata{&next}
	case !errors.Is(err, metadata.ErrChanged):
		// The write may have taken effect despite the error.
		t.expected = append(t.expected, &next)
	}
	return err
}

// Redefine replaces the definition of the job's guest with the domain XML doc, and keeps the guest's pair metadata.
func (t *Job) Redefine(ctx context.Context, doc string) error {
	return t.Store().Redefine(ctx, t.Order.GuestUUID(), func() error { return t.Hypervisor.Define(ctx, doc) }, &t.Metadata, t.expected...)
}
