package ui

import (
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/monitor/summary"
)

// ftctl status GUEST lists the alternatives to virsh commands only with -o wide, and is otherwise the same in both formats.
func TestVirshAlternativesNeedWide(t *testing.T) {
	var s overview.Status
	summary.Fill(&s, []overview.GuestStatus{{
		Name: "web", Host: "host-a", Kind: ft.MechanismMirror.String(), State: overview.ServiceRunning, Protection: overview.ProtectionLevelProtected,
	}}, nil)
	guest := &s.Guests[0]
	printed := func(format Format) string {
		var out strings.Builder
		c := &Console{Stdout: &out, Format: format, Getenv: func(string) string { return "" }}
		if err := c.Print(nil, func(p *Page) { p.Guest(&s, guest, nil, nil) }); err != nil {
			t.Fatal(err)
		}
		return out.String()
	}
	const alternatives = `instead of        virsh migrate: ftctl switch web
                  virsh blockresize: ftctl resize web DISK SIZE
                  virsh autostart --disable: ftctl autostart web off
                  virsh blockcommit, blockcopy: ftctl suspend-mirror web -- virsh ...
                  internal snapshots, libvirt < 10.9: ftctl suspend-mirror web -- virsh ...
`
	table := printed(formatTable)
	if !strings.HasPrefix(table, "web runs, and is protected\n") || strings.Contains(table, "virsh") {
		t.Errorf("without -o wide, want the guest and no virsh commands, got:\n%s", table)
	}
	if wide := printed(FormatWide); wide != table+alternatives {
		t.Errorf("with -o wide, got:\n%s\nwant:\n%s", wide, table+alternatives)
	}
}
