package snapshot_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/snapshot"
)

func TestADumpKeepsItsGuests(t *testing.T) {
	s, err := snapshot.Decode(strings.NewReader(small))
	if err != nil {
		t.Fatal(err)
	}
	dump := snapshot.Dump{Snapshot: s}
	if diff := cmp.Diff(string(dump.Canonical()), string(s.Canonical())); diff != "" {
		t.Errorf("a dump without guests differs from its snapshot (-got +want):\n%s", diff)
	}

	dump.Guests = []overview.GuestStatus{{Name: "web", State: overview.ServiceOff, Protection: overview.ProtectionLevelNone}}
	dump.Unheard = []overview.UnheardHost{{Host: "h2", State: overview.ServiceUnknown}}
	const wantEnd = `
  ],
  "guests": [
    {"name":"web","state":"off","protection":"none"}
  ],
  "unheard": [
    {"host":"h2","state":"unknown"}
  ]
}
`
	written := dump.Canonical()
	if !bytes.HasSuffix(written, []byte(wantEnd)) {
		t.Errorf("got\n%s, want the end%s", written, wantEnd)
	}
	read, err := snapshot.DecodeDump(bytes.NewReader(written))
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(read, dump); diff != "" {
		t.Errorf("written and read again (-got +want):\n%s", diff)
	}
}
