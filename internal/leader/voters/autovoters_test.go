package voters

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
)

func TestChoose(t *testing.T) {
	now := time.Unix(100_000, 0)
	for _, tt := range []struct {
		name  string
		want  string // current voters
		hosts string // HOST:DOMAIN, with the number of minutes since the host was lost
		get   string
	}{
		{"one host votes alone", "a", "a:1", ""},
		{"both of two hosts vote", "a", "a:1 b:2", "a b"},
		{"nor two of three", "a", "a:1 b:2 c:3:1", ""},
		{"two wait for each other", "a b", "a:1 b:2:99", ""},
		{"and take a third", "a b", "a:1 b:2 c:3", "a b c"},
		{"three vote as soon as there are three", "a", "a:1 b:2 c:3", "a b c"},
		{"in different fault domains", "a", "a:1 b:1 c:2 d:2 e:3", "a c e"},
		{"as far as there are any", "a", "a:1 b:1 c:1", "a b c"},
		{"well as it is", "a c e", "a:1 b:1 c:2 d:2 e:3", ""},
		{"one that restarts is waited for", "a c e", "a:1 b:1 c:2:9 d:2 e:3", ""},
		{"one that is lost is replaced", "a c e", "a:1 b:1 c:2:11 d:2 e:3", "a d e"},
		{"by another domain's where its own is lost", "a c e", "a:1 b:4 c:2:11 d:2:11 e:3", "a b e"},
		{"nobody is there in its place", "a b c", "a:1 b:2 c:3:99", ""},
		{"two in one fault domain", "a b e", "a:1 b:1 c:2 d:2 e:3", "a c e"},
		{"four become three", "a b c d", "a:1 b:2 c:3 d:4", "a b c"},
		{"without one that is lost", "a b c d", "a:1 b:2:1 c:3 d:4", "a c d"},
		{"or that is in the same fault domain as another", "a b c d", "a:1 b:2 c:2 d:4", "a b d"},
		{"one whose disk is full cannot get the ledger", "a c e", "a:1 b:4::full c:2:11 d:2 e:3", "a d e"},
		{"five of many", "a b c", "a:1 b:2 c:3 d:4 e:5 f:6 g:7 h:8 i:9 j:10", "a b c d e"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := Set{Self: "a", Hosts: map[ft.HostID]ft.LedgerOf{}}
			for _, h := range strings.Fields(tt.want) {
				s.Want = append(s.Want, ft.HostID(h))
			}
			var all []Candidate
			for _, text := range strings.Fields(tt.hosts) {
				part := strings.Split(text, ":")
				c := Candidate{Host: ft.HostID(part[0]), Domain: ft.Domain(part[1])}
				if len(part) > 3 {
					s.Cannot = map[ft.HostID]ft.Reason{c.Host: ft.Verbatim(part[3])}
				}
				if len(part) > 2 && part[2] != "" {
					var gone int
					if _, err := fmt.Sscan(part[2], &gone); err != nil {
						t.Fatal(err)
					}
					c.Lost = now.Add(-time.Duration(gone) * time.Minute)
				} else {
					s.Hosts[c.Host] = ft.LedgerOf{Applies: ft.LedgerNewest}
				}
				all = append(all, c)
			}
			var got []string
			for _, h := range s.Choose(now, all) {
				got = append(got, string(h))
			}
			if strings.Join(got, " ") != tt.get {
				t.Errorf("got %v, want %q", got, tt.get)
			}
		})
	}
}
