package checkup

import (
	"context"
	"slices"

	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/livemigrate"
)

// postCopyWarnings returns a warning if a live migration of one of the guests would be unencrypted because it may use post-copy.
// It asks for the QEMU version of only the first such guest, so that a checkup stays short.
func postCopyWarnings(ctx context.Context, hypervisor Hypervisor, c *config.Config, guests []ft.Guest) []string {
	if c.Migration.TLS != nil || !c.EncryptsMigrations() {
		return nil
	}
	i := slices.IndexFunc(guests, func(g ft.Guest) bool { return mayUsePostCopy(c, g) })
	if i < 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	needs, err := hypervisor.Needs(ctx, guests[i].UUID)
	if err != nil || livemigrate.CanEncryptPostCopy(needs.Versions.QEMU) { // Faults of libvirt itself are reported in HypervisorError.
		return nil
	}
	return []string{"migration.post_copy: in a live migration of " + guests[i].Name + ", " + livemigrate.UnencryptedPostCopy()}
}

// mayUsePostCopy reports whether a guest is running, is moved by live migrations, and has post-copy turned on. A migration
// that copies storage never uses post-copy.
func mayUsePostCopy(c *config.Config, g ft.Guest) bool {
	if g.State != ft.GuestRunning || g.CountedAs(ft.MechanismReplicated).CopyGiB > 0 {
		return false
	}
	if g.Pair == nil {
		return c.Migration.PostCopy
	}
	return !g.Pair.Mechanism.IsMirroredOrCOLO() && g.Pair.Migration.Apply(ft.Migration{PostCopy: c.Migration.PostCopy}).PostCopy
}
