package restore

import (
	"fmt"
	"slices"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// This file has the sentences of a preview.

// describe says what the restore will do to a guest.
func (one Restoration) describe(log operation.Log, s overview.Status, canBeUndone bool) {
	request, name := one.Request, one.Request.Guest
	source := phrase.RestoreSource(request.Source) + ", taken at " + one.TakenAt().Local().Format(time.DateTime)
	if request.Source.RecoveryInstance != "" {
		source = phrase.RestoreSource(request.Source) + ", which is shut down first"
	}
	switch {
	case one.continuesEarlier():
		log.Say("An earlier command started restoring %s from %s.", name, phrase.RestoreSource(request.Source))
		log.Say("  This command only completes that restore.")
		if one.Earlier.Stage == ft.RestoreDone && !one.isJoint() {
			log.Say("  To begin a new restore instead, first run %s.", CancelCommand(name))
		}
	case request.Rehearsal != nil:
		log.Say("%s will be created on %s from %s.", name, request.Host, source)
	case one.Copy && len(request.CopyNetworks) > 0:
		log.Say("%s will be created from %s, and will not be protected.", name, source)
	case one.Copy && request.StayOff:
		log.Say("%s will be created from %s, without a network, and will not be protected.", name, source)
	case one.Copy:
		log.Say("%s will be created from %s.", name, source)
		log.Say("  It will start without a network, and will not be protected.")
	case request.New && request.StayOff:
		log.Say("%s will be recreated from %s, and will be protected.", name, source)
	case request.New:
		log.Say("%s will be recreated from %s.", name, source)
		log.Say("  It will be started and protected.")
	default:
		log.Say("The disks of %s will be restored from %s.", name, source)
		log.Say("  %s", one.describeRollback(s, canBeUndone))
	}
}

// describeRollback says what happens to an existing guest.
func (one Restoration) describeRollback(s overview.Status, canBeUndone bool) string {
	host := one.Request.Host
	undo := ""
	if canBeUndone {
		undo = " Its current state is kept as a restore point for a week."
	}
	switch {
	case one.hasLostItsImages():
		return fmt.Sprintf("The guest is restored on %s, which has lost the guest's images.", host)
	case one.guestIn(s).State != overview.ServiceOff:
		return fmt.Sprintf("The guest will be shut down on %s, or powered off after %v.%s", host, time.Duration(one.Request.ShutdownS)*time.Second, undo)
	case one.Request.StayOff:
		return fmt.Sprintf("The guest is shut off on %s.%s", host, undo)
	}
	return fmt.Sprintf("The guest is shut off on %s, and is started afterwards.%s", host, undo)
}

// chosenPoint returns the restore point that is the source, or the zero value.
func (one Restoration) chosenPoint() wire.PointSummary {
	if i := slices.IndexFunc(one.Points, func(p wire.PointSummary) bool { return p.Number == one.Request.Source.Point }); i >= 0 {
		return one.Points[i]
	}
	return wire.PointSummary{}
}

// TakenAt returns the time of the chosen restore point, or zero.
func (one Restoration) TakenAt() time.Time { return one.chosenPoint().Taken }

// describeLeftOff says how to start a guest that stays off.
func (one Restoration) describeLeftOff(log operation.Log, s overview.Status) {
	if !one.Request.StayOff {
		return
	}
	why, program := "", "virsh"
	if one.WasStopped {
		why = ", because it was stopped individually"
	}
	if one.getsReplicas(s) {
		program = "ftctl"
	}
	log.Say("  It stays off%s. To start it: %s", why, text.Command(program+" start", one.Request.Guest))
}

// describeLostWrites says which writes the restore of a lost guest discards, and what happens to its old copies.
func (one Restoration) describeLostWrites(log operation.Log) {
	if one.Lost == nil || one.continuesEarlier() {
		return
	}
	taken := one.TakenAt()
	loses := fmt.Sprintf("all writes since %s (%v ago) are lost", taken.Local().Format(time.DateTime), time.Since(taken).Round(time.Second))
	if one.Request.Source.RecoveryInstance != "" {
		loses = "all writes in the cluster since the restore point on which the recovery instance is based are lost"
	}
	log.Say("  It has no usable copy left, so %s.", loses)
	log.Say("  An old copy that returns is stopped, and kept until you run ftctl discard.")
	if slices.Contains(one.Lost.Empty, one.Request.Host) {
		log.Say("  Its replica on %s has no usable data, and is removed first.", one.Request.Host)
	}
}

// warnOfEmptyDisks warns about each disk of a recreated guest that will be empty, because the restore point has skipped it. For
// a rollback, the host's preview gives that warning.
func (one Restoration) warnOfEmptyDisks(log operation.Log) {
	chosen := one.chosenPoint()
	if !one.Request.New {
		return
	}
	for _, disk := range chosen.Skipped {
		warning := fmt.Sprintf("%s: its disk %s will be empty, because skip_disks excluded it from the backup", one.Request.Guest, text.Line(disk))
		for _, earlier := range slices.Backward(one.Points) {
			if earlier.Number < chosen.Number && earlier.Damaged == "" && !slices.Contains(earlier.Skipped, disk) {
				warning += fmt.Sprintf("; restore point %d is the last one that contains the disk", earlier.Number)
				break
			}
		}
		log.Warn("%s", warning)
	}
}

// describeJoint says what applies to all members of a joint restore.
func (g *Restore) describeJoint(log operation.Log) {
	isDone := func(one Restoration) bool { return one.Earlier.Stage == ft.RestoreDone }
	switch {
	case !slices.ContainsFunc(g.Restorations, Restoration.isJoint):
	case !slices.ContainsFunc(g.Restorations, isDone):
		log.Say("These restore points are from one instant. All guests are stopped before any is changed.")
	default:
		log.Say("The guests that have started keep what they have written since. To roll them back again, run this command once more afterwards.")
	}
}
