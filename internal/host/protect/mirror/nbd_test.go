package mirror

import (
	"bytes"
	"crypto/sha256"
	"slices"
	"testing"

	"ftagent/internal/base/extent"
	"ftagent/internal/relay/nbd/nbdtest"
)

func TestSumsEndWithTheExport(t *testing.T) {
	const compareBlock, sumBytes = 64 << 10, 16 // as released agents have them
	s := nbdtest.Serve(t)
	s.Export("disk", 2*compareBlock+512)
	e := Exports{Address: "127.0.0.1"}
	conn, err := e.open(t.Context(), s.Address.Port, "disk")
	if err == nil {
		_, err = conn.WriteAt([]byte{1}, compareBlock)
	}
	if err != nil {
		t.Fatal(err)
	}
	second, last := sha256.Sum256(s.Bytes("disk")[compareBlock:][:compareBlock]), sha256.Sum256(make([]byte, 512))
	got, err := e.Sums(t.Context(), s.Address.Port, "disk", extent.Between(compareBlock, 1<<30))
	if want := slices.Concat(second[:sumBytes], last[:sumBytes]); err != nil || !bytes.Equal(got, want) {
		t.Errorf("got %x, %v, want %x", got, err, want)
	}
}
