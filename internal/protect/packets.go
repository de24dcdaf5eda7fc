package protect

import (
	"context"
	"fmt"
	"time"

	"ftagent/internal/ft"
)

// local is a socket that connects two chardevs of the same QEMU. An abstract socket needs no directory and no
// permissions.
func (l Link) local(name string, nic int) args {
	return args{"type": "unix", "data": args{"path": fmt.Sprintf("ftagent-%s-%s", l.UUID, nth(l.id(name), nic)), "abstract": true, "tight": true}}
}

// Prepare creates everything that packets to the new secondary need, switched off (mirroring). The secondary must already
// listen.
func (p *Primary) Prepare(ctx context.Context, l Link, compareTimeout time.Duration) error {
	if err := p.q.do(ctx, "object-add", args{"qom-type": "iothread", "id": l.id("iot")}); err != nil {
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
func (p *Primary) chardevs(ctx context.Context, l Link, n int) error {
	mirror, compare := l.Ports.NIC(n)
	for _, c := range []struct {
		name    string
		address args
		server  bool
	}{
		{"pri_s", l.local("pri", n), true},
		{"pri_c", l.local("pri", n), false},
		{"out_s", l.local("out", n), true},
		{"out_c", l.local("out", n), false},
		{"mirror", inet(l.Address, mirror), false},
		{"secin", inet(l.Address, compare), false},
	} {
		data := args{"addr": c.address, "server": c.server}
		if c.server {
			data["wait"] = false
		} else if c.address["type"] == "inet" {
			data["nodelay"] = true
		}
		if err := p.q.do(ctx, "chardev-add", args{"id": nth(l.id(c.name), n), "backend": args{"type": "socket", "data": data}}); err != nil {
			return err
		}
	}
	return nil
}

// objects creates the filters that mirror and compare an interface's packets.
func (p *Primary) objects(ctx context.Context, l Link, n int, nic ft.NICSpec, compareTimeout time.Duration) error {
	rewriter := nth("rew0", n)
	promoted, err := p.has(ctx, rewriter)
	if err != nil {
		return err
	}
	id := func(name string) string { return nth(l.id(name), n) }
	filter := func(kind, name, queue, dev, chardev string) args {
		a := args{"qom-type": kind, "id": id(name), "netdev": nic.NetDev, "queue": queue, dev: id(chardev), "status": "off"}
		if promoted { // the rewriter from the time when this guest was a secondary stays last
			a["insert"], a["position"] = "before", "id="+rewriter
		}
		return a
	}
	for _, a := range []args{
		filter("filter-mirror", "m", "tx", "outdev", "mirror"),
		filter("filter-redirector", "ri", "rx", "indev", "out_s"),
		filter("filter-redirector", "ro", "rx", "outdev", "pri_s"),
		{
			"qom-type": "colo-compare", "id": id("comp"), "primary_in": id("pri_c"), "secondary_in": id("secin"), "outdev": id("out_c"),
			"iothread": l.id("iot"), "compare_timeout": compareTimeout.Milliseconds(), "expired_scan_cycle": compareTimeout.Milliseconds() / 2,
		},
	} {
		if nic.Virtio {
			a["vnet_hdr_support"] = true
		}
		if err := p.q.do(ctx, "object-add", a); err != nil {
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
	if err := p.q.m.QMP(ctx, "qom-list", args{"path": "/objects"}, &all); err != nil {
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
func (p *Primary) bypass(ctx context.Context, l Link) error {
	for _, f := range l.filters() {
		if err := p.q.may(ctx, "qom-set", args{"path": "/objects/" + f, "property": "status", "value": "off"}); err != nil {
			return err
		}
	}
	return nil
}
