package ctl

import (
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/monitor/summary"
)

func TestTheAdviceToProtectLeadsToAMirror(t *testing.T) {
	for kind, needsFlag := range map[ft.Mechanism]bool{ft.MechanismCOLO: true, ft.MechanismMirror: false} {
		f := withWindows()
		f.Reported.DefaultKind = kind
		summary.Fill(&f.Reported, []overview.GuestStatus{{Name: "db", Host: "host-a", State: overview.ServiceRunning, Protection: overview.ProtectionLevelNone, IfLost: overview.IfLost{Impact: overview.ImpactLost}}}, nil)
		for _, line := range []string{"guests", "status db", "switch db"} {
			got := ftctl(t.Context(), f, strings.Fields(line)...)
			if said := got.stdout + got.stderr; !strings.Contains(said, "ftctl protect") || strings.Contains(said, "--kind mirror") != needsFlag {
				t.Errorf("%s with protect.kind %v:\n%s", line, kind, said)
			}
		}
	}
}
