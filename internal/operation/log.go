package operation

import (
	"encoding/json"
	"fmt"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// Log takes what an operation has to show. A preview's remarks and those of a running operation are the same values, so a client
// shows both in one way.
type Log func(wire.Remark)

// Discard is a Log that shows nothing.
func Discard(wire.Remark) {}

// Lines returns a Log for an operation that nobody watches. It passes the text of each remark and each warning to say.
func Lines(say func(line string)) Log {
	return func(remark wire.Remark) {
		if remark.Kind == wire.RemarkSay || remark.Kind == wire.RemarkWarn {
			say(remark.Text)
		}
	}
}

// Say shows one line.
func (l Log) Say(format string, args ...any) {
	l(wire.Remark{Kind: wire.RemarkSay, Text: fmt.Sprintf(format, args...)})
}

// Note shows remarks about a guest.
func (l Log) Note(guest string, notes ...string) {
	for _, note := range notes {
		l(wire.Remark{Kind: wire.RemarkSay, Text: guest + ": " + note, Subject: guest})
	}
}

// Warn shows a problem that does not end the operation.
func (l Log) Warn(format string, args ...any) {
	l(wire.Remark{Kind: wire.RemarkWarn, Text: fmt.Sprintf(format, args...)})
}

// ShowFailure shows the error for one of several guests.
func (l Log) ShowFailure(err error) {
	l(wire.Remark{Kind: wire.RemarkFailure, Failure: FailureOf(err)})
}

// ShowResult shows v in a machine-readable format, and otherwise line, unless that is empty.
func (l Log) ShowResult(v any, line string) {
	l(wire.Remark{Kind: wire.RemarkResult, Value: json.RawMessage(JSON(v)), Text: line})
}

// ShowPlan shows a plan before it is started. hosts may be nil. pause is nil unless an operator has paused moves.
func (l Log) ShowPlan(plan ft.Plan, hosts []overview.HostStatus, pause *ft.Pause) {
	l(wire.Remark{Kind: wire.RemarkPlan, Plan: &plan, Hosts: hosts, Pause: pause})
}

// ShowEstimate shows how long a plan may take, based on the throughput of the earlier run last.
func (l Log) ShowEstimate(plan ft.Plan, last ft.Run) {
	remark := wire.Remark{Kind: wire.RemarkEstimate, Plan: &plan}
	if last.Plan.ID != "" {
		remark.View = &wire.RunView{Run: last}
	}
	l(remark)
}

// ShowProgress displays the state of a running plan. nil ends the display.
func (l Log) ShowProgress(view *wire.RunView) {
	l(wire.Remark{Kind: wire.RemarkProgress, View: view})
}

// ShowDetached says that a plan was started, and that the operation does not wait for it.
func (l Log) ShowDetached(plan string) { l(wire.Remark{Kind: wire.RemarkDetached, Text: plan}) }
