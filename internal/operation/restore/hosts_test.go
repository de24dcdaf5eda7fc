package restore_test

import (
	"cmp"
	"context"
	"slices"
	"time"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/operationtest"
)

// undoPoint is the number of each guest's undo point.
const undoPoint = 9

// hosts adds the restores of package rollback, and the archives far and near, to a fake leader, whose lock guards it.
type hosts struct {
	operation.Cluster
	l       *operationtest.Leader
	records map[string]*record
	// writes has the restore points that each guest was rolled back to.
	writes map[string][]int
	points map[string]*wire.PointProgress // by archive and guest

	noUndo       string // noUndo is why no guest can get an undo point.
	failsWrites  bool
	refusesAbort bool
	// afterAbort changes the record of a guest that has got its old state back. It may be nil.
	afterAbort func(*record)
	// wantReplicas answers a request for replicas without the lock, unless it is nil.
	wantReplicas func() error
	// beforeResponse is called without the lock, after a host has accepted a request. It may be nil.
	beforeResponse func(wire.RestoreRequest)
}

// record is the restore of one guest.
type record struct {
	ft.RestoreProgress
	guest    *operationtest.Guest
	accepted wire.RestoreRequest
	stopWork func()
}

// newCluster returns a cluster with the protected guests app and db.
func newCluster() (*operationtest.Leader, *hosts) {
	l := operationtest.NewLeader(operationtest.Protected("app", "host-a", "host-c"), operationtest.Protected("db", "host-b", "host-d"))
	h := &hosts{l: l, records: map[string]*record{}, writes: map[string][]int{}, points: map[string]*wire.PointProgress{}}
	l.Cluster = h
	l.Describe = func(s *overview.Status) {
		for i, g := range l.Guests {
			s.Guests[i].Archived = []ft.Archived{{Archive: "far"}, {Archive: "near"}}
			if g.IsProtected {
				s.Guests[i].Replica = g.Replicas[0]
			}
			if r := h.records[g.Name]; r != nil {
				s.Restores = append(s.Restores, r.RestoreProgress)
			}
		}
	}
	l.Report()
	return l, h
}

func hostsOf(l *operationtest.Leader) *hosts { return l.Cluster.(*hosts) }

func (h *hosts) Restore(ctx context.Context, request wire.RestoreRequest) (wire.OperationResponse, error) {
	h.l.Lock()
	defer h.l.Unlock()
	if api.IsDryRun(ctx) || ctx.Err() != nil {
		return wire.OperationResponse{}, ctx.Err()
	}
	r := cmp.Or(h.records[request.UUID], &record{guest: h.l.Guest(request.UUID), stopWork: func() {}})
	if !h.accepts(r, request) {
		return wire.OperationResponse{}, &ft.Fault{Code: ft.FaultRefused, Text: "the host refuses to " + string(request.Do) + " in the stage " + string(r.Stage)}
	}
	h.records[request.UUID] = r
	h.accept(r, request)
	if h.beforeResponse != nil {
		h.l.Unlock()
		defer h.l.Lock()
		h.beforeResponse(request)
	}
	return wire.OperationResponse{}, nil
}

func (h *hosts) accepts(r *record, request wire.RestoreRequest) bool {
	switch request.Do {
	case wire.RestorePrepare:
		return !r.IsFinishing() || r.IsStuck() || r.Waiting && r.IsBarred()
	case wire.RestoreFinish:
		return r.Stage == ft.RestoreReady || r.Waiting && !r.IsBarred()
	case wire.RestoreContinue:
		return r.Waiting
	case wire.RestoreRecord:
		return r.Waiting || r.Stage == ft.RestoreDone
	case wire.RestoreAbort:
		if r.IsJoint() {
			return r.MayAbort(request.Joint.Operation)
		}
		return r.IsFinishing() && r.Stage.Before(ft.RestoreWriting) && !h.refusesAbort
	case wire.RestoreClose, wire.RestoreRemove:
	}
	return !r.IsBarred() && r.Stage != ft.RestoreWriting && r.Stage != ft.RestoreStarting
}

func (h *hosts) accept(r *record, request wire.RestoreRequest) {
	name := r.guest.Name
	if request.Do != wire.RestoreAbort {
		r.Shared = request.Joint.Shared
	}
	if request.Do == wire.RestoreRecord {
		h.l.Change("%s records the joint state", name)
		return
	}
	r.stopWork()
	r.accepted, r.Request = request, request.ID
	r.Waiting, r.Halted = false, false
	switch request.Do {
	case wire.RestorePrepare:
		r.Guest, r.UUID, r.Host, r.Source, r.Members = name, name, request.Host, request.Source, request.Joint.Members
		r.Stage, r.Error, r.UndoPoint = ft.RestoreFetching, "", 0
		h.l.Begin("%s fetches", name)
		r.stopWork = h.l.Work(operationtest.WorkTime, func() {
			r.Stage, r.NoUndo = ft.RestoreReady, h.noUndo
			h.l.Change("%s is ready", name)
		})
	case wire.RestoreFinish:
		h.l.Begin("%s is asked to shut down", name)
		h.work(r, ft.RestoreStopping)
	case wire.RestoreContinue:
		h.l.Change("%s continues", name)
		h.work(r, r.Stage.Next())
	case wire.RestoreAbort:
		r.BarredBy = ""
		h.l.Change("%s is aborted", name)
		r.stopWork = h.l.Work(time.Second, func() {
			r.Stage, r.Halted, r.guest.State = ft.RestoreReady, true, overview.ServiceRunning
			if h.afterAbort != nil {
				h.afterAbort(r)
			}
			h.l.Change("%s runs with its old data", name)
		})
	case wire.RestoreClose, wire.RestoreRemove, wire.RestoreRecord:
		delete(h.records, name)
		h.l.Change("%s is closed", name)
	}
}

// work takes a record through the stages that its request asks for.
func (h *hosts) work(r *record, stage ft.RestoreStage) {
	r.Stage = stage
	r.stopWork = h.l.Work(2*time.Second, func() {
		if stage == ft.RestoreWriting && h.failsWrites {
			r.Error, r.Mixed = "no space", true
			h.l.Change("%s cannot be written", r.Guest)
			h.work(r, stage)
			return
		}
		h.complete(r)
		switch {
		case stage == r.accepted.Joint.Until:
			r.Waiting = true
		case stage == ft.RestoreStarting:
			r.Stage = ft.RestoreDone
		default:
			h.work(r, stage.Next())
		}
		h.l.Change("%s has completed %s", r.Guest, stage)
	})
}

func (h *hosts) complete(r *record) {
	switch r.Stage {
	case ft.RestoreStopping:
		r.guest.State = overview.ServiceOff
	case ft.RestoreSaving:
		r.UndoPoint, r.UndoInstant = undoPoint, r.accepted.Joint.Undo.ID
	case ft.RestoreCommitting:
		r.BarredBy = r.accepted.Joint.Operation
	case ft.RestoreWriting:
		r.Error, r.Mixed = "", false
		h.writes[r.Guest] = append(h.writes[r.Guest], r.Source.Point)
	case ft.RestoreStarting:
		r.BarredBy, r.guest.State = "", overview.ServiceRunning
	default:
	}
}

func (h *hosts) Power(ctx context.Context, r wire.PowerRequest) (wire.PowerResponse, error) {
	h.l.Lock()
	defer h.l.Unlock()
	state := overview.ServiceOff
	if r.Do == wire.PowerStart {
		state = overview.ServiceRunning
	}
	if !api.IsDryRun(ctx) {
		h.l.Guest(r.Pair).State = state
		h.l.Change("%s is %s", r.Pair, state)
	}
	return wire.PowerResponse{Pair: r.Pair, Changed: true}, nil
}

func (h *hosts) PreviewRestore(context.Context, wire.RestoreRequest) (wire.RestorePreview, error) {
	return wire.RestorePreview{NoUndo: h.noUndo}, nil
}

func (h *hosts) WantReplicas(_ context.Context, r wire.WantReplicas) ([]wire.ReplicaProgress, error) {
	if h.wantReplicas != nil {
		return nil, h.wantReplicas()
	}
	return []wire.ReplicaProgress{{ReplicaRequest: ft.ReplicaRequest{ReplicaSpec: r.Specs[0], State: ft.RequestMet}}}, nil
}

func (*hosts) ReplicaProgress(_ context.Context, q wire.ReplicaQuery) ([]wire.ReplicaProgress, error) {
	return []wire.ReplicaProgress{{ReplicaRequest: ft.ReplicaRequest{ReplicaSpec: ft.ReplicaSpec{Pair: q.Pairs[0]}, State: ft.RequestMet}}}, nil
}

// RequestPoint begins the backups of all guests of a request at once, as an archive does.
func (h *hosts) RequestPoint(ctx context.Context, r wire.PointRequest) (wire.PointProgress, error) {
	h.l.Lock()
	defer h.l.Unlock()
	if known := h.points[r.Archive+r.UUID]; known != nil {
		return *known, nil
	}
	if r.KeepS == 0 || api.IsDryRun(ctx) {
		return wire.PointProgress{}, nil
	}
	progress := &wire.PointProgress{Accepted: true}
	for _, uuid := range slices.Concat(r.With, []string{r.UUID}) {
		h.points[r.Archive+uuid] = progress
	}
	h.l.Begin("%s begins a backup", r.Archive)
	h.l.Work(operationtest.WorkTime, func() {
		progress.Point = &wire.PointSummary{Number: 1, Occasion: wire.Occasion{Instant: r.ID}}
		h.l.Change("%s has a restore point", r.Archive)
	})
	return *progress, nil
}
