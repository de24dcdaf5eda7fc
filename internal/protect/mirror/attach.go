package mirror

import (
	"maps"

	"ftagent/internal/ft"
	"ftagent/internal/protect"
	"ftagent/internal/relay"
	"ftagent/internal/wire"
)

// targetOf describes a replica to the relay. order names its disks, in the order of its exports. The relay writes to those that the
// attached guest has, and to the firmware's variables.
func targetOf(g relay.Guest, host ft.HostID, generation int, at wire.Endpoint, order []string, tls bool) relay.Target {
	return relay.Target{
		Generation: generation, Host: string(host), Address: at.Address, Port: at.Ports.NBD, TLS: tls,
		Exports: exportsOf(g, order), Beats: protect.OwnName(g.UUID, beatsExport),
	}
}

// beatsExport names the export of a replica to which the relay writes its beats.
const beatsExport = "beats"

// exportsOf names the export of each disk of a replica that the guest still has.
func exportsOf(g relay.Guest, order []string) map[string]string {
	all := map[string]string{protect.VariablesExport: protect.OwnName(g.UUID, protect.VariablesExport)}
	for n, disk := range order {
		all[disk] = protect.OwnName(g.UUID, protect.ExportOf(n))
	}
	maps.DeleteFunc(all, func(disk, _ string) bool { return g.Disks[disk] == 0 })
	return all
}

// describeRelay describes this host's relay to the host of a replica. name is Options.RelayName.
func describeRelay(name func() (string, error)) (r *wire.Relay, err error) {
	if r = new(wire.Relay); name != nil {
		r.Name, err = name()
	}
	return r, err
}
