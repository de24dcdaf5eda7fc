package api

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"iter"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// Direct is the Operator with which the leader makes the steps of an operation. It calls the backend of this agent, and returns the
// same results and errors as a Client. Its requests are not audited. They are never forwarded, so that a deposed leader cannot
// continue work that its successor has taken over.
//
// The context of each call must come from a request, or from As. Most methods are generated from the table in endpoints.go.
type Direct struct {
	operator guardedOperator
	restores Restores
	routes   map[string]route
}

// Direct returns a Direct for a backend, which requires the same roles as the server.
func (s *Server) Direct(backend Backend) Direct {
	return Direct{operator: guardedOperator{backend}, restores: backend, routes: s.routes}
}

// As returns a context in which Direct acts for the named operator, who has the given role.
func As(ctx context.Context, name string, role wire.Access) context.Context {
	return context.WithValue(ctx, callerKey{}, caller{operatorName: name, role: role})
}

// Role returns the role of the caller. ctx must be the context of a request, or come from As.
func Role(ctx context.Context) wire.Access { return callerFrom(ctx).role }

// callDirectly calls a method of the backend, with the role and the time limit of the route that has the given pattern.
func callDirectly[A any](ctx context.Context, d Direct, pattern string, method func(context.Context) (A, error)) (answer A, err error) {
	route := d.routes[pattern]
	if err := cmp.Or(ctx.Err(), callerFrom(ctx).authorize(route, cmp.Or(route.auditName, pattern))); err != nil {
		return answer, err
	}
	limited, cancel := context.WithTimeout(ctx, handlerTimeout)
	defer cancel()
	result, err := method(limited)
	switch {
	case errors.Is(err, errWouldChange):
		if response, isResponse := any(&answer).(*wire.OperationResponse); isResponse {
			response.Changed = true
		}
		return answer, nil
	case err != nil:
		return answer, cmp.Or(ctx.Err(), errorOf(toFault(err)))
	}
	// A status is built for each request, and is too large to be copied at each poll.
	if _, isStatus := any(result).(overview.Status); isStatus {
		return result, nil
	}
	// Callers modify their answers, and a result may share memory with the ledger.
	if snapshot, isSnapshot := any(result).(ft.Snapshot); isSnapshot {
		return answer, json.Unmarshal(snapshot.Canonical(), &answer)
	}
	copied, err := encode(result)
	if err != nil {
		return answer, err
	}
	return answer, json.Unmarshal(copied, &answer)
}

// doDirectly is callDirectly for a method without a result.
func doDirectly(ctx context.Context, d Direct, pattern string, method func(context.Context) error) error {
	_, err := callDirectly(ctx, d, pattern, func(ctx context.Context) (struct{}, error) { return struct{}{}, method(ctx) })
	return err
}

// Events implements [Operator.Events].
func (d Direct) Events(ctx context.Context, f wire.EventFilter) iter.Seq2[ft.Event, error] {
	return d.operator.Events(ctx, f)
}

// Follow implements [Operator.Follow].
func (d Direct) Follow(ctx context.Context, id string) iter.Seq2[wire.RunView, error] {
	return d.operator.Follow(ctx, id)
}

// ArchivedNames implements [Restores.ArchivedNames].
func (d Direct) ArchivedNames(ctx context.Context, archive string) (map[string]string, error) {
	return callDirectly(ctx, d, archivedNamesRoute, func(ctx context.Context) (map[string]string, error) { return d.restores.ArchivedNames(ctx, archive) })
}

// ArchivedGuest implements [Restores.ArchivedGuest].
func (d Direct) ArchivedGuest(ctx context.Context, archive, uuid string) (wire.ArchivedGuest, error) {
	return callDirectly(ctx, d, archivedGuestRoute, func(ctx context.Context) (wire.ArchivedGuest, error) {
		return d.restores.ArchivedGuest(ctx, archive, uuid)
	})
}

// RequestPoint implements [Restores.RequestPoint].
func (d Direct) RequestPoint(ctx context.Context, r wire.PointRequest) (wire.PointProgress, error) {
	return callDirectly(ctx, d, pointsRoute, func(ctx context.Context) (wire.PointProgress, error) { return d.restores.RequestPoint(ctx, r) })
}

// Restore implements [Restores.Restore].
func (d Direct) Restore(ctx context.Context, r wire.RestoreRequest) (wire.OperationResponse, error) {
	return callDirectly(ctx, d, restoresRoute, func(ctx context.Context) (wire.OperationResponse, error) { return d.restores.Restore(ctx, r) })
}

// PreviewRestore implements Restores.
func (d Direct) PreviewRestore(ctx context.Context, r wire.RestoreRequest) (wire.RestorePreview, error) {
	return callDirectly(ctx, d, previewRoute, func(ctx context.Context) (wire.RestorePreview, error) { return d.restores.PreviewRestore(ctx, r) })
}
