package storage

import (
	"testing"
	"testing/synctest"

	. "ftagent/internal/machine/virt/virttest"
	"ftagent/internal/machine/virtxml/domainxml"
)

func TestATPMOnSharedStorageIsNotOverwritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, NewFake()) // it refuses every call for a file
		c.mu.Lock()
		c.pools.SharedPaths = []string{domainxml.TPMStateDir}
		c.mu.Unlock()
		if err := c.KeepTPM(t.Context(), UUIDN(1), "2.0", []byte("state")); err != nil {
			t.Errorf("it tried to write the running guest's state: %v", err)
		}
	})
}
