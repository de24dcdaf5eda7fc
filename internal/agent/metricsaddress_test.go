package agent

import "testing"

func TestWhereOthersReadMetrics(t *testing.T) {
	tests := []struct{ name, bind, api, want string }{
		{"none", "", "10.0.0.1:7947", ""},
		{"an address", "10.0.1.1:7950", "10.0.0.1:7947", "10.0.1.1:7950"},
		{"everywhere", "0.0.0.0:7950", "10.0.0.1:7947", "10.0.0.1:7950"},
		{"everywhere, by name", "[::]:7950", "host-a.example.net:7947", "host-a.example.net:7950"},
		{"this host alone", "127.0.0.1:7950", "10.0.0.1:7947", ""},
		{"this host alone, by name", "localhost:7950", "host-a:7947", ""},
		{"all on one machine", "127.0.0.1:7950", "127.0.0.1:7947", "127.0.0.1:7950"},
		{"any port", "10.0.0.1:0", "10.0.0.1:7947", ""},
	}
	for _, tt := range tests {
		if got := metricsAddress(tt.bind, tt.api); got != tt.want {
			t.Errorf("%s: %q, want %q", tt.name, got, tt.want)
		}
	}
}
