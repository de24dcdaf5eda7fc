//go:build lab

package mixed

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// site is a cluster whose hosts b, d and f have the mirrored guests web and db. These three hosts run in one process, and keep
// their version. The voters host-a, host-c and host-e hold no replicas, and can be upgraded.
type site struct {
	*cluster
	commands io.Writer
	answers  *bufio.Scanner
}

var siteHosts = []string{"b", "d", "f"}

// newSite returns a site in which b, d and f have the given version. Of the voters only host-a is upgraded, and host-c leads.
func newSite(t *testing.T, version string) site {
	t.Helper()
	c := newCluster(t)
	c.addFenceDevice()
	c.start(older, voters...)
	args := []string{"site", version}
	for _, h := range siteHosts {
		args = append(args, c.configFile(h))
		c.versions[h] = version
	}
	cmd := exec.CommandContext(t.Context(), program(t, version, "host"), args...)
	commands, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	answers, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	c.startLogged(cmd, siteHosts[0])
	t.Cleanup(func() { _ = cmd.Wait() }) // The end of the test's context has killed it.
	c.inSite = len(siteHosts)
	c.settled()
	for _, h := range voters {
		c.must(older, "cordon", "host-"+h)
	}
	s := site{c, commands, bufio.NewScanner(answers)}
	for _, name := range []string{"web", "db"} {
		c.must(older, "protect", name, "--kind", "mirror", "--yes")
	}
	c.start(today, "a")
	c.lead("c")
	s.awaitProtected()
	return s
}

// fenceAgent is a fence device that only remembers which hosts it has switched off, in files beside itself.
const fenceAgent = `#!/bin/sh
eval "$(grep -E '^(action|nodename)=')"
case $action in
off) : >"$0-$nodename" ;;
status) [ ! -e "$0-$nodename" ] || exit 2 ;;
esac
`

// addFenceDevice gives every host a fence device. Without one, no guest is failed over, because this machine's kernel still
// responds for a host that has lost its power.
func (c *cluster) addFenceDevice() {
	c.t.Helper()
	agent := filepath.Join(c.dir, "fence")
	if err := os.WriteFile(agent, []byte(fenceAgent), 0o700); err != nil {
		c.t.Fatal(err)
	}
	for _, h := range strings.Split(hosts, "") {
		text, err := os.ReadFile(c.configFile(h))
		if err != nil {
			c.t.Fatal(err)
		}
		c.write(h+".toml", fmt.Sprintf("%s[[fence]]\nagent = %q\noptions = { plug = \"{host}\" }\n", text, agent))
	}
}

// tell has the site's process execute a command.
func (s site) tell(command string) {
	s.t.Helper()
	if _, err := fmt.Fprintln(s.commands, command); err != nil || !s.answers.Scan() {
		s.t.Fatalf("the site has not executed %q: %v\n%s", command, err, s.ends())
	}
}

// guest returns the status of a guest.
func (s site) guest(name string) overview.GuestStatus {
	guests := s.status().Guests
	if i := slices.IndexFunc(guests, func(g overview.GuestStatus) bool { return g.Name == name }); i >= 0 {
		return guests[i]
	}
	return overview.GuestStatus{}
}

// awaitProtected waits until both guests run with a replica in sync, and no plan runs. It returns the status of web.
func (s site) awaitProtected() (web overview.GuestStatus) {
	s.t.Helper()
	s.until("both guests are protected", func() bool {
		status, protected := s.status(), 0
		for _, g := range status.Guests {
			if g.Name == "web" {
				web = g
			}
			if g.State == overview.ServiceRunning && g.IsReplicated() {
				protected++
			}
		}
		return protected == 2 && status.Settled && (status.Run == nil || status.Run.Outcome != ft.RunRunning)
	})
	return web
}

// awaitWeb waits until web has a state on a host.
func (s site) awaitWeb(state overview.Service, host ft.HostID) {
	s.t.Helper()
	s.until(fmt.Sprintf("web is %v on %s", state, host), func() bool {
		web := s.guest("web")
		return web.State == state && web.Host == host
	})
}

// route is the way of a command: the version of ftctl, the host on which it runs, and the leader.
type route struct{ ftctl, agent, leader string }

// use makes the next commands take a route.
func (s site) use(r route) {
	s.t.Helper()
	s.log(fmt.Sprintf("ftctl: %s, its agent: %s, the leader: %s", r.ftctl, s.versions[r.agent], s.versions[r.leader]))
	s.lead(r.leader)
	s.contact = r.agent
}

// The commands on which an operator depends work with every combination of versions, until the upgrade is finished.
func TestCommandsDuringAnUpgrade(t *testing.T) {
	for version, routes := range map[string][]route{
		older: {{today, "e", "c"}, {today, "a", "a"}},
		today: {{today, "a", "c"}, {today, "e", "a"}, {today, "a", "a"}, {older, "e", "a"}},
	} {
		t.Run(version, func(t *testing.T) {
			s := newSite(t, version)
			for _, r := range routes {
				s.use(r)
				s.operate(r.ftctl)
				if out := s.must(r.ftctl, "operations"); !strings.Contains(out, "drain") {
					t.Errorf("ftctl operations does not list the drain:\n%s", out)
				}
				s.failOver(r.ftctl)
				if version == today && r.ftctl == today {
					s.shutDown()
				}
			}
			s.awaitLedger(ft.LedgerMinimum)
		})
	}
}

// operate runs the commands for planned changes with ftctl of a version, and checks their effects.
func (s site) operate(version string) {
	s.t.Helper()
	web := s.awaitProtected()
	if out, _ := s.ask(version, "status", "web"); !strings.Contains(out, string(web.Host)) { // The exit code is about the cordons.
		s.t.Errorf("the status does not show the host of web:\n%s", out)
	}
	for _, target := range []string{"web", "--all"} {
		s.must(version, "stop", target, "--yes")
		s.awaitWeb(overview.ServiceOff, web.Host)
		s.must(version, "start", target, "--yes")
		s.awaitWeb(overview.ServiceRunning, web.Host)
		web = s.awaitProtected()
	}

	s.must(version, "switch", "web", "--dry-run")
	s.must(version, "switch", "web", "--yes")
	s.awaitWeb(overview.ServiceRunning, web.Replica)
	web = s.awaitProtected()

	s.must(version, "drain", string(web.Host), "--primaries", "--dry-run")
	s.must(version, "drain", string(web.Host), "--primaries", "--yes")
	if now := s.awaitProtected(); now.Host == web.Host || now.Replica == web.Host {
		s.t.Errorf("after the drain of %s, web is on %s and %s", web.Host, now.Host, now.Replica)
	}
	s.must(version, "drain", "--abort", string(web.Host))

	s.must(version, "pause")
	if controls := s.status().Controls; controls == nil || controls.Pause == nil {
		s.t.Errorf("the controls are %+v, want a pause", controls)
	}
	s.must(version, "resume")
}

// failOver cuts the power of web's host, fails its guests over, and restores the power.
func (s site) failOver(version string) {
	s.t.Helper()
	web := s.awaitProtected()
	s.tell("off " + string(web.Host))
	s.until(string(web.Host)+" is missed", func() bool {
		status := s.status()
		host := status.HostsByName()[web.Host]
		return host != nil && host.State != ft.StateAlive
	})
	s.must(version, "fence", string(web.Host), "--yes")
	// Until it was fenced, the host has looked like one that runs without its agent. --force says that it has restarted no guest.
	s.must(version, "failover", "web", "--force", "--yes")
	s.awaitWeb(overview.ServiceRunning, web.Replica)
	if s.guest("db").Host == web.Host {
		s.must(version, "failover", "--all", string(web.Host), "--force", "--yes")
	}
	if err := os.Remove(filepath.Join(s.dir, "fence-"+string(web.Host))); err != nil {
		s.t.Fatal(err)
	}
	s.tell("on " + string(web.Host))
	s.settled()
	s.until("the old copies are gone", func() bool { // After a forced failover, they may hold unique writes and stay until they are discarded.
		status := s.status()
		for _, old := range status.StaleCopies {
			_, _ = s.ask(version, "discard", old.Name, string(old.Host), "--yes") // The leader may be reusing it as a replica.
		}
		return len(status.StaleCopies) == 0
	})
	s.awaitProtected()
}

// shutDown reboots web's host in an orderly way, and checks that web moves away first.
func (s site) shutDown() {
	s.t.Helper()
	web := s.awaitProtected()
	file := s.configFile(strings.TrimPrefix(string(web.Host), "host-"))
	if out, err := command(s.t, s.dir, program(s.t, today, "ftagent"), "prepare-shutdown", "--config", file); err != nil {
		s.t.Fatalf("%v\n%s", err, out)
	}
	s.awaitWeb(overview.ServiceRunning, web.Replica)
	s.tell("off " + string(web.Host))
	s.tell("on " + string(web.Host))
	s.settled()
	s.awaitProtected()
}

// A cancellation ends a drain, under a leader of either version.
func TestCancelDuringAnUpgrade(t *testing.T) {
	s := newSite(t, older)
	s.tell("slow 1h")
	for _, r := range []route{{today, "e", "c"}, {today, "e", "a"}, {today, "a", "a"}, {older, "e", "a"}} {
		s.use(r)
		web := s.awaitProtected()
		ended := make(chan error, 1)
		go func() {
			_, err := s.ask(r.ftctl, "drain", string(web.Replica), "--yes")
			ended <- err
		}()
		s.until("the drain's plan runs", func() bool { run := s.status().Run; return run != nil && run.Running > 0 })
		s.must(r.ftctl, "cancel", "--abort-running")
		s.until("the drain ends", func() bool { return len(ended) > 0 })
		if err := <-ended; err == nil || !strings.Contains(err.Error(), "cancelled") {
			t.Errorf("the drain has ended with %v, want an error about its cancellation", err)
		}
		s.must(r.ftctl, "drain", "--abort", string(web.Replica))
		if now := s.awaitProtected(); now.Replica != web.Replica {
			t.Errorf("the replica has moved from %s to %s", web.Replica, now.Replica)
		}
	}
}

// A new leader resumes a task of the previous release. It ends the task in a way that the older voters apply too.
func TestANewLeaderResumesAnOlderTask(t *testing.T) {
	s := newSite(t, older)
	s.must(today, "stop", "db", "--yes")
	s.tell("slow 1h")
	task := s.request(http.MethodPut, "/guests/web/protection", `{"replicas": 2}`)
	if task.State != published.TaskRunning {
		t.Fatalf("got %+v, want a running task", task)
	}
	path := "/tasks/" + task.ID
	s.lead("a")
	if task = s.request(http.MethodGet, path, ""); task.State != published.TaskRunning {
		t.Fatalf("got %+v under the new leader, want a running task", task)
	}
	s.must(today, "cancel", task.ID, "--abort-running")
	s.until("the task ends", func() bool { task = s.request(http.MethodGet, path, ""); return task.State != published.TaskRunning })
	if task.Error == nil || !strings.Contains(fmt.Sprint(*task.Error), "cancelled") {
		t.Errorf("got %+v, want an error about its cancellation", task)
	}
	if started := s.request(http.MethodPost, "/guests/db/start?wait_s=30", ""); started.State != published.TaskDone {
		t.Errorf("the new leader's own task is %+v, want it done", started)
	}
	results := func() (all []string) {
		for line := range strings.Lines(s.must(today, "events", "-o", "json")) {
			if strings.Contains(line, "the request to") {
				all = append(all, line)
			}
		}
		return all
	}
	underNewLeader := results()

	s.lead("c")
	if got := s.request(http.MethodGet, path, ""); got.State != task.State || !got.Ended.Equal(task.Ended) {
		t.Errorf("the older voter has %+v, want %+v", got, task)
	}
	if got := results(); len(got) == 0 || !slices.Equal(got, underNewLeader) {
		t.Errorf("the older voter has the events %q, want %q", got, underNewLeader)
	}
}

// request sends a request to the published API of host-e, and returns the task in its response.
func (s site) request(method, path, body string) (task published.Task) {
	s.t.Helper()
	client := http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", s.socket("e"))
	}}}
	defer client.CloseIdleConnections()
	s.until(method+" "+path, func() bool {
		request, err := http.NewRequestWithContext(s.t.Context(), method, "http://localhost/v1/cluster"+path, strings.NewReader(body))
		if err != nil {
			s.t.Fatal(err)
		}
		response, err := client.Do(request)
		if err != nil {
			s.t.Fatal(err)
		}
		defer func() { _ = response.Body.Close() }() // read-only
		text, err := io.ReadAll(response.Body)
		if response.StatusCode == http.StatusServiceUnavailable {
			return false
		}
		if err != nil || response.StatusCode >= http.StatusBadRequest || json.Unmarshal(text, &task) != nil {
			s.t.Fatalf("%s %s: %s, %v: %s", method, path, response.Status, err, text)
		}
		return true
	})
	return task
}
