package virt

import (
	"regexp"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"

	"ftagent/internal/machine/virt/driver"
	. "ftagent/internal/machine/virt/virttest"

	"github.com/digitalocean/go-libvirt"
)

// libvirt keeps "autodestroy" only in memory. After its crash, the image server of a failed attempt keeps its locks on the images.
func TestAnImageServerThatWasLeftBehindIsDestroyedFirst(t *testing.T) {
	const procCreateXML, procIsActive, procDestroyFlags = 10, 150, 234
	synctest.Test(t, func(t *testing.T) {
		d := Migrating(nil)
		var servers []string // the UUIDs of those that run
		find := func(uuid []byte) int { return slices.Index(servers, driver.FormatUUID(libvirt.UUID(uuid))) }
		d.Set(ProcLookupByUUID, func(args []byte) Reply {
			if find(args) < 0 {
				return Reply{Code: uint32(libvirt.ErrNoDomain), Message: "no domain"}
			}
			return Reply{Payload: U32(append(Str(nil, "server"), args...), 7)}
		})
		d.Set(procIsActive, func([]byte) Reply { return Reply{Payload: U32(nil, 1)} })
		d.Set(procCreateXML, func(args []byte) Reply {
			if len(servers) > 0 {
				return Reply{Code: uint32(libvirt.ErrInternalError), Message: `Failed to get "write" lock`}
			}
			servers = append(servers, regexp.MustCompile(`<uuid>(.*)</uuid>`).FindStringSubmatch(string(args))[1])
			return Reply{Payload: Dom(nil, "server", 1, 7)}
		})
		destroy := func([]byte) Reply { servers = nil; return Reply{} }
		c := start(t, d)
		serve := func() error {
			const doc = `<domain type="kvm"><uuid>11111111-2222-4333-8444-555555555555</uuid><os><type>hvm</type></os></domain>`
			return c.WithImageServer(t.Context(), doc, nil, nil, func(string) error { return nil })
		}
		d.Set(procDestroyFlags, func([]byte) Reply {
			return Reply{Code: uint32(libvirt.ErrInternalError), Message: syscall.EPIPE.Error()}
		})
		if err := serve(); err == nil || len(servers) != 1 {
			t.Fatalf("got %v and the servers %v, want one that is left behind", err, servers)
		}
		d.Set(procDestroyFlags, destroy)
		if err := serve(); err != nil || len(servers) > 0 {
			t.Errorf("got %v, and the servers %v are left", err, servers)
		}
	})
}
