package ft

// Trait is something that a kind of pair can do. Code outside the drivers asks for a trait. It compares kinds only to find out
// whether a released version knows one.
type Trait uint8

// The traits. A kind whose halves are one guest has either LockStep or DiskReplica.
const (
	// LockStep: the secondary runs with the primary's memory, and continues the guest without a restart. The primary's
	// output is held until the secondary agrees with it, so it serves nobody alone. Only QEMU knows whether the two are in sync.
	LockStep Trait = 1 << iota
	// DiskReplica: the secondary is a replica of the disks, from which a failover boots the guest. It outlasts its process, and
	// its metadata record whether it is in sync.
	DiskReplica
	// Switchover: the running guest can change places with its secondary.
	Switchover
	// Suspendable: replication can be suspended, such as for a backup, and the guest may have snapshots.
	Suspendable
	// SharedDisks: disks on shared storage are allowed, and are not replicated.
	SharedDisks
	// Migratable: both halves are ordinary guests, which libvirt migrates.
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
