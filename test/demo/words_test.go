//go:build !race

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
	"unicode/utf8"

	"ftagent/internal/base/tier"
	"ftagent/internal/ctl"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/monitor/summary"
)

// A mirrored guest is protected, moved, lost and recovered. Nothing that its owner reads meanwhile has the planner's words, or is long.
// With -v the test prints it all.
func TestTheWordsForAMirroredGuest(t *testing.T) {
	tier.Check(t)
	t.Parallel()
	o := newOwner(t)
	o.await("a leader", settled)
	o.types("status", "protect --all --dry-run", "protect web-b --dry-run")
	o.isRefused("switch web-b", "failover web-b", "protect web-b --to host-a --yes")
	o.wants("protect web-b --to host-d --yes", `(?m)^Copying \S+ GiB of web-b to host-d, rack fd2\n(.* %\n)*web-b is protected \(\w+\)\n$`)
	o.protectedOn("host-b")
	o.isRefused("failover web-b", "switch web-b --to host-z")
	o.types("protect web-b", "plan show", "doctor", "hosts", "explain web-b", "drill rack=fd1", "drill rack=fd1 rack=fd2", "drain host-d --dry-run", "drain host-b --dry-run")
	o.wants("drill --all", `^1 protected guest survives the loss of any rack\. 11 others do not\.\n`)

	o.types("switch web-b --dry-run", "switch web-b --yes")
	o.protectedOn("host-d")
	o.types("switch web-b --to host-f --yes")
	o.protectedOn("host-f")
	o.wants("protect web-b --replicas 2 --to host-b --yes", `(?s)^Copying .*web-b is protected by 2 replicas`)
	o.wants("protect web-b --replicas 1 --yes", `(?s)deleting its images on host-b\n.*by 1 replica, on host-d`)

	o.types("suspend-mirror web-b --begin")
	o.wants("check", `(?s)^FTAGENT OK .*\nweb-b is not protected now: mirroring is suspended until `)
	o.isRefused("switch web-b --yes")
	o.types("suspend-mirror web-b --end")
	o.protectedOn("host-f")

	o.types("pause") // so that it stays down until its owner acts
	o.power("host-f", false)
	o.awaitGuest("web-b", "the offer of a failover", func(g *overview.GuestStatus) bool { return g.Recovery == overview.RecoveryConfirm && g.Cause != "" })
	o.wants("status", `web-b is down\. .*\n +ftctl failover web-b\n`)
	o.isRefused("switch web-b --yes", "doctor", "ok-to-stop host-d")
	o.types("failover --all --dry-run", "failover web-b --yes")
	o.awaitGuest("web-b", "the advice to resume", func(g *overview.GuestStatus) bool { return g.Help.Line == "ftctl resume" })
	o.wants("explain web-b", `^PAUSED `)
	o.types("resume")
	o.power("host-f", true)
	o.protectedOn("host-d")
	o.wants("status web-b", `failed over +.*, from host-f(, after \w+)?\n`)
	o.wants("events --kind switch --kind status", `(?s)  switch +web-b moves .*  failover +web-b serves on host-d `)
	o.wants("events --kind move", `(?m)  copying web-b to host-d: done$`)
	o.wants("audit", `(?s)  protect web-b with 2 replicas .*  fail web-b over from host-f\n`)
	o.types("events", "rebalance --dry-run", "plan show", "plan list", "migrations", "history", "history web-b", "unprotect --all --dry-run")
	o.wants("protect web-a --replicas 2 --yes", `(?ms)^Copying .*^Copying .*by 2 replicas`)
	o.types("stop web-a --yes")
	o.awaitGuest("web-a", "web-a to be off", func(g *overview.GuestStatus) bool { return g.State == overview.ServiceOff })
	o.wants("explain web-a", `^web-a is shut off, `)
	o.wants("suspend-mirror web-a -- echo copied", `^copied\n$`)
	o.wants("suspend-mirror web-a --begin", `^web-a is shut off, `)
	o.wants("suspend-mirror web-a --end", `is not suspended\n`)
	o.wants("unprotect web-b --yes", `^web-b is no longer protected; it keeps running\n$`)
}

// So is the help of the commands for that, except where a paragraph is about another kind of protection.
func TestTheWordsOfTheHelp(t *testing.T) {
	o := &owner{t: t, room: &simCluster{}}
	for _, command := range strings.Fields("protect unprotect status guests switch failover drain cordon verify suspend-mirror test-boot start stop drill check ok-to-stop standalone events resize autostart") {
		help, _ := o.run(command + " --help")
		for paragraph := range strings.SplitSeq(help, "\n\n") {
			if !regexp.MustCompile(`COLO|replicated`).MatchString(paragraph) && plannersWords.MatchString(paragraph) {
				t.Errorf("ftctl %s --help:\n%s", command, paragraph)
			}
		}
	}
}

const messageMax = 160

var (
	plannersWords = regexp.MustCompile(`(?i)\b(pairs?|secondary|secondaries|half|halves|waves?|generations?|1 moves)\b`)
	// notProse is the performance data of ftctl check.
	notProse = regexp.MustCompile(`(?m) \| pairs=.*`)
	// noChain removes the colons of ftctl's prefixes, and those before a command.
	noChain = strings.NewReplacer("ftctl: ", "", "hint: ", "", ": ftctl ", " ")
	// betweenMessages divides lines, the cells of a table, and the elements of the page.
	betweenMessages = regexp.MustCompile(`\n|   *|<[^>]*>`)
)

// owner runs commands in a cluster without replicated pairs, and keeps polling the status meanwhile.
type owner struct {
	t    *testing.T
	room *simCluster
	read sync.Map // the messages
}

// newOwner returns the owner of mirrored guests, who keeps reading the status.
func newOwner(t *testing.T) *owner { return newOwnerWho(t, (*owner).keepLooking) }

func (o *owner) keepLooking() {
	for ; o.t.Context().Err() == nil; time.Sleep(300 * time.Millisecond) {
		o.look()
	}
}

func newOwnerWho(t *testing.T, meanwhile func(*owner)) *owner {
	tier.Check(t)
	room, err := build(t.TempDir(), replicatedPairs(0))
	if err != nil {
		t.Fatal(err)
	}
	o := &owner{t: t, room: room}
	var wg sync.WaitGroup
	for _, a := range room.agents {
		wg.Go(func() { _ = a.Run(t.Context()) })
	}
	wg.Go(func() { meanwhile(o) })
	t.Cleanup(func() {
		room.close()
		wg.Wait()
		n, longest := 0, 0
		for message := range o.read.Range {
			n, longest = n+1, max(longest, utf8.RuneCountInString(message.(string)))
		}
		t.Logf("%d messages, the longest of %d characters", n, longest)
	})
	return o
}

// look reads the status in all its forms: commands, page and notifications.
func (o *owner) look() {
	for _, line := range []string{"status", "guests", "status web-b", "check"} {
		said, _ := o.run(line)
		o.reads(line, said)
	}
	for _, path := range []string{"/", "/?guest=web-b"} {
		page, _ := get("http://" + o.room.page.Addr().String() + path)
		o.reads("the page", page)
	}
	var s overview.Status
	if said, _ := o.run("status -o json"); json.Unmarshal([]byte(said), &s) == nil {
		for _, c := range summary.Conditions(&s, time.Now()) {
			o.reads("a notification", strings.ReplaceAll(c.Text, ". ", ".\n")) // that of a host has the messages of all its guests
		}
	}
}

func (o *owner) reads(where, text string) {
	for _, message := range betweenMessages.Split(notProse.ReplaceAllString(text, ""), -1) {
		if _, known := o.read.LoadOrStore(message, true); known {
			continue
		}
		if n := utf8.RuneCountInString(message); n > messageMax || plannersWords.MatchString(message) {
			o.t.Errorf("%s, %d characters: %s", where, n, message)
		} else if n > 30 {
			o.t.Logf("%s> %s", where, message)
		}
	}
}

// readsAnswer also looks for chains of colons.
func (o *owner) readsAnswer(line, said string) {
	o.reads(line, said)
	for _, message := range betweenMessages.Split(said, -1) {
		if strings.Count(noChain.Replace(message), ": ") > 1 {
			o.t.Errorf("%s has a chain of colons: %s", line, message)
		}
	}
}

func (o *owner) run(line string) (said string, code int) {
	var out strings.Builder
	ctx, cancel := context.WithTimeout(o.t.Context(), waitAtMost)
	defer cancel()
	args := strings.Fields(line)
	if !slices.Contains(args, "--from-dump") {
		args = append([]string{"--socket", o.room.socket()}, args...)
	}
	code = ctl.Run(ctx, ctl.Options{Args: args, Stdin: strings.NewReader(""), Stdout: &out, Stderr: &out, Getenv: func(string) string { return "" }, By: "ann"})
	return out.String(), code
}

func (o *owner) wants(line, pattern string) {
	o.t.Helper()
	said, code := o.run(line)
	if o.readsAnswer(line, said); code != 0 || !regexp.MustCompile(pattern).MatchString(said) {
		o.t.Errorf("ftctl %s: exit code %d, want 0 and %q:\n%s", line, code, pattern, said)
	}
}

func (o *owner) types(lines ...string) {
	o.t.Helper()
	for _, line := range lines {
		o.wants(line, "")
	}
}

func (o *owner) isRefused(lines ...string) {
	o.t.Helper()
	for _, line := range lines {
		said, code := o.run(line)
		if o.readsAnswer(line, said); code == 0 {
			o.t.Errorf("ftctl %s succeeds:\n%s", line, said)
		}
	}
}

func (o *owner) power(host string, on bool) {
	o.t.Helper()
	if err := o.room.power(o.t.Context(), host, on); err != nil {
		o.t.Fatal(err)
	}
}

func (o *owner) await(what string, want func(overview.Status) error) {
	o.t.Helper()
	if err := until(o.t.Context(), what, func() error { said, _ := o.run("status -o json"); return judge(said, nil, want) }); err != nil {
		o.t.Fatal(err)
	}
	o.look()
}

func (o *owner) awaitGuest(name, what string, want func(*overview.GuestStatus) bool) {
	o.t.Helper()
	o.await(what, func(s overview.Status) error {
		if g := summary.Find(&s, name)[0]; !want(g) {
			return fmt.Errorf("%+v", g)
		}
		return nil
	})
}

func (o *owner) protectedOn(host ft.HostID) {
	o.t.Helper()
	o.await("its protection", func(s overview.Status) error {
		if !slices.ContainsFunc(s.Guests, func(g overview.GuestStatus) bool {
			return g.Host == host && summary.DisplayStateOf(&g) == summary.Protected && g.Detail == ""
		}) {
			return fmt.Errorf("%+v", summary.Find(&s, "web-b")[0])
		}
		return settled(s)
	})
}
