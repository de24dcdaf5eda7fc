package agent_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"ftagent/internal/archive/store"
	"ftagent/internal/base/statefile"
	"ftagent/internal/base/tier"
	"ftagent/internal/cluster/api"
	"ftagent/internal/cluster/api/published"
	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/snapshot"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/rollback"
	"ftagent/internal/machine/virtxml/diskxml"
	"ftagent/internal/machine/virtxml/domainxml"
	"ftagent/internal/machine/virtxml/secondary"
	"ftagent/test/stored"
)

// The data that each release has stored opens completely. test/stored/README.md says what each recording contains. The expected
// content comes from that story, and from what the release's own ftctl printed.
func TestStoredDataOfEachReleaseOpens(t *testing.T) {
	tier.Check(t)
	for _, name := range stored.Clusters(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := recording{t: t, name: name, dir: stored.Unpack(t, name)}
			r.checkSettings()
			r.checkMetadata()
			r.checkRollback()
			r.checkArchive()
			synctest.Test(t, func(t *testing.T) { recording{t, name, r.dir}.checkCluster() })
		})
	}
}

// recording is an unpacked recording of a cluster.
type recording struct {
	t         *testing.T
	name, dir string
}

// since reports whether the recorded cluster was set up by the given release or a later one.
func (r recording) since(release string) bool {
	var minor, wanted int
	_, _ = fmt.Sscanf(r.name[strings.LastIndex(r.name, "-")+1:], "0.%d", &minor) // A name that does not match counts as the oldest.
	_, _ = fmt.Sscanf(release, "0.%d", &wanted)
	return minor >= wanted
}

// upgraded reports whether a later release has continued the cluster, and has switched the guest "running" over.
func (r recording) upgraded() bool { return strings.Contains(r.name, "-from-") }

func (r recording) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r recording) read(path ...string) []byte {
	r.t.Helper()
	content, err := os.ReadFile(filepath.Join(r.dir, filepath.Join(path...)))
	r.must(err)
	return content
}

func (r recording) checkSettings() {
	c, err := config.Parse("ftagent.toml", r.read("host-a/ftagent.toml"))
	r.must(err)
	if len(c.Unknown) > 0 || c.Host.Name != "host-a" || c.Host.Labels.Rack != "fd1" || len(c.Cluster.Voters) != 3 {
		r.t.Errorf("the settings are %+v", c)
	}
	dump, err := snapshot.Decode(bytes.NewReader(r.read("dump.json")))
	if err != nil || len(dump.Hosts) < 2 || len(dump.Pairs) == 0 {
		r.t.Errorf("the dump has %d hosts and %d pairs: %v", len(dump.Hosts), len(dump.Pairs), err)
	}
}

var domainUUID = regexp.MustCompile(`<uuid>(.*)</uuid>`)

// guests returns the guests and replicas of a host.
func (r recording) guests(host ft.HostID) (all []ft.Guest) {
	files, err := os.ReadDir(filepath.Join(r.dir, string(host), "libvirt"))
	r.must(err)
	for _, file := range files {
		doc := string(r.read(string(host), "libvirt", file.Name()))
		pair, err := domainxml.ReadPair(doc)
		r.must(err)
		if pair == nil { // the image server of a rollback
			continue
		}
		_, err = secondary.Read(doc, diskxml.Storage{}, fstest.MapFS{})
		r.must(err)
		all = append(all, ft.Guest{UUID: domainUUID.FindStringSubmatch(doc)[1], Name: pair.Name, Pair: pair, State: ft.GuestShutOff})
	}
	return all
}

func (r recording) checkMetadata() {
	type states = map[string]ft.ReplicationState
	want := states{
		"running on host-a": ft.Protected, "running on host-b": ft.ReplicaInSync, "off on host-a": ft.Protected, "off on host-b": ft.ReplicaInSync,
		"switched on host-a": ft.ReplicaInSync, "switched on host-b": ft.Protected, "orphan on host-b": ft.ReplicaInSync,
	}
	switch {
	case r.name == "0.1":
		want = states{"colo on host-a": ft.Protected, "colo on host-b": ft.ReplicaSyncing} // A COLO secondary never stores that it is in sync.
	case r.name == "0.2": // These replicas may be missing writes.
		for instance, state := range want {
			want[instance] = ft.ReplicaOutdated
			if state == ft.Protected {
				want[instance] = ft.NeedsResync
			}
		}
	case r.upgraded():
		maps.Copy(want, states{"running on host-a": ft.ReplicaInSync, "running on host-b": ft.Protected})
	case r.since("0.6"): // The rollback has outdated the replica.
		maps.Copy(want, states{"running on host-a": ft.NeedsResync, "running on host-b": ft.ReplicaOutdated})
	}
	got := states{}
	for _, host := range []ft.HostID{"host-a", "host-b"} {
		for _, g := range r.guests(host) {
			if g.Name != "failed" { // Some releases had given it a new replica when the recording ended.
				got[g.Name+" on "+string(host)] = g.Pair.State()
			}
		}
	}
	if diff := cmp.Diff(got, want); diff != "" {
		r.t.Errorf("the states in the metadata (-got +want):\n%s", diff)
	}
}

func (r recording) checkRollback() {
	if !r.since("0.6") {
		return
	}
	restorer := rollback.New(rollback.Options{Files: statefile.Dir(filepath.Join(r.dir, "host-a/data"))})
	all := restorer.All()
	if len(all) != 1 || all[0].Guest != "running" || all[0].Stage != ft.RestoreWriting || all[0].Source.Point != 1 || !restorer.KeepsGuestOff(all[0].UUID) {
		r.t.Errorf("the restores are %+v, want one that is writing the first restore point and keeps its guest off", all)
	}
}

func (r recording) checkArchive() {
	if !r.since("0.5") {
		return
	}
	settings, err := config.ParseArchive("archive.toml", r.read("archive/archive.toml"))
	if err != nil || settings.Every != 15*time.Second {
		r.t.Errorf("the archive's settings are %+v: %v", settings, err)
	}
	type point struct {
		Number int
		Taken  time.Time
	}
	var printed struct {
		Guests []struct {
			UUID string
			List []point
		}
	}
	r.must(json.Unmarshal(r.read("answers/points.json"), &printed))
	archive := store.Store{Dir: filepath.Join(r.dir, "archive/data")}
	release, err := archive.Own()
	r.must(err)
	defer release()
	guest, err := archive.Guest(printed.Guests[0].UUID)
	r.must(err)
	points, err := guest.Points()
	r.must(err)
	var got []point
	for _, p := range points {
		r.must(guest.Verify(r.t.Context(), p))
		got = append(got, point{p.Number, p.Taken})
	}
	if diff := cmp.Diff(got, printed.Guests[0].List); diff != "" || len(got) < 3 {
		r.t.Fatalf("%d restore points (-got +want):\n%s", len(got), diff)
	}
	if !r.since("0.8") {
		return
	}
	if held := points[1]; held.HoldReason != "for the audit" || held.KeepS < 90*24*3600 {
		r.t.Errorf("the second restore point is %+v, want it held for 90 days", held)
	}
	isOfTheInstant := func(p store.Point) bool { return p.Instant != "" && len(p.With) == 1 && p.Disks[0].Encrypted }
	if !slices.ContainsFunc(points, isOfTheInstant) {
		r.t.Errorf("the restore points are %+v, want an encrypted one that shares its instant with another guest", points)
	}
}

// events returns the events that the release's ftctl printed.
func (r recording) events() (all []ft.Event) {
	for line := range strings.Lines(string(r.read("answers/events.json"))) {
		var e ft.Event
		r.must(snapshot.UnmarshalStrict([]byte(line), &e))
		all = append(all, e)
	}
	return all
}

// checkCluster starts today's agents on the data directories of host-a and host-b, as after a power cut. host-c stays dead.
func (r recording) checkCluster() {
	t, printed := r.t, r.events()
	elapse(time.Until(printed[len(printed)-1].At)+time.Hour, "the clock of the bubble begins before the recording")
	c := newCluster(t)
	c.voters, c.policy = "abc", "[failover]\nmode = 'confirm'\n"
	c.joins = map[string]string{"a": `"10.0.0.2:7946"`, "b": `"10.0.0.1:7946"`}
	for i, letter := range []string{"a", "b"} {
		n := c.nodes[letter]
		n.rack = fmt.Sprint("fd", i+1)
		n.epoch = uint64(time.Now().Unix())
		c.net.Cut(n.ip, "10.77.0.13") // the recorded address of host-c
		n.bootID = "a later boot"
		n.KVM().Pools[0].Dir = "/var/lib/libvirt/images" // The metadata have digests of the images' paths.
		r.must(os.CopyFS(filepath.Join(c.dir, n.ip), os.DirFS(filepath.Join(r.dir, string(n.name), "data"))))
		if r.since("0.7") { // The host has missed the last change of a setting. Raising the ledger's version must not undo that change.
			r.must(os.WriteFile(filepath.Join(c.dir, n.ip, config.SettingsFile), []byte(`{"values": {"verify.every": "\"3d\""}}`), 0o600))
		}
		examples, err := n.Guests(t.Context())
		r.must(err)
		for _, g := range examples {
			n.Remove(g.UUID)
		}
		for _, g := range r.guests(n.name) {
			n.Start(g)
		}
	}
	c.start("ab")
	c.settledWith("a", func(s overview.Status) bool { return s.Settled })
	c.awaitLedgerVersion("ab", ft.LedgerMinimum)
	client := c.nodes["a"].client

	var got []ft.Event
	for e, err := range client.Events(t.Context(), wire.EventFilter{}) {
		r.must(err)
		got = append(got, e)
	}
	// The events after the snapshot are derived from their entries again, with today's wording and details.
	derived := []string{"Text", "Remedy", "Guest", "From"}
	if !r.since("0.2") {
		derived = append(derived, "Outcome")
	}
	if !r.since("0.4") {
		derived = append(derived, "Switch")
	}
	if diff := cmp.Diff(got[:min(len(got), len(printed))], printed, cmpopts.IgnoreFields(ft.Event{}, derived...)); diff != "" {
		t.Errorf("the events (-got +want):\n%s", diff)
	}
	status, err := client.Status(t.Context())
	r.must(err)
	if status.Controls == nil || len(status.Controls.Cordons) != 1 || status.Controls.Cordons[0].Reason != "from the first day" {
		t.Errorf("the operators' controls are %+v", status.Controls)
	}
	configuration, err := client.Configuration(t.Context())
	r.must(err)
	if rules := configuration.Rules; r.since("0.5") && (len(rules) != 1 || rules[0].Pattern != "db-*" || rules[0].Replicas != 2) {
		t.Errorf("the standing rules are %+v", rules)
	}
	if every, isSet := configuration.Settings["verify.every"]; isSet != r.since("0.7") || strings.Contains(every, "3d") {
		t.Errorf("the cluster's settings are %v", configuration.Settings)
	}
	if r.since("0.8") {
		r.checkTasks(client)
		r.checkOutages(client)
	}
	if r.since("0.2") {
		r.checkFailovers(c)
	}
	if _, err := os.Stat(filepath.Join(c.dir, c.nodes["a"].ip, "copies")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the migrations have not run: %v", err)
	}
	for line := range strings.Lines(c.log.String()) {
		if strings.Contains(line, `"level":"error"`) || strings.Contains(line, "cannot be read") {
			t.Errorf("an agent has logged %s", line)
		}
	}
}

// checkTasks checks that the tasks which had ended are still listed.
func (r recording) checkTasks(client *api.Client) {
	var printed published.TaskList
	r.must(json.Unmarshal(r.read("answers/tasks.json"), &printed))
	got, err := client.Operations(r.t.Context())
	r.must(err)
	if len(printed.Tasks) == 0 {
		r.t.Error("the recording has no tasks")
	}
	for _, task := range printed.Tasks {
		if !slices.ContainsFunc(got.Operations, func(o wire.OperationStatus) bool { return o.ID == task.ID }) {
			r.t.Errorf("the task %+v is missing", task)
		}
	}
}

// checkOutages checks that the report still has the periods that had ended, such as the outage of the guest "failed".
func (r recording) checkOutages(client *api.Client) {
	var printed published.Report
	r.must(json.Unmarshal(r.read("answers/report.json"), &printed))
	got, err := client.GetReport(r.t.Context(), published.ReportRequest{})
	r.must(err)
	if printed.Total.Outages == 0 || got.Total.Taken < printed.Total.Taken {
		r.t.Errorf("the totals were %+v, and are %+v", printed.Total, got.Total)
	}
	periods := map[string][]published.ReportedPeriod{}
	for _, g := range got.Guests {
		periods[g.Name] = g.Periods
	}
	for _, g := range printed.Guests {
		for _, want := range g.Periods {
			isKept := slices.ContainsFunc(periods[g.Name], func(p published.ReportedPeriod) bool { return cmp.Equal(p, want) })
			if !want.Ongoing && !isKept {
				r.t.Errorf("%s has the periods %+v, want %+v among them", g.Name, periods[g.Name], want)
			}
		}
	}
}

// checkFailovers checks where the ledger lets each guest run, and whether the guest whose host is dead can be failed over.
func (r recording) checkFailovers(c *cluster) {
	t, client := r.t, c.nodes["a"].client
	want := map[string]ft.HostID{"running": "host-a", "off": "host-a", "switched": "host-b", "failed": "host-a", "orphan": "host-c"}
	if r.upgraded() {
		want["running"] = "host-b"
	}
	for _, name := range slices.Sorted(maps.Keys(want)) {
		if view, err := client.FailoverStatus(t.Context(), name); err != nil || view.Record.Host != want[name] {
			t.Errorf("%s belongs on %q, want %s: %v", name, view.Record.Host, want[name], err)
		}
	}
	isOutdated := r.name == "0.2"
	request := wire.FailoverRequest{Pair: "orphan", Force: true}
	if isOutdated {
		elapse(time.Minute, "no wait ends the refusal")
		if _, err := client.StartFailover(t.Context(), request); !ft.HasCode(err, ft.FaultRefused) {
			t.Errorf("the failover to a replica that may be missing writes: got %v, want a refusal", err)
		}
		request.Outdated = true
	}
	c.within(2*time.Minute, "the failover of orphan", func() error {
		_, err := client.StartFailover(t.Context(), request)
		return err
	})
	uuid := domainUUID.FindSubmatch(r.read("host-b/libvirt/orphan.xml"))[1]
	c.within(2*time.Minute, "orphan runs on host-b", func() error {
		if serving := c.sim.Serving(string(uuid)); !slices.Equal(serving, []ft.HostID{"host-b"}) {
			return fmt.Errorf("it serves on %v", serving)
		}
		return nil
	})
}
