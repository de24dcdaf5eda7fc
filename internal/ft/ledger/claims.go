package ledger

import "slices"

// TaskHolding returns the newest running task that claims a guest and has not released it, or nil if there is none.
func TaskHolding(tasks []Task, uuid string) *Task {
	for i := len(tasks) - 1; i >= 0; i-- {
		if t := &tasks[i]; slices.Contains(t.Claims.Guests, uuid) && !slices.Contains(t.Released, uuid) {
			return t
		}
	}
	return nil
}
