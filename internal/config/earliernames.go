package config

import (
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/migrations"
)

// acceptEarlierNames makes the decoder accept the earlier names of renamed settings. If a file uses both names, the value under
// the earlier name is validated but ignored, by decoding it into a throwaway Config.
func (d *decoder) acceptEarlierNames() {
	for _, throwaway := range defaults().keys() {
		earlier, renamed := migrations.RenamedSettings()[throwaway.name]
		if !renamed {
			continue
		}
		// The earlier name sets the same field, unless the file also has the current name.
		d.keys[earlier] = d.keys[throwaway.name]
		if d.meta.IsDefined(strings.Split(throwaway.name, ".")...) {
			d.keys[earlier] = throwaway
		}
	}
}

// contradictions returns a warning for each setting that the file sets to different values under its current and its earlier
// name.
func (d *decoder) contradictions() (warnings []string) {
	for name, earlier := range migrations.RenamedSettings() {
		if _, isSet := d.mistakes.lines[earlier]; isSet && d.keys[earlier].value.show() != d.keys[name].value.show() {
			warnings = append(warnings, fmt.Sprintf("%s: ignored, because %s is set", earlier, name))
		}
	}
	slices.Sort(warnings)
	return warnings
}
