package main

import (
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
)

// piece is a part of a tier that is one run of make, and passes or fails as a unit.
type piece struct {
	name string
	make string // the arguments of make, in shell syntax
	// background makes the piece run at the lowest priority, in parallel with the other pieces, which mostly wait for guests.
	// Such a piece must not contain tests with short timeouts.
	background bool
	// runs reports whether the piece runs a given test. It is nil if the piece runs only tests that also run elsewhere.
	runs func(test) bool
}

const (
	labDir       = "test/lab"
	scenariosDir = "test/scenarios"
	virtDir      = "internal/machine/virt"
)

// inGate reports whether make check runs a test.
func inGate(t test) bool {
	if labTests(labDir, "")(t) {
		return t.hasMark("story")
	}
	if strings.HasPrefix(t.dir+"/", virtDir+"/") && t.constraint == "libvirt_native" {
		return true
	}
	if isNested(t) {
		return true
	}
	return isUntagged(t) && !t.hasMark("long")
}

// isNested reports whether TestVirtOnRealLibvirt, which has the mark "story", runs a test.
func isNested(t test) bool { return labTests(virtDir, "TestLab")(t) }

func isUntagged(t test) bool { return t.constraint == "" || strings.HasPrefix(t.constraint, "!") }

// labTests returns a filter for the tests in dir that have the build tag lab and whose names begin with prefix.
func labTests(dir, prefix string) func(test) bool {
	return func(t test) bool { return t.dir == dir && t.constraint == "lab" && strings.HasPrefix(t.name, prefix) }
}

func usesBrowser(t test) bool {
	return strings.HasPrefix(t.name, "TestBrowser") && (t.dir == "internal/monitor/webui" || t.dir == "test/demo")
}

func longPieces(all []test) []piece {
	pieces := []piece{
		{name: "race-virtual", make: "race-virtual UNIT_TIMEOUT=4h", background: true},
		{name: "sim", make: "sim", background: true},
		{name: "sim-hard", make: "sim-hard", background: true},
		{name: "sim-sets", make: "sim-sets", background: true},
		{name: "scenarios", make: "scenarios SCENARIOS=500", background: true},
		{name: "unit-long", make: "unit-long UNIT_TIMEOUT=4h", background: true, runs: func(t test) bool { return isUntagged(t) && t.hasMark("long") }},
		{name: "packages-check", make: "packages-check", background: true},
		{name: "vagrant-check", make: "vagrant-check", background: true},
		{name: "page-test", make: "page-test", runs: usesBrowser},
		{name: "race-real", make: "race-real"},
		{name: "mixed", make: "mixed", runs: labTests("test/mixed", "")},
		{name: "qemu-relay", make: "qemu-relay", runs: func(t test) bool { return t.dir == "internal/relay/server" && t.hasMark("interop") }},
		{name: "qemu-mirror", make: "qemu-mirror", runs: labTests("test/mirror", "")},
		{name: "qemu-archive", make: "qemu-archive", runs: labTests("test/archive", "")},
	}
	return slices.Concat(pieces,
		labPieces(all, "own", func(t test) bool { return runsOnOwn(t) && !t.hasMark("long") && !t.hasMark("story") }),
		labPieces(all, "debian13", func(t test) bool { return t.hasMark("debian13") }),
		labPieces(all, "own,own,own,debian13", func(t test) bool { return t.hasMark("only-mixed") }))
}

func releasePieces(tree fs.FS, all []test) []piece {
	pieces := []piece{
		{name: "qemu-mirror/debian13", make: "qemu-mirror SYSTEM=debian13"},
		{name: "TestSelftest/rhel9", make: "lab-test SYSTEM=rhel9 RUN=TestSelftest/passes"},
		{name: "lvm", make: "lvm-test", runs: func(t test) bool { return t.dir == "test/lvm" && t.constraint == "lvm" }},
		{name: "acceptance/debian12", make: "acceptance SYSTEM=debian12"},
		{name: "acceptance/debian13", make: "acceptance SYSTEM=debian13"},
		{name: "acceptance-upgrade", make: "acceptance-upgrade"},
		{name: "machines/debian12", make: "machines SYSTEM=debian12"},
		{name: "machines/debian13", make: "machines SYSTEM=debian13"},
	}
	for _, system := range []string{"own", "debian13"} {
		pieces = append(pieces,
			piece{name: "points/" + system, make: "qemu-archive POINTS=200 SYSTEM=" + system},
			piece{name: "years-of-points/" + system, make: "qemu-archive RUN=TestThreeYears AGED=700 SYSTEM=" + system},
			piece{name: "crashes/" + system, make: "crashes SYSTEM=" + system},
			piece{name: "real-guest-with-log/" + system, make: "lab-real LOG=always SYSTEM=" + system},
			piece{name: "lab-scenarios/random/" + system, make: "lab-scenarios RUN=TestLabRandom SYSTEM=" + system, runs: labTests(scenariosDir, "TestLabRandom")})
		pieces = append(pieces, writtenScenarios(tree, system)...)
	}
	return slices.Concat(
		labPieces(all, "own", func(t test) bool { return runsOnOwn(t) && t.hasMark("long") }),
		labPieces(all, "debian13", func(t test) bool { return runsOnOwn(t) && !t.hasMark("debian13") && !t.hasMark("only-own") }),
		labPieces(all, "debian13-backports", func(t test) bool { return t.hasMark("backports") || t.hasMark("only-backports") }),
		labPieces(all, "rhel9", func(t test) bool { return t.hasMark("rhel9") }),
		pieces)
}

// writtenScenarios returns one piece for each hand-written scenario in the lab, because together they take hours.
func writtenScenarios(tree fs.FS, system string) (pieces []piece) {
	lists, _ := fs.Glob(tree, scenariosDir+"/testdata/*.steps") // the pattern is valid
	for _, list := range lists {
		pieces = append(pieces, piece{
			name: path.Join("lab-scenarios", strings.TrimSuffix(path.Base(list), ".steps"), system),
			make: fmt.Sprintf("lab-scenarios LOGS=1 SYSTEM=%s LIST=%s", system, list),
			runs: labTests(scenariosDir, "TestLabWritten"),
		})
	}
	return pieces
}

// runsOnOwn reports whether a lab test can run with SYSTEM=own, which uses this machine's own libvirt and QEMU.
func runsOnOwn(t test) bool { return !t.hasMark("only-mixed") && !t.hasMark("only-backports") }

// labPieces returns one piece for each chosen lab test, so that a failed test can be repeated without the others.
func labPieces(all []test, system string, chosen func(test) bool) (pieces []piece) {
	for _, t := range all {
		if !labTests(labDir, "")(t) || !chosen(t) {
			continue
		}
		pieces = append(pieces, piece{
			name: t.name + "/" + system,
			make: fmt.Sprintf("lab-test LAB_TIMEOUT=3h SYSTEM=%s RUN='^%s$$'", system, t.name),
			runs: func(other test) bool { return other.dir == t.dir && other.name == t.name },
		})
	}
	return pieces
}
