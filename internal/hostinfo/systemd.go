package hostinfo

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"os/exec"
	"strings"
	"time"

	"ftagent/internal/base/libvirtguests"
)

// systemctlTimeout limits a query of systemd.
const systemctlTimeout = 10 * time.Second

// Systemd observes a shutdown of this host.
type Systemd struct {
	Root fs.FS // the root file system
}

// IsStopping reports whether systemd is shutting the host down. It returns an error if systemd does not answer.
func (Systemd) IsStopping(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, systemctlTimeout)
	defer cancel()
	command := exec.CommandContext(ctx, "systemctl", "is-system-running")
	command.WaitDelay = time.Second
	output, err := command.Output() // The program fails in every state except running.
	switch state := strings.TrimSpace(string(output)); state {
	case "stopping":
		return true, nil
	case "initializing", "starting", "running", "degraded", "maintenance":
		return false, nil
	default:
		return false, cmp.Or(err, fmt.Errorf("systemd's state is %q", state))
	}
}

// GuestsToShutDown returns the UUIDs of the guests that libvirt-guests.service is going to shut down. It returns none unless that
// service has begun to stop since the given time, and none if the service may save the guests instead.
func (s Systemd) GuestsToShutDown(since time.Time) []string {
	guests := libvirtguests.Stopping(s.Root, since)
	if len(guests) == 0 || !libvirtguests.IsSurelySet(s.Root, "ON_SHUTDOWN", "shutdown") {
		return nil
	}
	return guests
}
