package doctor

import (
	"fmt"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/ft/wire"
)

// checkShutdownSettings reports shutdown settings of libvirt and its libvirt-guests service that do not suit protected guests.
func checkShutdownSettings(r *examination) []Finding {
	if !slices.ContainsFunc(r.reports, func(c wire.Checkup) bool { return c.Mirrors > 0 }) {
		return checkAutoShutdown(r)
	}
	saves := forEachFile(r, func(c wire.Checkup) string { return c.SavesGuests }, Finding{
		Code: "libvirt-guests-save", Severity: Note, What: "libvirt-guests saves guests at a shutdown",
		Why: "The disks of a mirrored guest may then have to be compared after the boot, and it is unprotected meanwhile.",
		Do:  "set ON_SHUTDOWN=shutdown",
	})
	parallel := forEachFile(r, func(c wire.Checkup) string { return c.StopsInParallel }, Finding{
		Code: "libvirt-guests-parallel", Severity: Note, What: "libvirt-guests shuts guests down in parallel",
		Why: "A replica that ftagent could not stop occupies a shutdown slot until the timeout. Guests that wait for a slot are then killed.",
		Do:  "set PARALLEL_SHUTDOWN=0",
	})
	return slices.Concat(checkAutoShutdown(r), saves, parallel)
}

// checkAutoShutdown reports the hosts on which libvirt itself stops the guests as soon as a shutdown is announced.
func checkAutoShutdown(r *examination) (all []Finding) {
	for _, c := range r.reports {
		if len(c.AutoShutdown) > 0 {
			all = append(all, Finding{
				Code: "auto-shutdown", Severity: Warning, Host: c.Host, What: "qemu.conf sets " + text.List(c.AutoShutdown),
				Why: "At a shutdown of the host, libvirt stops the guests before they can move. They may then stay off.",
				Do:  "run ftctl cluster prepare there",
			})
		}
	}
	return all
}

// forEachFile returns a copy of a finding for each configuration file that hosts report, with the file and those hosts added to
// its text. fileOf returns an empty string for a host without the problem.
func forEachFile(r *examination, fileOf func(wire.Checkup) string, finding Finding) (all []Finding) {
	names, hosts := groupHosts(r.reports, fileOf)
	for _, file := range names {
		if file == "" {
			continue
		}
		f := finding
		f.What += " on " + joinNames(hosts[file])
		f.Do += " in " + file + " there"
		all = append(all, f)
	}
	return all
}

// checkCertificateDirs reports the hosts on which QEMU cannot enter a directory on the path to its certificates.
func checkCertificateDirs(r *examination) (all []Finding) {
	for _, c := range r.reports {
		if dir := c.ClosedDir; dir != nil {
			all = append(all, Finding{
				Code: "file-qemu", Severity: Error, Host: c.Host, What: fmt.Sprintf("only root may enter %s (mode %04o)", dir.Path, dir.Mode),
				Why: "QEMU and the agent cannot read QEMU's certificates, so the host can neither mirror a guest nor have a replica.",
				Do:  "chmod 755 " + text.Shell(dir.Path),
			})
		}
	}
	return all
}

// checkCOLOThreads reports the COLO guests for which a request for statistics crashes libvirtd.
func checkCOLOThreads(r *examination) (all []Finding) {
	for _, c := range r.reports {
		for _, guest := range c.CrashLibvirt {
			all = append(all, Finding{
				Code: "colo-thread", Severity: Warning, Host: c.Host, What: fmt.Sprintf("virsh domstats crashes libvirtd, because of the name of an I/O thread of %s", guest),
				Why: "Monitoring that requests all statistics also crashes it. Migrations then fail, and no guest can be paused meanwhile.",
				Do:  text.Command("ftctl switch", guest),
			})
		}
	}
	return all
}

// checkZFS reports the hosts on which a ZFS setting stalls QEMU when it searches an image for holes.
func checkZFS(r *examination) (all []Finding) {
	for _, c := range r.reports {
		if c.ZFSWaits {
			all = append(all, Finding{
				Code: "zfs", Severity: Warning, Host: c.Host, What: "ZFS makes QEMU wait for the pool whenever QEMU looks for holes in an image",
				Why: "Guests there have no activity log. Resyncs and restore points can stall a guest's writes, and a busy guest may get no restore points.",
				Do:  `write 0 to /sys/module/zfs/parameters/zfs_dmu_offset_next_sync, and add "options zfs zfs_dmu_offset_next_sync=0" to /etc/modprobe.d/zfs.conf`,
			})
		}
	}
	return all
}
