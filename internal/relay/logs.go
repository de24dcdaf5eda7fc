package relay

import (
	"context"
	"errors"
	"fmt"

	"ftagent/internal/relay/activity"
)

// Logger is the part of the relay that maintains activity logs, which record where a guest's images may differ from its
// replicas after a crash.
type Logger interface {
	// Logs returns the status of every log that is not Off, sorted by UUID.
	Logs(ctx context.Context) ([]activity.Status, error)
	// RequestLog executes a request on the activity log of a guest.
	RequestLog(ctx context.Context, uuid string, r activity.Request) (activity.Answer, error)
}

// LogSuffix is the suffix of the export names that LogExport returns.
const LogSuffix = "/log"

// LogExport returns the name of the NBD export for a disk's activity log. Before the guest first writes to a part of the disk,
// a filter node in QEMU's block graph writes that part to this export. The relay records the location and discards the data.
//
// The export must not offer NBD's FUA (force unit access) flag. The filter would inherit that capability, and a qmp.DiscardFilter above
// the filter would then lose the flag.
func (g Guest) LogExport(disk string) string { return g.Export(disk) + LogSuffix }

// CheckLoggable returns an error unless an activity log with header h may begin. The header must list exactly the guest's
// replicas, and each of them must be in sync on every disk. Otherwise a replica could be missing writes that the log does not
// cover.
func (g Guest) CheckLoggable(h activity.Header) error {
	if g.Ended || len(g.Replicas) == 0 || len(g.Replicas) != len(h.Replicas) {
		return errors.New("its replicas are changing")
	}
	for _, r := range g.Replicas {
		inSync := r.Required && len(r.Syncing) == 0 && !r.Sole
		if !inSync || string(h.Replicas[r.Generation]) != r.Host {
			return fmt.Errorf("its replica on %s is not in sync", r.Host)
		}
		for disk := range h.Images {
			if !r.IsRequiredFor(disk) {
				return fmt.Errorf("its replica on %s does not have disk %s", r.Host, disk)
			}
		}
	}
	return nil
}

// Logs implements Logger.
func (c *Client) Logs(ctx context.Context) ([]activity.Status, error) {
	a, err := c.send(ctx, call{Method: "logs"})
	return a.Logs, err
}

// RequestLog implements Logger.
func (c *Client) RequestLog(ctx context.Context, uuid string, r activity.Request) (activity.Answer, error) {
	a, err := c.send(ctx, call{Method: "log", UUID: uuid, Log: r})
	return a.Log, err
}

// executeLog executes a call to one of the Logger methods.
func (q call) executeLog(ctx context.Context, c Control) (a answer, err error) {
	logger, ok := c.(Logger)
	switch {
	case !ok:
		err = errors.New("this relay keeps no activity logs")
	case q.Method == "logs":
		a.Logs, err = logger.Logs(ctx)
	default:
		a.Log, err = logger.RequestLog(ctx, q.UUID, q.Log)
	}
	return a, err
}
