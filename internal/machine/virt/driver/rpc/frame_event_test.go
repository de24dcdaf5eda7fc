package rpc

import (
	"testing"
	"time"

	. "ftagent/internal/machine/virt/virttest"
)

func TestReadQEMUEvent(t *testing.T) {
	for _, data := range []string{"", `{"reason":"error"}`} {
		e, ok := readQEMUEvent(EventPacket(data))
		if !ok || e.Event != "STOP" || string(e.Data) != data || !e.At.Equal(time.UnixMicro(1_700_000_000_250_000)) {
			t.Errorf("with data %q: %+v, %v", data, e, ok)
		}
	}
	other := EventPacket("")
	other[11]++ // the procedure
	if _, ok := readQEMUEvent(other); ok {
		t.Error("another message counts as an event")
	}
}

// Nothing that a daemon sends may do harm.
func FuzzReadQEMUEvent(f *testing.F) {
	f.Add(EventPacket(""))
	f.Add(EventPacket(`{"a":1}`))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, b []byte) {
		if e, ok := readQEMUEvent(b); ok && len(e.Event) > len(b) {
			t.Errorf("%d bytes gave an event of %d", len(b), len(e.Event))
		}
		if len(b) > 0 { // a truncated packet
			_, _ = readQEMUEvent(b[:len(b)-1])
		}
	})
}
