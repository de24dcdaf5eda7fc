package protect

import (
	"context"
	"encoding/json"
	"strings"
)

// foresight is a monitor that knows some answers in advance, until a command changes the disks. Each command takes some
// milliseconds, during which a paused guest would wait.
type foresight struct {
	Monitor
	answers map[string]json.RawMessage
}

// The queries with which each change of the disks begins.
const (
	QueryThreads = "query-iothreads"
	QueryDevices = "query-block"
	QueryGraph   = "x-debug-query-block-graph"
)

// Prefetched returns the same Primary for the next pause of the guest, which must follow at once.
func (p *Primary) Prefetched(ctx context.Context) *Primary {
	f := foresight{p.QEMU.Monitor, map[string]json.RawMessage{}}
	for _, query := range []string{QueryThreads, QueryDevices, QueryGraph} {
		var answer json.RawMessage
		if f.Monitor.QMP(ctx, query, nil, &answer) == nil { // otherwise it is asked during the pause
			f.answers[query] = answer
		}
	}
	return &Primary{QEMU{f}}
}

// QMP runs a command, or answers it itself.
func (f foresight) QMP(ctx context.Context, command string, args, reply any) error {
	if answer := f.answers[command]; answer != nil {
		return json.Unmarshal(answer, reply)
	}
	if command != "stop" && command != "qom-get" && !strings.HasPrefix(command, "query-") { // it may change the disks
		delete(f.answers, QueryDevices)
		delete(f.answers, QueryGraph)
	}
	return f.Monitor.QMP(ctx, command, args, reply)
}
