package ctl

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"ftagent/internal/base/atomicfile"
	"ftagent/internal/base/text"
	"ftagent/internal/config"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/snapshot"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// journalMax is the maximum size in bytes of the log in a bundle. Of a longer log, only the end is kept.
const journalMax = 16 << 20

func (a *app) bundleCommand() *cobra.Command {
	var anonymous bool
	c := &cobra.Command{
		Use:   "bundle [FILE|-]",
		Short: "Collect status, logs, configuration and versions for a bug report",
		Long: `Writes a tar.gz file with the information needed to diagnose a problem. It contains the status,
events, audit log, history, plans, voters, cluster settings, the findings of "ftctl doctor", a cluster
dump from which the same plans can be reproduced, and this host's log and configuration. The file
errors.txt lists anything that could not be collected. Run the command as root. It also works if the
cluster is down.

Passwords, keys, tokens and the comments in the configuration are always removed. --anonymous also
replaces the names of hosts, guests, fault domains and users, and all addresses, consistently in all
files. The reasons that users gave for their commands are kept, so review the files before you send
them.`,
		Example: `  ftctl bundle
  ftctl bundle --anonymous report.tar.gz
  tar xzf report.tar.gz && ftctl rebalance --dry-run --from-dump ftagent-bundle/snapshot.json`,
		Args: maybeArg,
	}
	c.Flags().BoolVar(&anonymous, "anonymous", false, "replace the names of hosts, guests, fault domains and users, and addresses")
	a.configFlag(c)
	return a.setAction(c, func(ctx context.Context, args []string) error {
		name := "ftagent-bundle-" + time.Now().Format("20060102-150405") + ".tar.gz"
		if len(args) > 0 {
			name = args[0]
		}
		b := &bundle{app: a, anonymous: anonymous}
		if err := b.collect(ctx); err != nil {
			return err
		}
		out, err := b.pack()
		if err != nil {
			return fmt.Errorf("bundle: %w", err)
		}
		if name == "-" {
			return a.Write(out)
		}
		if err := atomicfile.Write(name, out, 0o600); err != nil {
			return fmt.Errorf("bundle: %w", err)
		}
		return a.Print(bundleAnswer{File: name, Files: b.names(), Missing: append([]string{}, b.missing...)}, func(p *ui.Page) {
			p.Linef("%s: %s", name, phrase.Count(len(b.files), "file"))
			for _, m := range b.missing {
				p.Parf(4, "  without %s", m)
			}
		})
	})
}

// bundleAnswer is `ftctl bundle -o json`.
type bundleAnswer struct {
	File    string   `json:"file"`    // path of the bundle
	Files   []string `json:"files"`   // the files in it
	Missing []string `json:"missing"` // what could not be collected, with the reason
}

// bundle collects the files of "ftctl bundle". Secrets are removed when the files are packed.
type bundle struct {
	app       *app
	anonymous bool
	scrubber  scrubber
	files     []bundleFile
	missing   []string
}

type bundleFile struct {
	name string
	data []byte
}

func (b *bundle) names() (all []string) {
	for _, f := range b.files {
		all = append(all, f.name)
	}
	return all
}

// noteMissing records that something could not be collected, and why.
func (b *bundle) noteMissing(what string, err error) {
	b.missing = append(b.missing, what+": "+strings.Join(strings.Fields(err.Error()), " "))
}

// collect gathers all files. It records failures with noteMissing, and returns an error only if ctx is cancelled.
func (b *bundle) collect(ctx context.Context) error {
	toml := b.configuration()
	c, err := b.app.cluster()
	if err != nil {
		b.noteMissing("the cluster", err)
	} else {
		b.collectCluster(ctx, c)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if toml != nil {
		b.files = append(b.files, bundleFile{"ftagent.toml", toml})
	}
	b.files = append(b.files, bundleFile{"system.txt", describeSystem()})
	if b.app.o.Journal != nil {
		log, err := b.app.o.Journal(ctx)
		if err != nil {
			b.noteMissing("journal.log", err)
		}
		if n := len(log) - journalMax; n > 0 {
			log = log[n:]
		}
		if len(log) > 0 {
			b.files = append(b.files, bundleFile{"journal.log", log})
		}
	}
	return nil
}

// configuration returns this host's configuration without secrets, or nil if it cannot be read. It also reads the secret files
// that the configuration refers to, so that the scrubber can remove their content from all other files.
func (b *bundle) configuration() []byte {
	data, err := text.ReadFile(b.app.o.ConfigFile)
	if err != nil {
		b.noteMissing("ftagent.toml", err)
		return nil
	}
	out, err := config.Public(data)
	if err != nil {
		b.noteMissing("ftagent.toml", err)
		return nil
	}
	c, err := config.Parse(b.app.o.ConfigFile, data)
	if err != nil {
		return out // An invalid configuration is still useful in a bug report.
	}
	files := []string{c.Gossip.KeyFile, c.Page.TokenFile}
	for _, n := range c.Notify {
		files = append(files, n.SecretFile)
	}
	for _, f := range c.Fence {
		files = append(files, strings.ReplaceAll(f.SecretsFile, "{host}", "*"))
	}
	for _, pattern := range files {
		names, _ := filepath.Glob(pattern) // a malformed pattern matches no file
		for _, name := range names {
			if secret, err := text.ReadFile(name); err == nil {
				b.scrubber.addSecrets(secret)
			}
		}
	}
	return out
}

// collectCluster gathers the files that come from the cluster. With --anonymous, it also chooses the replacement names.
func (b *bundle) collectCluster(ctx context.Context, c Cluster) {
	var users []string
	addUser := func(who string) {
		name, _, _ := strings.Cut(strings.TrimPrefix(who, "certificate "), "@")
		isGeneric := slices.Contains([]string{"auto", "leader", "root", "unknown"}, name)
		if ft.CheckName(name) == nil && !isGeneric {
			users = append(users, name)
		}
	}
	snap, err := c.Snapshot(ctx)
	if err != nil {
		b.noteMissing("snapshot.json", err)
	}
	events, err := collect(c.Events(ctx, wire.EventFilter{}))
	for _, e := range events {
		addUser(e.By)
	}
	b.add("events.json", jsonLines(events), err)
	audit, err := c.AuditRound(ctx, 0)
	for _, r := range audit.Records {
		addUser(r.Who)
	}
	b.add("audit.json", jsonLines(audit.Records), err)
	for _, m := range audit.Missing {
		b.noteMissing("audit of "+string(m.Host), errors.New(m.Error))
	}
	if b.anonymous {
		var guests []string
		unprotected, err := c.ProtectAll(ctx, wire.ProtectAllRequest{})
		if err != nil {
			b.noteMissing("other names for unprotected guests", err)
		}
		for _, g := range unprotected.Guests {
			guests = append(guests, g.Guest)
		}
		b.scrubber.chooseReplacements(snap, guests, users)
	}
	for _, f := range []struct {
		name string
		get  func() (any, error)
	}{
		{"version.json", func() (any, error) {
			v, err := c.Version(ctx)
			return versionAnswer{Ftctl: b.app.o.Version, Agent: &v}, err
		}},
		{"status.json", func() (any, error) { return c.Status(ctx) }},
		{"history.json", func() (any, error) { return c.History(ctx) }},
		{"plans.json", func() (any, error) { return c.Plans(ctx) }},
		{"run.json", func() (any, error) { return c.Run(ctx, operation.CurrentRun) }},
		{"voters.json", func() (any, error) { return c.Voters(ctx) }},
		{"config.json", func() (any, error) { return c.Config(ctx) }},
		{"hosts.json", func() (any, error) { return c.Checkups(ctx) }},
	} {
		v, err := f.get()
		var out []byte
		if err == nil {
			out, err = ui.EncodeJSON(v)
		}
		b.add(f.name, out, err)
	}
	// The version is 0 if the request for the snapshot has failed.
	if snap.Version != 0 {
		b.add("snapshot.json", snap.Canonical(), nil)
	}
}

// add adds a file unless data is empty, and records err unless it is nil. A partly collected file has both.
func (b *bundle) add(name string, data []byte, err error) {
	if err != nil {
		b.noteMissing(name, err)
	}
	if len(data) > 0 {
		b.files = append(b.files, bundleFile{name, data})
	}
}

// clean returns the content of a file without secrets and, with --anonymous, with names replaced.
func (b *bundle) clean(f bundleFile) ([]byte, error) {
	switch {
	case !strings.HasSuffix(f.name, ".json"):
		return []byte(b.scrubber.scrubText(string(f.data))), nil
	case f.name == "events.json" || f.name == "audit.json":
		return b.scrubber.scrubJSON(f.data, "")
	}
	out, err := b.scrubber.scrubJSON(f.data, "  ")
	if err != nil || f.name != "snapshot.json" {
		return out, err
	}
	s, err := snapshot.Decode(bytes.NewReader(out))
	return s.Canonical(), err
}

// pack returns the cleaned files as a tar.gz archive.
func (b *bundle) pack() ([]byte, error) {
	if len(b.missing) > 0 {
		b.files = append(b.files, bundleFile{"errors.txt", []byte(strings.Join(b.missing, "\n") + "\n")})
	}
	var out bytes.Buffer
	zip := gzip.NewWriter(&out)
	tarWriter := tar.NewWriter(zip)
	now := time.Now()
	for _, f := range b.files {
		data, err := b.clean(f)
		if err == nil {
			err = tarWriter.WriteHeader(&tar.Header{Name: "ftagent-bundle/" + f.name, Mode: 0o600, Size: int64(len(data)), ModTime: now})
		}
		if err == nil {
			_, err = tarWriter.Write(data)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", f.name, err)
		}
	}
	err := errors.Join(tarWriter.Close(), zip.Close())
	return out.Bytes(), err
}

// collect returns the values of a sequence. After an error, it returns the values so far and the error.
func collect[T any](all func(func(T, error) bool)) (out []T, err error) {
	for v, err := range all {
		if err != nil {
			return out, err
		}
		out = append(out, v)
	}
	return out, nil
}

// jsonLines returns one JSON value per line.
func jsonLines[T any](all []T) []byte {
	var out bytes.Buffer
	e := json.NewEncoder(&out)
	e.SetEscapeHTML(false)
	for _, v := range all {
		_ = e.Encode(v) // Encoding our own types cannot fail.
	}
	return out.Bytes()
}

// describeSystem returns this machine's architecture, CPU count, kernel, distribution and memory, as text.
func describeSystem() []byte {
	var out bytes.Buffer
	fmt.Fprintf(&out, "%s/%s, %d CPUs\n", runtime.GOOS, runtime.GOARCH, runtime.NumCPU())
	for _, name := range []string{"proc/version", "etc/os-release", "proc/meminfo"} {
		if b, err := fs.ReadFile(os.DirFS("/"), name); err == nil {
			fmt.Fprintf(&out, "\n/%s:\n%s", name, b)
		}
	}
	return out.Bytes()
}

// ReadJournal returns the agent's log from systemd's journal. It covers at most 7 days and 50,000 lines.
func ReadJournal(ctx context.Context) ([]byte, error) {
	out, err := exec.CommandContext(ctx, "journalctl", "--unit=ftagent", "--since=-7d", "--lines=50000", "--no-pager", "--no-hostname", "--output=short-iso-precise").Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return nil, fmt.Errorf("journalctl: %w (%s)", err, bytes.TrimSpace(exit.Stderr))
	}
	return out, err
}
