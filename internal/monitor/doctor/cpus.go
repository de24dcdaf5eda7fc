package doctor

import (
	"fmt"
	"strings"

	"ftagent/internal/base/text"
	"ftagent/internal/ft/wire"
)

// checkCPUs reports hosts with different CPUs, and the CPU model with which a guest can move between all of them.
func checkCPUs(r *examination) []Finding {
	finding := Finding{
		Code: "cpu", Severity: Note, What: "the hosts have different CPUs",
		Why: "A guest with the CPU mode host-passthrough or host-model may not be able to move between them.",
		Do:  "run ftctl doctor on a host that is not a witness, to see the common CPU model",
	}
	switch common := r.CommonCPU; {
	case common == nil:
	case common.Error != "":
		finding.Why += fmt.Sprintf(" No common CPU model is known (%s).", text.Verbatim(common.Error))
		finding.Do = "ftctl preflight GUEST HOST checks whether one guest can move"
	default:
		finding.Why += fmt.Sprintf(" Their common CPU model is %s. This command gives it to a guest from its next start.", common.Model)
		finding.Do = "virt-xml GUEST --edit --cpu " + text.Shell(virtXMLOption(common))
	}
	if all := reportIfDifferent(r, exceptWitnesses(func(c wire.Checkup) string { return c.CPU }), finding); len(all) > 0 {
		return all
	}
	// Equal CPUs offer different features if the hosts differ in their microcode, their kernel or their QEMU.
	models, hosts := groupHosts(r.reports, func(c wire.Checkup) string { return c.HostModel })
	var groups []string
	for _, model := range models {
		if model != "" {
			groups = append(groups, joinNames(hosts[model]))
		}
	}
	if len(groups) < 2 {
		return nil
	}
	finding.What = "the CPU features differ between these groups of hosts: " + strings.Join(groups, "; ")
	return []Finding{finding}
}

// virtXMLOption returns the value of virt-xml's option --cpu for a CPU. Without secure=off, virt-xml would add the security
// features of the host on which it runs, even if other hosts do not have them. Those that all hosts have are in cpu.Require.
func virtXMLOption(cpu *wire.CommonCPU) string {
	parts := []string{cpu.Model, "secure=off"}
	for feature := range strings.FieldsSeq(string(cpu.Require)) {
		parts = append(parts, "require="+feature)
	}
	for feature := range strings.FieldsSeq(string(cpu.Disable)) {
		parts = append(parts, "disable="+feature)
	}
	return strings.Join(parts, ",")
}
