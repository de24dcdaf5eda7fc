package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/control/lookup"
	"ftagent/internal/leader/control/loop"
	"ftagent/internal/leader/control/preflight"
	"ftagent/internal/leader/records"
	"ftagent/internal/leader/view"
)

// This file implements the first half of "ftctl protect": it checks the guest, records the protection in the ledger (the
// replicated cluster state), and writes pair metadata into the guest's libvirt domain. A pair is a protected guest (the
// primary) together with its replicas (the secondaries). The replicas are requested afterwards, in replicas.go.
//
// Each replica gets a generation, a number that tells it apart from all earlier replicas of the guest. A namesake is another
// guest with the same name. Mechanism.IsMirroredOrCOLO is true for mirrored and COLO guests, and false for a replicated pair of two
// separate guests.

// Protect makes a guest the primary of a new pair that has no secondary yet. The client then requests a replica with
// WantReplicas. If the guest is already protected, Protect returns the state of its pair. With r.Check, it only checks the
// request. A request of a standing rule never restarts the guest, and changes no protection but the rule's own.
func (b API) Protect(ctx context.Context, r wire.ProtectRequest) (wire.Protecting, error) {
	l, err := b.leading()
	if err != nil {
		return wire.Protecting{}, err
	}
	v := l.awaitSteadyView(ctx, r)
	if r.To != "" && v.Host(r.To) == nil {
		return wire.Protecting{}, lookup.NoHost(&v, r.To)
	}
	existing := lookup.FindProtected(&v, r.Guest)
	switch {
	// The guest is not protected yet.
	case existing == nil:
	case r.Rule != "" && l.Voter.Ledger().RuleGuests[existing.UUID].Stage != ft.RuleCopying && !l.protectionHasEnded(existing.Pair):
		return wire.Protecting{}, errRuleOvertaken
	case existing.LostMetadata: // The guest's definition was replaced by one without our metadata, so the pair begins again.
		r.Guest = cmp.Or(lookup.UnpairedGuestName(&v, existing.UUID), r.Guest)
	case l.protectionHasEnded(existing.Pair): // Refuse for now, because a new secondary could get the generation of a lost one.
		return wire.Protecting{}, reasons.ProtectionBeingRemoved.With(r.Guest).Fault(ft.FaultRefused)
	default:
		return l.changeProtected(ctx, &v, existing.Pair, r)
	}
	host, g, err := lookup.FindUnprotected(&v, r)
	if err == nil && r.Rule != "" {
		err = l.checkRuleApplies(&v, host, g)
	}
	if err != nil {
		return wire.Protecting{}, err
	}
	if err := records.CheckStays(new(l.Voter.Ledger()), ft.Instance{Domain: g.Name, UUID: g.UUID}); err != nil {
		return wire.Protecting{}, err
	}
	// Refuse if a replicated pair has this name, because commands could not tell the guest from that pair.
	if p := ft.PairByName(v.Snapshot.Pairs, g.Name); p != nil && !p.Mechanism.IsMirroredOrCOLO() {
		return wire.Protecting{}, reasons.PairHasGuestsName.With(p.Mechanism, p.Name).Fault(ft.FaultInput)
	}
	if r.Kind, err = l.kindOrDefault(r.Kind); err != nil {
		return wire.Protecting{}, err
	}
	if err := checkLogMode(r.ActivityLog, r.Kind); err != nil {
		return wire.Protecting{}, err
	}
	if r.RequireWatchdog && !r.Kind.Has(ft.DiskReplica) {
		return wire.Protecting{}, reasons.WatchdogNeedsMirror.With().Fault(ft.FaultInput)
	}
	pair := preflight.AsPair(lookup.NewPairNames(&v).NameFor(g), host, g.CountedAs(r.Kind), r.Separation, r.SeparateBy)
	pair.Mechanism = r.Kind
	var earlierHosts ft.GuestHosts
	if existing != nil {
		pair.Name = existing.Pair
		earlierHosts = existing.Protection.Hosts
	}
	hosts, err := l.wantedHosts(&v, pair, earlierHosts, host, r.Hosts)
	if err != nil {
		return wire.Protecting{}, err
	}
	r.Hosts = hosts.Inherited()
	pair.AllowedHosts = hosts.Allowed
	pair.Namesakes = view.Namesakes(&v, pair)
	spec, err := l.checkProtectable(ctx, &v, pair, r.To)
	if err != nil {
		return wire.Protecting{}, err
	}
	if spec.Restart && r.Rule != "" {
		return wire.Protecting{}, reasons.RuleCannotRestart.With(spec.Why, g.Name).Fault(ft.FaultRefused)
	}
	resp := wire.Protecting{Pair: pair.Name, Kind: r.Kind, Host: host, Restart: spec.Restart, Why: spec.Why, Notes: protectNotes(spec, host)}
	if resp.Start, err = l.wantedStart(&v, pair.Name, ft.StartOrder{}, r.Start); err != nil {
		return resp, err
	}
	if !hosts.NoClients && len(spec.LocalNetworks) > 0 {
		resp.LocalNetworks = spec.LocalNetworks
		resp.Notes = append(resp.Notes, ft.LocalNetworksText(spec.LocalNetworks),
			reasons.WillNeedAddressHook.With().String())
	}
	if note := outsideAllowedNote(&v.Snapshot, pair, hosts.Allowed); !note.IsZero() {
		resp.Notes = append(resp.Notes, note.String())
	}
	resp.Notes = append(resp.Notes, view.NotesOnDeletedNamesakes(&v, g)...)
	if r.Check {
		if resp.Restart {
			resp.Migrate, resp.Stays = l.checker.OfferMigration(ctx, &v, pair)
		}
		resp.Images, resp.Shortfall = l.checker.PreviewReplicas(ctx, &v, pair, r)
		return resp, nil
	}
	if err := preflight.CheckPlacement(&v, pair, r); err != nil && existing == nil {
		return resp, err
	}
	return resp, l.makePrimary(ctx, &v, resp, g, r)
}

// makePrimary begins a guest's protection: first in the ledger, and then in the guest's metadata. If the metadata cannot be
// written, it ends the protection again.
func (l *Controller) makePrimary(ctx context.Context, v *ft.View, protecting wire.Protecting, g ft.Guest, r wire.ProtectRequest) error {
	name := protecting.Pair
	host := protecting.Host
	guest := ft.Instance{Domain: g.Name, Host: host, UUID: g.UUID}
	settings := r.Applied(ft.Options{}).Settings
	settings.Mechanism = r.Kind
	baseGeneration, err := l.beginProtection(ctx, v, name, guest, settings, r)
	if err != nil {
		return err
	}
	if !protecting.Start.IsZero() {
		if err := l.setStart(ctx, name, protecting.Start); err != nil {
			return err
		}
	}
	if err := l.SetPair(ctx, guest, new(settings.Primary(name, baseGeneration))); err != nil {
		_ = l.endProtection(context.WithoutCancel(ctx), v, name) // If this fails too, the leader writes the metadata later.
		return err
	}
	l.log.Info().Str("pair", name).Str("guest", g.Name).Str("host", string(host)).Stringer("kind", r.Kind).Str("by", r.By).Msg("protection requested")
	return nil
}

// kindOrDefault returns the kind of protection that a request asks for. If the request names none, it returns the setting protect.kind.
func (l *Controller) kindOrDefault(requested ft.Mechanism) (ft.Mechanism, error) {
	if requested != ft.MechanismReplicated { // MechanismReplicated is the zero value, and means "not set" here.
		return requested, nil
	}
	err := requested.UnmarshalText([]byte(l.cfg().Protect.Kind))
	return requested, err
}

// checkProtectable asks a guest's host to read the guest's definition, and checks that some host can take its secondary.
// onlyHost is the only host that the operator allows, or empty for any host.
func (l *Controller) checkProtectable(ctx context.Context, v *ft.View, pair ft.Pair, onlyHost ft.HostID) (ft.GuestSpec, error) {
	spec, err := l.readGuest(ctx, v, pair.Primary.Host, ft.Guest{Name: pair.Primary.Domain, UUID: pair.Primary.UUID}, pair.Mechanism)
	refusal, refused := errors.AsType[*ft.Refusal](err)
	// If COLO is refused because of the QEMU version, prefer the refusal of the placement, which names the versions on both hosts.
	wrongQEMU := refused && refusal.Code == ft.RefusedVersion && pair.Mechanism.Has(ft.LockStep)
	if err == nil || wrongQEMU {
		if unplaced := l.checker.PlacementRefusal(ctx, v, pair, onlyHost); unplaced != nil {
			return spec, unplaced
		}
	}
	return spec, err
}

// beginProtection records in the ledger that a guest is to be protected. It returns the generation above which the guest's new
// replicas are numbered. Of the request, it stores the standing rule and the hosts, which the caller has validated.
func (l *Controller) beginProtection(ctx context.Context, v *ft.View, pair string, guest ft.Instance, settings ft.PairSettings, r wire.ProtectRequest) (int, error) {
	entries, baseGeneration, err := records.Protect(time.Now(), new(l.Voter.Ledger()), v, pair, guest, settings)
	if err != nil {
		return 0, err
	}
	for i := range entries {
		entries[i].Rule = r.Rule
		if entries[i].Protect != nil {
			entries[i].Hosts = firstHostsChange(pair, guest, r.Hosts)
		}
	}
	if err = l.WriteAll(ctx, entries); errors.Is(err, ledger.ErrRuleOvertaken) {
		return 0, errRuleOvertaken
	}
	return baseGeneration, loop.WriteFault(err, "the protection begins")
}

// endProtection records in the ledger that a pair's guest is no longer to be protected, and withdraws its requests for
// replicas. The decision is final: this leader and any later one keep trying until the guest's host has removed the metadata.
func (l *Controller) endProtection(ctx context.Context, v *ft.View, pair string) error {
	entries, err := records.Unprotect(time.Now(), new(l.Voter.Ledger()), v, pair)
	if err != nil {
		return err
	}
	if err := l.WriteAll(ctx, entries); err != nil {
		return loop.WriteFault(err, pair+" is no longer to be protected")
	}
	_, err = l.withdrawRequests(ctx, reasons.RequestEndedWithProtection.With(), func(name string) bool { return name == pair })
	return err
}

// protectAgain answers a request to protect a guest that is already protected. It changes nothing, and returns an error if the
// request asks for different settings.
func (l *Controller) protectAgain(ctx context.Context, v *ft.View, pair string, r wire.ProtectRequest) (wire.Protecting, error) {
	name := r.Guest
	for _, p := range v.Snapshot.Pairs {
		if p.Name != pair {
			continue
		}
		if p.Conflict == "" && p.Primary == nil {
			return wire.Protecting{}, reasons.ReplicaNeedsRunningGuest.With(name, v.ProtectedPair(pair).Protection.Why()).Fault(ft.FaultRefused)
		}
		if p.Conflict != "" {
			return wire.Protecting{}, reasons.ProtectInConflict.With(name, p.Conflict).Fault(ft.FaultRefused)
		}
		resp := wire.Protecting{Pair: p.Name, Kind: p.Mechanism, Host: p.Primary.Host, Secondary: p.FirstSecondary()}
		// MechanismReplicated means "not set" here.
		if r.Kind != ft.MechanismReplicated && r.Kind != p.Mechanism {
			return resp, reasons.ProtectedAsOtherKind.With(name, phrase.Kind(p.Mechanism)).Fault(ft.FaultInput)
		}
		otherLevel := r.Separation != ft.LevelUnset && r.Separation != p.Separation
		otherLabels := len(r.SeparateBy) > 0 && !slices.Equal(r.SeparateBy, p.SeparateBy)
		if otherLevel || otherLabels {
			return resp, reasons.ProtectedWithOtherSeparation.With(name).Fault(ft.FaultInput)
		}
		if r.RequireWatchdog && !v.ProtectedPair(p.Name).Protection.RequireWatchdog {
			return resp, reasons.ProtectedWithoutWatchdog.With(name).Fault(ft.FaultInput)
		}
		if protected := v.ProtectedPair(p.Name); protected != nil && protected.Protection.State == ft.ProtectionUnprotected {
			resp.Secondary = nil // The ledger has marked the secondary as outdated, but the guest's host has not reported that yet.
		}
		resp.Images, resp.Shortfall = l.checker.PreviewReplicas(ctx, v, p, r)
		if resp.Secondary != nil {
			return resp, nil
		}
		if err := checkNoUniqueCopy(v, &p, r.To); err != nil {
			return resp, err
		}
		g := ft.Guest{Name: p.Primary.Domain, UUID: p.Primary.UUID}
		spec, err := l.readGuest(ctx, v, p.Primary.Host, g, p.Mechanism)
		resp.Notes = protectNotes(spec, p.Primary.Host)
		resp.Restart = spec.Restart
		resp.Why = spec.Why
		if resp.Restart {
			resp.Stays = reasons.ProtectedStays.With().String()
		}
		return resp, err
	}
	return wire.Protecting{}, lookup.NoPair(v, r.Guest)
}

// protectionHasEnded reports whether the ledger says that a pair's protection has ended and not begun again. The last report of the
// guest's host may still show the pair.
func (l *Controller) protectionHasEnded(pair string) bool {
	return new(l.Voter.Ledger()).HasEnded(pair)
}

// isReplica reports whether a domain is the secondary of a mirrored or COLO guest, and so not an independent guest.
func isReplica(g *ft.Guest) bool {
	return g.Pair != nil && g.Pair.Role == ft.RoleSecondary && g.Pair.Mechanism.IsMirroredOrCOLO()
}

// readGuest asks a guest's host to read the guest's definition, and to say what protecting it with this kind of pair involves.
func (l *Controller) readGuest(ctx context.Context, v *ft.View, host ft.HostID, g ft.Guest, kind ft.Mechanism) (ft.GuestSpec, error) {
	if hv := v.Host(host); hv != nil && hv.State == ft.StateDead { // A request would only run into its time limit.
		return ft.GuestSpec{}, reasons.ProtectOnDeadHost.With(g.Name, host).Fault(ft.FaultUnavailable).Unapplied()
	}
	if refusal := preflight.UnsupportedOnHost(v, host, kind); refusal != nil {
		return ft.GuestSpec{}, refusal
	}
	ctx, cancel := context.WithTimeout(ctx, loop.MetadataTimeout)
	defer cancel()
	req := wire.SecondaryRef{Term: v.Leadership.Term, By: v.Leadership.Leader, Pair: cmp.Or(ft.PairName(g.Name), g.UUID), UUID: g.UUID, Kind: kind}
	spec, err := l.peers.ReadGuest(ctx, host, req)
	if err != nil {
		return spec, withGuestName(g.Name, host, err)
	}
	return spec, nil
}

// withGuestName adds the names of the guest and the host to an error from that host. A refusal is returned unchanged, because
// it is already a complete sentence.
func withGuestName(guest string, host ft.HostID, err error) error {
	if _, refused := errors.AsType[*ft.Refusal](err); refused {
		return err
	}
	return fmt.Errorf("guest %s on %s: %w", guest, host, err)
}
