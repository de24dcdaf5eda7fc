package scenarios

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"ftagent/internal/ft/exit"
)

// byApply is not a flag of ftctl. It marks a protect or unprotect step that is run as "ftctl apply" with an equivalent file, so the
// model expects the same result as from the plain command.
const byApply = "--by-apply"

// ftctl runs the command of a step in a process.
func (p *player) ftctl(ctx context.Context, process Process, args Step) Result {
	if !args.has(byApply) {
		return p.world.Ftctl(ctx, process, args)
	}
	entry := "state: absent"
	if args[0] == "protect" {
		entry = fmt.Sprintf("replicas: %s, priority: %s", args.value("--replicas"), cmp.Or(args.value("--priority"), "0"))
	}
	file, err := os.CreateTemp("", "scenario-*.yaml")
	if err != nil {
		return Result{Code: exit.Failed, Stderr: err.Error()}
	}
	defer func() { _ = os.Remove(file.Name()) }() // A temporary file that remains does no harm.
	_, err = fmt.Fprintf(file, "guests: [{name: %q, %s}]\n", args[1], entry)
	if err := cmp.Or(err, file.Close()); err != nil {
		return Result{Code: exit.Failed, Stderr: err.Error()}
	}
	answer := slices.DeleteFunc(slices.Clone(args), func(word string) bool { return word != "--yes" && word != "--dry-run" })
	result := p.world.Ftctl(ctx, process, append(applyCommand(file.Name()), answer...))
	if result.Code == exit.Done && strings.Contains(result.Stderr, " is skipped: ") { // The plain command refuses such a guest.
		result.Code = exit.Refused
	}
	return result
}

// applyCommand returns the arguments with which ftctl applies a file.
func applyCommand(file string) Step { return Step{"apply", "-f", file} }
