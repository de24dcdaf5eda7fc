package checkup

import (
	"context"
	"strings"
	"testing"

	"ftagent/internal/ft"
)

type fixedPools []ft.ImagePool

func (p fixedPools) ImagePools(context.Context) ([]ft.ImagePool, error) { return p, nil }

func TestAnUnusableReplicaPoolIsReported(t *testing.T) {
	pools := fixedPools{{Name: "data"}, {Name: "nfs", Shared: true}}
	for name, want := range map[string]string{"": "", "data": "", "dtaa": `no active storage pool is named "dtaa"`, "nfs": "is shared"} {
		got := strings.Join(replicaPoolWarnings(t.Context(), pools, name), "")
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%q: got %q, want %q", name, got, want)
		}
	}
}
