package checkup

import (
	"slices"

	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/livemigrate"
)

// postCopyWarnings returns a warning if post-copy is turned on for one of the guests, and has no effect because migrations are encrypted.
func postCopyWarnings(c *config.Config, guests []ft.Guest) []string {
	i := slices.IndexFunc(guests, func(g ft.Guest) bool { return mayUsePostCopy(c, g) })
	if i < 0 || !c.EncryptsMigrations() {
		return nil
	}
	return []string{"migration.post_copy: in a live migration of " + guests[i].Name + ", " + livemigrate.NoEncryptedPostCopy}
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
