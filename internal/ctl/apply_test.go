package ctl

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/wire"
)

func TestApplyNeedsTheAdminRoleEvenIfNothingDiffers(t *testing.T) {
	file := filepath.Join(t.TempDir(), "cluster.yaml")
	if err := os.WriteFile(file, []byte("version: 1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for role, want := range map[wire.Access]int{wire.AccessViewer: exit.Failed, wire.AccessOperator: exit.Failed, wire.AccessAdmin: exit.Done} {
		got := ftctl(t.Context(), &fake{Role: role}, "apply", "-f", file, "-o", "json")
		if got.code != want || strings.Contains(got.stderr, `{"code":"forbidden"`) != (want != exit.Done) {
			t.Errorf("%v: got %+v, want exit code %d", role, got, want)
		}
	}
}
