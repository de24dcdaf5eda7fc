package scenarios

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"runtime/metrics"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	bolt "go.etcd.io/bbolt"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// This file records a written scenario for test/compare, whose DESIGN.md explains why a recording can be repeated exactly.

var recording = flag.String("record", "", "write the commands, results and ledger entries of one written scenario to this `file`")

// finalQueries show the outcome of every recorded scenario, also as text.
var finalQueries = []string{"status", "status -o wide", "status -o json", "hosts", "hosts -o json", "events", "operations"}

// playAndRecord plays a scenario, and writes its recording. If the scenario fails, that is part of the recording.
func playAndRecord(t *testing.T, list List, skips Skips) {
	cryptotest.SetGlobalRandom(t, 1)
	synctest.Test(t, func(t *testing.T) {
		go collectGarbage(t.Context())
		world := newSimWorld(t, list, zerolog.Nop())
		r := &recorder{World: world}
		if _, err := Play(r, list, skips, r); err != nil {
			fmt.Fprintf(&r.text, "FAILED: %v\n", err)
		}
		for _, query := range finalQueries {
			r.Ftctl(t.Context(), Process{On: r.operatorHost}, strings.Fields(query))
		}
		synctest.Wait()
		must(t, os.WriteFile(*recording, []byte(r.text.String()+ledgerEntries(t, world)), 0o600))
	})
}

// collectGarbage replaces the automatic garbage collection, which would reorder goroutines. It collects only at odd nanoseconds, when
// nothing else runs.
func collectGarbage(ctx context.Context) {
	const interval, limit = time.Second + time.Nanosecond, 256 << 20
	heap := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(interval):
		}
		if metrics.Read(heap); heap[0].Value.Uint64() > limit {
			runtime.GC()
		}
	}
}

// recorder is a World that writes down each ftctl command with its result. It also receives the player's transcript.
type recorder struct {
	World
	text transcript

	mu           sync.Mutex
	operatorHost ft.HostID // where the last command ran
}

// Ftctl records a command after "$", or after "?" if it is a query of the player.
func (r *recorder) Ftctl(ctx context.Context, process Process, args []string) Result {
	result := r.World.Ftctl(ctx, process, args)
	prompt := "$"
	if process.User == "" {
		prompt = "?"
	}
	r.note(process.On, prompt+" ftctl "+Step(args).String(), result)
	return result
}

func (r *recorder) Status(on ft.HostID) (overview.Status, error) {
	s, err := r.World.Status(on)
	text, marshalErr := json.MarshalIndent(s, "", "  ")
	r.note(on, "? the leader's status", Result{Stdout: string(text) + "\n"})
	return s, errors.Join(err, marshalErr)
}

func (r *recorder) note(on ft.HostID, title string, result Result) {
	fmt.Fprintf(&r.text, "%s\nexit %d\n%s%s", title, result.Code, prefixed("out|", result.Stdout), prefixed("err|", result.Stderr))
	r.mu.Lock()
	defer r.mu.Unlock()
	r.operatorHost = on
}

// Write records a message of the player without its time. It omits the results of commands, which Ftctl has recorded.
func (r *recorder) Write(p []byte) (int, error) {
	if _, message, _ := strings.Cut(string(p), " "); !strings.HasPrefix(message, "  ftctl ") {
		fmt.Fprint(&r.text, message)
	}
	return len(p), nil
}

// prefixed puts a prefix before each line, and marks a missing line break at the end.
func prefixed(prefix, text string) string {
	var lines strings.Builder
	for line := range strings.Lines(text) {
		lines.WriteString(prefix + line)
		if !strings.HasSuffix(line, "\n") {
			lines.WriteString(" (no line break)\n")
		}
	}
	return lines.String()
}

// ledgerEntries returns the entries in the Raft logs of all hosts, each once, in the order of their indexes.
func ledgerEntries(t *testing.T, w *simWorld) string {
	entries := map[string]bool{}
	for _, h := range w.hosts {
		must(t, filepath.WalkDir(h.config.Cluster.DataDir, func(path string, _ fs.DirEntry, err error) error {
			if err == nil && filepath.Base(path) == "raft.db" {
				return readRaftLog(path, t.TempDir(), entries)
			}
			return err
		}))
	}
	if len(entries) == 0 {
		t.Fatal("no host has a ledger entry in a file raft.db")
	}
	return strings.Join(slices.Sorted(maps.Keys(entries)), "")
}

// readRaftLog adds the ledger entries of a log to entries. It reads a copy in dir, because the agent has locked the file. The format is
// that of consensus/logstore.go.
func readRaftLog(path, dir string, entries map[string]bool) error {
	const typeOffset, headerSize = 16, 21
	data, err := os.ReadFile(path)
	copied := filepath.Join(dir, "raft.db")
	if err := errors.Join(err, os.WriteFile(copied, data, 0o600)); err != nil {
		return err
	}
	db, err := bolt.Open(copied, 0o600, &bolt.Options{ReadOnly: true})
	if err != nil {
		return err
	}
	defer db.Close()
	return db.View(func(tx *bolt.Tx) error {
		return tx.Bucket([]byte("log-1")).ForEach(func(index, stored []byte) error {
			if isCommand := stored[typeOffset] == 0; !isCommand {
				return nil
			}
			var entry bytes.Buffer
			err := json.Indent(&entry, stored[headerSize:], "", "  ")
			title := fmt.Sprintf("ledger entry %04d of term %d\n", binary.BigEndian.Uint64(index), binary.BigEndian.Uint64(stored))
			entries[title+entry.String()+"\n"] = true
			return err
		})
	})
}
