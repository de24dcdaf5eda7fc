package doctor

import (
	"fmt"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
)

// checkQEMUKeys reports keys that QEMU can read and that agents or libvirt accept. An attacker who escapes from a guest into its
// QEMU could use such a key to control the cluster. It also reports old certificates that are still in use.
func checkQEMUKeys(r *examination) (all []Finding) {
	var exposed, replacing []ft.HostID
	var files []string
	replacingExample := ""
	for _, c := range r.reports {
		switch k := c.Keys; {
		case k == nil: // The host has no certificates.
		case len(k.Exposed) > 0:
			exposed = append(exposed, c.Host)
			files = append(files, k.Exposed...)
		case k.Replacing != "":
			replacing = append(replacing, c.Host)
			if replacingExample == "" {
				replacingExample = fmt.Sprintf("%s: %s", c.Host, k.Replacing)
			}
		}
	}
	if len(exposed) > 0 {
		f := Finding{
			"qemu-key", Error, "", "QEMU can read a key that agents or libvirt accept, on " + joinHosts(exposed),
			"One guest that escapes into its QEMU can act as its host, and is root on all hosts through libvirt.",
			"run ftctl ca rotate on the host that has the CA; guests keep running. If the certificates are your own, issue QEMU's from a separate CA",
		}
		slices.Sort(files)
		if len(files) > 0 {
			f.What += ": " + text.List(slices.Compact(files))
		}
		all = append(all, f)
	}
	if len(replacing) > 0 {
		all = append(all, Finding{
			"old-keys", Warning, "", fmt.Sprintf("earlier certificates are still in use on %s (%s)", joinHosts(replacing), replacingExample),
			"Until they are replaced, anyone who has copied an old key can use it.",
			"if the CA is being replaced, run ftctl ca rotate again on the host that has it: it shows the remaining steps",
		})
	}
	return all
}
