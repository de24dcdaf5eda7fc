package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// These checks of ftctl doctor concern the software on each host: the agent, libvirt and its hook. Each check returns findings,
// whose fields are code, severity, host, what is wrong, why it matters, and what to do. A function whose name ends in OK returns
// the line to show if its check passes. A witness is a host that votes in Raft but runs no guests.

const unreachableEffect = "No guest can be moved to or from the host, and no plan can be made while the host counts as alive."

// WithoutForgotten removes from a round the dead hosts that an operator has forgotten and that the leader does not list any
// more.
func WithoutForgotten(r wire.Round) wire.Round {
	if r.Status == nil || r.Status.Controls == nil {
		return r
	}
	listed := r.Status.HostsByName()
	r.Hosts = slices.DeleteFunc(slices.Clone(r.Hosts), func(h wire.RoundAnswer) bool {
		return h.Checkup == nil && r.Status.Controls.Forgot(h.Host) && listed[h.Host] == nil
	})
	return r
}

// checkAgents reports the hosts whose agents have not responded.
func checkAgents(r *examination) (all []Finding) {
	for _, h := range r.Hosts {
		switch {
		// The agent has responded.
		case h.Checkup != nil:
		case h.State == ft.StateDead:
			all = append(all, Finding{
				"agent-dead", Error, h.Host, "the other hosts consider it dead; " + h.Error, "Its guests are down, and those with a replica there may not be protected.",
				"check the host; if it is permanently lost, see \"Replace a host\" in man 7 ftagent",
			})
		default:
			all = append(all, Finding{
				"agent-silent", Error, h.Host, "its agent is not responding: " + h.Error, unreachableEffect,
				"on that host: systemctl status ftagent; journalctl -u ftagent; is TCP port 7947 open between the hosts?",
			})
		}
	}
	return all
}

func agentsOK(r *examination) string { return count(len(r.reports), "agent") + " answered" }

func leaderOK(r *examination) string {
	if r.Status.Leader == nil {
		return ""
	}
	return fmt.Sprintf("%s is the leader (term %d)", *r.Status.Leader, r.Status.Term)
}

// checkLibvirt reports the hosts whose agents cannot reach libvirt.
func checkLibvirt(r *examination) (all []Finding) {
	for _, c := range r.reports {
		if c.HypervisorError != "" {
			all = append(all, Finding{
				"libvirt", Error, c.Host, c.HypervisorError,
				"No guest can be moved to or from the host, and the state of its guests is unknown.",
				"systemctl status libvirtd.socket virtqemud.socket; check that the user ftagent can access libvirt's socket (libvirt.socket in ftagent.toml)",
			})
		}
	}
	return all
}

func libvirtOK(r *examination) string {
	if len(r.reports) == 0 {
		return ""
	}
	values, hosts := groupHosts(r.reports, func(c wire.Checkup) string { return c.Hypervisor })
	if len(values) == 1 {
		return values[0] + " on every host"
	}
	var parts []string
	for _, v := range values {
		parts = append(parts, v+" on "+strings.Join(hosts[v], ", "))
	}
	return strings.Join(parts, "; ")
}

// exceptWitnesses wraps a function that reads a value from a report, so that it returns an empty string for a witness. It is
// used for settings that matter only on hosts that run guests.
func exceptWitnesses(valueOf func(wire.Checkup) string) func(wire.Checkup) string {
	return func(c wire.Checkup) string {
		if c.Witness() {
			return ""
		}
		return valueOf(c)
	}
}

// reportIfDifferent returns the finding f if the hosts report different values, and appends the values and their hosts to its text.
// Hosts with an empty value are ignored.
func reportIfDifferent(r *examination, valueOf func(wire.Checkup) string, f Finding) []Finding {
	var withValue []wire.Checkup
	for _, c := range r.reports {
		if valueOf(c) != "" {
			withValue = append(withValue, c)
		}
	}
	values, hosts := groupHosts(withValue, valueOf)
	if len(values) < 2 {
		return nil
	}
	var parts []string
	for _, v := range values {
		parts = append(parts, v+" on "+strings.Join(hosts[v], ", "))
	}
	f.What += ": " + strings.Join(parts, "; ")
	return []Finding{f}
}

// checkVersions reports differences between the hosts in the agent's version, the hypervisor's version and the libvirt driver.
// It also reports an upgrade that only remains to be finished.
func checkVersions(r *examination) []Finding {
	all := reportIfDifferent(r, func(c wire.Checkup) string { return c.Version }, Finding{
		Code: "version-agent", Severity: Warning, What: "the agents have different versions",
		Why: "Adjacent versions work together during an upgrade. A new feature works only when the hosts that it involves, and the leader, are upgraded.",
		Do:  "upgrade the remaining hosts: see \"Upgrade the hosts\" in man 7 ftagent",
	})
	if r.Status != nil && r.Status.CanFinishUpgrade {
		all = append(all, Finding{
			Code: "version-unfinished", Severity: Note, What: "the agents are upgraded, but the upgrade is not finished",
			Why: "Until it is, you can roll back, but an operation ends with its command, or with its leader.",
			Do:  "when you are sure that you will not roll back, run ftctl cluster finish-upgrade",
		})
	}
	all = append(all, reportIfDifferent(r, exceptWitnesses(func(c wire.Checkup) string { return c.Hypervisor }), Finding{
		Code: "version-libvirt", Severity: Note, What: "the hosts have different hypervisors",
		Why: "Guests can only migrate from an older libvirt or QEMU to a newer one, so some moves may be refused.",
		Do:  "upgrade the older hosts, beginning with those that have the fewest replicas",
	})...)
	return append(all, reportIfDifferent(r, exceptWitnesses(func(c wire.Checkup) string { return c.Driver }), Finding{
		Code: "version-driver", Severity: Note, What: "the agents use different drivers for libvirt",
		Why: "This works, but may explain a problem that only some hosts have.",
		Do:  "use the same libvirt.driver everywhere, unless this is intended",
	})...)
}

func versionsOK(r *examination) string {
	if len(r.reports) == 0 {
		return ""
	}
	return "ftagent " + r.reports[0].Version + " everywhere"
}

// checkHooks reports hosts on which ftagent's libvirt hook is missing or has failed its test.
func checkHooks(r *examination) (all []Finding) {
	f := Finding{
		"hook", Note, "", "", "It keeps libvirt from migrating a protected guest, or starting it at boot. With SELinux it also lets QEMU write COLO's extra disk files.",
		"install the package ftagent, or copy packaging/libvirt/ftagent-hook there, and restart libvirtd or virtqemud",
	}
	var without []ft.HostID // These hosts have neither the hook nor protected guests or replicas, so a note is enough.
	path := ""
	for _, c := range r.reports {
		switch {
		case c.HookFault != "" && !c.Hook.Missing:
			all = append(all, Finding{
				"hook", Warning, c.Host, "libvirt's hook has failed its test: " + c.HookFault,
				"The hook keeps libvirt from starting a stale copy, or a guest whose disks a rollback is writing.",
				"install the package's hook " + c.Hook.Path + ", reload libvirt, and look for denials by AppArmor or SELinux in the audit log",
			})
		case !c.Hook.Missing:
		case c.ProtectedInstances > 0:
			f.Severity = Warning
			f.Host = c.Host
			f.What = fmt.Sprintf("libvirt's hook %s is missing; protected guests and replicas here: %d", c.Hook.Path, c.ProtectedInstances)
			all = append(all, f)
		default:
			without = append(without, c.Host)
			path = c.Hook.Path
		}
	}
	if len(without) > 0 {
		f.Severity = Note
		f.Host = ""
		f.What = fmt.Sprintf("libvirt's hook %s is not on %s", path, joinHosts(without))
		all = append(all, f)
	}
	return all
}

func hooksOK(r *examination) string {
	for _, c := range r.reports {
		if c.Hook.Missing || c.Hook.Error != "" || c.HookFault != "" {
			return ""
		}
	}
	return "libvirt's hook is installed"
}

// checkConnectionClosing reports hosts with protected guests whose agent cannot close QEMU's TCP connections. The agent needs to do that when a
// peer has failed, or QEMU would wait for TCP to time out.
func checkConnectionClosing(r *examination) (all []Finding) {
	for _, c := range r.reports {
		if c.ProtectedInstances > 0 && c.SeverError != "" {
			all = append(all, Finding{
				"sever", Warning, c.Host, "the agent cannot close QEMU's connections: " + c.SeverError,
				"If a host fails while a guest is being replicated to it, the guest may hang for a quarter of an hour. A COLO failover may hang forever.",
				"give the agent CAP_NET_ADMIN, as the packaged unit does",
			})
		}
	}
	return all
}

// defaultWorkers is libvirt's default for max_workers, the number of requests that it handles at once.
const defaultWorkers = 20

// extraWorkers is the number of libvirt workers that are needed in addition to one per mirrored guest. libvirt 11 occupies up
// to five with requests for the XML of these guests, and one must remain free.
const extraWorkers = 6

// checkLibvirtWorkers reports hosts that could not pause all their mirrored guests at once. Pausing a guest during a write occupies one of
// libvirt's worker threads until the write completes. A guest that is paused too late may run on two hosts.
func checkLibvirtWorkers(r *examination) (all []Finding) {
	for _, c := range r.reports {
		// the mirrored guests that run on this host
		n := len(c.Startable)
		if n == 0 || n+extraWorkers <= cmp.Or(c.Workers, defaultWorkers) {
			continue
		}
		f := Finding{
			"workers", Warning, c.Host, fmt.Sprintf("%d mirrored guests run here, and libvirt handles only %d requests at once", n, c.Workers),
			"If the host is cut off, it pauses some of them up to 20 s late. They may then run on two hosts (split brain).",
			fmt.Sprintf("set max_workers = %d in /etc/libvirt/virtqemud.conf, or in libvirtd.conf if that runs, and restart it", max(2*n, defaultWorkers)),
		}
		if c.Workers == 0 {
			f.Severity = Note
			f.What = fmt.Sprintf("%d mirrored guests run here, and its agent does not know how many requests libvirt handles at once", n)
			f.Do = "if you have not done so yet, " + f.Do
		}
		all = append(all, f)
	}
	return all
}

// checkOverlayAccess reports hosts on which AppArmor blocks the overlay files of COLO secondaries. It applies only if the cluster has
// protected guests other than mirrored ones.
func checkOverlayAccess(r *examination) (all []Finding) {
	if !slices.ContainsFunc(r.reports, func(c wire.Checkup) bool { return c.ProtectedInstances > c.Mirrors }) {
		return nil
	}
	for _, c := range r.reports {
		if c.OverlaysDenied {
			all = append(all, Finding{
				"apparmor", Warning, c.Host, "AppArmor does not let QEMU open the extra disk files of a COLO secondary",
				"No COLO secondary can start here, because libvirt ignores the directory with the package's rule.",
				ft.OverlaysRule,
			})
		}
	}
	return all
}

// checkConfigurations reports the warnings from the validation of each host's ftagent.toml.
func checkConfigurations(r *examination) (all []Finding) {
	for _, c := range r.reports {
		for _, w := range c.Warnings {
			if strings.HasPrefix(w, "host.labels:") {
				continue // checkLabels reports this as label-none.
			}
			f := Finding{
				"configuration", Warning, c.Host, w, "This is allowed, but is usually a mistake.",
				"see man ftagent.toml; ftagent validate",
			}
			if strings.HasPrefix(w, "tls:") && r.singleHost() {
				f.Severity = Note
				f.Why = "A single host needs no certificates, but others cannot join without them."
				f.Do = "ftctl cluster init creates them"
			}
			all = append(all, f)
		}
	}
	return all
}
