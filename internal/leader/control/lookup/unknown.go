package lookup

import (
	"fmt"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
)

// NoHost returns the fault for an unknown host name.
func NoHost(v *ft.View, name ft.HostID) *ft.Fault {
	names := make([]ft.HostID, len(v.Hosts))
	for i := range v.Hosts {
		names[i] = v.Hosts[i].Host
	}
	return unknownNameFault(fmt.Sprintf("%q is not a host", name), string(name), names, "ftctl hosts lists them")
}

// NoPair returns the fault for an unknown pair name.
func NoPair(v *ft.View, name string) *ft.Fault {
	if v.Whole != nil { // The suggestion needs the names of the other pairs.
		v = &v.Whole.View
	}
	names := make([]string, len(v.Snapshot.Pairs))
	for i := range v.Snapshot.Pairs {
		names[i] = v.Snapshot.Pairs[i].Name
	}
	return unknownNameFault(fmt.Sprintf("no protected guest %q", name), name, names, "ftctl guests lists them")
}

// NoGroup returns the fault for an unknown group name.
func NoGroup(v *ft.View, name string) *ft.Fault {
	names := make([]string, len(v.Snapshot.Groups))
	for i := range v.Snapshot.Groups {
		names[i] = v.Snapshot.Groups[i].Name
	}
	return unknownNameFault(fmt.Sprintf("no group %q", name), name, names, "ftctl group list shows them")
}

// NoGuest returns the fault for a guest name that is unknown on the given host. If host is empty, the name is unknown on all
// hosts.
func NoGuest(v *ft.View, name string, host ft.HostID) *ft.Fault {
	text := fmt.Sprintf("no guest %q was found on any host", name)
	hint := "see virsh list on its host"
	if host != "" {
		text = fmt.Sprintf("no guest %q on %s", name, host)
		hint = "see virsh list on that host"
	}
	var names []string
	for _, h := range v.Hosts {
		for _, g := range h.Guests {
			if (host == "" || host == h.Host) && g.Name != name { // A stale copy may have exactly that name, and must not be suggested.
				names = append(names, g.Name)
			}
		}
	}
	return unknownNameFault(text, name, names, hint)
}

// unknownNameFault returns the fault for an unknown name. Its hint suggests the most similar of the known names, or else is the given
// hint.
func unknownNameFault[S ~string](msg, name string, known []S, hint string) *ft.Fault {
	return &ft.Fault{Code: ft.FaultInput, Text: msg, Hint: text.Suggest(name, known, hint)}
}

// BadInput returns a fault that blames the operator's input, with a formatted text.
func BadInput(format string, a ...any) error {
	return &ft.Fault{Code: ft.FaultInput, Text: fmt.Sprintf(format, a...)}
}

// CheckPatterns returns an error if a list of patterns for guests is not valid.
func CheckPatterns(patterns ft.GuestPatterns) error {
	if err := patterns.Check(); err != nil {
		return BadInput("%v", err)
	}
	return nil
}
