package colo

import (
	"context"
	"slices"
	"strconv"

	"ftagent/internal/protect"
)

// Facts are what a primary's QEMU reports about its pair. After a restart of the agent or a lost answer, they decide
// how a move continues, not anything that we remember.
type Facts struct {
	State protect.State
	// Old is the generation in the metadata; 0 if the guest never had a secondary. New is the highest later generation
	// that has objects in QEMU; 0 if none has.
	Old, New int
	// Stale are earlier generations that still have objects in QEMU.
	Stale []int
	// OldOn reports whether packets go to the old secondary. The filters of a pair in COLO are on, and are switched off
	// before COLO ends.
	OldOn bool
	// NewNode reports whether the new secondary's disks are open. NewJob is QEMU's status of the job that copies them
	// (of the one that is furthest behind), empty if there is no such job.
	NewNode bool
	NewJob  string
}

// all returns the generations that may have objects in QEMU.
func (f Facts) all() []int {
	all := append(slices.Clone(f.Stale), f.Old)
	if f.New > 0 {
		all = append(all, f.New)
	}
	return all
}

// Step is what a move has to do next.
type Step uint8

// The steps.
const (
	// StepBegin: QEMU has no objects of a new secondary. Begin to build one.
	StepBegin Step = iota
	// StepMirror: the disk is being copied, and the old secondary protects or there was none. Continue mirroring.
	StepMirror
	// StepUndo: the old secondary protects, and what exists of a new one is of no use. Remove it and begin
	// again.
	StepUndo
	// StepSeed: the primary is alone, and its memory is being copied. Continue seeding.
	StepSeed
	// StepProtect: COLO with the new secondary has begun. Let its packets through; then the pair is protected.
	StepProtect
	// StepAlone: the primary is alone in the middle of a move, with leftovers. Remove them, let the guest serve, and
	// seed a secondary from the beginning.
	StepAlone
)

func (s Step) String() string {
	return [...]string{"begin", "mirror", "undo", "seed", "protect", "alone"}[s]
}

// Decide returns how a move continues.
func Decide(f Facts) Step {
	inCOLO := f.State.Mode == "primary" || f.State.Migrate == "colo"
	copying := f.NewJob != "" && f.NewJob != "concluded" && f.NewJob != "null" && f.NewJob != "aborting"
	switch {
	case inCOLO && f.New == 0:
		return StepBegin
	case inCOLO && copying: // COLO ends before the disk is handed over, so this is COLO with the old secondary
		return StepMirror
	case inCOLO && !f.OldOn && f.NewNode && f.NewJob == "":
		return StepProtect
	case inCOLO:
		return StepUndo
	case protect.Sending(f.State.Migrate) && f.New != 0:
		return StepSeed
	case f.Old == 0 && f.New == 0 && f.State.Running:
		return StepBegin
	case f.Old == 0 && copying && f.State.Running:
		return StepMirror
	}
	return StepAlone
}

// look collects the facts about a guest with the given number of disks. It takes seven queries.
func look(ctx context.Context, m protect.Monitor, old, disks int) (Facts, error) {
	f := Facts{Old: old}
	var err error
	if f.State, err = protect.Ask(ctx, m); err != nil {
		return f, err
	}
	var objects []struct {
		Name string `json:"name"`
	}
	if err := m.QMP(ctx, "qom-list", protect.Args{"path": "/objects"}, &objects); err != nil {
		return f, err
	}
	for _, o := range objects {
		f.seen(o.Name, "m", "comp", "ri", "ro", "iot")
		if f.Old > 0 && o.Name == "m"+strconv.Itoa(old) {
			var status string
			if err := m.QMP(ctx, "qom-get", protect.Args{"path": "/objects/" + o.Name, "property": "status"}, &status); err != nil {
				return f, err
			}
			f.OldOn = status == "on"
		}
	}
	var chardevs []struct {
		Label string `json:"label"`
	}
	if err := m.QMP(ctx, "query-chardev", nil, &chardevs); err != nil {
		return f, err
	}
	for _, c := range chardevs {
		f.seen(c.Label, "mirror", "secin", "pri_s", "pri_c", "out_s", "out_c")
	}
	type blockNode struct {
		Name string `json:"node-name"`
	}
	var nodes []blockNode
	if err := m.QMP(ctx, "query-named-block-nodes", protect.Args{"flat": true}, &nodes); err != nil {
		return f, err
	}
	for _, n := range nodes {
		f.seen(n.Name, "nbd")
	}
	var jobs []protect.JobInfo
	if err := m.QMP(ctx, "query-jobs", nil, &jobs); err != nil {
		return f, err
	}
	for _, j := range jobs {
		f.seen(j.ID, "resync")
	}
	next := protect.Link{Generation: f.New}
	for n := range disks {
		if f.New == 0 {
			break
		}
		there := slices.ContainsFunc(nodes, func(b blockNode) bool { return b.Name == next.Node(n) })
		f.NewNode = there && (n == 0 || f.NewNode)
		status := ""
		if i := slices.IndexFunc(jobs, func(j protect.JobInfo) bool { return j.ID == next.Job(n) }); i >= 0 {
			status = jobs[i].Status
		}
		switch {
		case n == 0 || f.NewJob == "ready" && status != "":
			f.NewJob = status
		case (f.NewJob == "") != (status == ""), status == "concluded":
			f.NewJob = "concluded" // some of the jobs alone are of no use
		}
	}
	return f, nil
}

// seen records the generation in an ID, if it is one of ours.
func (f *Facts) seen(id string, names ...string) {
	for _, name := range names {
		switch g := protect.GenerationOf(id, name); {
		case g > f.Old:
			f.New = max(f.New, g)
		case g > 0 && g < f.Old && !slices.Contains(f.Stale, g):
			f.Stale = append(f.Stale, g)
		}
	}
}
