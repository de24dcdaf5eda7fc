package cluster

import (
	"context"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/lease"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror"
	"ftagent/internal/host/protect/mirror/verify"
	"ftagent/internal/host/syncrep"
	"ftagent/internal/host/worker"
)

// tap lets the checks see what passes between the parts of a host, and a mutant break it (host.Options.Tap).
func (a *agent) tap(v any) {
	b := a.s.o.Mutants
	switch o := v.(type) {
	case *syncrep.Options:
		*o = b.Without.replicaMonitorOptions(*o)
	case *lease.Options:
		o.Host, o.FenceAfter = leaseHost{o.Host, a}, b.fenceAfter(o.FenceAfter)
	case *protect.SecondariesOptions:
		o.Hypervisor = forgetful{libvirt{a.kvm, a}}
	case *protect.Engine:
		o.Leases = leases{o.Leases, a}
	case *[]worker.Routine: // skip the readiness check, because every simulated host has what a guest needs
		*o = slices.DeleteFunc(*o, func(r worker.Routine) bool { return r.Name == "readiness" })
	case *mirror.ReplicaOptions:
		if b.Without == CommitBeforeRun {
			o.Commit = func(context.Context, wire.SecondaryRef) error { return nil }
		}
		claim := o.ClaimArrival
		o.ClaimArrival = func(ctx context.Context, uuid string) func(bool) {
			a.s.script.reaches(momentArrival)
			return a.claimed(uuid, claim(ctx, uuid))
		}
	case *mirror.Options:
		o.DialMap = a.dialMap
		if b.Without == CompareAfterCatchUp {
			o.Compare = func(context.Context, wire.SecondaryRef, func(ft.Verification)) error { return nil }
		}
	case *verify.VerifierOptions:
		o.Changed = func() { // the verifier is locked
			a.kick()
			a.after(0, "verification", a.checkVerification)
		}
	case *protect.Driver:
		if d, ok := (*o).(*mirror.Driver); ok {
			*o = switcher{d, a}
		}
	case *protect.Lease:
		if b.Permission {
			*o = protect.LeaseUntil(a.product.Leases().GrantedUntil().Add(time.Hour))
		}
	}
}
