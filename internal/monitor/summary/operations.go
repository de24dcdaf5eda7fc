package summary

import (
	"slices"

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

// OperationDetail returns the progress of an operation or, once it has ended, its result. It may be empty.
func OperationDetail(o wire.OperationStatus) string {
	switch {
	case o.Error != nil:
		return o.Error.Text
	case o.Progress != "":
		return o.Progress
	case len(o.Done) > 0:
		return o.Done[len(o.Done)-1]
	}
	return ""
}
