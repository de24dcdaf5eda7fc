package backup

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"ftagent/internal/archive/definition"
	"ftagent/internal/archive/restore"
	"ftagent/internal/base/text"
	"ftagent/internal/ft/exit"
	restoring "ftagent/internal/operation/restore"
)

// A restored guest keeps its MAC addresses, and so may conflict with the original. This file handles --network, which says to
// which networks a restored guest is connected. The methods of restoreRun apply on the archive (the backup server), where the
// restored guest is called a recovery instance. Those of clusterRestore apply to guests that are recreated in the cluster.

// checkNetwork checks --network for a restore on the archive. It refuses to connect a recovery instance while its original is
// running in the cluster, because both would have the same addresses, unless its bridges lead nowhere. Otherwise, it asks for
// confirmation.
func (r *restoreRun) checkNetwork(ctx context.Context, requests []restore.Request) error {
	if len(r.networkMappings) == 0 {
		return nil
	}
	var used []definition.Network
	for _, request := range requests {
		original, _ := request.Original() // If this fails, the guest's own restore reports the error, and the other guests continue.
		used = append(used, original.Networks()...)
	}
	targets, err := r.targetNetworks(used)
	if err != nil {
		return err
	}
	// running maps the UUIDs of the guests that run in the cluster to their names.
	var running map[string]string
	cluster, err := r.site.Cluster()
	if err == nil {
		running, err = cluster.Running(ctx)
	}
	names := slices.Collect(maps.Values(running))
	for i, request := range requests {
		_, runs := running[request.Guest.UUID]
		switch {
		case runs && r.leadNowhere(used):
			requests[i].BesideOriginal = true
			r.Warn("%s is running in the cluster, so add no port to %s; unlike --isolated, a bridge lets the copy reach this machine", request.Point.Guest, text.List(targets))
		case runs:
			return exit.New(exit.Refused, request.Point.Guest+" is running in the cluster, so its copy can only get a bridge without ports and addresses", "stop it there, or rehearse with --isolated")
		case slices.Contains(names, request.Point.Guest):
			r.Warn("another guest named %s is running in the cluster, and may have the same addresses", request.Point.Guest)
		}
	}
	if err != nil {
		r.Warn("no host is responding, so the original may still be running behind a broken link (%v)", err)
	}
	if r.IsDryRun() || len(targets) == 0 {
		return nil
	}
	return r.AskToConfirm(ctx, nothingDone, "Connect to %s with the original guest's addresses?", text.List(targets))
}

// leadNowhere reports whether --network connects the interfaces on some networks only to dead ends on this machine.
func (r *restoreRun) leadNowhere(used []definition.Network) bool {
	return r.outputDir == "" && !slices.ContainsFunc(used, func(old definition.Network) bool {
		to, isConnected := r.networks.For(old)
		return isConnected && !restore.IsDeadEnd(r.site.Store(), to)
	})
}

// keptNetworks returns the network mappings for a guest that is recreated in the cluster: those from --network, plus NAME=keep
// for each other network of the guest. It lists exactly the networks that the administrator is shown, because a plain "keep"
// would let a definition from the archive connect to any other network. A copy keeps no network by default.
func (r *clusterRestore) keptNetworks(g restoring.Restoration) []string {
	if g.Copy {
		return nil
	}
	requests := slices.Clone(r.networkMappings)
	for _, network := range g.Archived.Networks {
		old := definition.Network(network)
		_, isMapped := r.networks.For(old)
		if !isMapped && old.Name != "" && !slices.Contains(requests, old.String()+"=keep") {
			requests = append(requests, old.String()+"=keep")
		}
	}
	return requests
}

// checkNewNetworks prints the networks to which the recreated guests will be connected, because their names come from the
// archive. It returns a usage error if --network applies to no interface.
func (r *clusterRestore) checkNewNetworks(guests []restoring.Restoration) (err error) {
	var used []definition.Network
	for _, g := range guests {
		for _, network := range g.Archived.Networks {
			if len(g.Request.Networks)+len(g.Request.CopyNetworks) > 0 {
				used = append(used, definition.Network(network))
			}
		}
	}
	if len(used) == 0 && len(r.networkMappings) > 0 && !r.all {
		return usage(r.Command(), "--network is only for a copy or a recreated guest that has interfaces; an existing guest keeps its networks")
	}
	if len(used) == 0 {
		return nil
	}
	announcement := "The copy will be connected to %s with new MAC addresses. It keeps any IP address that is configured inside the guest."
	if !guests[0].Copy {
		announcement = "Each recreated guest will be connected to %s with its old addresses."
		if r.networks, err = definition.ParseNetworks(append([]string{"keep"}, r.networkMappings...)); err != nil {
			return err
		}
	}
	targets, err := r.targetNetworks(used)
	if len(targets) > 0 {
		r.Say(announcement, text.List(targets))
	}
	return err
}

// targetNetworks returns the networks to which the interfaces would be connected, given the networks that they used before. It
// warns if several networks that were separate would be merged into one.
func (r *restoreRun) targetNetworks(used []definition.Network) ([]string, error) {
	var old []definition.Network
	var oldNames []string
	sourcesByTarget := map[string][]string{}
	for _, network := range used {
		if slices.Contains(old, network) {
			continue
		}
		name := text.Line(network.String())
		old = append(old, network)
		oldNames = append(oldNames, name)
		if to, isConnected := r.networks.For(network); isConnected {
			target := text.Line(to.String())
			sourcesByTarget[target] = append(sourcesByTarget[target], name)
		}
	}
	if unknown := r.networks.Unknown(old); len(unknown) > 0 {
		hint := "the restore points have no interfaces"
		if len(old) > 0 {
			hint = "the restore points have interfaces on " + text.List(oldNames)
		}
		return nil, exit.New(exit.Usage, fmt.Sprintf("--network: no interface was on %q", unknown[0]), hint)
	}
	targets := slices.Sorted(maps.Keys(sourcesByTarget))
	for _, target := range targets {
		if len(sourcesByTarget[target]) > 1 {
			r.Warn("the networks %s were separate, and would be joined on %s; use --network OLD=NEW to map each one separately", text.List(sourcesByTarget[target]), target)
		}
	}
	return targets, nil
}
