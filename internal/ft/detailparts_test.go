package ft

import (
	"errors"
	"fmt"
	"testing"
)

func TestThePartsOfAnError(t *testing.T) {
	unfit := (&ReasonKind{Code: "unfit", Text: "it has an NVDIMM"}).With().Refusal(RefusedMechanism)
	full := RefusalOn("host-b", RefusedDisk, "the disk is full")
	for _, tt := range []struct {
		err  error
		want DetailParts
	}{
		{errors.New("on host-b, no luck"), DetailParts{}},
		{full, DetailParts{Host: "host-b", Problem: "the disk is full"}},
		{&HostError{Host: "host-b", Err: errors.New("no luck")}, DetailParts{Host: "host-b", Problem: "no luck"}},
		{fmt.Errorf("create vda: %w", full), DetailParts{}},
		{fmt.Errorf("update: %w", unfit), DetailParts{ReasonCode: "unfit"}},
	} {
		if got := PartsOf(tt.err); got != tt.want {
			t.Errorf("%v: got %+v, want %+v", tt.err, got, tt.want)
		}
	}
}
