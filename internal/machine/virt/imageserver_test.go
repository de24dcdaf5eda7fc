package virt

import (
	"regexp"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/digitalocean/go-libvirt"
)

// libvirt keeps "autodestroy" only in memory. After its crash, the image server of a failed attempt keeps its locks on the images.
func TestAnImageServerThatWasLeftBehindIsDestroyedFirst(t *testing.T) {
	const procCreateXML, procIsActive, procDestroyFlags = 10, 150, 234
	synctest.Test(t, func(t *testing.T) {
		d := migrating(nil)
		var servers []string // the UUIDs of those that run
		find := func(uuid []byte) int { return slices.Index(servers, formatUUID(libvirt.UUID(uuid))) }
		d.set(procLookupByUUID, func(args []byte) reply {
			if find(args) < 0 {
				return reply{code: uint32(libvirt.ErrNoDomain), message: "no domain"}
			}
			return reply{payload: u32(append(str(nil, "server"), args...), 7)}
		})
		d.set(procIsActive, func([]byte) reply { return reply{payload: u32(nil, 1)} })
		d.set(procCreateXML, func(args []byte) reply {
			if len(servers) > 0 {
				return reply{code: uint32(libvirt.ErrInternalError), message: `Failed to get "write" lock`}
			}
			servers = append(servers, regexp.MustCompile(`<uuid>(.*)</uuid>`).FindStringSubmatch(string(args))[1])
			return reply{payload: dom(nil, "server", 1, 7)}
		})
		destroy := func([]byte) reply { servers = nil; return reply{} }
		c := start(t, d)
		serve := func() error {
			const doc = `<domain type="kvm"><uuid>11111111-2222-4333-8444-555555555555</uuid><os><type>hvm</type></os></domain>`
			return c.WithImageServer(t.Context(), doc, nil, nil, func(string) error { return nil })
		}
		d.set(procDestroyFlags, func([]byte) reply {
			return reply{code: uint32(libvirt.ErrInternalError), message: syscall.EPIPE.Error()}
		})
		if err := serve(); err == nil || len(servers) != 1 {
			t.Fatalf("got %v and the servers %v, want one that is left behind", err, servers)
		}
		d.set(procDestroyFlags, destroy)
		if err := serve(); err != nil || len(servers) > 0 {
			t.Errorf("got %v, and the servers %v are left", err, servers)
		}
	})
}
