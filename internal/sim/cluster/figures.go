package cluster

import "time"

// Figures are the statistics of one run, or of many.
type Figures struct {
	Seeds      int
	Events     uint64
	Virtual    time.Duration
	Steps      int // steps of the leader
	Plans      int // plans that were applied
	Migrations int
	Moves      [3]int          // done, failed, skipped
	Faults     map[string]int  // by kind
	Refusals   map[string]int  // by code
	Elected    []time.Duration // from a leader's death to the next settled leader
	Ordered    []time.Duration // from a leader's death during a plan to the next order
	Settled    []time.Duration // from the last fault to an empty plan
	HostsMost  int
	Failovers  []time.Duration // from their commit to their result

	excused map[*limit][]uint64 // the seeds of the runs that needed each limit
}

// Counts that show whether the seeds still reach an operation (TestSeeds).
const (
	countSwitch      = "operator: switch"
	countSwitchRuns  = "(switchovers: attempts of the old host)"
	countSwitched    = "(switchovers done)"
	countStayed      = "(switchovers failed)"
	countBackup      = "operator: backup"
	countSuspended   = "(suspensions confirmed)"
	countResumed     = "(suspensions ended by the operator)"
	countStartedLate = "(guests that libvirt started after it had given no answer)"
	countGivenUp     = "(promotions given up)"
	countUnheard     = "(commits that their leader did not hear)"
	countSplitBrain  = "(split brains that lasted until the alarm was heeded)"
	countVirsh       = "owner: virsh "
	twoFaultsIn      = "two faults in "
)

func (f *Figures) count(kind string) {
	if f.Faults == nil {
		f.Faults = map[string]int{}
	}
	f.Faults[kind]++
}

func (f *Figures) addExcused(l *limit, seeds ...uint64) {
	if f.excused == nil {
		f.excused = map[*limit][]uint64{}
	}
	f.excused[l] = append(f.excused[l], seeds...)
}

func (f *Figures) refusal(code string) {
	if f.Refusals == nil {
		f.Refusals = map[string]int{}
	}
	f.Refusals[code]++
}
