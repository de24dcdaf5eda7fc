package desired

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"ftagent/internal/ft"
)

// The values of Change.Action.
const (
	Add    = "add"
	Modify = "change"
	Remove = "remove"
)

// Change is a difference between a file and the cluster.
type Change struct {
	Type   string `json:"type"`   // `setting`, `rule`, `exemption`, `guest`, `group` or `pair`
	Name   string `json:"name"`   // the key of the setting, the pattern of the rule or exemption, or the name of the guest, group or pair
	Action string `json:"action"` // `add`, `change` or `remove`. For a guest, this refers to its protection.
	Line   int    `json:"line"`   // the line in the file, from 1
	// The values that differ. A setting has a single one, with the key `value`.
	Values []ValueChange `json:"values,omitempty"`
	Note   string        `json:"note,omitempty"` // a consequence of the change, such as the deletion of replicas
}

// ValueChange is one value that differs between a file and the cluster.
type ValueChange struct {
	Key    string `json:"key"`              // the key in the file
	Before string `json:"before,omitempty"` // the value in the cluster, as text. Omitted if there is none.
	After  string `json:"after,omitempty"`  // the value in the file, as text. Omitted if the value is removed.
}

// compare records a value if it differs, and reports whether it does. For something new, every value counts as different.
func (c *Change) compare(key string, before, after any) bool {
	value := ValueChange{Key: key, Before: valueText(before), After: valueText(after)}
	if c.Action == Add {
		value.Before = ""
	}
	if value.Before == value.After {
		return false
	}
	c.Values = append(c.Values, value)
	return true
}

// compareOption is compare for a value that something new shows only if it is not the default, which before then is.
func (c *Change) compareOption(key string, before, after any) bool {
	return valueText(before) != valueText(after) && c.compare(key, before, after)
}

// valueText returns a value in a form that differs for different values of one type.
func valueText(value any) string {
	switch value := value.(type) {
	case ft.AllowedHosts:
		return valueText([]string(value))
	case ft.SeparateBy:
		return valueText(slices.Sorted(slices.Values(value)))
	case []string:
		var items []string
		for _, item := range value {
			if strings.ContainsAny(item, `,"`) {
				item = strconv.Quote(item)
			}
			items = append(items, item)
		}
		return "[" + strings.Join(items, ", ") + "]"
	}
	return fmt.Sprint(value)
}

// Applied is the result of `ftctl apply`.
type Applied struct {
	Version int      `json:"version"`
	Changes []Change `json:"changes"` // the differences between the file and the cluster before the command; empty if there were none
	// The lines whose changes have failed or, in a dry run, would fail. Omitted if there are none.
	Failed []Problem `json:"failed,omitempty"`
	// The lines that cannot be applied yet, because a guest does not exist or its host is offline. Omitted if there are none.
	Skipped  []Problem `json:"skipped,omitempty"`
	Warnings []string  `json:"warnings,omitempty"` // anything else that is worth checking
}
