package ledger

import (
	"testing"

	"ftagent/internal/ft"
)

func TestDelayedRequestsDoNotChangeANewerStartNote(t *testing.T) {
	l := new(Ledger)
	l.setRecord(ft.FailoverRecord{Pair: "web", UUID: "u", Host: "host-a"})
	holder := func(host ft.HostID, serial int64) ft.LeaseHolder {
		return ft.LeaseHolder{Pair: "web", UUID: "u", Host: host, StartNote: ft.StartNote{Serial: serial}}
	}
	serve := func(serial int64) {
		l.setRecord(withStartNote(l.FailoverRecord("web"), Entry{Instance: new(holder("host-a", serial))}))
	}
	end := func(h ft.LeaseHolder) {
		h.StartNote.Ended = true
		l.recordStartNote(NoteStart(h))
	}
	for _, step := range []struct {
		name string
		do   func()
		open bool
	}{
		{"a start", func() { serve(2) }, true},
		{"an ordinary lease", func() { serve(0) }, true},
		{"the end of an earlier start", func() { end(holder("host-a", 1)) }, true},
		{"the end of a start on another host", func() { end(holder("host-b", 3)) }, true},
		{"its end", func() { end(holder("host-a", 2)) }, false},
		{"its request again", func() { serve(2) }, false},
		{"the next start", func() { serve(3) }, true},
	} {
		step.do()
		if note := l.FailoverRecord("web").StartNote; note.IsOpen() != step.open {
			t.Fatalf("after %s: %+v, want an open note: %t", step.name, note, step.open)
		}
	}
}
