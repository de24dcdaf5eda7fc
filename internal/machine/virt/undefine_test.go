package virt

import (
	"testing"
	"testing/synctest"

	. "ftagent/internal/machine/virt/virttest"
	"ftagent/internal/machine/virtxml/domainxml"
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
		{0, domainxml.TPMStateDir, "/nvram/web.fd", nvram | keepTPM},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := Migrating(nil)
			var flags byte
			d.Set(ProcIsPersistent, func([]byte) Reply { return Reply{Payload: U32(nil, 1)} })
			d.Set(procIsActive, func([]byte) Reply { return Reply{Payload: U32(nil, test.active)} })
			d.Set(ProcAllStats, func([]byte) Reply { return Reply{Payload: Record(U32(nil, 1), "other", 2, -1, 5, 0, false)} })
			d.Set(ProcGetXML, func(args []byte) Reply {
				n := args[len(args)-9]
				vars := map[byte]string{1: test.vars, 2: "/nvram/other.fd"}[n]
				return Reply{Payload: Str(nil, "<domain><name>g</name><uuid>"+UUIDN(n)+"</uuid><os><nvram>"+vars+"</nvram></os></domain>")}
			})
			d.Set(procUndefine, func(args []byte) Reply { flags = args[len(args)-1]; return Reply{} })
			c := start(t, d, test.shared)
			if err := c.Undefine(t.Context(), UUIDN(1)); err != nil {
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
		d := Migrating(nil)
		d.Set(ProcGetLibVersion, func([]byte) Reply { return Reply{Payload: U64(nil, 8000000)} })
		d.Set(ProcIsPersistent, func([]byte) Reply { return Reply{Payload: U32(nil, 1)} })
		d.Set(procIsActive, func([]byte) Reply { return Reply{Payload: U32(nil, 0)} })
		d.Set(ProcGetXML, func([]byte) Reply { return Reply{Payload: Str(nil, "<domain/>")} })
		d.Set(procUndefine, func(args []byte) Reply {
			if args[len(args)-1]&tpmFlags != 0 {
				return Reply{Code: 8, Message: "unsupported flags"}
			}
			return Reply{}
		})
		c := start(t, d)
		if err := c.Undefine(t.Context(), UUIDN(1)); err != nil {
			t.Error(err)
		}
		if got := c.UnableFor(t.Context(), UUIDN(1)); got.Mirror == "" {
			t.Error("it would get a new one")
		}
	})
}
