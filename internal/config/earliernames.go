package config

import (
	"fmt"
	"slices"
	"strings"
)

// earlierNames has the released name of each setting that has another one today.
var earlierNames = map[string]string{"replication.address": "colo.address", "replication.ports": "colo.ports"}

// acceptEarlierNames lets a file use them. If the file also has today's name, the value of the earlier one is checked, but not used.
func (d *decoder) acceptEarlierNames() {
	for _, unused := range defaults().keys() {
		earlier, has := earlierNames[unused.name]
		if !has {
			continue
		}
		d.keys[earlier] = d.keys[unused.name]
		if d.md.IsDefined(strings.Split(unused.name, ".")...) {
			d.keys[earlier] = unused
		}
	}
}

// contradictions returns a warning for each setting that the decoded file gives two values under its two names.
func (d *decoder) contradictions() (warnings []string) {
	for name, earlier := range earlierNames {
		if _, isSet := d.m.lines[earlier]; isSet && d.keys[earlier].value.show() != d.keys[name].value.show() {
			warnings = append(warnings, fmt.Sprintf("%s: ignored, because %s is set", earlier, name))
		}
	}
	slices.Sort(warnings)
	return warnings
}
