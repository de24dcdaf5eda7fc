package ft

import "strings"

// A restore can create two kinds of guests next to their originals, which are recognised by their names. A copy is an ordinary
// guest without protection. The guests of a rehearsal are connected only to each other, and the cluster does not manage them.
const (
	CopyPrefix      = "ftagent-restored-"
	RehearsalPrefix = "ftagent-rehearsal-"
)

// These identify the temporary domain that forwards the packets of a rehearsal. Hosts omit a domain with such a UUID from their
// lists of guests.
const (
	RehearsalSwitchName = "ftagent-switch"
	RehearsalSwitchUUID = "f7a6e017-5ec2-4e70-8000-000000005717"
)

// IsRehearsed reports whether a name is that of a rehearsal's guest.
func IsRehearsed(name string) bool { return strings.HasPrefix(name, RehearsalPrefix) }

// IsRehearsed reports whether a domain is a guest of a rehearsal. Such a guest uses its host's memory, but the status does not count
// it among the cluster's guests, so it raises no warning and nothing protects it.
func (g *Guest) IsRehearsed() bool { return g.Pair == nil && IsRehearsed(g.Name) }

// IsRestoredCopy reports whether a name is that of a copy or of a rehearsal's guest.
func IsRestoredCopy(name string) bool {
	return strings.HasPrefix(name, CopyPrefix) || IsRehearsed(name)
}
