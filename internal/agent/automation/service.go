// Package automation answers the requests of the published HTTP API on the leader. It stores each change of a guest as a task in the
// ledger (the replicated cluster state), and executes the task with the workflows that ftctl uses. See DESIGN.md.
package automation

import (
	"context"
	"iter"
	"sync"

	"github.com/rs/zerolog"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// Cluster is the internal API of this host's agent, which answers only while this host leads.
type Cluster interface {
	operation.Cluster
	Events(ctx context.Context, f wire.EventFilter) iter.Seq2[ft.Event, error]
	Config(ctx context.Context) (wire.Config, error)
	ChangeConfig(ctx context.Context, r wire.ConfigRequest) (wire.ConfigChanged, error)
	ChangeRules(ctx context.Context, r wire.RuleRequest) (wire.RuleChanged, error)
}

// Ledger stores the tasks. Tasks and StoreTasks fail unless this host leads.
type Ledger interface {
	// Term returns the term in which this host leads, or 0 if it does not lead.
	Term() ft.Term
	Tasks() ([]ledger.Task, error)
	// IsProtected reports whether the ledger says that the guest with this UUID is to be protected.
	IsProtected(uuid string) bool
	// StoreTasks adds or updates all of the tasks, or none.
	StoreTasks(ctx context.Context, tasks ...ledger.Task) error
}

// Service implements published.Service. Run executes the tasks.
type Service struct {
	// Cluster must be set before the first request arrives, and before Run is called.
	Cluster Cluster

	ledger Ledger
	log    zerolog.Logger
	// admitting holds a value from when a request is compared with the running tasks until its own task is stored, so that two
	// equal requests get the same task.
	admitting chan struct{}
	// wake has a buffer of one, and tells Run that a task was stored or has ended.
	wake chan struct{}
	// progress maps the ID of each task that this host executes to its latest remark.
	progress sync.Map
}

// New returns a service that executes no tasks until Run is called.
func New(tasks Ledger, log zerolog.Logger) *Service {
	return &Service{ledger: tasks, log: log, admitting: make(chan struct{}, 1), wake: make(chan struct{}, 1)}
}

// wakeRunner makes Run look at the tasks soon. It does not block.
func (s *Service) wakeRunner() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}
