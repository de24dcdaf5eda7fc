package scenarios

import "slices"

// Shrink returns a shorter scenario for which fails is still true. It removes ever smaller runs of steps until no single step
// can be removed. It then tries to turn each previewed, background, interrupted or killed command into a plain one.
func Shrink(list List, fails func(List) bool) List {
	for size := len(list) / 2; size > 1; size /= 2 {
		list = withoutRuns(list, size, fails)
	}
	for before := 0; before != len(list); {
		before = len(list)
		list = withoutRuns(list, 1, fails)
	}
	for i, step := range list {
		plainer := slices.Clone(list)
		switch step[0] {
		case "&", "preview":
			plainer[i] = append(Step{"ftctl"}, step[1:]...)
		case "ctrl-c", "kill-ftctl":
			plainer[i] = append(Step{"ftctl"}, step[2:]...)
		default:
			continue
		}
		if fails(plainer) {
			list = plainer
		}
	}
	return list
}

// withoutRuns removes every run of size steps without which the scenario still fails. It works backwards from the end, because
// later steps depend on earlier ones.
func withoutRuns(list List, size int, fails func(List) bool) List {
	for end := len(list); end > 0; end -= size {
		if shorter := slices.Concat(list[:max(0, end-size)], list[end:]); fails(shorter) {
			list = shorter
		}
	}
	return list
}
