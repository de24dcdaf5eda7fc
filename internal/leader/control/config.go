package control

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/cluster/api"
	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/reserve"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/control/lookup"
	"ftagent/internal/leader/control/loop"
)

// This file implements "ftctl config". The cluster settings are stored in the ledger (the cluster state that the voters
// replicate). The leader takes them from there, and sends them to every other host in its response to that host's reports.

// Config returns the value and the source of each setting that applies to the whole cluster.
func (b API) Config(context.Context) (wire.Config, error) {
	l, err := b.leading()
	if err != nil {
		return wire.Config{}, err
	}
	return wire.Config{Version: 1, Leader: l.Host, Settings: l.live.File().Describe(l.live.State())}, nil
}

// ChangeConfig sets and removes cluster settings in a single ledger entry, so that either all changes take effect or none. They
// are in effect on the leader when it returns.
func (b API) ChangeConfig(ctx context.Context, r wire.ConfigRequest) (wire.ConfigChanged, error) {
	l, err := b.leading()
	if err != nil {
		return wire.ConfigChanged{}, err
	}
	if err := l.changingConfig.Acquire(ctx, 1); err != nil {
		return wire.ConfigChanged{}, err
	}
	defer l.changingConfig.Release(1)
	committed := l.Voter.Ledger()
	changes, err := requestedSettings(r, committed.Settings)
	if err != nil {
		return wire.ConfigChanged{}, err
	}
	before := ft.SettingsState{Values: committed.Settings}
	after := ft.SettingsState{Values: committed.Settings.With(changes)}
	if err := l.live.File().CheckClusterSettings(after.Values); err != nil {
		return wire.ConfigChanged{}, lookup.BadInput("%v", err)
	}
	response := l.describeChange(slices.Sorted(maps.Keys(changes)), before, after)
	if !response.Changed {
		return response, nil
	}
	if isDryRun := api.StopDryRun(ctx) != nil; isDryRun {
		return response, nil
	}
	entry := ledger.Entry{Kind: ledger.EntryObserved, Settings: changes, AuditInfo: ft.AuditInfo{By: r.By, Reason: r.Reason}}
	if err := l.Write(ctx, entry); err != nil {
		return wire.ConfigChanged{}, loop.WriteFault(err, "the settings have changed")
	}
	l.adoptSettings()
	return response, nil
}

// requestedSettings validates each key and value of a request, and returns the changes for ledger.Entry.Settings. A key that
// this version does not know may still be removed from the stored settings.
func requestedSettings(r wire.ConfigRequest, stored ft.ClusterSettings) (ft.ClusterSettings, error) {
	if len(r.Set)+len(r.Unset) == 0 {
		return nil, lookup.BadInput("a request must set or unset at least one setting")
	}
	changes := ft.ClusterSettings{}
	for _, key := range slices.Sorted(maps.Keys(r.Set)) {
		value, err := config.ClusterValue(key, r.Set[key])
		if err != nil {
			return nil, lookup.BadInput("%v", err)
		}
		changes[key] = value
	}
	for _, key := range r.Unset {
		if err := config.CheckClusterKey(key); err != nil && stored[key] == "" {
			return nil, lookup.BadInput("%v", err)
		}
		if changes[key] != "" {
			return nil, lookup.BadInput("%s cannot be both set and unset", key)
		}
		changes[key] = ""
	}
	return changes, nil
}

// describeChange returns the response to a request that names the given keys.
func (l *Controller) describeChange(keys []string, before, after ft.SettingsState) wire.ConfigChanged {
	file := l.live.File()
	response := wire.ConfigChanged{Version: 1, Changed: !before.Equal(after)}
	oldSettings, newSettings := file.Describe(before), file.Describe(after)
	for _, key := range keys {
		change := wire.SettingChange{
			Before: wire.Setting{Key: key, Value: before.Values[key], Source: wire.SourceCluster},
			After:  wire.Setting{Key: key, Source: wire.SourceDefault},
		}
		if i := slices.IndexFunc(newSettings, func(s wire.Setting) bool { return s.Key == key }); i >= 0 {
			change = wire.SettingChange{Before: oldSettings[i], After: newSettings[i]}
		}
		response.Settings = append(response.Settings, change)
	}
	if response.Changed {
		response.Warnings = l.changeWarnings(file.InEffect(before), file.InEffect(after))
	}
	return response
}

// changeWarnings returns the warnings that a new configuration causes, and the old one did not.
func (l *Controller) changeWarnings(before, after *config.Config) (all []string) {
	oldWarnings := before.Warnings()
	for _, warning := range after.Warnings() {
		isAboutLabels := slices.Contains(after.LabelWarnings(), warning) // The labels of all hosts are checked below.
		if !isAboutLabels && !slices.Contains(oldWarnings, warning) {
			all = append(all, warning)
		}
	}
	var unlabelled []string
	for _, m := range l.Gossip.Members() {
		if hasLabelsFor(m, before.Policy.Policy) && !hasLabelsFor(m, after.Policy.Policy) {
			unlabelled = append(unlabelled, string(m.Host))
		}
	}
	for _, problem := range []struct {
		hosts []string
		text  string
	}{
		{unlabelled, "no replica is moved to a host that is missing a label of policy.separation"},
		{unlabelled, "protected guests keep their replicas, but their placement is unknown if a copy is on such a host"},
		{l.overbookedBy(before.Policy.Reserve, after.Policy.Reserve), "hosts that cannot reserve for all of their replicas take no new one, so a drain or a rebuild may fail"},
	} {
		if len(problem.hosts) > 0 {
			slices.SortFunc(problem.hosts, text.CompareNatural)
			all = append(all, fmt.Sprintf("%s: %s", problem.text, phrase.SomeOf(problem.hosts)))
		}
	}
	return all
}

// overbookedBy returns the hosts that would have less capacity than they must reserve after a change to ft.ReserveEachReplica.
func (l *Controller) overbookedBy(before, after ft.ReserveMode) (hosts []string) {
	if after == before || after != ft.ReserveEachReplica {
		return nil
	}
	snapshot := l.View().Snapshot
	snapshot.Policy.Reserve = after
	reserves := reserve.Of(snapshot)
	for i := range reserves.Hosts {
		if free := reserves.Hosts[i].Usage().Free; free.MemoryMiB < 0 || free.CPU < 0 {
			hosts = append(hosts, string(reserves.Hosts[i].Name()))
		}
	}
	return hosts
}

// hasLabelsFor reports whether a host has all the labels by which a policy separates guests from their replicas.
func hasLabelsFor(m ft.Member, p ft.Policy) bool {
	isMissing := func(key string) bool { return len(m.Labels.More.Values(key)) == 0 }
	return m.Labels.Domain(m.Host, p.Separation) != "" && !slices.ContainsFunc(p.Keys, isMissing)
}

// adoptSettings puts the ledger's cluster settings into effect on this host, which must be the leader.
func (l *Controller) adoptSettings() {
	l.adoptingSettings.Lock()
	defer l.adoptingSettings.Unlock()
	l.live.Adopt(ft.SettingsState{Values: l.Voter.Ledger().Settings})
}

// requestNewSettings makes a voter that does not lead send a report at once if its ledger has other cluster settings than those
// in effect. The leader's response then has the current ones. The voter does not use its own ledger, which can be outdated.
func (l *Controller) requestNewSettings() {
	if own := l.Voter.Ledger(); !maps.Equal(own.Settings, l.live.State().Values) {
		l.reportSoon()
	}
}
