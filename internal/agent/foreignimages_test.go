package agent_test

import (
	"slices"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/sim/qemusim"
)

const staleImage = "/images/web.qcow2"

// definesOtherOnF defines a guest on host-f that is shut off, and has one image.
func (c *cluster) definesOtherOnF(image string) {
	c.t.Helper()
	other := qemusim.Ordinary(uuidOf("other"), "other", 1, 1)
	other.Disks[0].Image = image
	if err := c.nodes["f"].KVM().Define(c.t.Context(), other.Doc()); err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) letsStaleCopiesExpire() {
	c.t.Helper()
	c.onA("config set protect.keep_stale 1s --yes", 0, "")
	elapse(10*time.Second, "the leader would delete a safe copy")
}

// wantStaleImageUntouched fails if host-f has deleted staleImage, or has made it a replica.
func (c *cluster) wantStaleImageUntouched() {
	c.t.Helper()
	c.onWeb("f", func(web *qemusim.Domain) {
		if slices.Contains(c.nodes["f"].KVM().Calls, "delete "+staleImage) || !c.nodes["f"].KVM().Images[staleImage] {
			c.t.Errorf("%s was deleted", staleImage)
		}
		if web != nil && web.Live != nil && web.Live.Disks[0].Image == staleImage {
			c.t.Errorf("%s has become a replica", staleImage)
		}
	})
}

func TestAFileThatIsNotOnlyTheStaleCopysIsLeftAlone(t *testing.T) {
	const inUse = "guest other on host-f uses the image " + staleImage
	for name, tt := range map[string]struct {
		change    func(*cluster)
		reason    string
		isRefused bool
	}{
		"disk of a guest that is off": {func(c *cluster) { c.definesOtherOnF(staleImage) }, inUse, true},
		"backing file": {func(c *cluster) {
			c.onWeb("f", func(*qemusim.Domain) { c.nodes["f"].KVM().Backing["/images/child.qcow2"] = staleImage })
			c.definesOtherOnF("/images/child.qcow2")
		}, inUse, true},
		"another file": {func(c *cluster) {
			c.onWeb("f", func(*qemusim.Domain) { c.nodes["f"].KVM().ReplaceImage(staleImage) })
		}, "another file has replaced its image", false},
	} {
		withChangedCopy := func(t *testing.T, then func(*cluster)) {
			withWebOn(t, "abcf", keepStaleTwoMinutes, func(_ *testing.T, c *cluster) {
				c.leavesCleanCopyOnF()
				c.settled("a", 4)
				tt.change(c)
				then(c)
				c.wantStaleImageUntouched()
			})
		}
		t.Run(name+", deleted", func(t *testing.T) {
			withChangedCopy(t, func(c *cluster) {
				c.awaitSaid(10*time.Second, "status", tt.reason)
				c.letsStaleCopiesExpire()
				c.onA("discard --all --yes", 0, "KEPT")
				if tt.isRefused {
					c.onA("discard web host-f --dry-run", exit.Refused, tt.reason)
					c.onA("discard web host-f --yes", exit.Refused, tt.reason)
				} else {
					c.onA("discard web host-f --yes", 0, "(but not the file "+staleImage+") was deleted")
				}
			})
		})
		t.Run(name+", reused", func(t *testing.T) {
			withChangedCopy(t, func(c *cluster) {
				c.onA("protect web --to host-f --move --yes", 0, "")
				c.webIsOn("b", "f")
				c.wantStaleImageUntouched()
				c.onA("unprotect web --yes", 0, "")
			})
		})
	}
}

func TestAStaleCopyThatCannotBeRecognizedIsKeptButReused(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, keepStaleTwoMinutes, func(t *testing.T, c *cluster) {
		c.leavesCleanCopyOnF()
		c.onWeb("f", func(*qemusim.Domain) { c.nodes["f"].KVM().Unsearchable = true })
		c.awaitSaid(10*time.Second, "status", "host-f cannot confirm")
		c.letsStaleCopiesExpire()
		c.wantStaleImageUntouched()
		c.onA("protect web --to host-f --move --yes", 0, "")
		c.webIsOn("b", "f")
		c.onWeb("f", func(web *qemusim.Domain) {
			if image := web.Live.Disks[0].Image; image != staleImage {
				t.Errorf("the replica has another path, %s", image)
			}
		})
	})
}
