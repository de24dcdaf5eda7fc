package archive

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"ftagent/internal/archive/stream"
	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
)

const (
	// redialDelay is the delay before reconnecting to a host. It is short, because a site that comes back online asks which of
	// its guests were booted on the archive before it starts any.
	redialDelay = time.Second
	// requestsPerHost is how many requests from one host are answered concurrently.
	requestsPerHost = 8
)

// errOldHost means that a host has answered the offer of a reverse connection with its list of guests.
var errOldHost = errors.New("the host does not support reverse connections")

// keepReverseConns keeps an idle connection, called a reverse connection, open to each host until ctx is done. A host uses that
// connection to send a request, because the archive has no listening port.
func (a *Archive) keepReverseConns(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	cancelByHost := map[ft.HostID]context.CancelFunc{}
	for ; ctx.Err() == nil; _ = clock.Sleep(ctx, redialDelay) {
		hosts := a.cluster.hosts()
		for host, cancel := range cancelByHost {
			if _, isKnown := slices.BinarySearch(hosts, host); !isKnown {
				cancel()
				delete(cancelByHost, host)
			}
		}
		for _, host := range hosts {
			if cancelByHost[host] == nil {
				ctx, end := context.WithCancel(ctx)
				cancelByHost[host] = end
				running.Go(func() { a.keepReverseConn(ctx, host) })
			}
		}
	}
}

// keepReverseConn keeps one idle connection open to a host, and opens the next one as soon as the host has sent a request on
// it.
func (a *Archive) keepReverseConn(ctx context.Context, host ft.HostID) {
	var hostRequests errgroup.Group
	defer func() { _ = hostRequests.Wait() }() // each request has sent its error to the host
	hostRequests.SetLimit(requestsPerHost)
	for ctx.Err() == nil {
		connCtx, hangUp := context.WithCancel(ctx)
		conn, request, err := a.awaitHostRequest(connCtx, host)
		if err != nil {
			hangUp()
			_ = clock.Sleep(ctx, redialDelayFor(err)) // the loop condition checks ctx
			continue
		}
		hostRequests.Go(func() error {
			defer hangUp()
			a.serveHostRequest(connCtx, conn, host, request)
			return nil
		})
	}
}

// redialDelayFor returns the delay before reconnecting after an error. It is long if the host has rejected the connection.
func redialDelayFor(err error) time.Duration {
	if errors.Is(err, errOldHost) || errors.As(err, new(stream.RemoteError)) || refusalIn(err) != nil {
		return reportInterval
	}
	return redialDelay
}

// refusalIn returns the TLS alert with which a host has refused the archive's certificate, or nil.
func refusalIn(err error) error {
	if opErr, ok := errors.AsType[*net.OpError](err); ok && opErr.Op == "remote error" {
		return opErr.Err
	}
	return nil
}

func (a *Archive) awaitHostRequest(ctx context.Context, host ft.HostID) (conn *stream.Conn, request stream.HostRequest, err error) {
	if conn, err = a.cluster.Connect(ctx, host); err != nil {
		return nil, request, err
	}
	if request, err = conn.OfferReverseConn(); err == nil && request.Task == "" {
		err = errOldHost
	}
	return conn, request, err
}
