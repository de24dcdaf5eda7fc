package config

import (
	"errors"
	"strings"
)

// checkPoolName accepts the name of a libvirt storage pool, which may contain anything but a slash.
func checkPoolName(s string) error {
	if strings.Contains(s, "/") {
		return errors.New("want the name of a storage pool as virsh pool-list shows it, not a path")
	}
	return nil
}
