package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"sync/atomic"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/rs/zerolog"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// voter is an agent that answers only what ftagent recover asks.
type voter struct {
	api.Backend
	is        wire.Recovery
	recovered atomic.Int32
}

func (v *voter) Recovery(context.Context) (wire.Recovery, error) { return v.is, nil }
func (v *voter) Recover(context.Context) error                   { v.recovered.Add(1); return nil }

func (v *voter) Status(context.Context) (overview.Status, error) {
	return overview.Status{Level: ft.LevelRack, Settled: true}, nil
}

type voterKey struct{}

// startVoter serves a voter in the background, and writes its configuration to voter.toml: voter FILE.
func startVoter(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: voter FILE")
	}
	v := new(voter)
	ts.Check(json.Unmarshal([]byte(ts.ReadFile(args[0])), &v.is))
	*ts.Value(voterKey{}).(**voter) = v
	s, err := api.NewServer(api.ServerOptions{
		Host: v.is.Host, Backend: v, Log: zerolog.Nop(),
		Leader: func(context.Context) (string, ft.HostID, bool, error) { return "", v.is.Host, true, nil },
	})
	ts.Check(err)
	socket := ts.MkAbs("agent.sock")
	ts.Check(os.WriteFile(ts.MkAbs("voter.toml"), fmt.Appendf(nil, "host.name = %q\napi.socket = %q\n", v.is.Host, socket), 0o600))
	ln, err := net.Listen("unix", socket)
	ts.Check(err)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- s.Serve(ctx, ln, nil) }()
	ts.Defer(func() { cancel(); ts.Check(<-ended) })
}

// checkRecovered checks that the voter was made the only one, or with ! that nothing was changed.
func checkRecovered(ts *testscript.TestScript, neg bool, _ []string) {
	if n := (*ts.Value(voterKey{}).(**voter)).recovered.Load(); n != 1 && !neg || n != 0 && neg {
		ts.Fatalf("it was asked %d times to continue alone", n)
	}
}
