package consensus

import (
	"encoding/json"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"ftagent/internal/ft/ledger"
	"ftagent/test/golden"
)

// entryKeys lists the keys that each kind of entry has besides kind, term, leader, by, at and reason. -pin makes the
// entry of a new kind from them.
var entryKeys = map[string]string{
	"run": "run", "intent": "of move attempt", "result": "of move attempt phase code detail unprotected_ms", "end": "of outcome detail",
	"cancel": "of abort", "plan": "plan", "pause": "until", "resume": "", "cordon": "target", "uncordon": "target", "drain": "target",
	"undrain": "target", "observed": "pairs groups summary", "serve": "half", "alone": "half", "offer": "failover", "failover": "failover",
	"failover-result": "failover", "forget": "target", "forget-host": "target", "host-back": "target detail", "fence": "target",
	"fence-result": "target detail seen", "ledger": "ledger version target", "maintain": "maintenance", "told": "told", "voters": "voters auto",
	"commit": "failover",
}

// The ledger's entries and its snapshot have the form that they were released with.
func TestPinned(t *testing.T) {
	f := golden.Open(t)
	f.JSON("entry with all keys", new(ledger.Entry))
	for kind := ledger.EntryUnset + 1; new(ledger.EntryKind).UnmarshalText([]byte(kind.String())) == nil; kind++ {
		f.JSON("entry "+kind.String(), entryOf(t, kind))
	}

	f.JSON("task of version 6", new(ledger.Task))

	s := snapshot{Version: snapshotVersion}
	golden.Fill(&s.Ledger)
	stored := f.JSON("snapshot", &s)
	machine := &fsm{changed: func() {}}
	if err := machine.Restore(io.NopCloser(strings.NewReader(stored))); err != nil {
		t.Fatal(err)
	}
	again, err := machine.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	var sink textSink
	if err := again.Persist(&sink); err != nil {
		t.Fatal(err)
	}
	f.Same("snapshot, restored and stored", sink.String(), stored)
}

func entryOf(t *testing.T, kind ledger.EntryKind) *ledger.Entry {
	t.Helper()
	keys, ok := entryKeys[kind.String()]
	if !ok {
		t.Errorf("entry %v is not pinned: add it to entryKeys, and run go test -run TestPinned -pin", kind)
	}
	var full, e ledger.Entry
	golden.Fill(&full)
	full.Kind = kind
	var object map[string]json.RawMessage
	convert(t, full, &object)
	maps.DeleteFunc(object, func(key string, _ json.RawMessage) bool {
		return !slices.Contains(strings.Fields("kind term leader by at reason "+keys), key)
	})
	convert(t, object, &e)
	return &e
}

func convert(t *testing.T, from, to any) {
	t.Helper()
	b, err := json.Marshal(from)
	if err == nil {
		err = json.Unmarshal(b, to)
	}
	if err != nil {
		t.Fatal(err)
	}
}

type textSink struct {
	raft.SnapshotSink
	text strings.Builder
}

func (s *textSink) Write(b []byte) (int, error) { return s.text.Write(b) }
func (s *textSink) Close() error                { return nil }
func (s *textSink) String() string              { return s.text.String() }
