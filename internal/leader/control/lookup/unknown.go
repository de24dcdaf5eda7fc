package lookup

import (
	"fmt"
	"strconv"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
)

// NoHost returns the fault for an unknown host name.
func NoHost(v *ft.View, name ft.HostID) *ft.Fault {
	names := make([]ft.HostID, len(v.Hosts))
	for i := range v.Hosts {
		names[i] = v.Hosts[i].Host
	}
	return unknownNameFault(reasons.UnknownHost.With(strconv.Quote(string(name))), string(name), names)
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
	return unknownNameFault(reasons.UnknownPair.With(strconv.Quote(name)), name, names)
}

// NoGroup returns the fault for an unknown group name.
func NoGroup(v *ft.View, name string) *ft.Fault {
	names := make([]string, len(v.Snapshot.Groups))
	for i := range v.Snapshot.Groups {
		names[i] = v.Snapshot.Groups[i].Name
	}
	return unknownNameFault(reasons.UnknownGroup.With(strconv.Quote(name)), name, names)
}

// NoGuest returns the fault for a guest name that is unknown on the given host. If host is empty, the name is unknown on all
// hosts.
func NoGuest(v *ft.View, name string, host ft.HostID) *ft.Fault {
	why := reasons.UnknownGuest.With(strconv.Quote(name))
	if host != "" {
		why = reasons.UnknownGuestOnHost.With(strconv.Quote(name), host)
	}
	var names []string
	for _, h := range v.Hosts {
		for _, g := range h.Guests {
			if (host == "" || host == h.Host) && g.Name != name { // A stale copy may have exactly that name, and must not be suggested.
				names = append(names, g.Name)
			}
		}
	}
	return unknownNameFault(why, name, names)
}

// NoArchive returns the fault for an archive's name that is not among the known ones.
func NoArchive(name string, known []string) *ft.Fault {
	return unknownNameFault(reasons.UnknownArchiveName.With(strconv.Quote(name)), name, known)
}

// unknownNameFault returns the fault for an unknown name. Its hint suggests the most similar of the known names, or else is the
// reason's remedy.
func unknownNameFault[S ~string](why ft.Reason, name string, known []S) *ft.Fault {
	fault := why.Fault(ft.FaultInput)
	fault.Hint = text.Suggest(name, known, fault.Hint)
	return fault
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
