package summary

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
)

// StaleLine is one line about stale copies in the status or the web UI, with the command that deals with them.
type StaleLine struct {
	Text    string
	Command overview.Command
	Purpose string // what the command does, as in "To free the space now"
}

const freesSpace = "To free the space now"

// RecoversGuest introduces the command overview.StaleCopy.Recover.
const RecoversGuest = "To recover the guest"

// StaleByHost returns one line for each host that has stale copies, in the order of the hosts' names.
func StaleByHost(all []overview.StaleCopy) (lines []StaleLine) {
	all = slices.SortedStableFunc(slices.Values(all), func(a, b overview.StaleCopy) int { return cmp.Compare(a.Host, b.Host) })
	for len(all) > 0 {
		count := slices.IndexFunc(all, func(c overview.StaleCopy) bool { return c.Host != all[0].Host })
		if count < 0 {
			count = len(all)
		}
		lines = append(lines, staleOnHost(all[:count]))
		all = all[count:]
	}
	return lines
}

// StaleCopy returns the line about a single stale copy.
func StaleCopy(c overview.StaleCopy) StaleLine {
	line := StaleLine{Text: fmt.Sprintf("%s is left over; %s", phrase.StaleCopy(c), c.Reason), Command: c.Help, Purpose: freesSpace}
	if c.Recover.Line != "" {
		line.Text += ". If the guest is not needed, discard the copy by name"
		line.Command, line.Purpose = c.Recover, RecoversGuest
	}
	if !c.Until.IsZero() {
		line.Text += ", not before " + phrase.Clock(c.Until)
	}
	return line
}

// staleOnHost summarizes the stale copies of one host.
func staleOnHost(all []overview.StaleCopy) StaleLine {
	if len(all) == 1 {
		return StaleCopy(all[0])
	}
	var safe, automatic, forFailback, unique int
	gib := 0.0
	for _, c := range all {
		gib += c.DataGiB
		if c.Unique {
			unique++
		}
		if c.AwaitsFailback {
			forFailback++
			continue
		}
		if c.Safe {
			safe++
		}
		if !c.Kept {
			automatic++
		}
	}
	host := all[0].Host
	line := StaleLine{
		Text:    phrase.WithSize(fmt.Sprintf("%s has %d stale copies", host, len(all)), math.Round(gib*10)/10),
		Command: overview.Command{Line: "ftctl status -o wide"}, Purpose: "To list them",
	}
	if unique > 0 {
		line.Text += fmt.Sprintf("; %d may have the only copy of some writes", unique)
	}
	if forFailback > 0 {
		line.Text += "; " + phrase.CountOf(forFailback, "is", "are") + " kept for a failback"
	}
	if forFailback < len(all) {
		line.Text += fmt.Sprintf("; %d can be deleted safely", safe)
	}
	if automatic > 0 {
		line.Text += fmt.Sprintf(", and %d will be deleted automatically", automatic)
	}
	if safe > 0 && forFailback == 0 { // The command would also delete the images that a failback reuses.
		line.Command.Line, line.Purpose = "ftctl discard --all "+text.Shell(string(host)), freesSpace
	}
	return line
}
