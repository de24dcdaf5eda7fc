package preflight

import (
	"context"
	"fmt"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/control/lookup"
	"ftagent/internal/planner"
)

// Some guests need a new QEMU process before they can be protected. A live migration gives them one without a restart. This
// file plans such migrations. The planner proposes destinations (NewProcess.Via), and each is tested with a preflight, in which
// the hosts check an order without executing it.

// OfferMigration returns a host to which an unprotected guest can be migrated, so that it can be protected afterwards. If there is
// none, it returns an empty host and the reason.
func (c *Checker) OfferMigration(ctx context.Context, v *ft.View, guest ft.Pair) (to ft.HostID, why string) {
	p, err := c.chooseMigration(ctx, v, guest, wire.MigrateSpec{Guest: guest.Name})
	if err != nil {
		return "", err.Error()
	}
	return p.Via, ""
}

// AsPair returns the pair that an unprotected guest will become. Its mechanism is COLO, which callers may change.
func AsPair(name string, host ft.HostID, g ft.Guest, separation ft.Level, by ft.SeparateBy) ft.Pair {
	return ft.Pair{
		Name: name, Mechanism: ft.MechanismCOLO, Separation: separation, SeparateBy: by, Demand: g.Demand, CopyGiB: g.CopyGiB,
		Primary: &ft.Instance{Domain: g.Name, Host: host, UUID: g.UUID}, Resident: g.Resident, FirstCopy: true,
	}
}

// asMoved converts the result of AsPair to the form that a plan needs to migrate the guest itself. Moves always apply to a
// secondary, so the guest becomes the secondary of a pair without a primary.
func asMoved(p ft.Pair) ft.Pair {
	p.Mechanism = ft.MechanismReplicated
	p.Secondaries = []ft.Instance{*p.Primary}
	p.Primary = nil
	p.AllowedHosts = nil
	return p
}

// chooseMigration returns the first of the planner's migrations that passes the preflight checks, and after which the guest can be
// protected. If there is none, the error gives the last objection.
func (c *Checker) chooseMigration(ctx context.Context, v *ft.View, guest ft.Pair, spec wire.MigrateSpec) (planner.NewProcess, error) {
	if !v.Unsettled.IsZero() {
		return planner.NewProcess{}, reasons.MigrationUnsettled.With(v.Unsettled)
	}
	candidates, noneLeft, err := planner.NewProcesses(v.Snapshot, guest, spec)
	if err != nil {
		return planner.NewProcess{}, err
	}
	why := ft.Verbatim(noneLeft)
	for _, p := range candidates {
		if !guest.Permits(v.Snapshot.Hosts, p.Via) {
			why = reasons.MigrationHostNotAllowed.With(p.Via)
			continue
		}
		o := OrderOf(v, asMoved(guest), ft.Move{Pair: guest.Name, Domain: guest.Primary.Domain, From: guest.Primary.Host, To: p.Via, Kind: ft.KindMove, Unpaired: true})
		list, err := c.peers.Preflight(ctx, o)
		if err != nil {
			return p, fmt.Errorf("preflight on %s: %w", o.Move.From, err)
		}
		objection := firstRefusal(list)
		if objection == nil {
			if objection, err = c.objectionAfterMigration(ctx, v, guest, p.Via, spec.Secondary); err != nil {
				return p, fmt.Errorf("preflight on %s: %w", o.Move.From, err)
			}
		}
		if objection == nil {
			return p, nil
		}
		why = ft.Verbatim(objection.Detail)
	}
	return planner.NewProcess{}, why
}

// objectionAfterMigration returns why a guest could not be protected after its migration to the destination host, or nil if it
// could. It checks the QEMU version there. If the operator has named a host for the secondary, it checks that host too.
func (c *Checker) objectionAfterMigration(ctx context.Context, v *ft.View, guest ft.Pair, destination, secondary ft.HostID) (*ft.Refusal, error) {
	refused, err := c.preflightRefusal(ctx, v, guest, destination, ft.RefusedVersion)
	if refused != nil || err != nil {
		return refused, err
	}
	if secondary == "" || secondary == guest.Primary.Host {
		return nil, nil
	}
	return c.preflightRefusal(ctx, v, guest, secondary, permanentRefusals...)
}

// PlanNewProcess plans and stores the migration of an unprotected guest at an operator's request.
func (c *Checker) PlanNewProcess(ctx context.Context, v *ft.View, r wire.PlanRequest) (ft.Plan, error) {
	spec := *r.Migrate
	if lookup.FindProtected(v, spec.Guest) != nil {
		return ft.Plan{}, reasons.ProtectedNotMigrated.With(spec.Guest).Fault(ft.FaultRefused)
	}
	host, g, err := lookup.FindUnprotected(v, wire.ProtectRequest{Guest: spec.Guest})
	if err != nil {
		return ft.Plan{}, err
	}
	if spec.Host == "" || v.Host(spec.Host) == nil {
		return ft.Plan{}, lookup.NoHost(v, spec.Host)
	}
	guest := AsPair(lookup.NewPairNames(v).NameFor(g), host, g.CountedAs(ft.MechanismCOLO), spec.Separation, spec.SeparateBy)
	guest.AllowedHosts = spec.AllowedHosts
	if spec.Kind.IsMirroredOrCOLO() {
		guest.Mechanism = spec.Kind
	}
	p, err := c.chooseMigration(ctx, v, guest, spec)
	if err != nil {
		return ft.Plan{}, reasons.MigrationForProtectionRefused.With(g.Name, spec.Host, err).Fault(ft.FaultRefused)
	}
	plan, err := planner.PlanNewProcess(v.Snapshot, guest, p)
	if err != nil {
		return ft.Plan{}, &ft.Fault{Code: ft.FaultInput, Text: err.Error()}
	}
	return plan, c.StorePlan(ctx, plan, []ft.Pair{asMoved(guest)}, r)
}
