// Package rpc is the driver that speaks libvirt's RPC protocol in pure Go.
package rpc

import (
	"context"
	"errors"
	"io"
	"net"
	"syscall"

	"ftagent/internal/base/extent"
	"ftagent/internal/machine/qmp"
	"ftagent/internal/machine/virt/driver"

	"github.com/digitalocean/go-libvirt"
	"github.com/digitalocean/go-libvirt/socket/dialers"
)

// rpc is the driver in pure Go: go-libvirt on the daemon's unix socket.
type rpc struct{ o driver.Options }

// New returns the driver.
func New(o driver.Options) (driver.Driver, error) { return &rpc{o}, nil }

// rpcLink is a go-libvirt client on a connection that we have opened. Closing the connection aborts all pending calls.
type rpcLink struct {
	*libvirt.Libvirt
	nc     net.Conn
	framed *framedConn

	// eventsCtx is cancelled when nothing more can be read from the connection. If it were cancelled earlier, go-libvirt's router
	// could block forever on a stream that has ended.
	eventsCtx context.Context
	endEvents context.CancelFunc
}

func (r *rpc) Dial(ctx context.Context, _ driver.Purpose, broken func(error)) (driver.Link, string, error) {
	nc, socket, err := r.o.Dial(ctx)
	if err != nil {
		return nil, "", err
	}
	l := &rpcLink{nc: nc}
	// This must not be derived from ctx: see rpcLink.eventsCtx.
	l.eventsCtx, l.endEvents = context.WithCancel(context.WithoutCancel(ctx))
	l.framed = newFramed(nc, func(err error) {
		// framedConn calls this function when reading has stopped for good.
		if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
			broken(closedBy(socket))
		} else {
			broken(driver.Errorf(driver.ErrNotConnected, "connection to libvirt on %s: %v", socket, err))
		}
		l.endEvents()
	})
	l.Libvirt = libvirt.NewWithDialer(dialers.NewAlreadyConnected(l.framed))
	return l, socket, nil
}

// Run does nothing: each link has its own goroutine for reading.
func (*rpc) Run(ctx context.Context) { <-ctx.Done() }

// Connect makes the RPC calls AUTH_LIST, AUTH_POLKIT if the daemon requires it, and CONNECT_OPEN. root needs no polkit.
func (l *rpcLink) Connect(uri string) error { return l.ConnectToURI(libvirt.ConnectURI(uri)) }

func (l *rpcLink) Watch(id libvirt.DomainEventID, changed driver.EventHandler) (func(), error) {
	stream, err := l.SubscribeEvents(l.eventsCtx, id, nil)
	return func() {
		for event := range stream { // go-libvirt closes it when the connection has ended
			changed(guestIn(event))
		}
	}, err
}

// guestIn returns the guest that an event is about, and what has changed.
func guestIn(event any) (uuid string, what driver.Change) {
	switch e := event.(type) {
	case *libvirt.DomainEventCallbackDeviceAddedMsg:
		return driver.FormatUUID(e.Dom.UUID), driver.ChangeDevices
	case *libvirt.DomainEventCallbackDeviceRemovedMsg:
		return driver.FormatUUID(e.Msg.Dom.UUID), driver.ChangeDevices
	case *libvirt.DomainEventCallbackLifecycleMsg:
		return driver.FormatUUID(e.Msg.Dom.UUID), driver.LifecycleChange(e.Msg.Event, e.Msg.Detail)
	case *libvirt.DomainEventCallbackMetadataChangeMsg:
		return driver.FormatUUID(e.Dom.UUID), driver.ChangeOther
	}
	return "", driver.ChangeOther
}

// WatchQEMU decodes the events directly from the packets, because go-libvirt drops events without data, such as STOP and
// RESUME.
func (l *rpcLink) WatchQEMU(dom libvirt.Domain, handle func(qmp.Event)) (func(), error) {
	l.framed.setEventHandler(handle)
	_, err := l.QEMUConnectDomainMonitorEventRegister(libvirt.OptDomain{dom}, nil, 0)
	return func() { <-l.eventsCtx.Done() }, err
}

// DownloadSparse decodes the sections directly from the packets, because go-libvirt mistakes the description of a hole for
// data.
func (l *rpcLink) DownloadSparse(v libvirt.StorageVol, part extent.Extent, search *driver.HoleSearch) error {
	l.framed.search.Store(search)
	defer l.framed.search.Store(nil)
	return l.StorageVolDownload(v, io.Discard, part.Offset, part.Length, libvirt.StorageVolDownloadSparseStream)
}

func (l *rpcLink) Close() { _ = l.nc.Close() } // The link is being abandoned, so an error is irrelevant.

// closedBy is the error when the daemon has closed the connection.
func closedBy(socket string) error {
	return driver.Errorf(driver.ErrNotConnected, "libvirt closed the connection on %s: it was stopped or is restarting", socket)
}
