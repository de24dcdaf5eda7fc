package summary

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// Difference is a virsh command that does not work as usual for a mirrored guest. docs/change.md has a row for each.
type Difference struct {
	Virsh   string `json:"virsh"`   // the virsh command, or several of them
	Instead string `json:"instead"` // the ftctl command to use instead
}

// Differences returns the virsh commands that need an alternative for a guest. It returns nil unless the guest is mirrored.
func Differences(g *overview.GuestStatus) []Difference {
	if g.Kind != ft.MechanismMirror.String() {
		return nil
	}
	return []Difference{
		{"virsh migrate", Command("ftctl switch", g.Name, "")},
		{"virsh blockresize", Command("ftctl resize", g.Name, "") + " DISK SIZE"},
		{"virsh autostart --disable", Command("ftctl autostart", g.Name, "") + " off"},
		{"virsh blockcommit, blockcopy", Command("ftctl suspend-mirror", g.Name, "") + " -- virsh ..."},
		{"internal snapshots, libvirt < 10.9", Command("ftctl suspend-mirror", g.Name, "") + " -- virsh ..."},
	}
}
