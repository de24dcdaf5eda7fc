package daemon

import (
	"context"
	"time"

	"ftagent/internal/machine/virt/driver"

	"github.com/digitalocean/go-libvirt"
)

// OnGuest looks up a guest and calls do for it on a task connection, with the given timeout.
func (d *Daemon) OnGuest(ctx context.Context, uuid, what string, limit time.Duration, do func(driver.Link, libvirt.Domain) error) error {
	return d.WithTaskConn(ctx, func(k *Conn) error {
		dom, err := Lookup(ctx, k, uuid)
		if err != nil {
			return err
		}
		_, err = CallWithTimeout(ctx, k, limit, what+" "+dom.Name, func(lv driver.Link) (struct{}, error) {
			return struct{}{}, do(lv, dom)
		})
		return err
	})
}

// Lookup finds a guest by its UUID, or returns ErrNoGuest.
func Lookup(ctx context.Context, k *Conn, uuid string) (libvirt.Domain, error) {
	id, err := driver.ParseUUID(uuid)
	if err != nil {
		return libvirt.Domain{}, err
	}
	return Call(ctx, k, "look up guest "+uuid, func(lv driver.Link) (libvirt.Domain, error) {
		return lv.DomainLookupByUUID(id)
	})
}

// StartTimeout limits a call that starts QEMU or makes it open an image, which can be slow on a busy host.
const StartTimeout = time.Minute
