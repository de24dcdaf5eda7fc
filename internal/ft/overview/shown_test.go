package overview

import (
	"fmt"
	"testing"

	"ftagent/internal/ft"
)

// A host without a rack label has no row in the matrix of racks, unless pairs are counted there.
func TestShownMatrix(t *testing.T) {
	host := func(name ft.HostID, dc, rack string) HostStatus {
		return HostStatus{Host: ft.Host{Name: name, Labels: ft.Labels{Datacenter: dc, Rack: rack}}}
	}
	s := Status{Level: ft.LevelRack, Hosts: []HostStatus{host("a", "dc1", "r1"), host("b", "dc1", "r2"), host("c", "dc1", "")}}
	s.Matrix = StatusMatrix{Domains: []ft.Domain{"dc1", "dc1/r1", "dc1/r2"}, Cells: [][]int{{0, 0, 0}, {0, 1, 2}, {0, 3, 4}}}
	if d, cells := s.Shown(); fmt.Sprint(d, cells) != "[dc1/r1 dc1/r2] [[1 2] [3 4]]" {
		t.Errorf("%v %v", d, cells)
	}
	s.Matrix.Cells[0][1] = 1
	if d, _ := s.Shown(); len(d) != 3 {
		t.Errorf("with a pair: %v", d)
	}
}
