package ctl

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ctl/selftest"
	"ftagent/internal/ctl/setup"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/snapshot"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/changes"
)

// This file provides the data that commands work on. It comes from an agent or, with --from-dump, from a file. The status is
// what commands display. The snapshot is the planner's input: hosts, policy, and pairs, which are the cluster's records of
// protected guests and their replicas.

// Cluster is the part of an agent's API that the commands need. Errors that come from a host have the type *ft.Fault.
type Cluster interface {
	operation.Cluster
	agentRequests
}

// agentRequests has the requests of the commands that no operation needs.
type agentRequests interface {
	setup.Cluster
	selftest.Hosts

	// StandaloneView reports what a guest on the agent's host is waiting for. It needs no leader.
	StandaloneView(ctx context.Context, guest string) (wire.StandaloneView, error)
	// Standalone lets a guest on the agent's host continue without its lost replica. It needs no leader.
	Standalone(ctx context.Context, r wire.StandaloneRequest) (wire.StandaloneView, error)
	// RetiredCopy describes the old copy of a guest that remains on the agent's host after a failover.
	RetiredCopy(ctx context.Context, guest string) (wire.RetiredCopy, error)
	// FreeCopy turns a retired copy on the agent's host into an ordinary guest.
	FreeCopy(ctx context.Context, r wire.FreeRequest) (wire.RetiredCopy, error)
	// GuestHardware describes the virtual hardware of a guest on any host.
	GuestHardware(ctx context.Context, at ft.HostID, uuid string) (wire.GuestHardware, error)
	// PreviewRestore asks a guest's host what a restore would do.
	PreviewRestore(ctx context.Context, r wire.RestoreRequest) (wire.RestorePreview, error)
	// LastStatus returns what the agent remembers of the cluster's guests. It needs no leader.
	LastStatus(ctx context.Context) (wire.LastStatus, error)
	// GetReport returns a report of the guests' availability and backups.
	GetReport(ctx context.Context, r published.ReportRequest) (published.Report, error)
	// OwnRole returns the caller's role.
	OwnRole(ctx context.Context) (wire.Access, error)
	// Checkups makes the agent ask every host for a checkup. It needs no leader.
	Checkups(ctx context.Context) (wire.Round, error)
	// Audit returns the agent's own audit records.
	Audit(ctx context.Context, since time.Duration) (wire.Audit, error)
	// AuditRound makes the agent collect the audit records of every host.
	AuditRound(ctx context.Context, since time.Duration) (wire.Audit, error)
}

// status returns the status that read-only commands print. It comes from the leader or, with --from-dump, is derived from the
// file.
func (a *app) status(ctx context.Context) (overview.Status, error) {
	if a.dumpFile != "" {
		dump, err := a.readDump()
		if err != nil {
			return overview.Status{}, err
		}
		derived := statusOfDump(dump)
		a.cacheNames(&derived)
		return derived, nil
	}
	c, err := a.cluster()
	if err != nil {
		return overview.Status{}, err
	}
	s, err := c.Status(ctx)
	s.WorstLoss = s.WorstOutage()
	if err == nil {
		a.cacheNames(&s)
	}
	return s, err
}

// currentSnapshot returns the planner's input: the leader's current view of the cluster or, with --from-dump, the content of
// the file.
func (a *app) currentSnapshot(ctx context.Context) (ft.Snapshot, error) {
	if a.dumpFile != "" {
		dump, err := a.readDump()
		return dump.Snapshot, err
	}
	c, err := a.cluster()
	if err != nil {
		return ft.Snapshot{}, err
	}
	s, err := c.Snapshot(ctx)
	if err != nil || !slices.ContainsFunc(s.Hosts, func(h ft.Host) bool { return h.Cordoned }) {
		return s, err
	}
	status, err := c.Status(ctx)
	return operation.WithWitnesses(s, status), err
}

// cluster returns a client for the agent that the global flags select.
func (a *app) cluster() (Cluster, error) { return a.connect(a.target.Host) }

// connect returns a client for the agent on a host, or for the local agent if host is empty. For a command that changes
// something, the client also tracks whether its requests have changed anything.
func (a *app) connect(host string) (Cluster, error) {
	t := a.target
	t.Host = host
	t.configFile = a.o.ConfigFile
	cl, err := a.o.Connect(t)
	if err != nil || a.Changed == nil {
		return cl, err
	}
	return changeTracker{changes.Tracker{Cluster: cl, NoteChange: a.noteChange}, cl}, nil
}

// optionalCluster returns a client for requests that only add details to a command's output. It returns nil with --from-dump,
// or if no client can be created.
func (a *app) optionalCluster() Cluster {
	if a.dumpFile == "" {
		if c, err := a.cluster(); err == nil {
			return c
		}
	}
	return nil
}

// readDump reads and validates the file given with --from-dump, and caches the result. Any error is a usage error.
func (a *app) readDump() (snapshot.Dump, error) {
	if a.dump != nil {
		return *a.dump, nil
	}
	in, name := a.Stdin, "standard input"
	if a.dumpFile != "-" {
		f, err := os.Open(a.dumpFile)
		if err != nil {
			return snapshot.Dump{}, exit.New(exit.Usage, fmt.Sprintf("%s: %v", a.dumpFile, text.WithoutPath(err)), "")
		}
		defer func() { _ = f.Close() }() // The file was only read.
		in, name = f, a.dumpFile
	}
	dump, err := snapshot.DecodeDump(in)
	if err != nil {
		return dump, exit.New(exit.Usage, name+": "+err.Error(), "")
	}
	a.dump = &dump
	return dump, nil
}

// fetchPair looks up a pair by a user-supplied name, for a command that can work without the status. If the status is not
// available, it assumes that name is the pair's name, and the command's own request reports any problem.
func fetchPair(ctx context.Context, cl Cluster, name string) (overview.PairStatus, error) {
	s, _ := cl.Status(ctx)
	return pairOfStatus(s, name)
}

// pairOfStatus looks up a pair by a user-supplied name. If s is empty because the request for it has failed, it assumes that
// name is the pair's name.
func pairOfStatus(s overview.Status, name string) (overview.PairStatus, error) {
	if len(s.Hosts)+len(s.Pairs) == 0 {
		return overview.PairStatus{Name: name}, nil
	}
	p, err := operation.LookupPair(s, name)
	if err != nil {
		return overview.PairStatus{}, err
	}
	return *p, nil
}
