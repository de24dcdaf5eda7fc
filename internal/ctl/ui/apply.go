package ui

import (
	"ftagent/internal/operation/desired"
)

// changeSigns has the character that begins each kind of change in a diff.
var changeSigns = map[string]string{desired.Add: "+", desired.Modify: "~", desired.Remove: "-"}

// Changes prints the differences between a file and the cluster.
func (p *Page) Changes(all []desired.Change) {
	for _, c := range all {
		sign := changeSigns[c.Action]
		if c.Type == "setting" {
			p.Linef("%s setting %s: %s", sign, c.Name, beforeAndAfter(c.Values[0]))
			continue
		}
		if c.Note == "" {
			p.Linef("%s %s %s", sign, c.Type, c.Name)
		} else {
			p.Linef("%s %s %s (%s)", sign, c.Type, c.Name, c.Note)
		}
		for _, value := range c.Values {
			p.Linef("    %s: %s", value.Key, beforeAndAfter(value))
		}
	}
}

func beforeAndAfter(value desired.ValueChange) string {
	if value.Before == "" || value.After == "" {
		return value.Before + value.After
	}
	return value.Before + " -> " + value.After
}
