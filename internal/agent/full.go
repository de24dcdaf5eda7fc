package agent

import (
	"errors"
	"fmt"

	"ftagent/internal/base/diskspace"
)

// spaceMin is the free space below which a disk counts as full.
const spaceMin = 1 << 20

// isFull reports whether the file system of a directory is known to be full.
func (a *Agent) isFull(dir string) bool {
	if diskspace.CheckAllocation(dir) != nil {
		return true
	}
	free := a.o.Free
	if free == nil {
		free = diskspace.Free
	}
	n, err := free(dir)
	return err == nil && n < spaceMin
}

// isDiskFull reports whether the disk of the data directory is full. The agent then writes to the space that it has reserved.
func (a *Agent) isDiskFull() bool { return a.isFull(a.cfg.Cluster.DataDir) }

// diskFullText returns the value for ft.Report.Full.
func (a *Agent) diskFullText() string {
	if !a.isDiskFull() {
		return ""
	}
	return fmt.Sprintf("the disk of %s is full (cluster.data_dir of %s), so the agent works only while its reserve lasts", a.cfg.Cluster.DataDir, a.Host)
}

// diskFullMessage returns a message for the operator if the disk of the data directory is full, and an empty string otherwise.
// Without this message, the only symptoms would be a voter that cannot vote and a cluster without a leader.
func (a *Agent) diskFullMessage() string {
	if text := a.diskFullText(); text != "" {
		return text + ". Free up space there"
	}
	return ""
}

// checkDiskSpace returns an error if the disk of the data directory is full.
func (a *Agent) checkDiskSpace() error {
	if why := a.diskFullMessage(); why != "" {
		return errors.New(why)
	}
	return nil
}
