package summary

import (
	"slices"
	"strings"

	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
)

// SplitOperations divides operations into those that have not ended and those that have. Both lists have the newest first.
func SplitOperations(all []wire.OperationStatus) (running, ended []wire.OperationStatus) {
	for _, o := range slices.Backward(all) {
		if o.Ended.IsZero() {
			running = append(running, o)
		} else {
			ended = append(ended, o)
		}
	}
	return running, ended
}

// resultsShown is how many guests' results the detail of an operation has.
const resultsShown = 4

// OperationDetail returns the progress of an operation or, once it has ended, its result. It may be empty.
func OperationDetail(o wire.OperationStatus) string {
	var results []string
	for _, r := range o.Results {
		if r.Text != "" {
			results = append(results, r.Text)
		}
	}
	switch {
	case o.Error != nil:
		return o.Error.Text
	case o.State == wire.OperationCancelling && o.Finishing != "":
		return o.Finishing + " can no longer be stopped, and will finish"
	case o.Progress != "":
		return o.Progress
	case len(results) > resultsShown:
		return strings.Join(results[:resultsShown], "; ") + "; and " + phrase.Count(len(results)-resultsShown, "more guest")
	case len(results) > 1:
		return strings.Join(results, "; ")
	case len(o.Done) > 0:
		return o.Done[len(o.Done)-1]
	}
	return ""
}

// OperationsOn returns the operations that concern a guest. An operation on several guests has only that guest's result.
func OperationsOn(all []wire.OperationStatus, g *overview.GuestStatus) (own []wire.OperationStatus) {
	for _, o := range all {
		i := slices.IndexFunc(o.Results, func(r wire.GuestResult) bool { return isResultFor(r, g) })
		switch {
		case o.Guest == g.Called():
		case i < 0:
			continue
		case o.Results[i].Text != "":
			o.Done = []string{o.Results[i].Text}
			o.Progress = ""
			o.Error = nil
			o.Results = o.Results[i : i+1]
		default:
			o.Done, o.Results = nil, nil
		}
		own = append(own, o)
	}
	return own
}

func isResultFor(r wire.GuestResult, g *overview.GuestStatus) bool {
	if r.UUID == "" || g.UUID == "" {
		return r.Guest == g.Called()
	}
	return r.UUID == g.UUID
}
