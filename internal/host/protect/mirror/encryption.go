package mirror

import (
	"context"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/machine/qmp"
)

// The checks in this file keep the data of an encrypted disk out of unencrypted images and off unencrypted connections. See
// "Encrypted disks" in DESIGN.md.

// checkTLS refuses a guest with an encrypted disk on a host that does not encrypt its connections.
func checkTLS(g ft.GuestSpec, host ft.HostID, usesTLS bool) error {
	if usesTLS || !g.Encrypted() {
		return nil
	}
	return protect.Refuse(ft.RefusedDisk, "%s has an encrypted disk, whose data %s would send unencrypted; set protect.tls = true there", g.Name, host)
}

// checkAllPlain refuses to start an NBD server without TLS in a QEMU that has an encrypted image. TLS may have been disabled
// since the replica was created.
func checkAllPlain(ctx context.Context, q protect.QEMU) error {
	nodes, err := q.QueryNamedBlockNodes(ctx)
	if slices.ContainsFunc(nodes, func(n qmp.NodeInfo) bool { return n.Encrypted }) {
		return protect.Refuse(ft.RefusedDisk, "an encrypted disk cannot be exported without TLS; set protect.tls = true on all hosts")
	}
	return err
}

// checkCanEncrypt refuses a request for an encrypted replica if this host has no TLS or is missing the secret. It runs early,
// so that the request does not destroy a process or old images that this host could not replace.
func (r *Replicas) checkCanEncrypt(ctx context.Context, creation protect.Creation) error {
	g := creation.Definition.Guest()
	if err := checkTLS(g, r.Host, r.Identity != nil); err != nil || !g.Encrypted() {
		return err
	}
	why, err := r.Hypervisor.MissingSecret(ctx, creation.Request.Definition)
	switch {
	case why == "":
		return err
	case creation.Request.Metadata.State().Synced(): // This is an update, and its sender adds the host's name to the message.
		return protect.Refuse(ft.RefusedDisk, "%s", why)
	}
	return ft.RefusalOn(r.Host, ft.RefusedDisk, why)
}

// secretProblem returns why this host could not decrypt a replica's images if it had to open them again, or an empty string.
// doc is the definition that a failover would use.
func (r *Replicas) secretProblem(ctx context.Context, g ft.GuestSpec, doc string) (string, error) {
	if why, err := r.Hypervisor.MissingSecret(ctx, doc); why != "" || err != nil || !g.Encrypted() {
		return why, err
	}
	return r.Hypervisor.WrongSecret(ctx, g.UUID)
}

// diskWithOtherSecret returns an encrypted disk of the guest whose replica image is unencrypted or uses another secret. It
// returns an empty string if there is none.
func diskWithOtherSecret(guest, replica []ft.DiskSpec) string {
	for _, disk := range guest {
		if i := diskNamed(replica, disk.Target); i >= 0 && disk.Secret != "" && replica[i].Secret != disk.Secret {
			return disk.Target
		}
	}
	return ""
}

// flatten removes the backing chains from the request for an encrypted replica that gets new images. The request may still name
// the encrypted backing files of the old images.
func (r *Replicas) flatten(creation *protect.Creation) (err error) {
	hv := r.Hypervisor
	req := &creation.Request
	if !creation.Definition.Guest().Encrypted() || req.Original == nil {
		return nil
	}
	if req.Definition, err = hv.Flattened(req.Definition); err != nil {
		return err
	}
	original := *req.Original
	if original.Definition, err = hv.WithImagesOf(original.Definition, req.Definition); err != nil {
		return err
	}
	req.Original = &original
	creation.Definition, err = hv.ReadSpec(req.Definition)
	return err
}
