package config

import (
	"fmt"

	"ftagent/internal/ft"
)

// SetMigrationOption sets one of a pair's migration options from a typed value. It converts bandwidths and durations into the canonical form
// that is stored in a guest's metadata.
func SetMigrationOption(o *ft.MigrationOptions, name, typed string) (err error) {
	var value any = typed
	switch name {
	case "bandwidth":
		value, err = ParseMiBps(typed)
	case "downtime-max", "timeout-per-gib":
		value, err = ParseDuration(typed)
	}
	if err == nil {
		_, err = o.Set(name, fmt.Sprint(value))
	}
	return err
}
