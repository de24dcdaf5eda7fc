//go:build lab

package webui

import (
	"context"
	"errors"
	"iter"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/test/pagetest"
)

func TestBrowser(t *testing.T) {
	browser := pagetest.NewBrowser(t)
	nasty := cluster(6, 3, 40)
	nasty.say = hostile
	tests := []struct {
		name string
		made made
		path string
	}{
		{"12", guests(6, 3, 12), "/"},
		{"12-dead", guests(6, 3, 12).without("r1"), "/"},
		{"5000", guests(500, 20, 5000), "/"},
		{"5000-dead", guests(500, 20, 5000).without("r1"), "/"},
		{"guest", guests(6, 3, 12).without("r1"), "/?guest=web"},
		{"loss", guests(6, 3, 12), "/?lose=rack%3Dr2"},
		{"moving", cluster(12, 4, 60).moving(t), "/"},
		{"placement", cluster(12, 4, 60).moving(t), "/?tab=placement"},
		{"hostile-placement", nasty.moving(t), "/?tab=placement"},
		{"leaderless", made{err: errors.New("none is known")}, "/"},
		{"hostile-host", nasty, "/?host=" + url.QueryEscape(hostile("host-1"))},
		{"hostile", nasty.moving(t), "/"},
		{"thousand", cluster(1000, 40, 5000).moving(t), "/?tab=placement"},
	}
	for _, test := range tests {
		s := httptest.NewServer(New(Options{Host: "host-2", Source: test.made}))
		defer s.Close()
		ctx := pagetest.Tab(browser, t, s.URL+test.path)
		pagetest.Examine(ctx, t, test.name)
	}
}

// These are the pictures in the manual, cut below a part of the page: make page-test RUN=Pictures SHOTS=docs/img
func TestBrowserPictures(t *testing.T) {
	browser := pagetest.NewBrowser(t)
	for _, picture := range []struct {
		name, path, light string
		made              made
	}{
		{"page-loss", "/?lose=rack%3Dr1", "dark", guests(6, 3, 12)},
	} {
		s := httptest.NewServer(New(Options{Host: "host-3", Source: picture.made}))
		defer s.Close()
		ctx := pagetest.Tab(browser, t, s.URL+picture.path, chromedp.EmulateViewport(1280, 1000), pagetest.Scheme(picture.light))
		end := pagetest.Eval[int64](ctx, t, "Math.ceil(document.querySelector('.room').getBoundingClientRect().bottom) + 16")
		pagetest.Do(ctx, t, chromedp.EmulateViewport(1280, end))
		pagetest.Keep(ctx, t, picture.name)
	}
}

// rows is a script for the names in the list of guests.
const rows = "[...document.querySelectorAll('.guests tbody th')].map(th => th.textContent).join()"

// The keyboard alone copies the command, searches, filters, and opens a guest and the loss of a rack.
func TestBrowserKeyboard(t *testing.T) {
	s := httptest.NewServer(New(Options{Host: "host-2", Source: guests(6, 3, 12).without("r1")}))
	defer s.Close()
	ctx := pagetest.Tab(pagetest.NewBrowser(t), t, s.URL)
	pagetest.Eval[any](ctx, t, "navigator.clipboard.writeText = async (text) => { window.copied = text }; 0")
	pagetest.Press(ctx, t, kb.Tab, ".copy")
	pagetest.Do(ctx, t, chromedp.KeyEvent(kb.Enter))
	pagetest.Until(ctx, t, "byId('about').textContent.startsWith('Copied')")
	if got, want := pagetest.Eval[string](ctx, t, "copied"), "ftctl failover --all rack=r1"; got != want {
		t.Errorf("copied %q, want %q", got, want)
	}
	pagetest.Press(ctx, t, kb.Tab, "#q")
	pagetest.Do(ctx, t, chromedp.KeyEvent("w"))
	pagetest.Until(ctx, t, rows+".split(',').length == 3")
	pagetest.Press(ctx, t, kb.Tab, "#only-all input")
	pagetest.Press(ctx, t, kb.ArrowRight, "#only-down input")
	pagetest.Until(ctx, t, rows+" == 'web'")
	if got := pagetest.Eval[string](ctx, t, "location.search + byId('q').value"); got != "?q=w&only=downw" {
		t.Errorf("the address and the search are %q", got)
	}
	pagetest.Press(ctx, t, kb.Tab, ".guests tbody th a")
	if _, err := chromedp.RunResponse(ctx, chromedp.KeyEvent(kb.Enter)); err != nil {
		t.Fatal(err)
	}
	pagetest.Until(ctx, t, "document.title == 'web is down'")
	pagetest.Do(ctx, t, chromedp.Navigate(s.URL), chromedp.Focus(chromedp.CSS("#d1")))
	if _, err := chromedp.RunResponse(ctx, chromedp.KeyEvent(kb.Enter)); err != nil {
		t.Fatal(err)
	}
	if text := pagetest.Eval[string](ctx, t, "document.querySelector('.outage').textContent"); !strings.Contains(text, "If rack=r2 were lost") || !strings.Contains(text, "build-1") {
		t.Errorf("the loss of a rack: %s", text)
	}
}

// changing is a cluster that changes while somebody looks.
type changing struct{ atomic.Pointer[made] }

func (c *changing) Status(ctx context.Context) (overview.Status, error) { return c.Load().Status(ctx) }

func (c *changing) History(ctx context.Context) (wire.History, error) { return c.Load().History(ctx) }
func (c *changing) Plans(ctx context.Context) (wire.PlanList, error)  { return c.Load().Plans(ctx) }
func (c *changing) Events(ctx context.Context, f wire.EventFilter) iter.Seq2[ft.Event, error] {
	return c.Load().Events(ctx, f)
}

func (c *changing) GuestHardware(ctx context.Context, at ft.HostID, uuid string) (wire.GuestHardware, error) {
	return c.Load().GuestHardware(ctx, at, uuid)
}

func (c *changing) LastStatus(ctx context.Context) (wire.LastStatus, error) {
	return c.Load().LastStatus(ctx)
}

func (c *changing) Run(ctx context.Context, p string) (wire.RunView, error) {
	return c.Load().Run(ctx, p)
}

func (c *changing) Operations(ctx context.Context) (wire.OperationList, error) {
	return c.Load().Operations(ctx)
}

func TestBrowserStaysNew(t *testing.T) {
	var c changing
	first, second := guests(6, 3, 12), guests(6, 3, 12).without("r1")
	c.Store(&first)
	s := httptest.NewServer(New(Options{Host: "host-2", Source: &c}))
	defer s.Close()
	ctx := pagetest.Tab(pagetest.NewBrowser(t), t, s.URL, chromedp.EmulateViewport(360, 800))
	pagetest.Do(ctx, t, chromedp.Focus(chromedp.CSS(`.guests a[href="./?guest=web"]`)))
	c.Store(&second)
	pagetest.Until(ctx, t, "document.querySelector('.critical .copy') && document.title == '4 down - ftagent'")
	if at := pagetest.Eval[string](ctx, t, "document.activeElement.closest('tr').textContent"); !strings.HasPrefix(at, "webdown") {
		t.Errorf("the focus is lost: %s", at)
	}
	fresh := "fetch('/').then(r => r.text()).then(t => new DOMParser().parseFromString(t, 'text/html').getElementById('all').isEqualNode(byId('all')))"
	if !pagetest.Eval[bool](ctx, t, fresh) {
		t.Error("the page differs from one that is loaded anew")
	}
	s.CloseClientConnections()
	s.Listener.Close()
	pagetest.Eval[any](ctx, t, "renew()")
	if text := pagetest.Eval[string](ctx, t, "document.getElementById('stale').innerText"); !strings.Contains(text, "has not answered since") {
		t.Errorf("an old page looks new: %q", text)
	}
	pagetest.Keep(ctx, t, "stale")
}

func TestBrowserWithoutScripts(t *testing.T) {
	s := httptest.NewServer(New(Options{Host: "host-2", Source: cluster(12, 4, 60).moving(t)}))
	defer s.Close()
	ctx := pagetest.Tab(pagetest.NewBrowser(t), t, s.URL, chromedp.Func(func(ctx context.Context, _ *chromedp.Target) error {
		_, err := chromedp.Call(ctx, emulation.SetScriptExecutionDisabled, emulation.SetScriptExecutionDisabledParams{Value: true})
		return err
	}))
	html, err := chromedp.Run(ctx, chromedp.OuterHTML(chromedp.CSS("main")))
	if err != nil {
		t.Fatal(err)
	}
	wantAll(t, html, `>vm-1</a></th>`, `id="tasks"`)
	pagetest.Do(ctx, t, chromedp.Focus(chromedp.CSS("#q")), chromedp.KeyEvent("vm-60"))
	if _, err := chromedp.RunResponse(ctx, chromedp.Click(chromedp.CSS("#show"))); err != nil {
		t.Fatal(err)
	}
	if html, err = chromedp.Run(ctx, chromedp.OuterHTML(chromedp.CSS("#table"))); err != nil || len(listedGuests(html)) != 1 {
		t.Errorf("the search: %v, %s", err, html)
	}
	if _, err := chromedp.RunResponse(ctx, chromedp.Click(chromedp.CSS("#d1"))); err != nil {
		t.Fatal(err)
	}
	if html, err = chromedp.Run(ctx, chromedp.OuterHTML(chromedp.CSS("main"))); err != nil {
		t.Fatal(err)
	}
	wantAll(t, html, "If rack=r2 were lost")
	if _, err := chromedp.RunResponse(ctx, chromedp.Click(chromedp.CSS("#to-placement"))); err != nil {
		t.Fatal(err)
	}
	if html, err = chromedp.Run(ctx, chromedp.OuterHTML(chromedp.CSS("main"))); err != nil {
		t.Fatal(err)
	}
	wantAll(t, html, `id="moves"`, `id="before"`, `id="now"`)
}

// The demo has no archive, so this is the time line of a month, and the dialog of a rollback.
func TestBrowserTimeline(t *testing.T) {
	d := newTestActions(t, wire.AccessAdmin)
	s := httptest.NewServer(d.auth)
	defer s.Close()
	ann := pagetest.NewPerson(pagetest.NewBrowser(t), t, s.URL+d.auth.link())
	ann.Visits("?guest=web")
	ann.Sees("#points", "point 40")
	ann.Examines("points")
	ann.Begins("Roll back web to restore point 39")
	ann.Examines("rollback")
}
