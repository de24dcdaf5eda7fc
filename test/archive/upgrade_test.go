//go:build lab

package archive

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"ftagent/internal/archive/store"
	"ftagent/internal/archive/stream"
	"ftagent/test/stored"
)

// recordedRig returns a rig with a directory that the archive service of version 0.5 has written. That version keeps the restore
// points of a guest as one chain. test/stored/README.md describes the recordings.
func recordedRig(t *testing.T, name string) *rig {
	r := newRig(t)
	r.name = "db"
	must(t, os.RemoveAll(r.store.Dir))
	run(t, "cp", "-a", stored.Unpack(t, "0.5-archive/"+name)+"/.", r.dir)
	r.start(mib)
	return r
}

func (r *rig) contents() map[int][]byte {
	all := map[int][]byte{}
	for _, p := range r.points() {
		all[p.Number] = r.content(p, 0)
	}
	return all
}

func (r *rig) dueMerges() []store.Merge {
	inventory, err := r.guest.Inventory()
	due, err2 := r.guest.DueMerges(inventory)
	must(r, errors.Join(err, err2))
	return due
}

func TestAChainOfVersion05IsConverted(t *testing.T) {
	r := recordedRig(t, "chain")
	points, want := r.points(), r.contents()
	const booted = 20 // the restore point of the recovery instance
	doc, err := os.ReadFile(r.guest.RestoredDir("ftagent-restored-db") + "/guest.xml")
	recordedIn, err2 := os.ReadFile(r.file("recorded-in"))
	must(t, errors.Join(err, err2))
	var defined store.Chain
	for _, source := range regexp.MustCompile(`<source file="([^"]+)"`).FindAllStringSubmatch(string(doc), -1) {
		defined.Files = append(defined.Files, strings.Replace(source[1], string(recordedIn), r.dir, 1))
	}

	r.join(func(*stream.Conn, stream.Pass) error { return errors.New("the guest has no replica") }, `keep_all = "100d"`)
	kills := 0
	for due := r.dueMerges(); len(due) > 0; due = r.dueMerges() {
		kill := r.startProcess(service)
		r.await("some folds", func() bool { left := r.dueMerges(); return len(left) == 0 || left[0].Point > due[0].Point+8 })
		kill()
		if kills++; len(r.points()) != len(points) || r.damaged() != nil {
			t.Fatalf("after kill %d: %d points, of which %v are damaged", kills, len(r.points()), r.damaged())
		}
	}
	r.wantSound(want)
	deepest := 0
	for _, p := range r.points() {
		deepest = max(deepest, len(r.chain(p, 0).Files))
	}
	if t.Logf("%d points after %d kills; the deepest has %d files", len(points), kills, deepest); deepest > store.DepthMax {
		t.Error("that is too deep")
	}
	r.own()
	r.pullEqual("after the conversion", block)
	if r.tidy(store.Rule{}); len(defined.Files) != booted+1 || !bytes.Equal(r.asDefined(defined), want[booted]) {
		t.Errorf("the restored guest on %v has another disk", defined.Files)
	}
	if format, err := os.ReadFile(filepath.Join(r.store.Dir, "format.json")); err != nil || !bytes.Contains(format, []byte("2")) {
		t.Errorf("the directory has the format %s, which the service of 0.5 would not refuse: %v", format, err)
	}
}

// The service of 0.5 was stopped after it had written to the lower image of a merge, or after it had renamed that image.
func TestAnUnfinishedMergeOfVersion05(t *testing.T) {
	for _, renamed := range []bool{false, true} {
		r := recordedRig(t, "merging")
		want := map[int][]byte{}
		for _, number := range []int{1, 2, 3, 4} {
			var err error
			want[number], err = os.ReadFile(r.file(fmt.Sprint("content-", number)))
			must(t, err)
		}
		if renamed {
			must(t, os.Rename(r.guest.File(1, "-vda.qcow2"), r.guest.File(2, "-vda.qcow2")))
		}
		must(t, r.guest.Verify(t.Context(), r.points()[0]))
		r.own()
		r.tidy(keepAll)
		r.wantSound(want)
		flipBit(t, r.guest.File(2, "-vda.qcow2"), 1000)
		if err := r.guest.Verify(t.Context(), r.points()[0]); len(r.points()) != len(want)-1 || !errors.Is(err, store.ErrDamaged) {
			t.Errorf("renamed %v: got %d of %d points, and %v for rot", renamed, len(r.points()), len(want), err)
		}
	}
}
