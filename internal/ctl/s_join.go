package ctl

import (
	"context"
	"net"

	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/pki"
)

// join makes this machine a host of the cluster that has issued a token.
func (m *machine) join(ctx context.Context, t pki.Token, h hostFlags) error {
	if err := m.libvirtFree(h); err != nil {
		return err
	}
	d := m.dir()
	key, request, err := pki.NewKey(ft.HostID(h.name))
	if err != nil {
		return err
	}
	w, err := pki.Join(ctx, t, pki.Request{Host: ft.HostID(h.name), CSR: request, Gossip: net.JoinHostPort(h.address, gossipPort), Version: m.Version})
	if err != nil {
		return err
	}
	address := h.address
	if address == "" {
		address = w.Address // as the cluster sees it
	}
	edits := append(labelEdits(h.labels),
		config.Edit{Key: "host.name", Value: config.Text(h.name)},
		config.Edit{Key: "cluster.join", Value: config.List(w.Join)},
		config.Edit{Key: "cluster.voters", Value: config.List(w.Voters)},
		config.Edit{Key: "gossip.advertise", Value: config.Text(net.JoinHostPort(address, gossipPort))})
	if w.Protect != "" {
		edits = append(edits, config.Edit{Key: "protect.kind", Value: config.Text(w.Protect)})
	}
	if shared := config.SharedEdits(w.Settings); len(shared) > 0 {
		if _, err := d.edited(shared...); err != nil { // the other host may be newer
			m.warn("the cluster's settings are not taken over: %v", err)
		} else {
			edits = append(edits, shared...)
		}
	}
	id := credentials{ca: w.CA, cert: w.Cert, key: key, gossipKey: []byte(w.GossipKey)}
	if err := d.settle(id, edits...); err != nil {
		return err
	}
	m.say("%s is in the cluster of %v, at %s.", h.name, w.Voters, address)
	if err := m.enter(ctx, d, id, h, w.Cluster, true); err != nil {
		return err
	}
	m.say("See:  ftctl status")
	return nil
}
