package mirror_test

import (
	"context"
	"crypto/tls"
	"testing"
	"testing/synctest"

	"ftagent/internal/ft"
	"ftagent/internal/host/protect/mirror"
	"ftagent/internal/sim/protecttest"
)

// If a resync fails after a restart of the agent, a former replica's images are kept, but a partial first copy is removed.
func TestAResumedResyncOfASetKeepsOnlyOldImages(t *testing.T) {
	for name, hadReplica := range map[string]bool{"a first copy": false, "an outdated replica": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				hosts := []ft.HostID{"x"}
				if hadReplica {
					hosts = append(hosts, "y")
				}
				w := withSet(t, hosts...)
				if hadReplica {
					loseOne(t, w, "y")
				}
				ctx, stopAgent := context.WithCancel(t.Context())
				defer stopAgent()
				q := w.Primary()
				q.Before = func(string) {
					if len(q.Jobs) > 0 {
						stopAgent()
					}
				}
				if _, err := w.Execute(ctx, t, addOrder("y"), false); err == nil {
					t.Fatal("the resync was not interrupted")
				}
				agent := w.Engine(t, "p", func(o *mirror.Options) { o.Agent = &tls.Config{MinVersion: tls.VersionTLS13} })
				q.Before = func(string) {}
				cancelled := func() *ft.Refusal { return &ft.Refusal{Code: ft.RefusedAborted} }
				err := agent.Execute(t.Context(), protecttest.Lease(), addOrder("y"), true, func(ft.OrderStatus) {}, cancelled)
				protecttest.WantCode(t, err, ft.RefusedAborted)
				if kept := w.Hosts["y"].Dom() != nil; kept != hadReplica {
					t.Errorf("the images on y are kept: %v, want %v", kept, hadReplica)
				}
				wantSet(t, w, name, "x")
			})
		})
	}
}
