package lookup

import (
	"testing"

	"ftagent/internal/ft"
)

// The guest of pair web was renamed to shop, and there is a new guest web.
func TestNamesAfterARename(t *testing.T) {
	shop := ft.Guest{UUID: "1-1", Name: "shop", Pair: &ft.PairMetadata{Name: "web", Role: ft.RolePrimary, Mechanism: ft.MechanismMirror}}
	replica := ft.Guest{UUID: "1-1", Name: "web", Pair: &ft.PairMetadata{Name: "web", Role: ft.RoleSecondary, Mechanism: ft.MechanismMirror}}
	v := &ft.View{
		Snapshot:  ft.Snapshot{Pairs: []ft.Pair{{Name: "web", Mechanism: ft.MechanismMirror}}}, // it is shut off
		Protected: []ft.PairView{{Pair: "web", UUID: "1-1"}},
		Hosts:     []ft.HostView{{Guests: []ft.Guest{shop, replica}}},
	}
	for _, name := range []string{"shop", "web"} {
		if c := FindProtected(v, name); c == nil {
			t.Errorf("%s means no pair", name)
		}
	}
	web := ft.Guest{UUID: "2f3a-1", Name: "web"}
	v.Hosts[0].Guests = append(v.Hosts[0].Guests, web)
	if c := FindProtected(v, "web"); c != nil {
		t.Errorf("the new guest web means the pair of shop")
	}
	if got, want := NewPairNames(v).NameFor(web), "web-2f3a"; got != want {
		t.Errorf("its pair is %s, want %s", got, want)
	}
}
