package virt

import (
	"testing"
	"testing/synctest"
)

// A guest that runs on without a definition keeps the variables of its firmware and the state of its TPM. Nothing is left of
// one that has ended, unless they are on shared storage: the guest of a replica runs with them on another host.
func TestUndefineKeepsWhatARunningGuestUses(t *testing.T) {
	const (
		procIsActive, procUndefine     = 150, 231
		nvram, keepNVRAM, tpm, keepTPM = 4, 8, 32, 64
	)
	for _, test := range []struct {
		active       uint32
		shared, vars string
		want         byte
	}{
		{0, "/srv", "/nvram/web.fd", nvram | tpm},
		{1, "/srv", "/nvram/web.fd", keepNVRAM | keepTPM},
		{0, "/nvram", "/nvram/web.fd", keepNVRAM | tpm},
		{0, "/nvram", "/nvram/web.fd.ftagent-h2", nvram | tpm},
		{0, "/srv", "/nvram/other.fd", keepNVRAM | tpm},
		{0, tpmStateDir, "/nvram/web.fd", nvram | keepTPM},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := migrating(nil)
			var flags byte
			d.set(procIsPersistent, func([]byte) reply { return reply{payload: u32(nil, 1)} })
			d.set(procIsActive, func([]byte) reply { return reply{payload: u32(nil, test.active)} })
			d.set(procAllStats, func([]byte) reply { return reply{payload: record(u32(nil, 1), "other", 2, -1, 5, 0, false)} })
			d.set(procGetXML, func(args []byte) reply {
				n := args[len(args)-9]
				vars := map[byte]string{1: test.vars, 2: "/nvram/other.fd"}[n]
				return reply{payload: str(nil, "<domain><name>g</name><uuid>"+uuidN(n)+"</uuid><os><nvram>"+vars+"</nvram></os></domain>")}
			})
			d.set(procUndefine, func(args []byte) reply { flags = args[len(args)-1]; return reply{} })
			c := start(t, d)
			c.mu.Lock()
			c.pools.paths = []string{test.shared}
			c.mu.Unlock()
			if err := c.Undefine(t.Context(), uuidN(1)); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			if got := flags & (nvram | keepNVRAM | tpm | keepTPM); got != test.want {
				t.Errorf("%+v: flags %d", test, got)
			}
		})
	}
}

// A replica that an older agent has made on libvirt 8.0 can be removed.
func TestUndefineOnLibvirt8(t *testing.T) {
	const procIsActive, procUndefine, tpmFlags = 150, 231, 32 | 64
	synctest.Test(t, func(t *testing.T) {
		d := migrating(nil)
		d.set(procGetLibVersion, func([]byte) reply { return reply{payload: u64(nil, 8000000)} })
		d.set(procIsPersistent, func([]byte) reply { return reply{payload: u32(nil, 1)} })
		d.set(procIsActive, func([]byte) reply { return reply{payload: u32(nil, 0)} })
		d.set(procGetXML, func([]byte) reply { return reply{payload: str(nil, "<domain/>")} })
		d.set(procUndefine, func(args []byte) reply {
			if args[len(args)-1]&tpmFlags != 0 {
				return reply{code: 8, message: "unsupported flags"}
			}
			return reply{}
		})
		c := start(t, d)
		if err := c.Undefine(t.Context(), uuidN(1)); err != nil {
			t.Error(err)
		}
		if got := c.UnableFor(t.Context(), uuidN(1)); got.Mirror == "" {
			t.Error("it would get a new one")
		}
	})
}
