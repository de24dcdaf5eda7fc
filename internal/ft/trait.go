package ft

// Trait is a capability of a kind of pair. Code outside the drivers checks for a trait instead of comparing mechanisms.
type Trait uint8

// The traits. A kind in which the primary and the secondary are the same guest has either LockStep or DiskReplica.
const (
	// LockStep means that the secondary runs with the primary's memory, and continues the guest without a restart. The
	// primary's output is held back until the secondary agrees with it, so the primary cannot serve clients alone. Only QEMU
	// knows whether the two are in sync.
	LockStep Trait = 1 << iota
	// DiskReplica means that the secondary is a replica of the disks, from which a failover boots the guest. The replica stays
	// valid when its process exits, and its metadata records whether it is in sync.
	DiskReplica
	// Switchover means that the running guest can change places with its secondary.
	Switchover
	// Suspendable means that replication can be suspended, for example during a backup, and that the guest may have snapshots.
	Suspendable
	// SharedDisks means that disks on shared storage are allowed. They are not replicated.
	SharedDisks
	// Migratable means that both instances are ordinary guests, which libvirt can migrate.
	Migratable
)

// traits has a row for each kind of pair.
var traits = [MechanismUnknown]Trait{
	MechanismReplicated: Migratable,
	MechanismCOLO:       LockStep,
	MechanismMirror:     DiskReplica | Switchover | Suspendable | SharedDisks,
}

// Has reports whether pairs of this kind have a trait. A kind from a newer version has none.
func (m Mechanism) Has(t Trait) bool { return m < MechanismUnknown && traits[m]&t == t }
