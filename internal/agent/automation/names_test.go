package automation

import (
	"context"
	"testing"
	"time"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/operation"
	"ftagent/internal/operation/disk"
	"ftagent/internal/operation/engine"
	"ftagent/internal/operation/power"
)

func hostB(state ft.HostState, problem string) []overview.HostStatus {
	return []overview.HostStatus{{Host: ft.Host{Name: "host-b", State: state}, Detail: problem}}
}

func failoverOfWeb() operation.Goal {
	return &power.Failover{Scope: scopeOfWeb.ByName(), From: []ft.HostID{"host-b"}}
}

func TestARequestIsRefusedIfTheHostHasAnotherNameForItsGuest(t *testing.T) {
	for _, goal := range []operation.Goal{
		failoverOfWeb(),
		disk.DiscardOf(overview.StaleCopy{Name: "web", UUID: "u-1", Host: "host-b"}),
	} {
		withFakeLeader(t, func(ctx context.Context, t *testing.T, f *fakeLeader, s *Service) {
			f.Reported.Hosts = hostB(ft.StateAlive, "")
			s.Operations.ReadGuest = func(context.Context, ft.HostID, string) (ft.Guest, error) { return ft.Guest{Name: "shop"}, nil }
			if _, _, err := s.Operations.Admit(api.DryRun(ctx), engine.Request{Goal: goal}); ft.CauseOf(err) != ft.CauseChanged {
				t.Errorf("%v: got %v, want a refusal because web was renamed", goal, err)
			}
		})
	}
}

func TestAFailoverDoesNotWaitForAHostThatCannotAnswer(t *testing.T) {
	for _, hosts := range [][]overview.HostStatus{hostB(ft.StateDead, ""), hostB(ft.StateSuspect, ""), hostB(ft.StateAlive, "libvirt does not answer")} {
		withFakeLeader(t, func(ctx context.Context, t *testing.T, f *fakeLeader, s *Service) {
			f.Reported.Hosts = hosts
			s.Operations.ReadGuest = func(ctx context.Context, _ ft.HostID, _ string) (ft.Guest, error) {
				<-ctx.Done()
				return ft.Guest{}, ctx.Err()
			}
			began := time.Now()
			if _, _, err := s.Operations.Admit(api.DryRun(ctx), engine.Request{Goal: failoverOfWeb()}); err != nil || time.Since(began) > 0 {
				t.Errorf("%+v: got %v after %v, want the failover accepted at once", hosts[0], err, time.Since(began))
			}
		})
	}
}
