package connlimit_test

import (
	"context"
	"fmt"
	"io"
	"iter"
	"math/rand/v2"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/webui"
	"ftagent/internal/sim/memnet"
)

// quiet is a cluster without hosts.
type quiet struct{ webui.Source } // nothing else is asked of it

func (quiet) Status(context.Context) (overview.Status, error) {
	return overview.Status{GuestCount: &overview.GuestCount{}}, nil
}

func (quiet) Operations(context.Context) (wire.OperationList, error) {
	return wire.OperationList{}, nil
}

func (quiet) Events(context.Context, wire.EventFilter) iter.Seq2[ft.Event, error] {
	return func(func(ft.Event, error) bool) {}
}

// The ports that are open to everybody survive thousands of connections, which send nothing, a part of a request, or a
// byte each second: all but a few are closed at once, the others soon, and nobody else notices.
func TestThousandsOfConnections(t *testing.T) {
	metrics, err := api.NewServer(api.ServerOptions{
		Host: "host-a", Backend: struct{ api.Backend }{}, Leader: func(context.Context) (string, ft.HostID, bool, error) { return "", "host-a", true, nil },
		Metrics: func(context.Context) ([]byte, error) { return []byte("up 1\n"), nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, port := range []struct {
		name, path string
		each, all  int64
		serve      func(context.Context, net.Listener) error
	}{
		{"page", "/", 24, 128, func(ctx context.Context, ln net.Listener) error {
			return webui.Serve(ctx, ln, webui.Options{Host: "host-a", Source: quiet{}})
		}},
		{"metrics", "/metrics", 8, 64, func(ctx context.Context, ln net.Listener) error { return metrics.ServeMetrics(ctx, ln, nil) }},
	} {
		t.Run(port.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const at = "10.0.0.1:80"
				network := memnet.New(rand.New(rand.NewPCG(1, 2)))
				network.SetAll(memnet.Link{Delay: time.Millisecond})
				listen := func(addr string) *memnet.Endpoint {
					e, err := network.Listen(addr)
					if err != nil {
						t.Fatal(err)
					}
					return e
				}
				ctx, cancel := context.WithCancel(t.Context())
				var all sync.WaitGroup
				defer all.Wait()
				defer cancel()
				ln := listen(at)
				all.Go(func() {
					if err := port.serve(ctx, ln); err != nil {
						t.Error(err)
					}
				})
				// visitor returns a function that gets the page or the metrics, on one connection if that stays open.
				visitor := func(ip string) func() error {
					e := listen(ip + ":0")
					web := http.Client{Timeout: time.Second, Transport: &http.Transport{DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) { return e.Dial(ctx, addr) }}}
					t.Cleanup(web.CloseIdleConnections)
					return func() error {
						answer, err := web.Get("http://" + at + port.path)
						if err != nil {
							return err
						}
						defer func() { _ = answer.Body.Close() }()
						if _, err = io.Copy(io.Discard, answer.Body); err == nil && answer.StatusCode != http.StatusOK {
							err = fmt.Errorf("answer %s", answer.Status)
						}
						return err
					}
				}
				// crowd opens connections from one address, and returns how many are still open.
				crowd := func(ip string) *atomic.Int64 {
					e, open := listen(ip+":0"), new(atomic.Int64)
					for n := range 3000 {
						open.Add(1)
						all.Go(func() {
							defer open.Add(-1)
							c, err := e.Dial(ctx, at)
							if err != nil {
								return // hung up on already
							}
							defer func() { _ = c.Close() }()
							say := "GET " + port.path + " HTTP/1.1\r\nHost: 10.0.0.1\r\nX: "
							switch n % 3 {
							case 1:
								_, _ = io.WriteString(c, say[:n%len(say)]) // it may be closed
							case 2:
								all.Go(func() {
									for i := range say {
										if _, err := io.WriteString(c, say[i:i+1]); err != nil {
											return
										}
										time.Sleep(time.Second)
									}
								})
							}
							_, _ = io.Copy(io.Discard, c) // until it is closed
						})
					}
					return open
				}
				known, other := visitor("10.0.0.2"), visitor("10.0.0.3")
				ask := func(when string, visitors ...func() error) {
					t.Helper()
					for _, v := range visitors {
						if err := v(); err != nil {
							t.Errorf("%s: %v", when, err)
						}
					}
				}
				ask("before", known)
				strangers := crowd("10.0.0.66")
				time.Sleep(100 * time.Millisecond)
				if n := strangers.Load(); n != port.each {
					t.Errorf("%d connections from one address are open, want %d", n, port.each)
				}
				ask("beside a crowd from one address", known, other)
				time.Sleep(6 * time.Second)
				if n := strangers.Load(); n != 0 {
					t.Errorf("%d connections are still open", n)
				}
				local := crowd("127.0.0.1") // all places, because a proxy there may have many users
				time.Sleep(100 * time.Millisecond)
				if n := local.Load(); n > port.all || n < port.all-2 {
					t.Errorf("%d connections are open, want almost %d", n, port.all)
				}
				ask("beside a crowd that takes all places", known)
				if err := visitor("10.0.0.4")(); err == nil {
					t.Error("there are more connections than places")
				}
				time.Sleep(6 * time.Second)
				ask("afterwards", known, other, visitor("10.0.0.5"))
			})
		})
	}
}
