//go:build !race

package main

import (
	"context"
	"crypto/x509/pkix"
	"fmt"
	"html"
	"net"
	"net/url"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"ftagent/internal/base/tier"
	"ftagent/internal/cluster/api"
	"ftagent/internal/cluster/api/apitest"
	"ftagent/internal/ctl"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/monitor/webui/webuitest"
)

// terminal receives the lines of ftctl web.
type terminal chan string

func (c terminal) Write(line []byte) (int, error) {
	c <- string(line)
	return len(line), nil
}

// web runs ftctl web with the certificate of a role until the test ends, and returns its link. The person is called as the role is.
func (o *owner) web(role wire.Access) string {
	t := o.t
	cert, key, err := o.room.ca.Issue(role.String(), apitest.Cert{Names: []string{}, Role: wire.RoleURI + role.String(), Extensions: []pkix.Extension{wire.RoleExtension}})
	if err != nil {
		t.Fatal(err)
	}
	_, tls, err := api.LoadTLS(o.room.ca.File(), cert, key, "")
	if err != nil {
		t.Fatal(err)
	}
	laptop, err := o.room.net.Listen(fmt.Sprintf("127.0.0.9:%d", role))
	if err != nil {
		t.Fatal(err)
	}
	connect := func(to ctl.Target) (ctl.Cluster, error) { // the agents' network is in memory
		return api.NewClient(api.Options{
			Addr: o.room.agents[0].config.API.Bind, Host: ft.HostID(to.Host), TLS: tls, Reason: to.Reason,
			Dial: func(ctx context.Context, _, address string) (net.Conn, error) { return laptop.Dial(ctx, address) },
		})
	}
	said := make(terminal, 1000)
	var wg sync.WaitGroup
	wg.Go(func() {
		defer close(said)
		ctl.Run(t.Context(), ctl.Options{Args: []string{"web", "--host", "host-a"}, Stdout: said, Stderr: os.Stderr, Connect: connect})
	})
	t.Cleanup(wg.Wait)
	return strings.TrimSpace(strings.TrimPrefix(<-said, "In a browser: "))
}

// webUser uses ftctl web without a browser.
type webUser struct {
	webuitest.Session
	t *testing.T
}

func ownerWithWebUI(t *testing.T) (*owner, webUser) {
	o := newOwnerWho(t, func(*owner) {})
	o.await("a leader", settled)
	return o, webUser{webuitest.LogIn(t, o.web(wire.AccessAdmin)), t}
}

// awaits loads a view until it matches a pattern, and returns the pattern's last group.
func (u webUser) awaits(view, pattern string) string {
	u.t.Helper()
	var found []string
	err := until(u.t.Context(), pattern, func() error {
		page := u.Get(view)
		if found = regexp.MustCompile(pattern).FindStringSubmatch(page); found == nil {
			return fmt.Errorf("the page is %s", page)
		}
		return nil
	})
	if err != nil {
		u.t.Fatal(err)
	}
	return html.UnescapeString(found[len(found)-1])
}

// dialog is the dialog of one job, as if in a tab of its own.
type dialog struct {
	webUser
	job, typed string
}

// clicks clicks the button with the given title. selected names the guests that are selected in the table.
func (u webUser) clicks(view, title, choice string, selected ...string) dialog {
	u.t.Helper()
	key := u.awaits(view, `name="do" value="([^"]*)" data-key="[^"]*" aria-label="`+regexp.QuoteMeta(title)+`"`)
	page := u.Post("preview", url.Values{"do": {key}, "choice": {choice}, "selected": selected})
	d := dialog{webUser: u, job: regexp.MustCompile(`name="job" value="(\d+)"`).FindStringSubmatch(page)[1]}
	if typed := regexp.MustCompile(`type <code>(.*?)</code>`).FindStringSubmatch(page); typed != nil {
		d.typed = typed[1]
	}
	return d
}

// shows waits until the dialog is idle, and requires its state and patterns in its content.
func (d dialog) shows(state string, patterns ...string) dialog {
	d.t.Helper()
	content := d.awaits("?job="+d.job, `(?s)<dialog [^>]*data-state="\w+">.*</dialog>`)
	for _, pattern := range append(patterns, `data-state="`+state+`"`) {
		if !regexp.MustCompile(pattern).MatchString(content) {
			d.t.Fatalf("the dialog lacks %s:\n%s", pattern, content)
		}
	}
	return d
}

func (d dialog) confirms() dialog {
	d.t.Helper()
	d.shows("asking").Post("confirm", url.Values{"job": {d.job}, "typed": {d.typed}})
	return d
}

// does requires an action to succeed after one confirmation.
func (u webUser) does(view, title, choice string, selected ...string) {
	u.t.Helper()
	u.clicks(view, title, choice, selected...).confirms().shows("done")
}

func (o *owner) awaitRest(guest string, host ft.HostID) {
	o.t.Helper()
	o.awaitGuest(guest, "its protection on "+string(host), func(g *overview.GuestStatus) bool {
		return g.Host == host && summary.DisplayStateOf(g) == summary.Protected && g.Reason+g.Detail == ""
	})
}

const asksAgain = "The cluster has changed, so nothing was done"

func TestTheWebUIAsksAgainIfTheEffectHasChanged(t *testing.T) {
	tier.Check(t)
	t.Parallel()
	o, ann := ownerWithWebUI(t)
	const web = "?guest=web-b"
	o.types("protect web-b --to host-d --yes")
	o.awaitRest("web-b", "host-b")

	first := ann.clicks(web, "Resize web-b", "vda +10GiB").shows("asking", "from 20 GiB to 30 GiB")
	second := ann.clicks(web, "Resize web-b", "vda +10GiB").shows("asking", "from 20 GiB to 30 GiB")
	first.confirms().shows("done")
	second.confirms().shows("asking", asksAgain, "from 30 GiB to 40 GiB", "vda by 10 GiB, to 40 GiB")
	o.wants("resize web-b vda 30GiB --dry-run", "has 30 GiB already")
	second.confirms().shows("done")
	o.wants("resize web-b vda 40GiB --dry-run", "has 40 GiB already")

	o.awaitRest("web-b", "host-b")
	move := ann.clicks(web, "Move web-b", "").shows("asking", "host-b to host-d")
	o.types("switch web-b --yes")
	o.awaitRest("web-b", "host-d")
	move.confirms().shows("asking", asksAgain, "host-d to host-b")
	o.awaitRest("web-b", "host-d")
	move.confirms().shows("done")
	o.awaitRest("web-b", "host-b")

	rebalance := ann.clicks("?tab=placement", "Rebalance the cluster", "").shows("asking")
	if said, code := o.run("pair set db --primary host-a/other-a --secondary host-b/other-b"); code != 0 { // Both hosts are in one rack.
		t.Fatal(said)
	}
	ann.awaits("", "db</a> both instances in rack fd1")
	rebalance.confirms().shows("asking", asksAgain, `db +host-b \(fd1\) → `)
	ann.awaits("", "db</a> both instances in rack fd1")
	rebalance.confirms().shows("done", "1 move done")
}

func TestOneConfirmationInTheWebUIIsEnough(t *testing.T) {
	tier.Check(t)
	t.Parallel()
	o, ann := ownerWithWebUI(t)
	const web = "?guest=web-b"
	ann.does("", "Protect the selected guests", "", "web-a", "web-c")
	ann.does(web, "Protect web-b", "")
	for _, step := range []struct {
		title, choice string
		host          ft.HostID
	}{
		{"Move web-b", "--to host-a", "host-a"}, // This takes two switchovers.
		{"Add replicas to web-b", "", "host-a"},
		{"Verify web-b", "", "host-a"},
		{"Reboot web-b", "", "host-a"},
	} {
		ann.does(web, step.title, step.choice)
		o.awaitRest("web-b", step.host)
	}
	o.types("protect web-b --prefer host-f --yes")
	ann.does(web, "Fail back web-b", "")
	o.awaitRest("web-b", "host-f")
	for _, title := range []string{"Shut down web-b", "Start web-b", "Power off web-b", "Start web-b"} {
		ann.does(web, title, "")
	}
	o.awaitRest("web-b", "host-f")
	for _, title := range []string{"Move", "Shut down", "Start"} {
		ann.does("", title+" the selected guests", "", "web-a", "web-c")
	}
	ann.does("?tab=placement", "Rebalance the cluster", "--even")
	ann.does("?tab=placement", "Rebalance the cluster", "--switch")
	ann.does(web, "Unprotect web-b", "")
	o.types("protect web-b --yes")
	o.awaitGuest("web-b", "its protection", func(g *overview.GuestStatus) bool { return summary.DisplayStateOf(g) == summary.Protected })
	ann.does("?tab=placement", "Pause all moves", "")
	o.power(ann.awaits(web, `All guests</a> · <a href="[^"]*">([^<]*)`), false)
	ann.does(web, "Fail over web-b", "")
}

func TestDrainInTheWebUI(t *testing.T) {
	tier.Check(t)
	t.Parallel()
	o, ann := ownerWithWebUI(t)
	const host, placement = "?host=host-b", "?tab=placement"
	o.types("protect web-b --to host-d --yes", "protect other-b --to host-d --yes", "protect web-d --to host-b --yes")
	o.awaitRest("web-b", "host-b")
	o.awaitRest("other-b", "host-b")
	o.awaitRest("web-d", "host-d")

	const plan = `(?s)<h2 id="plan">.*</table>`
	before := ann.awaits(placement, plan)
	ann.clicks(host, "Drain host-b", "").shows("asking", "web-d")
	if after := ann.awaits(placement, plan); after != before || strings.Contains(ann.Get(placement), `data-key="Apply"`) {
		t.Errorf("the dry run has changed the plan from\n%s\nto\n%s", before, after)
	}

	o.types("pause")
	ann.clicks(host, "Drain host-b", "").shows("refused", `<pre>[^<]*paused`)
	ann.does("", "Resume all moves", "")

	o.room.sim.SlowCopies(time.Hour)
	drain := ann.clicks(host, "Drain host-b", "").confirms()
	ann.awaits("", "is moving to host-d")
	if page, err := get("http://" + o.room.page.Addr().String()); err != nil || !strings.Contains(page, "<strong>drain host-b with its guests") {
		t.Errorf("the read-only page lacks the drain: %v\n%s", err, page)
	}
	bob := webUser{webuitest.LogIn(t, o.web(wire.AccessOperator)), t}
	o.room.sim.SlowCopies(0) // This applies only to later copies.
	bob.does("", "Cancel operation “drain host-b with its guests”", "--abort-running")
	drain.shows("failed", "cancelled")
	bob.awaits("", `id="ended"><li [^\n]*drain host-b[^\n]*>cancelled<`)

	o.awaitRest("web-b", "host-b") // The replica of a cancelled switchover is resynced.
	o.awaitRest("other-b", "host-b")
	ann.does(host, "Drain host-b", "")
	ann.does(host, "Reopen host-b", "")
}
