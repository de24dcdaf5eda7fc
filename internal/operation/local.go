package operation

import (
	"context"
	"errors"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// Local returns a run for a client, which previews a goal or waits for something. It polls read, stores nothing and claims nothing.
// Only the end of a context stops it.
func Local(read func(context.Context) (overview.Status, error), phase Phase, author ft.AuditInfo, log Log) *Run {
	author.At = time.Now()
	return NewRun(&local{read: read, task: ledger.Task{AuditInfo: author}}, phase, log)
}

type local struct {
	read func(context.Context) (overview.Status, error)
	task ledger.Task
}

func (l *local) Read(ctx context.Context) (overview.Status, error) { return l.read(ctx) }

func (l *local) Task() ledger.Task { return l.task }

func (l *local) Store(_ context.Context, update ledger.Task) error {
	l.task.Released = append(l.task.Released, update.Released...)
	return nil
}

func (*local) Changed() <-chan struct{} { return nil }

func (*local) Enter(*Step) bool { return true }

func (*local) Yields(Kind) bool { return false }

func (*local) StopWork(context.Context, wire.Operation, func(string) bool) error {
	return errors.ErrUnsupported
}

func (*local) Reclaim(context.Context, Scope) (*ledger.Task, error) {
	return nil, errors.ErrUnsupported
}
