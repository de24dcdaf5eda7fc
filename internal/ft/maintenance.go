package ft

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/base/enum"
)

// Maintenance is a rolling maintenance of the hosts. One batch of hosts after another is drained, processed by the operator's
// own program, and returned to service. Its state is part of the cluster state, so it survives a change of leader. The program
// runs on the machine where ftctl was started.
type Maintenance struct {
	AuditInfo // who started it, when and why
	// The number of changes to this record. Each update must quote the current number, so that concurrent updates are detected.
	Count   uint64           `json:"count"`
	Each    string           `json:"each"`    // the program's command line, as entered
	On      string           `json:"on"`      // the machine and process in which the program runs
	Batches [][]HostID       `json:"batches"` // the batches of hosts, in order
	Done    int              `json:"done"`    // the number of batches that are back in service
	Phase   MaintenancePhase `json:"phase"`   // what is being done with the current batch
	// Before is the phase in which the maintenance was paused or stopped.
	Before MaintenancePhase `json:"before,omitzero"`
	Worked []HostID         `json:"worked,omitempty"` // the hosts of the current batch for which the program has finished
	Detail string           `json:"detail,omitempty"` // why the maintenance stopped
	// Restart says that guests that cannot be moved may go down with their host.
	Restart bool `json:"restart,omitempty"`
	// NoFailback says that the guests do not return to their preferred hosts after each batch.
	NoFailback bool `json:"no_failback,omitempty"`
	// The pair names of the mirrored guests that have a second replica only for the duration of the maintenance. Omitted if
	// there are none.
	Temporary []string `json:"temporary_replicas,omitempty"`
	// The hours during which batches may start, in the machine's local time, such as 22:00-05:00. Omitted if they may start at
	// any time.
	Between string `json:"between,omitempty"`
	WaitS   int64  `json:"wait_s,omitempty"` // WaitS is the number of seconds within which a host must be healthy again. The default is 1800.
	// Seen is when ftctl last reported that it is still running the maintenance, by the leader's clock.
	Seen time.Time `json:"seen,omitzero"`
}

// maintenanceTimeout is how long ftctl may go without reporting before it is considered lost. It normally reports every few
// minutes.
const maintenanceTimeout = 20 * time.Minute

// MaintenancePhase is what is being done with the current batch. The zero value is
// MaintenanceEmptying.
type MaintenancePhase uint8

// The phases.
const (
	MaintenanceEmptying  MaintenancePhase = iota // the batch's guests are being moved away
	MaintenanceWorking                           // the operator's program runs
	MaintenanceReturning                         // waiting for the hosts to come back
	MaintenancePaused                            // paused by an operator
	MaintenanceStopped                           // something went wrong; an operator resumes it
	MaintenanceDone                              // all batches are back in service
	MaintenanceAborted                           // ended by an operator
)

var maintenancePhaseNames = enum.Names{"emptying", "working", "returning", "paused", "stopped", "done", "aborted"}

func (p MaintenancePhase) String() string { return maintenancePhaseNames.Text(int(p)) }

// MarshalText returns the same text as String.
func (p MaintenancePhase) MarshalText() ([]byte, error) { return []byte(p.String()), nil }

// UnmarshalText accepts what String returns.
func (p *MaintenancePhase) UnmarshalText(b []byte) error {
	return enum.Parse(maintenancePhaseNames, "phase", b, p)
}

// UnmarshalJSON reads an unknown value as MaintenanceStopped, so that an operator has to check the maintenance.
func (p *MaintenancePhase) UnmarshalJSON(b []byte) error {
	return enum.Decode(maintenancePhaseNames, b, p, MaintenanceStopped)
}

// Over reports whether the maintenance has ended. It returns true if m is nil.
func (m *Maintenance) Over() bool {
	return m == nil || m.Phase == MaintenanceDone || m.Phase == MaintenanceAborted
}

// Silent reports whether the ftctl process that runs the maintenance has not reported for a long time, which may mean that its
// machine is lost.
func (m *Maintenance) Silent(now time.Time) bool {
	if m.Over() || m.Phase == MaintenanceStopped {
		return false
	}
	return !m.Seen.IsZero() && now.Sub(m.Seen) > maintenanceTimeout
}

// Batch returns the hosts of the current or next batch, or nil if the maintenance is over.
func (m *Maintenance) Batch() []HostID {
	if m.Over() || m.Done >= len(m.Batches) {
		return nil
	}
	return m.Batches[m.Done]
}

// String describes the maintenance in one line: "batch 2 of 5 (host-b): emptying".
func (m *Maintenance) String() string {
	hosts := 0
	for _, b := range m.Batches {
		hosts += len(b)
	}
	if m.Over() {
		plural := "s"
		if hosts == 1 {
			plural = ""
		}
		return fmt.Sprintf("maintenance of %d host%s is %v: %d of %d batches", hosts, plural, m.Phase, m.Done, len(m.Batches))
	}
	var names []string
	for _, h := range m.Batch() {
		names = append(names, string(h))
	}
	text := fmt.Sprintf("batch %d of %d (%s): %v", m.Done+1, len(m.Batches), strings.Join(names, ", "), m.Phase)
	if m.Phase == MaintenancePaused || m.Phase == MaintenanceStopped {
		text += fmt.Sprintf(" while %v", m.Before)
	}
	if m.Detail != "" {
		text += "; " + m.Detail
	}
	return text
}

// Check returns an error if the maintenance is not valid.
func (m *Maintenance) Check() error {
	seen := map[HostID]bool{}
	for _, b := range m.Batches {
		for _, h := range b {
			if err := CheckName(string(h)); err != nil {
				return err
			}
			if seen[h] {
				return fmt.Errorf("%s is in two batches", h)
			}
			seen[h] = true
		}
	}
	switch {
	case len(seen) == 0 || slices.ContainsFunc(m.Batches, func(b []HostID) bool { return len(b) == 0 }):
		return errors.New("a batch is empty")
	case m.Done < 0 || m.Done > len(m.Batches), m.Done == len(m.Batches) && !m.Over():
		return fmt.Errorf("%d of %d batches are done", m.Done, len(m.Batches))
	case m.WaitS < 0:
		return fmt.Errorf("the wait time of %d s is negative", m.WaitS)
	case len(m.Each) > 4096, len(m.On) > 256, len(m.Detail) > 4096, len(m.Between) > 16:
		return errors.New("a text is too long")
	}
	return nil
}
