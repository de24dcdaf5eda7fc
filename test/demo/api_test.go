//go:build !race

package main

import (
	"bytes"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"ftagent/internal/base/tier"
	"ftagent/internal/cluster/api"
)

// apiModule is a separate Go module with the OpenAPI tools, and with the tests of a generated client.
const apiModule = "testdata/apiclient"

// copyAPIModule returns a temporary copy of apiModule that also has the current OpenAPI document.
func copyAPIModule(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(apiModule)); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "openapi.json"), api.OpenAPI(), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

// goIn returns a command of the go program that runs in dir.
func goIn(t *testing.T, dir, arguments string) *exec.Cmd {
	command := exec.CommandContext(t.Context(), "go", strings.Fields(arguments)...)
	command.Dir = dir
	return command
}

// A generated client protects, moves and unprotects a guest, also while the leader is killed. It uses every operation, and checks
// each response against the OpenAPI document.
func TestGeneratedAPIClient(t *testing.T) {
	tier.Check(t)
	dir := copyAPIModule(t)
	for _, step := range []string{"tool oapi-codegen -generate types,client -package apiclient -o client.gen.go openapi.json", "test -vet=off -c -o client.test"} {
		if out, err := goIn(t, dir, step).CombinedOutput(); err != nil {
			t.Fatalf("go %s: %v\n%s", step, err, out)
		}
	}
	t.Parallel()
	cluster := newOwnerWho(t, func(*owner) {}).room
	switches, err := net.Listen("unix", cluster.file("power.sock"))
	if err != nil {
		t.Fatal(err)
	}
	defer switches.Close()
	go func() {
		for conn, err := switches.Accept(); err == nil; conn, err = switches.Accept() {
			answerPower(t.Context(), cluster, conn)
		}
	}()
	client := exec.CommandContext(t.Context(), filepath.Join(dir, "client.test"), "-test.v")
	client.Dir, client.Env = dir, append(os.Environ(), "DEMO_DIR="+cluster.dir)
	out, err := client.CombinedOutput()
	t.Logf("%s", out)
	if err != nil || !bytes.Contains(out, []byte("--- PASS: TestTheGeneratedClient")) {
		t.Errorf("the client's test has not passed: %v", err)
	}
}

// oasdiff compares the OpenAPI document with the released one.
func TestThePublishedAPIStaysCompatible(t *testing.T) {
	tier.Check(t)
	dir := copyAPIModule(t)
	if out, err := goIn(t, dir, "tool oasdiff breaking --fail-on WARN released.json openapi.json").CombinedOutput(); err != nil {
		t.Errorf("a change would break existing clients: %v\n%s", err, out)
	}
	broken := bytes.ReplaceAll(api.OpenAPI(), []byte(`"in_sync"`), []byte(`"synced"`))
	if err := os.WriteFile(filepath.Join(dir, "broken.json"), broken, 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := goIn(t, dir, "tool oasdiff breaking --fail-on WARN openapi.json broken.json").CombinedOutput(); err == nil || !bytes.Contains(out, []byte("in_sync")) {
		t.Errorf("oasdiff accepts a renamed key: %v\n%s", err, out)
	}
}

// commandsOfAPIManual returns the manual's blocks of shell commands.
func commandsOfAPIManual(t *testing.T) (blocks []string) {
	t.Helper()
	page, err := os.ReadFile("../../docs/api.md")
	for _, match := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(string(page), -1) {
		blocks = append(blocks, match[1])
	}
	if len(blocks) < 4 {
		t.Fatalf("docs/api.md has %d blocks of commands: %v", len(blocks), err)
	}
	return blocks
}

// The manual's function for the socket works, and so do its commands that protect, move and unprotect a guest.
func TestTheCommandsOfTheAPIManual(t *testing.T) {
	tier.Check(t)
	t.Parallel()
	blocks := commandsOfAPIManual(t)
	o := newOwnerWho(t, func(*owner) {})
	o.await("a leader", settled)
	script := strings.ReplaceAll(blocks[0]+blocks[2], "/run/ftagent/ftagent.sock", o.room.socket())
	out, err := exec.CommandContext(t.Context(), "sh", "-ec", script).CombinedOutput()
	t.Logf("%s", out)
	if done := bytes.Count(out, []byte(`"state":"done","changed":true`)); err != nil || done != 5 {
		t.Errorf("%d of the 5 changes are done: %v", done, err)
	}
	o.wants("audit", `switchover web-b to=host-d \(new rack\)`)
}

// The manual's function retry repeats a request only after the status 503 or a lost connection.
func TestTheRetryLoopOfTheAPIManual(t *testing.T) {
	tier.Check(t)
	blocks := commandsOfAPIManual(t)
	defineAPI, _, _ := strings.Cut(blocks[0], "\n")
	const hangUp = 0
	for _, statuses := range [][]int{{200}, {409}, {500}, {503, hangUp, 200}, {503, 409}} {
		socket := filepath.Join(t.TempDir(), "s")
		listener, err := net.Listen("unix", socket)
		if err != nil {
			t.Fatal(err)
		}
		var requests atomic.Int32
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			status := statuses[min(int(requests.Add(1)), len(statuses))-1]
			if status == hangUp {
				panic(http.ErrAbortHandler)
			}
			w.WriteHeader(status)
			fmt.Fprintf(w, "{\"status\":%d}\n", status)
		}))
		server.Listener.Close()
		server.Listener = listener
		server.Start()
		script := "sleep() { :; }\n" + strings.ReplaceAll(defineAPI+"\n"+blocks[3], "/run/ftagent/ftagent.sock", socket)
		out, err := exec.CommandContext(t.Context(), "sh", "-ec", script).Output()
		server.Close()
		last := statuses[len(statuses)-1]
		isLastBody := strings.TrimSpace(string(out)) == fmt.Sprintf(`{"status":%d}`, last)
		if int(requests.Load()) != len(statuses) || !isLastBody || (err == nil) != (last == http.StatusOK) {
			t.Errorf("%v: got %q and %v after %d requests", statuses, out, err, requests.Load())
		}
	}
}
