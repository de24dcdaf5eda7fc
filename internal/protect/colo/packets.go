package colo

import (
	"context"
	"fmt"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/protect"
)

// localSocket is a socket that connects two chardevs of the same QEMU. An abstract socket needs no directory and no
// permissions.
func localSocket(l protect.Link, name string, nic int) protect.Args {
	return protect.Args{"type": "unix", "data": protect.Args{"path": fmt.Sprintf("ftagent-%s-%s", l.UUID, protect.Nth(l.ID(name), nic)), "abstract": true, "tight": true}}
}

// Prepare creates everything that packets to the new secondary need, switched off (mirroring). The secondary must already
// listen.
func (p *Primary) Prepare(ctx context.Context, l protect.Link, compareTimeout time.Duration) error {
	if err := p.QEMU.Do(ctx, "object-add", protect.Args{"qom-type": "iothread", "id": l.ID("iot")}); err != nil {
		return err
	}
	for n, nic := range l.NICs {
		if err := p.chardevs(ctx, l, n); err != nil {
			return err
		}
		if err := p.objects(ctx, l, n, nic, compareTimeout); err != nil {
			return err
		}
	}
	return nil
}

// chardevs creates the connections for an interface's packets.
func (p *Primary) chardevs(ctx context.Context, l protect.Link, n int) error {
	mirror, compare := l.Ports.NIC(n)
	for _, c := range []struct {
		name    string
		address protect.Args
		server  bool
	}{
		{"pri_s", localSocket(l, "pri", n), true},
		{"pri_c", localSocket(l, "pri", n), false},
		{"out_s", localSocket(l, "out", n), true},
		{"out_c", localSocket(l, "out", n), false},
		{"mirror", protect.Inet(l.Address, mirror), false},
		{"secin", protect.Inet(l.Address, compare), false},
	} {
		data := protect.Args{"addr": c.address, "server": c.server}
		if c.server {
			data["wait"] = false
		} else if c.address["type"] == "inet" {
			data["nodelay"] = true
		}
		if err := p.QEMU.Do(ctx, "chardev-add", protect.Args{"id": protect.Nth(l.ID(c.name), n), "backend": protect.Args{"type": "socket", "data": data}}); err != nil {
			return err
		}
	}
	return nil
}

// objects creates the filters that mirror and compare an interface's packets.
func (p *Primary) objects(ctx context.Context, l protect.Link, n int, nic ft.NICSpec, compareTimeout time.Duration) error {
	rewriter := protect.Nth("rew0", n)
	promoted, err := p.has(ctx, rewriter)
	if err != nil {
		return err
	}
	id := func(name string) string { return protect.Nth(l.ID(name), n) }
	filter := func(kind, name, queue, dev, chardev string) protect.Args {
		a := protect.Args{"qom-type": kind, "id": id(name), "netdev": nic.NetDev, "queue": queue, dev: id(chardev), "status": "off"}
		if promoted { // the rewriter from the time when this guest was a secondary stays last
			a["insert"], a["position"] = "before", "id="+rewriter
		}
		return a
	}
	for _, a := range []protect.Args{
		filter("filter-mirror", "m", "tx", "outdev", "mirror"),
		filter("filter-redirector", "ri", "rx", "indev", "out_s"),
		filter("filter-redirector", "ro", "rx", "outdev", "pri_s"),
		{
			"qom-type": "colo-compare", "id": id("comp"), "primary_in": id("pri_c"), "secondary_in": id("secin"), "outdev": id("out_c"),
			"iothread": l.ID("iot"), "compare_timeout": compareTimeout.Milliseconds(), "expired_scan_cycle": compareTimeout.Milliseconds() / 2,
		},
	} {
		if nic.Virtio {
			a["vnet_hdr_support"] = true
		}
		if err := p.QEMU.Do(ctx, "object-add", a); err != nil {
			return err
		}
	}
	return nil
}

// has reports whether QEMU has an object with this ID.
func (p *Primary) has(ctx context.Context, id string) (bool, error) {
	var all []struct {
		Name string `json:"name"`
	}
	if err := p.QEMU.Monitor.QMP(ctx, "qom-list", protect.Args{"path": "/objects"}, &all); err != nil {
		return false, err
	}
	for _, o := range all {
		if o.Name == id {
			return true, nil
		}
	}
	return false, nil
}

// bypass lets packets through without comparing them with a secondary's.
func (p *Primary) bypass(ctx context.Context, l protect.Link) error {
	for _, f := range filtersOf(l) {
		if err := p.QEMU.May(ctx, "qom-set", protect.Args{"path": "/objects/" + f, "property": "status", "value": "off"}); err != nil {
			return err
		}
	}
	return nil
}

// filtersOf lists the filters in the order in which they are switched on: incoming packets must be compared before
// outgoing ones are let through.
func filtersOf(l protect.Link) (all []string) {
	for _, name := range []string{"ri", "m", "ro"} {
		for n := range l.NICs {
			all = append(all, protect.Nth(l.ID(name), n))
		}
	}
	return all
}
