package migrations_test

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/migrations"
)

type libvirt struct {
	pools []string
	err   error
}

func (l *libvirt) DestroyPools(_ context.Context, prefix string) error {
	if l.err == nil {
		l.pools = slices.DeleteFunc(l.pools, func(name string) bool { return strings.HasPrefix(name, prefix) })
	}
	return l.err
}

func TestRunCanBeRepeated(t *testing.T) {
	lv := &libvirt{pools: []string{"default", "ftagent-tpm-1234"}, err: errors.New("libvirt is down")}
	h := migrations.Host{DataDir: t.TempDir(), Libvirt: lv}
	copies, current := filepath.Join(h.DataDir, "copies"), filepath.Join(h.DataDir, "copy-1234.json")
	err := errors.Join(os.Mkdir(copies, 0o700), os.WriteFile(filepath.Join(copies, "1234"), nil, 0o600), os.WriteFile(current, nil, 0o600))
	if err != nil {
		t.Fatal(err)
	}
	if err := migrations.Run(t.Context(), h); !errors.Is(err, lv.err) {
		t.Errorf("got %v, want libvirt's error", err)
	}
	lv.err = nil
	if err := migrations.Run(t.Context(), h); err != nil || !slices.Equal(lv.pools, []string{"default"}) {
		t.Errorf("got %v, and the pools %v", err, lv.pools)
	}
	if _, err := os.Stat(copies); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the connection files are left: %v", err)
	}
	if _, err := os.Stat(current); err != nil {
		t.Error(err)
	}
}

func TestMetadata(t *testing.T) {
	const mirror, primary, replica = ft.MechanismMirror, ft.RolePrimary, ft.RoleSecondary
	inSync := ft.Replication{Generation: 2, State: ft.ProtectionProtected}
	relayed := ft.Replication{Generation: 2, State: ft.ProtectionProtected, ReplicaRequired: true}
	for _, tt := range []struct {
		name      string
		mechanism ft.Mechanism
		role      ft.Role
		stored    ft.Replication
		want      ft.ReplicationState
	}{
		{"a guest of 0.2", mirror, primary, inSync, ft.NeedsResync},
		{"a guest of 0.2 in a move", mirror, primary, ft.Replication{Generation: 2, State: ft.ProtectionMoving, Next: "y"}, ft.NeedsResync},
		{"a replica of 0.2", mirror, replica, inSync, ft.ReplicaOutdated},
		{"an incomplete replica of 0.2", mirror, replica, ft.Replication{Generation: 2, State: ft.ProtectionSeeding}, ft.ReplicaSyncing},
		{"a guest whose resync has begun", mirror, primary, ft.Replication{Generation: 2, State: ft.ProtectionSeeding, Next: "y"}, ft.Syncing},
		{"a guest without a replica", mirror, primary, ft.Replication{Generation: 2, State: ft.ProtectionUnprotected}, ft.Unprotected},
		{"a guest whose disk has failed", mirror, primary, ft.Replication{Generation: 2, State: ft.ProtectionProtected, LocalDiskFailure: "vda"}, ft.Diskless},
		{"a current guest", mirror, primary, relayed, ft.Protected},
		{"a current replica", mirror, replica, relayed, ft.ReplicaInSync},
		{"a COLO primary", ft.MechanismCOLO, primary, inSync, ft.Protected},
	} {
		got, err := migrations.Metadata(ft.PairMetadata{Name: "web", Mechanism: tt.mechanism, Role: tt.role, Replication: &tt.stored})
		if err != nil || got.State() != tt.want {
			t.Errorf("%s: got %v, %v; want %v", tt.name, got.State(), err, tt.want)
		}
	}
}
