//go:build lab && !race

package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
	"ftagent/test/pagetest"
)

// ownerWithBrowser starts the browser first, which would starve the agents of a small machine.
func ownerWithBrowser(t *testing.T) (*owner, context.Context) {
	browser := pagetest.NewBrowser(t)
	o := newOwnerWho(t, func(*owner) {})
	o.await("a leader", settled)
	return o, browser
}

func TestBrowserActsOnAGuest(t *testing.T) {
	o, browser := ownerWithBrowser(t)
	ann := pagetest.NewPerson(browser, t, o.web(wire.AccessAdmin))
	o.room.sim.SlowCopies(10 * time.Second)
	ann.Begins("Protect web-b")
	ann.Sees("#job .command", "ftctl protect web-b --kind mirror --replicas 1 --host host-a")
	ann.Examines("asking")
	o.wants("status web-b", "runs without protection")
	ann.Types("#reason", "it earns money")
	ann.Confirms()
	pagetest.Do(ann.Tab, t, chromedp.Reload())
	ann.Sees("#job #output", "Copying")
	ann.Examines("running")
	ann.Finds("done")
	o.room.sim.SlowCopies(0)
	o.wants("audit", `certificate admin .* protect .*it earns money`)

	ann.Visits("?guest=web-b")
	ann.Begins("Move web-b")
	ann.Chooses("--to host-f")
	ann.Finishes()
	o.protectedOn("host-f")
	ann.Does("Add replicas to web-b")
	atRest := func(g *overview.GuestStatus) bool {
		return g.State == overview.ServiceRunning && len(summary.SetOfGuest(g).InSync()) == 2 && g.Reason+g.Detail == ""
	}
	o.awaitGuest("web-b", "two replicas", atRest)
	verifiesByKeyboard(t, ann)
	ann.Examines("actions")

	ann.Does("Shut down web-b")
	o.wants("status web-b", "is off")
	ann.Does("Start web-b")
	o.awaitGuest("web-b", "two replicas", atRest)
	ann.Begins("Power off web-b")
	ann.Types("#typed", "web"+kb.Enter)
	ann.Sees("#remark", "not the name")
	ann.Types("#typed", "-b")
	ann.Finishes()
	ann.Does("Start web-b")
	o.awaitGuest("web-b", "two replicas", atRest)

	o.types("pause") // so that the guest waits for its owner
	o.power("host-f", false)
	ann.Visits("")
	ann.Begins("Fail over web-b")
	ann.Types("#typed", "web-b")
	ann.Finishes()
	ann.Sees("#trouble", "running again")
	ann.Examines("overview")
}

func TestBrowserActsOnSeveralGuests(t *testing.T) {
	o, browser := ownerWithBrowser(t)
	ann := pagetest.NewPerson(browser, t, o.web(wire.AccessAdmin))
	ann.Clicks("[name=selected][value=web-b]")
	ann.Clicks("[name=selected][value=other-b]")
	ann.Does("Protect the selected guests")
	o.protectedOn("host-b")
	o.wants("status other-b", "is protected")

	ann.Visits("?guest=web-b")
	ann.Sees("#rate", "iB/s")
	ann.Does("Reboot web-b")
	ann.Begins("Resize web-b")
	ann.Chooses("vda +10GiB")
	ann.Finishes()
	o.types("protect web-b --prefer host-f --yes")
	ann.Does("Fail back web-b")
	o.protectedOn("host-f")
	ann.Begins("Unprotect web-b")
	ann.Types("#typed", "web-b")
	ann.Finishes()
	o.wants("status web-b", "runs without protection")
	ann.Visits("?host=host-f")
	ann.Sees("#table", "web-b")
}

func TestBrowserCancelsAnOperationOfAnotherUser(t *testing.T) {
	o, browser := ownerWithBrowser(t)
	o.types("protect web-a --yes")
	o.room.sim.SlowCopies(time.Hour)
	ann := pagetest.NewPerson(browser, t, o.web(wire.AccessAdmin))
	ann.Begins("Protect web-b")
	ann.Types("#reason", "it earns <b>money")
	ann.Confirms()
	bob := pagetest.NewPerson(browser, t, o.web(wire.AccessOperator))
	bob.Sees("#operations li:has(progress)", "(it earns <b>money)")
	bob.Examines("operations")
	bob.Begins("Cancel operation “protect web-b with 1 replica”")
	bob.Examines("cancel")
	bob.Finishes()
	bob.Visits("?guest=web-b")
	bob.Sees("#ended li:has(.cancelled)", "protect web-b")
	bob.Examines("cancelled")
}

func TestBrowserTellsWhatADrainAndItsCancellationDo(t *testing.T) {
	o, browser := ownerWithBrowser(t)
	o.types("protect web-b --to host-d --yes")
	o.protectedOn("host-b")
	bob := pagetest.NewPerson(browser, t, o.web(wire.AccessOperator))
	bob.Begins("Drain host-b")
	bob.Finds("refused")
	bob.Sees("#job:not(:has(#yes)) #output", "1 guest would remain (other-b on host-b)")
	bob.Examines("drain-refused")
	bob.Closes()

	o.room.sim.SlowCopies(time.Hour)
	var drain sync.WaitGroup
	drain.Go(func() { o.run("drain host-d --yes") })
	var plan string
	o.await("the plan of the drain", func(s overview.Status) error {
		if s.Run == nil || s.Run.Outcome != ft.RunRunning {
			return errors.New("no plan is running")
		}
		plan = s.Run.Plan
		return nil
	})
	bob.Begins("Cancel plan " + plan)
	bob.Sees("#output", "host-d stays closed")
	bob.Examines("cancel-plan")
	bob.Closes()
	bob.Begins("Cancel operation “drain host-d”")
	bob.Chooses("--abort-running")
	bob.Sees("#output", "the cancellation reopens host-d")
	bob.Examines("cancel-drain")
	bob.Finishes()
	drain.Wait()
}

func verifiesByKeyboard(t *testing.T, ann *pagetest.Person) {
	pagetest.Press(ann.Tab, t, kb.Tab, "[data-key=Verify]")
	pagetest.Do(ann.Tab, t, chromedp.KeyEvent(kb.Enter))
	ann.Finds("asking")
	pagetest.Press(ann.Tab, t, kb.Tab, "#yes")
	pagetest.Do(ann.Tab, t, chromedp.KeyEvent(kb.Enter))
	ann.Sees("[data-state=done] #output", ": equal")
	pagetest.Do(ann.Tab, t, chromedp.KeyEvent(kb.Enter))
	pagetest.Until(ann.Tab, t, `!byId("job") && document.activeElement.matches("[data-key=Verify]")`)
}

func TestBrowserActsOnHostsAndPlans(t *testing.T) {
	o, browser := ownerWithBrowser(t)
	o.types("protect web-b --to host-d --yes", "protect other-b --to host-d --yes")
	o.protectedOn("host-b")
	bob := pagetest.NewPerson(browser, t, o.web(wire.AccessOperator))
	if pagetest.Eval[bool](bob.Tab, t, `!!document.querySelector("[data-key=Protect]")`) {
		t.Error("an operator is offered to protect a guest")
	}
	bob.Does("Drain host-b")
	o.protectedOn("host-d")
	bob.Sees("#room h4", "host-b draining")
	bob.Does("Reopen host-b")
	pagetest.Until(bob.Tab, t, `!byId("room").textContent.includes("draining")`)
	bob.Visits("?tab=placement")
	bob.Does("Rebalance the cluster")

	said, _ := o.run("rebalance --drain host-a --drain rack=fd3 --dry-run -o json")
	plan := regexp.MustCompile(`p-[0-9a-f]+`).FindString(said)
	o.room.sim.SlowCopies(time.Hour)
	bob.Begins("Apply plan " + plan)
	bob.Confirms()
	bob.Closes()
	bob.Sees("#moves .intent", "")
	bob.Does("Pause all moves")
	bob.Sees("#paused", "certificate operator")
	bob.Examines("plan")
	bob.Visits("")
	bob.Examines("work")
	bob.Begins("Cancel plan " + plan)
	bob.Chooses("--abort-running")
	bob.Finishes()
	bob.Sees("#ended li:has(.done)", "drain host-b with its guests")
	o.await("the end of the aborted migrations", func(s overview.Status) error {
		if s.Run.Outcome == ft.RunRunning {
			return errors.New("the plan is running")
		}
		return nil
	})
	o.wants("plan list", plan+".*cancelled")

	bob.Begins("Move web-b")
	bob.Chooses("--to host-c")
	bob.Finds("refused")
	bob.Sees("#job:not(:has(#yes)) #output", "paused")
	bob.Examines("refused")
	bob.Closes()
	bob.Does("Resume all moves")
	pagetest.Until(bob.Tab, t, `!byId("paused")`)
}

func TestBrowserOfAViewerAndOfStrangers(t *testing.T) {
	o, browser := ownerWithBrowser(t)
	o.types("protect web-b --yes")
	eve := pagetest.NewPerson(browser, t, o.web(wire.AccessViewer))
	for _, view := range []string{"?guest=web-b", "?tab=placement", ""} {
		eve.Visits(view)
		eve.Sees("#all:not(:has(button[name=do], #leaderless)) #role", "viewer")
	}
	eve.Examines("viewer")

	link := o.web(wire.AccessAdmin)
	ann := pagetest.NewPerson(browser, t, link)
	ann.Begins("Move web-b")
	for _, address := range []string{link, ann.Home} { // all that another user can learn
		if page, err := get(address); err != nil || strings.Contains(page, "web-b") {
			t.Errorf("another user gets %v: %s", err, page)
		}
	}
	foreign := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if told := r.Header.Get("Cookie"); told != "" {
			t.Errorf("another port gets the cookie %s", told)
		}
		fmt.Fprintf(w, `<!doctype html><form method="post" action="%sconfirm"><button name="job" value="1">Win</button></form>`, ann.Home)
	}))
	defer foreign.Close()
	tab, end := chromedp.NewContext(browser) // its errors are expected
	defer end()
	for _, site := range []string{foreign.URL, strings.Replace(foreign.URL, "127.0.0.1", pagetest.OtherName, 1)} { // even if they know the address
		pagetest.Do(tab, t, chromedp.Navigate(site))
		if got := pagetest.Eval[string](tab, t, fmt.Sprintf(`fetch(%q).then(r => r.text(), () => "")`, ann.Home)); got != "" {
			t.Errorf("%s reads %s", site, got)
		}
		if answer, err := chromedp.RunResponse(tab, chromedp.Click(chromedp.CSS("button"))); err != nil || answer.Status != http.StatusForbidden {
			t.Errorf("the form of %s: %v, %+v", site, err, answer)
		}
	}
	pagetest.Do(tab, t, chromedp.Navigate(strings.Replace(ann.Home, "127.0.0.1", pagetest.OtherName, 1)))
	if got := pagetest.Eval[string](tab, t, "document.body.textContent"); !strings.Contains(got, "is served only at") {
		t.Errorf("a rebound name reads %s", got)
	}
	pagetest.Eval[any](ann.Tab, t, "renew()")
	ann.Finds("asking")
}
