package decide

import (
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader/reported"
)

func TestOnlyAProvablyUnchangedCopyIsNotUnique(t *testing.T) {
	for name, change := range map[string]func(*ledger.Ledger, *ft.Guest){
		"":                         func(*ledger.Ledger, *ft.Guest) {},
		"the ledger has no record": func(l *ledger.Ledger, _ *ft.Guest) { l.LeftUnconfirmed = nil },
		"it may have been started": func(_ *ledger.Ledger, g *ft.Guest) { g.NeverAlone = false },
		"it has saved memory":      func(_ *ledger.Ledger, g *ft.Guest) { g.ImageCheck.OnlyImages = false },
		"its images are not known": func(_ *ledger.Ledger, g *ft.Guest) { g.ImageCheck.Finding = ft.ImageUnverified },
		"the guest was rolled back": func(l *ledger.Ledger, g *ft.Guest) {
			if e, isNeeded := l.PassOverLeftClean(g.UUID); isNeeded {
				l.PassedOver = append(l.PassedOver, *e.Retired)
			}
		},
	} {
		metadata := ft.PairSettings{Mechanism: ft.MechanismMirror}.Primary("web", 1)
		g := &ft.Guest{UUID: uuidOf("web"), Pair: &metadata, NeverAlone: true, ImageCheck: &ft.ImageCheck{Finding: ft.ImageOwn, OnlyImages: true}}
		retired, err := metadata.Apply(ft.Retire{})
		if err != nil {
			t.Fatal(err)
		}
		g.Pair = &retired
		l := &ledger.Ledger{LeftUnconfirmed: []ledger.LeftClean{{UUID: g.UUID, Host: "host-a", UpTo: 1}}}
		change(l, g)
		if got := (reported.Instance{Host: &ft.HostView{Host: "host-a"}, Guest: g}).MayBeUnique(l); got != (name != "") {
			t.Errorf("%q: unique is %v", name, got)
		}
	}
}
