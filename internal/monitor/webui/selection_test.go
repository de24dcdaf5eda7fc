package webui

import (
	"net/url"
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
)

// clickFor clicks the button of a command for some selected guests.
func (d *testActions) clickFor(run, choice string, selected ...string) string {
	return d.post("preview", url.Values{"do": {"run=" + url.QueryEscape(run)}, "choice": {choice}, "selected": selected})
}

func TestOneCommandActsOnTheSelectedGuests(t *testing.T) {
	d := newTestActions(t, wire.AccessAdmin)
	wantAll(t, d.clickFor("stop ", "", "web", "scratch", "git", "--all", "nobody"), "Shut down 2 guests", "It skips scratch (not protected).", "It skips --all, nobody (no longer in the cluster under this name).")
	wantAll(t, d.answer(""), ">Shut down 2 guests</h2>", `data-state="done"`)
	wantAll(t, d.clickFor("protect  --kind mirror", "--replicas 2", "build-1", "scratch", "web"), `name="selected" value="scratch"`)
	d.clickFor("switch ", "--to host-5", "web", "git")
	d.wantRan("stop git web --dry-run", "stop git web --yes", "protect build-1 scratch --kind mirror --replicas 2 --dry-run", "switch git web --to host-5 --dry-run")
}

func TestASelectionAddsNothingElseToACommand(t *testing.T) {
	d := newTestActions(t, wire.AccessOperator)
	wantAll(t, d.clickFor("stop ", ""), "applies to none")
	wantAll(t, d.clickFor("start ", "", "web"), "applies to none")
	wantAll(t, d.clickFor("protect  --kind mirror", "", "scratch"), "is no longer available")
	wantAll(t, d.clickFor("switch ", "--to host-1", "web", "git"), "is no longer available")
	d.edit = func(s *overview.Status) { summary.Find(s, "web")[0].Name = "--all" }
	d.clickFor("stop ", "", "--all", "git")
	d.wantRan("stop --dry-run -- git --all")
	if strings.Contains(newTestActions(t, wire.AccessViewer).view(""), `type="checkbox"`) {
		t.Error("a viewer can select guests")
	}
}

// loseReplicaOfWeb leaves the mirrored guest web without a replica.
func loseReplicaOfWeb(s *overview.Status) {
	web := summary.Find(s, "web")[0]
	web.Replica, web.Protection = "", overview.ProtectionLevelDegraded
}

func TestProtectingASelectionReplacesALostReplica(t *testing.T) {
	d := newTestActions(t, wire.AccessAdmin)
	d.edit = loseReplicaOfWeb
	wantAll(t, d.clickFor("protect  --kind mirror", "", "web", "scratch"), "Protect 2 guests")
	d.wantRan("protect scratch web --kind mirror --dry-run")
}

func TestAnActionThatDoesNotApplySaysWhy(t *testing.T) {
	d := newTestActions(t, wire.AccessAdmin)
	d.edit = func(s *overview.Status) {
		loseReplicaOfWeb(s)
		summary.Find(s, "git")[0].State = overview.ServiceOff
		summary.Find(s, "wiki")[0].State = overview.ServiceDown
		summary.Find(s, "ldap")[0].Kind = ft.MechanismCOLO.String()
		summary.Find(s, "shop")[0].PreferredHost = "host-9"
	}
	for _, test := range []struct{ run, guest, why string }{
		{"protect  --kind mirror", "git", "already has a replica"},
		{"protect  --kind mirror", "mail", "already getting a replica"},
		{"protect  --kind mirror", "ldap", "a COLO pair, and not a mirrored guest"},
		{"switch ", "web", "without a replica"},
		{"switch ", "scratch", "not protected"},
		{"failback ", "git", "without a preferred host"},
		{"failback ", "shop", "the preferred host host-9 is offline"},
		{"start ", "web", "already running"},
		{"start ", "wiki", "down"},
		{"stop ", "git", "already off"},
	} {
		wantAll(t, d.clickFor(test.run, "", test.guest), "applies to none of the selected guests. It skips "+test.guest+" ("+test.why+").")
	}
	d.wantRan()
}

func TestRebootResizeAndFailback(t *testing.T) {
	d := newTestActions(t, wire.AccessAdmin)
	if strings.Contains(d.view("?guest=web"), "Fail back") {
		t.Error("a guest without a preferred host can fail back")
	}
	d.edit = func(s *overview.Status) { summary.Find(s, "web")[0].PreferredHost = "host-3" }
	d.click("?guest=web", "Fail back", "")
	d.click("?guest=web", "Reboot", "")
	wantAll(t, d.click("?guest=web", "Resize", "vdb +10GiB"), "vdb by 10 GiB, to 210 GiB")
	wantAll(t, d.click("?guest=web", "Resize", "vdc +10GiB"), "is no longer available")
	d.wantRan("failback web --dry-run", "reboot web --dry-run", "resize web vdb +10GiB --dry-run")
}
