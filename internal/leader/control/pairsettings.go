package control

import (
	"context"
	"fmt"
	"slices"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/control/lookup"
)

// ChangeProtection changes the settings of a protected guest and its replicas: how far apart they must be (the separation),
// whether a watchdog is required, the mode of the activity log, and the allowed and preferred hosts. It does nothing for a guest
// that is not protected.
func (b API) ChangeProtection(ctx context.Context, r wire.ProtectRequest) (resp wire.OperationResponse, err error) {
	l, err := b.leading()
	if err != nil {
		return resp, err
	}
	if err := r.SeparateBy.Check(); err != nil {
		return resp, lookup.BadInput("separate_by: %v", err)
	}
	v := l.View()
	protected := lookup.FindProtected(&v, r.Guest)
	if protected == nil {
		return l.changeHosts(ctx, &v, l.pairOfUnreportedGuest(&v, r.Guest), r)
	}
	// Refuse invalid hosts before any other setting is changed.
	if _, err := l.hostsChangeOf(&v, protected.Pair, r); err != nil {
		return resp, err
	}
	for _, instance := range settingsToChange(&v, protected.Pair, r) {
		switch kind := instance.settings.Mechanism; {
		// MechanismReplicated means "not set" here. Protect refuses a change of the kind, and explains why.
		case r.Kind != ft.MechanismReplicated && r.Kind != kind:
			return resp, nil
		case r.RequireWatchdog && !kind.Has(ft.DiskReplica):
			return resp, reasons.WatchdogNeedsMirror.With().Fault(ft.FaultInput)
		}
		if err := checkLogMode(r.ActivityLog, instance.settings.Mechanism); err != nil {
			return resp, err
		}
		if err := api.StopDryRun(ctx); err != nil {
			return resp, err
		}
		if err := l.peers.SetSettings(ctx, instance.host, protected.UUID, instance.settings); err != nil {
			return resp, fmt.Errorf("the settings of %s on %s were not changed: %w", r.Guest, instance.host, err)
		}
		resp.Changed = true
	}
	if resp.Changed {
		message := fmt.Sprintf("the settings of %s are changed to %s", v.Snapshot.Called(protected.Pair), r.Flags())
		l.recordCommand(ctx, r.By, ft.Event{Pair: protected.Pair, Text: message})
	}
	l.awaitReports(ctx, func(v *ft.View) bool { return settingsToChange(v, protected.Pair, r) == nil })
	changedSettings := resp.Changed
	resp, err = l.changeHosts(ctx, &v, protected.Pair, r)
	resp.Changed = resp.Changed || changedSettings
	return resp, err
}

// checkLogMode returns an error if a guest with this kind of protection cannot use the requested mode of the activity log.
func checkLogMode(mode ft.LogMode, kind ft.Mechanism) error {
	if err := mode.Check(); err != nil {
		return lookup.BadInput("--activity-log: %v", err)
	}
	if mode != "" && !kind.Has(ft.DiskReplica) {
		return reasons.ActivityLogNeedsMirror.With().Fault(ft.FaultInput)
	}
	return nil
}

// wantedSettings are the settings that the instance (primary or secondary) on one host should get.
type wantedSettings struct {
	host     ft.HostID
	settings ft.PairSettings
}

// settingsToChange returns the new settings for each instance of a pair that a request changes. The primary comes first, because a new
// secondary copies its settings from the primary. Instances on dead hosts are skipped, because they get the settings during
// their resync.
func settingsToChange(v *ft.View, pair string, r wire.ProtectRequest) (all []wantedSettings) {
	for _, hv := range v.Hosts {
		for _, g := range hv.Guests {
			inPair := g.Pair != nil && g.Pair.Name == pair && g.Pair.Replication != nil
			if !inPair || hv.State == ft.StateDead {
				continue
			}
			current := g.Pair.Settings()
			desired := r.SettingsSpec.Applied(current)
			switch {
			// The instance already has the desired settings.
			case !r.DiffersFrom(current):
			case g.Pair.Role == ft.RolePrimary:
				all = slices.Insert(all, 0, wantedSettings{hv.Host, desired})
			default:
				all = append(all, wantedSettings{hv.Host, desired})
			}
		}
	}
	return all
}
