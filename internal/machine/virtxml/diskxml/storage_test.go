package diskxml

import "testing"

func TestSharing(t *testing.T) {
	s := Storage{SharedPaths: []string{"/srv/shared/"}, IsPoolShared: map[string]bool{"nfs": true, "default": false}}
	tests := []struct {
		name string
		d    Writable
		want bool
	}{
		{"below", Writable{Path: "/srv/shared/a/b.img"}, true},
		{"beside", Writable{Path: "/srv/shared2/b.img"}, false},
		{"out of it again", Writable{Path: "/srv/shared/../b.img"}, false},
		{"local", Writable{Path: "/var/lib/libvirt/images/a.img"}, false},
		{"shared pool", Writable{Pool: "nfs", Volume: "logs"}, true},
		{"local pool", Writable{Pool: "default"}, false},
		{"unknown pool", Writable{Pool: "x"}, false},
		{"network", Writable{Network: true}, true},
		{"shareable", Writable{Path: "/dev/sdb", Shareable: true}, true},
		{"no source", Writable{}, false},
	}
	for _, tt := range tests {
		if got := s.IsSharedDisk(tt.d); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}
