package ft

// A resync that reuses a complete but outdated copy turns it into a mixture of two states until the resync ends. The replica's
// host therefore saves each block that is overwritten, so that an operator can still start the guest from that copy.

// EarlierState describes the complete copy that a replica's images held when its unfinished resync began.
type EarlierState struct {
	// Generation is the generation of that copy. It is omitted if the copy is not kept.
	Generation int `json:"generation,omitempty"`
	// Uncompared is true if that copy had caught up after a failover, and had not been compared yet.
	Uncompared bool `json:"uncompared,omitempty"`
	// Loss says why the copy is not kept: `no-space`, `other-disks` or `failed`. It is omitted if the copy can be restored.
	Loss EarlierLoss `json:"loss,omitempty"`
}

// IsKept reports whether the earlier state can be restored. e may be nil.
func (e *EarlierState) IsKept() bool { return e != nil && e.Generation > 0 }

// EarlierLoss is the reason why a resync does not keep a replica's earlier state.
type EarlierLoss string

// The values of EarlierLoss.
const (
	EarlierNoSpace    EarlierLoss = "no-space"    // the overwritten blocks do not fit
	EarlierOtherDisks EarlierLoss = "other-disks" // the guest's disks no longer fit the old images
	EarlierFailed     EarlierLoss = "failed"      // the overwritten blocks could not be stored, or the old images could not be opened
)

// Text returns a clause that reports the loss for the replica on a host.
func (l EarlierLoss) Text(host HostID) string {
	why := "it could not be saved"
	switch l {
	case EarlierNoSpace:
		why = "there is not enough space for it"
	case EarlierOtherDisks:
		why = "the guest's disks have changed"
	case EarlierFailed:
	}
	return "its earlier state on " + string(host) + " is not kept, because " + why
}

// Restored returns the outdated replica that g becomes when its earlier state is restored. It returns g itself if g keeps no
// earlier state.
func (g Guest) Restored() Guest {
	if !g.Earlier.IsKept() || g.Pair == nil {
		return g
	}
	if restored, err := g.Pair.Apply(RestoreEarlier(*g.Earlier)); err == nil { // The event is refused if the resync has just completed.
		g.Pair = &restored
	}
	return g
}
