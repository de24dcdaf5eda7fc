package ctl

import (
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// through is a fleet behind the agent of one host, which answers nothing while the host is dead.
type through struct {
	*fleet
	host ft.HostID
}

func (a through) gone() error {
	a.Lock()
	defer a.Unlock()
	if a.Host(a.host).State == ft.StateDead {
		return &ft.Fault{Code: ft.FaultUnavailable, Text: string(a.host) + " does not answer"}
	}
	return nil
}

func (a through) Status(ctx context.Context) (overview.Status, error) {
	if err := a.gone(); err != nil {
		return overview.Status{}, err
	}
	return a.fleet.Status(ctx)
}

func (a through) Operate(ctx context.Context, o wire.Operation) (wire.OperationResponse, error) {
	if err := a.gone(); err != nil {
		return wire.OperationResponse{}, err
	}
	return a.fleet.Operate(ctx, o)
}

// If the host of --host does not come back, the round goes through another one, and stops.
func TestRoundLosesItsContact(t *testing.T) {
	for contact, next := range map[string]string{"host-2": "host-1", "host-2:7950": "host-1:7950"} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(numbered(3, 3, 0))
			f.before = func(f *fleet, o wire.Operation) {
				if o.Do == ledger.EntryMaintain && o.Maintenance.Phase == ft.MaintenanceReturning {
					f.Host("host-2").State, f.before = ft.StateDead, nil
				}
			}
			var asked sync.Map
			var out output
			ctx, cancel := context.WithTimeout(t.Context(), 24*time.Hour)
			defer cancel()
			code := runWithLeader(ctx, Options{
				Args: []string{"maintain", "--host", contact, "--all", "--each", "true", "--yes"}, Stdin: strings.NewReader(""), Stdout: &out, Stderr: &out,
				ConfigFile: "/nonexistent/ftagent.toml",
				Connect: func(at Target) (Cluster, error) {
					asked.Store(at.Host, true)
					name, _, _ := strings.Cut(at.Host, ":")
					return through{f, ft.HostID(name)}, nil
				},
			})
			_, other := asked.Load(next)
			if is := f.Ledger.Controls.Maintenance; code != exit.Failed || is.Phase != ft.MaintenanceStopped || !strings.Contains(is.Detail, "host-2 is dead") || !other {
				t.Errorf("exit %d, %v, %s was asked: %v\n%s", code, is, next, other, out.String())
			}
		})
	}
}
