package copystate

import (
	"maps"
	"strings"

	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
)

// This file stores the Promises of a host, which are the decisions that other hosts rely on: whether a replica here has begun
// to take over or has declared itself outdated, how far a takeover has got, and which replica is "sole" (has the only current
// data after a disk failure).
//
// The durable copy of each promise is in a file of its own kind. A promise is written to that file first, and to the local copy
// state afterwards. Those files are thus never behind the copy state, and the agent imports them at each start.

const (
	outcomePrefix = "fate-"              // followed by the guest's UUID, a dot and a host name
	soleFile      = "sole-replicas.json" // Promises.Sole by UUID
)

// releasedOutcome is the format of the files that begin with outcomePrefix. The file with this host's name holds a Takeover,
// and any other holds a Decision.
type releasedOutcome struct {
	Generation     int   `json:"generation"` // 0 if nothing is decided
	PrimaryRevoked bool  `json:"sealed"`
	Stage          Stage `json:"stage,omitempty"`
}

func outcomeFile(uuid string, host ft.HostID) string {
	return fileOf(outcomePrefix, uuid+"."+string(host))
}

// Decide stores the decision about this host's replica of a guest that runs on the host primary. It returns once a power
// failure cannot undo the decision. The zero Decision removes an earlier one. The caller must have exclusive access from the
// guest's worker.
func (s *Store) Decide(uuid string, primary ft.HostID, d Decision) error {
	if s.Of(uuid).Replicas[primary] == d {
		return nil
	}
	file := releasedOutcome{Generation: d.Generation, PrimaryRevoked: d.Outcome == PrimaryRevoked}
	if err := statefile.Save(s.files, outcomeFile(uuid, primary), file); err != nil {
		return err
	}
	s.changePromises(uuid, func(p *Promises) { p.decide(primary, d) })
	return nil
}

// SetTakeover stores the stage of a takeover by this host. It returns once a power failure cannot undo that. The caller must
// have exclusive access from the guest's worker.
func (s *Store) SetTakeover(uuid string, t Takeover) error {
	if s.Of(uuid).Takeover == t {
		return nil
	}
	if err := statefile.Save(s.files, outcomeFile(uuid, s.host), releasedOutcome{Generation: t.Generation, Stage: t.Stage}); err != nil {
		return err
	}
	s.changePromises(uuid, func(p *Promises) { p.Takeover = t })
	return nil
}

// SetSole durably stores the generation of a guest's sole replica, or clears it if generation is 0.
//
// This agent honours a new sole replica even if SetSole returns an error, because the state directory may be on the disk that
// has failed.
func (s *Store) SetSole(uuid string, generation int) error {
	s.writingSole.Lock()
	defer s.writingSole.Unlock()
	if generation == 0 && s.Of(uuid).Sole == 0 {
		return nil
	}
	all := map[string]int{}
	s.mu.Lock()
	for other, e := range s.entries {
		all[other] = e.state.Sole
	}
	s.mu.Unlock()
	all[uuid] = generation
	maps.DeleteFunc(all, func(_ string, sole int) bool { return sole == 0 })
	err := statefile.Save(s.files, soleFile, all)
	if err == nil || generation > 0 {
		s.changePromises(uuid, func(p *Promises) { p.Sole = generation })
	}
	return err
}

// changePromises changes the promises of a guest in memory, and wakes Run to write them.
func (s *Store) changePromises(uuid string, change func(*Promises)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.entry(uuid)
	change(&e.state.Promises)
	e.unsaved = true
	s.changed.Raise()
}

// importPromises copies the promises from their own files into the local copy states. files has the names of all files in the
// store.
func (s *Store) importPromises(files []string) {
	for _, file := range files {
		if key, ok := keyOf(file, outcomePrefix); ok {
			uuid, host, _ := strings.Cut(key, ".") // a UUID has no dots, but a host name may
			s.applyImported(uuid, func(p *Promises) { s.importOutcome(p, file, ft.HostID(host)) })
		}
	}
	sole, err := statefile.Load[map[string]int](s.files, soleFile)
	if err != nil {
		s.log.Error().Err(err).Msg("cannot read which guests depend on their replica after a disk failure: using the local copy states instead")
	}
	if sole == nil {
		return
	}
	for uuid := range sole {
		// creates the entry if it is missing
		s.entry(uuid)
	}
	for uuid := range s.entries {
		s.applyImported(uuid, func(p *Promises) { p.Sole = sole[uuid] })
	}
}

// applyImported applies imported promises to a guest's state. If they differ from the stored ones, the state was not written after
// the last promise, and a retirement may be out of date too. The retired copy is then forgotten, and the guest's metadata decide.
func (s *Store) applyImported(uuid string, change func(*Promises)) {
	e := s.entry(uuid)
	before := e.state.Promises
	change(&e.state.Promises)
	if before.equal(e.state.Promises) {
		return
	}
	e.unsaved = true
	if e.state.IsRetired() {
		e.state.Copy = Copy{}
	}
}

// importOutcome reads one releasedOutcome file into p. An unreadable file yields the unknown outcome, which forbids both
// alternatives.
func (s *Store) importOutcome(p *Promises, file string, host ft.HostID) {
	f, err := statefile.Load[releasedOutcome](s.files, file)
	d := Decision{Generation: f.Generation}
	switch {
	case err != nil:
		s.log.Error().Err(err).Msg("the stored decision about a replica cannot be read: the replica will neither take over nor declare itself outdated")
		f.Stage, d.Outcome = StageUnknown, OutcomeUnknown
	case f.PrimaryRevoked:
		d.Outcome = PrimaryRevoked
	case f.Generation > 0:
		d.Outcome = SelfOutdated
	}
	if host == s.host {
		p.Takeover = Takeover{Generation: f.Generation, Stage: f.Stage}
	} else {
		p.decide(host, d)
	}
}

// decide sets or removes the decision for a primary's host. It replaces the map, because callers of Store.Of may still be
// reading the old one.
func (p *Promises) decide(primary ft.HostID, d Decision) {
	all := map[ft.HostID]Decision{}
	maps.Copy(all, p.Replicas)
	if d == (Decision{}) {
		delete(all, primary)
	} else {
		all[primary] = d
	}
	p.Replicas = all
}

func (p Promises) equal(other Promises) bool {
	return p.Takeover == other.Takeover && p.Sole == other.Sole && maps.Equal(p.Replicas, other.Replicas)
}
