package storage

import (
	"syscall"
	"testing"
	"testing/synctest"

	. "ftagent/internal/machine/virt/virttest"
)

func TestAStalledMediumKeepsItsDigest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const iso = "/srv/isos/debian.iso"
		c := start(t, NewFake())
		isBack := make(chan struct{})
		defer close(isBack)
		c.files.Statfs = func(string, *syscall.Statfs_t) error { <-isBack; return nil }
		c.mediumSums.Store(iso, knownSum{sum: "abc"})
		if sum, err := c.MediumSum(t.Context(), iso); sum != "abc" || err != nil {
			t.Errorf("got %q, %v, want the last digest", sum, err)
		}
	})
}
