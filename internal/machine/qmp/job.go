package qmp

import (
	"context"
	"strings"
)

// Job is the state of a QEMU background job.
type Job struct {
	ID      string `json:"id"`
	Type    string `json:"type"` // mirror, backup, ...
	Status  string `json:"status"`
	Error   string `json:"error"`            // why a concluded job has failed; empty if it succeeded
	Current uint64 `json:"current-progress"` // for the jobs that ftagent starts, Current and Total are in bytes
	Total   uint64 `json:"total-progress"`
}

// Some values of Job.Status.
const (
	JobRunning   = "running"
	JobReady     = "ready"   // the target of a mirror job is in sync
	JobPaused    = "paused"  // paused briefly while its nodes are drained, or after an error (see Copy.PauseOnError)
	JobStandby   = "standby" // paused after it had become ready
	JobPending   = "pending" // finished, and waiting to be finalized
	JobAborting  = "aborting"
	JobConcluded = "concluded" // finished, and waiting for JobDismiss
	JobNull      = "null"      // being deleted
)

// QueryJobs returns all background jobs.
func (c Client) QueryJobs(ctx context.Context) ([]Job, error) {
	return query[[]Job](ctx, c, "query-jobs", nil)
}

// BlockJob is a job on a block node.
type BlockJob struct {
	ID     string `json:"device"`
	Type   string `json:"type"`
	Status string `json:"status"` // one of the values of Job.Status
	Paused bool   `json:"paused"` // paused by an error, by a command, or briefly while its nodes are drained
	// IOStatus is "ok", or the error that has paused the job: "failed" or "nospace". Cont resets IOStatus but leaves the job
	// paused.
	IOStatus string `json:"io-status"`
	Current  uint64 `json:"offset"` // the bytes that the job has copied
}

// Some values of BlockJob.IOStatus.
const (
	IOOK      = "ok"
	IONoSpace = "nospace"
)

// QueryBlockJobs returns the jobs on block nodes.
func (c Client) QueryBlockJobs(ctx context.Context) ([]BlockJob, error) {
	return query[[]BlockJob](ctx, c, "query-block-jobs", nil)
}

// Copy describes a job that copies the block node Source to the node Target. A finished job is kept until JobDismiss, so that
// its error can be read.
type Copy struct {
	Job, Source, Target string
	Speed               int64 // the limit in bytes per second; 0 means no limit
	Requests            int   // the number of requests, of up to 1 MiB each, that a Backup keeps in flight; 0 means 64
	PauseOnError        bool  // a failed write to the target pauses the job instead of ending it; the guest keeps running
}

func (j Copy) args() object {
	args := object{"job-id": j.Job, "device": j.Source, "target": j.Target, "auto-dismiss": false, "on-target-error": "report"}
	if j.PauseOnError {
		args["on-target-error"] = "stop"
	}
	if j.Speed > 0 {
		args["speed"] = j.Speed
	}
	return args
}

// BlockdevMirror starts a job that copies a whole node and keeps the target in sync. Each write of the guest waits for both the
// source and the target.
func (c Client) BlockdevMirror(ctx context.Context, j Copy) error {
	args := j.args()
	args["sync"] = "full"
	args["copy-mode"] = "write-blocking"
	return c.run(ctx, "blockdev-mirror", args)
}

// TeeJobs is the prefix of the ID of every job that BlockdevTee starts.
const TeeJobs = "ftagent-mirror-"

// IsTee reports whether a job ID belongs to a job started by BlockdevTee. Such a job never finishes, and does not prevent a
// migration.
func IsTee(job string) bool { return strings.HasPrefix(job, TeeJobs) }

// BlockdevTee starts a mirror job that only duplicates new writes and copies no existing data. The job inserts a filter node
// with the given name. Each write to the filter goes first to the source and then to the target.
//
// An error pauses the job instead of ending it, because QEMU can crash if the job ends during a write. The job is never
// finalized, because that could replace the source with the target. Writes to the same 4 KiB block, the job's granularity, are
// serialized.
func (c Client) BlockdevTee(ctx context.Context, j Copy, filter string) error {
	j.PauseOnError = true
	args := j.args()
	args["sync"] = "none"
	args["copy-mode"] = "write-blocking"
	args["filter-node-name"] = filter
	args["granularity"] = 4 << 10
	args["buf-size"] = 64 << 10
	args["auto-finalize"] = false
	return c.run(ctx, "blockdev-mirror", args)
}

// Backup returns the action that starts a backup job. The job copies the blocks that are marked dirty in the given bitmap of
// the source, and leaves the bitmap unchanged. If bitmap is empty, the job copies the whole node.
func (j Copy) Backup(bitmap string) Action {
	args := j.args()
	args["sync"] = "full"
	if bitmap != "" {
		args["sync"] = "bitmap"
		args["bitmap"] = bitmap
		args["bitmap-mode"] = "never"
	}
	if j.Requests > 0 {
		args["x-perf"] = object{"max-workers": j.Requests}
	}
	return Action{"blockdev-backup", args}
}

// ResumableBackup is like Backup, but the job updates the bitmap. Whether the job succeeds, fails or is cancelled, the bitmap
// afterwards marks exactly the blocks that were not copied. If whole is true, the job copies the whole node regardless of the
// bitmap's initial content.
func (j Copy) ResumableBackup(bitmap string, whole bool) Action {
	a := j.Backup(bitmap)
	a.args["bitmap-mode"] = "always"
	if whole {
		a.args["sync"] = "full"
	}
	return a
}

// BlockJobCancel starts to cancel a job. If force is false, a mirror job that is ready leaves its target in sync.
func (c Client) BlockJobCancel(ctx context.Context, id string, force bool) error {
	return c.run(ctx, "block-job-cancel", object{"device": id, "force": force})
}

// BlockJobSetSpeed limits a job to speed bytes per second. A speed of 0 removes the limit.
func (c Client) BlockJobSetSpeed(ctx context.Context, id string, speed int64) error {
	return c.run(ctx, "block-job-set-speed", object{"device": id, "speed": speed})
}

// JobDismiss deletes a job that has concluded.
func (c Client) JobDismiss(ctx context.Context, id string) error {
	return c.run(ctx, "job-dismiss", object{"id": id})
}
