package protect

import (
	"slices"
	"testing"

	"ftagent/internal/ft"
)

// Only the secondary that is to be promoted loses its connections.
func TestUnblock(t *testing.T) {
	ports := ft.COLOPorts{Migrate: 49300, Mirror: 49301, Compare: 49302, NBD: 49303}
	for name, tt := range map[string]struct {
		change func(*ft.PairMark, *ft.COLORequest)
		want   []int
	}{
		"the secondary":      {func(*ft.PairMark, *ft.COLORequest) {}, ports.All()},
		"an unknown guest":   {func(_ *ft.PairMark, r *ft.COLORequest) { r.UUID = "other" }, nil},
		"another pair":       {func(m *ft.PairMark, _ *ft.COLORequest) { m.Name = "db" }, nil},
		"another generation": {func(m *ft.PairMark, _ *ft.COLORequest) { m.COLO.Generation++ }, nil},
		"a fenced one":       {func(m *ft.PairMark, _ *ft.COLORequest) { m.COLO.Fenced = true }, nil},
		"a primary":          {func(m *ft.PairMark, _ *ft.COLORequest) { m.Role = ft.RolePrimary }, nil},
		"a copy of disks":    {func(m *ft.PairMark, _ *ft.COLORequest) { m.Mechanism = ft.MechanismMirror }, nil},
	} {
		m := ft.PairMark{Name: "web", Role: ft.RoleSecondary, Mechanism: ft.MechanismCOLO, COLO: &ft.COLOMark{Generation: 4, Ports: ports}}
		r := ft.COLORequest{Pair: "web", UUID: "uuid", Generation: 4}
		tt.change(&m, &r)
		w := &Watch{halves: map[string]*half{"uuid": {mark: m}}}
		var got []int
		w.Unblock(r, func(address string, ports ...int) error {
			if address != "" {
				t.Errorf("%s: ports of %s, want this host's", name, address)
			}
			got = ports
			return nil
		})
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: severed %v, want %v", name, got, tt.want)
		}
	}
}
