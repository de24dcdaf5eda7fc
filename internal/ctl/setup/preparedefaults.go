package setup

import (
	"context"
	_ "embed"
	"errors"
	"net/netip"
	"os"
	"slices"
	"strings"
)

// These steps of a preparation give a host the storage pool and the network that virt-install uses by default.

// defaultName is the name of that pool and of that network.
const defaultName = "default"

// defaultResource describes the default storage pool or the default network.
type defaultResource struct {
	// noun names the kind of resource, and prefix is what its virsh commands begin with.
	noun, prefix string
	// detail tells the operator what the resource is.
	detail     string
	definition string
	isOptional bool
}

var (
	defaultPool = defaultResource{
		noun: "storage pool", prefix: "pool-", detail: "for guests' disks and replicas",
		definition: `<pool type="dir"><name>default</name><target><path>/var/lib/libvirt/images</path></target></pool>`,
	}
	// The network is optional, because guests on a bridge do not need it.
	defaultNetwork = defaultResource{
		noun: "network", prefix: "net-", detail: "for which libvirt turns on IP forwarding and adds NAT rules", isOptional: true,
		definition: defaultNetworkXML,
	}
)

//go:embed defaultnetwork.xml
var defaultNetworkXML string

// defaultSubnet is the subnet of defaultNetwork.
var defaultSubnet = netip.MustParsePrefix("192.168.122.0/24")

// planDefaultNetwork plans the default network, unless the host has a route into its subnet, or a peer there. The network would
// cut the host off from those addresses, and libvirt refuses only a route to exactly the same subnet.
func (p *preparation) planDefaultNetwork(ctx context.Context) error {
	routes, err := p.Run(ctx, "ip", "-4", "route", "show")
	if err != nil {
		return err
	}
	for _, word := range slices.Concat(strings.Fields(routes), p.peers) {
		word, _, _ = strings.Cut(word, ":") // A peer's address has a port.
		if !strings.Contains(word, "/") {
			word += "/32"
		}
		if prefix, err := netip.ParsePrefix(word); err == nil && prefix.Bits() > 1 && prefix.Overlaps(defaultSubnet) { // VPNs split the default route in two.
			return nil
		}
	}
	p.planDefault(ctx, defaultNetwork)
	return nil
}

// planDefault starts the default resource on a host that has no other one of its kind.
func (p *preparation) planDefault(ctx context.Context, r defaultResource) {
	isNeeded, _, err := p.needsDefault(ctx, r)
	text := "start the " + r.noun + ` "default", ` + r.detail
	if err != nil { // The modular daemons of a new installation answer only after an earlier step.
		text += ", if the host has no " + r.noun
	} else if !isNeeded {
		return
	}
	p.steps = append(p.steps, step{text: text, isOptional: r.isOptional, run: func(ctx context.Context) error { return p.startDefault(ctx, r) }})
}

// needsDefault reports whether the host has no resource of a kind, apart from an inactive default one, and whether it has that one.
func (p *preparation) needsDefault(ctx context.Context, r defaultResource) (isNeeded, isDefined bool, err error) {
	active, err := p.virsh(ctx, r.prefix+"list", "--name")
	if err != nil || len(active) > 0 {
		return false, false, err
	}
	all, err := p.virsh(ctx, r.prefix+"list", "--name", "--all")
	isDefined = slices.Equal(all, []string{defaultName})
	return len(all) == 0 || isDefined, isDefined, err
}

func (p *preparation) startDefault(ctx context.Context, r defaultResource) error {
	isNeeded, isDefined, err := p.needsDefault(ctx, r)
	if err != nil || !isNeeded {
		return err
	}
	if !isDefined {
		if err := p.define(ctx, r); err != nil {
			return err
		}
	}
	if _, err := p.virsh(ctx, r.prefix+"start", defaultName); err != nil {
		return err
	}
	_, err = p.virsh(ctx, r.prefix+"autostart", defaultName)
	return err
}

func (p *preparation) define(ctx context.Context, r defaultResource) error {
	file, err := os.CreateTemp("", "ftctl-*.xml")
	if err != nil {
		return err
	}
	_, err = file.WriteString(r.definition)
	if err = errors.Join(err, file.Close()); err == nil {
		_, err = p.virsh(ctx, r.prefix+"define", file.Name())
	}
	return errors.Join(err, os.Remove(file.Name()))
}
