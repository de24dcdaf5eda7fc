package agent

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"iter"
	"net"
	"os"
	"strings"

	"ftagent/internal/base/text"
	"ftagent/internal/cluster/api"
	"ftagent/internal/cluster/api/published"
	"ftagent/internal/cluster/membership"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/control"
	"ftagent/internal/monitor/webui"
)

// servePage serves the web UI until ctx is cancelled. Guests do not depend on the web UI, so an error is only logged and does
// not stop the agent.
func (a *Agent) servePage(ctx context.Context) error {
	if err := a.showPage(ctx); err != nil && ctx.Err() == nil {
		a.log.Error().Err(err).Str("bind", a.cfg.Page.Bind).Msg("cannot serve the web UI")
	}
	<-ctx.Done()
	return nil
}

func (a *Agent) showPage(ctx context.Context) error {
	token := ""
	if path := a.cfg.Page.TokenFile; path != "" {
		b, err := text.ReadFile(path)
		if err != nil {
			return fmt.Errorf("page.token_file: %w", err)
		}
		token = strings.TrimSpace(string(b))
		if token == "" {
			return fmt.Errorf("page.token_file: %s is empty", path)
		}
	}
	ln, err := a.listenPage(ctx)
	if err != nil {
		return err
	}
	o := webui.Options{Host: a.Host, Source: pageSource{a.Cluster, a.lastStatus, ownLeader{a.lead.API(), a.operations}, a.peers, newHostAPI(a)}, Token: token, Names: a.ownNames()}
	if !a.cfg.Page.Local() {
		o.TLS = a.keys.serverTLS.Clone()
		ca, err := a.keys.store.Authorities()
		if err != nil {
			return err
		}
		o.TLS.ClientCAs = x509.NewCertPool() // makes browsers offer only certificates from the cluster's CA
		o.TLS.ClientCAs.AppendCertsFromPEM(ca)
		o.TLS.ClientAuth = tls.RequestClientCert
		o.TLS.NextProtos = []string{"http/1.1"}
		// The web UI verifies certificates after the handshake, because a browser without one may still log in with the token.
		o.Accepts = o.TLS.VerifyConnection
		o.TLS.VerifyConnection = nil
	}
	return webui.Serve(ctx, ln, o)
}

// ownNames returns the host names under which a browser may address this host.
func (a *Agent) ownNames() []string {
	names := append([]string{string(a.Host)}, a.cfg.Page.Names...)
	if name, err := os.Hostname(); err == nil {
		names = append(names, name)
	}
	return names
}

func (a *Agent) listenPage(ctx context.Context) (net.Listener, error) {
	if a.o.Net != nil && a.o.Net.ListenPage != nil {
		return a.o.Net.ListenPage()
	}
	return new(net.ListenConfig).Listen(ctx, "tcp", a.cfg.Page.Bind)
}

// pageSource implements webui.Source by querying the current leader, whether that is this host or another one.
type pageSource struct {
	*membership.Cluster
	*lastStatusAPI
	lead  ownLeader
	peers *peers
	hosts *hostAPI
}

// ownLeader answers the web UI's requests while this host is the leader.
type ownLeader struct {
	control.API
	api.OperationService
}

func (s pageSource) leader() (webui.Leader, error) {
	switch l := s.Leadership(); l.Leader {
	case "":
		return nil, errors.New("none is known")
	case s.Host:
		return s.lead, nil
	default:
		return s.peers.To(l.Leader), nil
	}
}

func (s pageSource) Status(ctx context.Context) (overview.Status, error) {
	from, err := s.leader()
	if err != nil {
		return overview.Status{}, err
	}
	return from.Status(ctx)
}

func (s pageSource) History(ctx context.Context) (wire.History, error) {
	from, err := s.leader()
	if err != nil {
		return wire.History{}, err
	}
	return from.History(ctx)
}

func (s pageSource) Events(ctx context.Context, f wire.EventFilter) iter.Seq2[ft.Event, error] {
	from, err := s.leader()
	if err != nil {
		return func(yield func(ft.Event, error) bool) { yield(ft.Event{}, err) }
	}
	return from.Events(ctx, f)
}

func (s pageSource) Plans(ctx context.Context) (wire.PlanList, error) {
	from, err := s.leader()
	if err != nil {
		return wire.PlanList{}, err
	}
	return from.Plans(ctx)
}

func (s pageSource) Run(ctx context.Context, plan string) (wire.RunView, error) {
	from, err := s.leader()
	if err != nil {
		return wire.RunView{}, err
	}
	return from.Run(ctx, plan)
}

func (s pageSource) Operations(ctx context.Context) (wire.OperationList, error) {
	from, err := s.leader()
	if err != nil {
		return wire.OperationList{}, err
	}
	return from.Operations(ctx)
}

func (s pageSource) GetReport(ctx context.Context, r published.ReportRequest) (published.Report, error) {
	from, err := s.leader()
	if err != nil {
		return published.Report{}, err
	}
	return from.GetReport(ctx, r)
}

func (s pageSource) GuestHardware(ctx context.Context, at ft.HostID, uuid string) (wire.GuestHardware, error) {
	return s.hosts.GuestHardware(ctx, at, uuid)
}
