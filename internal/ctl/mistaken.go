package ctl

import (
	"fmt"
	"strings"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/monitor/summary"
)

// Users sometimes name a host where a command expects a guest, or the reverse. The errors in this file suggest the command that
// they probably meant.

// isPlace reports whether name is the name of a host or a fault domain, and not of a guest.
func isPlace(s *overview.Status, name string) bool {
	if name == "" || len(summary.Find(s, name)) > 0 {
		return false
	}
	_, err := hostsIn(*s, name)
	return err == nil
}

// notAGuest returns the usage error for a host or fault domain that was given instead of a guest.
func notAGuest(place, hint string) error {
	kind := "host"
	if strings.Contains(place, "=") {
		kind = "fault domain"
	}
	return exit.New(exit.Usage, fmt.Sprintf("%q is a %s, not a guest", place, kind), hint)
}

// checkDestination returns a usage error if a list of guests ends with a host or a fault domain, as the arguments of "virsh
// migrate" do. The hint suggests --to.
func checkDestination(s *overview.Status, command string, names []string) error {
	guests := names[:len(names)-1]
	last := names[len(names)-1]
	if len(guests) == 0 || !isPlace(s, last) {
		return nil
	}
	return notAGuest(last, fmt.Sprintf("did you mean %s?", text.Command(command+" {} --to "+text.Shell(last), guests...)))
}

// refuseGuestsInDrill returns a usage error if one of the arguments of "ftctl drill" names a guest instead of a fault domain.
func refuseGuestsInDrill(s *overview.Status, names []string) error {
	for _, name := range names {
		found := summary.Find(s, name)
		if _, err := hostsIn(*s, name); err == nil || len(found) == 0 {
			continue
		}
		hint := summary.Command("ftctl status", name, "") + " shows what the loss of its host would do"
		if p := summary.PairOf(s, found[0]); p != nil && p.Mechanism.Has(ft.DiskReplica) {
			hint += ", and " + summary.Command("ftctl test-boot", name, "") + " tests its replica"
		}
		return exit.New(exit.Usage, fmt.Sprintf("%q is a guest, not a fault domain", name), hint)
	}
	return nil
}
