//go:build lab

package page

import (
	"bytes"
	"compress/gzip"
	"context"
	_ "embed"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"ftagent/internal/ft"
	"ftagent/internal/wire"
)

var shots = flag.String("shots", "", "keep screenshots in this `directory`")

// axe-core 4.14.1 from npm, under the MPL 2.0.
//
//go:embed testdata/axe-core/axe.min.js.gz
var axePacked []byte

// newBrowser starts Chromium, which can reach nothing but this machine.
func newBrowser(t *testing.T) context.Context {
	t.Helper()
	ctx, end := chromedp.NewExecAllocator(t.Context(), append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath("chromium"), chromedp.DisableGPU,
		chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true),
		chromedp.Flag("no-proxy-server", true), chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"))...)
	t.Cleanup(end)
	ctx, end = chromedp.NewContext(ctx)
	t.Cleanup(end)
	do(ctx, t)
	return ctx
}

// tab opens a page and fails the test if the browser reports an error, such as something that the policy forbids.
func tab(browser context.Context, t *testing.T, url string, steps ...chromedp.Action[chromedp.Void]) context.Context {
	t.Helper()
	ctx, end := chromedp.NewContext(browser)
	t.Cleanup(end)
	do(ctx, t) // opens it
	go func() {
		for m, err := range chromedp.Console(ctx) {
			if err != nil {
				return
			}
			// The answer without a leader has status 503, and one test stops the server.
			expected := strings.Contains(m.Text, "503") || strings.Contains(m.Text, "ERR_CONNECTION_REFUSED")
			if (m.Type == chromedp.ConsoleError || m.Type == chromedp.ConsoleException) && !expected {
				t.Errorf("%s: %s: %s", url, m.Type, m.Text)
			}
		}
	}()
	do(ctx, t, append(steps, chromedp.Navigate(url))...)
	return ctx
}

func do(ctx context.Context, t *testing.T, steps ...chromedp.Action[chromedp.Void]) {
	t.Helper()
	if err := chromedp.Do(ctx, steps...); err != nil {
		t.Fatal(err)
	}
}

func eval[T any](ctx context.Context, t *testing.T, script string) T {
	t.Helper()
	v, err := chromedp.Run(ctx, chromedp.Evaluate[T](script, chromedp.EvalAwaitPromise))
	if err != nil {
		t.Fatalf("%s: %v", script, err)
	}
	return v
}

func scheme(name string) chromedp.Action[chromedp.Void] {
	return chromedp.Func(func(ctx context.Context, _ *chromedp.Target) error {
		_, err := chromedp.Call(ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: name}}})
		return err
	})
}

func keep(ctx context.Context, t *testing.T, name string) {
	t.Helper()
	if *shots == "" {
		return
	}
	png, err := chromedp.Run(ctx, chromedp.CaptureScreenshot())
	if err == nil {
		err = os.WriteFile(filepath.Join(*shots, name+".png"), png, 0o644)
	}
	if err != nil {
		t.Error(err)
	}
}

// axe returns what axe-core finds.
func axe(ctx context.Context, t *testing.T) []string {
	t.Helper()
	r, err := gzip.NewReader(bytes.NewReader(axePacked))
	if err != nil {
		t.Fatal(err)
	}
	script, err := io.ReadAll(r)
	if err != nil {
		t.Fatal(err)
	}
	eval[any](ctx, t, string(script)+";0")
	return eval[[]string](ctx, t, `axe.run({rules: {"target-size": {enabled: true}}}).then(r => r.violations.map(v => v.id + ": " + v.help + ": " + v.nodes.slice(0, 3).map(n => n.html + " " + n.failureSummary).join("; ")))`)
}

func TestBrowser(t *testing.T) {
	browser := newBrowser(t)
	nasty := cluster(6, 3, 40)
	nasty.say = hostile
	tests := []struct {
		name string
		made made
		path string
	}{
		{"moving", cluster(12, 4, 60).moving(t), "/"},
		{"proposed", cluster(6, 3, 10), "/"},
		{"loss", cluster(12, 4, 60), "/?lose=rack%3Dr2"},
		{"leaderless", made{err: errors.New("none is known")}, "/"},
		{"hostile", nasty.moving(t), "/"},
		{"thousand", cluster(1000, 40, 5000).moving(t), "/"},
	}
	for _, test := range tests {
		s := httptest.NewServer(New(Options{Host: "host-2", Source: test.made}))
		defer s.Close()
		ctx := tab(browser, t, s.URL+test.path)
		for _, width := range []int64{360, 1920} {
			for _, light := range []string{"dark", "light"} {
				name := fmt.Sprintf("%s-%d-%s", test.name, width, light)
				t.Run(name, func(t *testing.T) {
					do(ctx, t, chromedp.EmulateViewport(width, 1080), scheme(light))
					keep(ctx, t, name)
					if wide := eval[int64](ctx, t, "document.documentElement.scrollWidth"); wide > width {
						t.Errorf("the page is %d pixels wide", wide)
					}
					if title := eval[string](ctx, t, "document.title"); title == "taken" {
						t.Error("a name has run as a script")
					}
					if test.name == "thousand" && (width != 360 || light != "dark") {
						return // axe-core needs half a minute for this page, which has the style of the others
					}
					for _, finding := range axe(ctx, t) {
						t.Error(finding)
					}
				})
			}
		}
	}
}

// These are the pictures in the documents, cut below a part of the page: make page-test RUN=Pictures SHOTS=docs/img
func TestBrowserPictures(t *testing.T) {
	c := cluster(12, 4, 60)
	s := httptest.NewServer(New(Options{Host: "host-2", Source: c.moving(t)}))
	defer s.Close()
	browser := newBrowser(t)
	for _, picture := range []struct{ name, path, light, to string }{
		{"page", "/", "light", "#moves"},
		{"page-loss", "/?lose=rack%3Dr2", "dark", ".room"},
	} {
		ctx := tab(browser, t, s.URL+picture.path, chromedp.EmulateViewport(1100, 1000), scheme(picture.light))
		end := eval[int64](ctx, t, fmt.Sprintf("Math.ceil(document.querySelector(%q).getBoundingClientRect().bottom) + 16", picture.to))
		do(ctx, t, chromedp.EmulateViewport(1100, end))
		keep(ctx, t, picture.name)
	}
}

// press presses a key until the element with the focus matches a selector.
func press(ctx context.Context, t *testing.T, key, selector string) {
	t.Helper()
	for range 30 {
		do(ctx, t, chromedp.KeyEvent(key))
		if eval[bool](ctx, t, fmt.Sprintf("document.activeElement.matches(%q)", selector)) {
			return
		}
	}
	t.Fatalf("the keyboard does not reach %s", selector)
}

func TestBrowserKeyboard(t *testing.T) {
	s := httptest.NewServer(New(Options{Host: "host-2", Source: cluster(6, 3, 10)}))
	defer s.Close()
	ctx := tab(newBrowser(t), t, s.URL)
	press(ctx, t, kb.Tab, "#d0")
	press(ctx, t, kb.Tab, ".halves a")
	press(ctx, t, kb.ArrowRight, "#s4")
	if got, want := eval[string](ctx, t, "document.getElementById('about').textContent"), "vm-4, secondary on host-1; vm-4, primary on host-4"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if lit := eval[int](ctx, t, "document.querySelectorAll('.lit').length"); lit != 2 {
		t.Errorf("%d halves light up", lit)
	}
	press(ctx, t, kb.Enter, "#p4")
	keep(ctx, t, "keyboard")
	do(ctx, t, chromedp.Focus(chromedp.CSS("#d1")))
	if _, err := chromedp.RunResponse(ctx, chromedp.KeyEvent(kb.Enter)); err != nil {
		t.Fatal(err)
	}
	if text := eval[string](ctx, t, "document.querySelector('.outage').textContent"); !strings.Contains(text, "If rack=r2 were lost") {
		t.Errorf("the loss of a rack: %s", text)
	}
}

// changing is a cluster that changes while somebody looks.
type changing struct{ atomic.Pointer[made] }

func (c *changing) Status(ctx context.Context) (ft.Status, error) { return c.Load().Status(ctx) }

func (c *changing) History(ctx context.Context) (wire.History, error) { return c.Load().History(ctx) }
func (c *changing) Plans(ctx context.Context) (wire.PlanList, error)  { return c.Load().Plans(ctx) }
func (c *changing) Run(ctx context.Context, p string) (wire.RunView, error) {
	return c.Load().Run(ctx, p)
}

func TestBrowserStaysNew(t *testing.T) {
	var c changing
	first, second := cluster(6, 3, 10), cluster(6, 3, 11)
	c.Store(&first)
	s := httptest.NewServer(New(Options{Host: "host-2", Source: &c}))
	defer s.Close()
	ctx := tab(newBrowser(t), t, s.URL, chromedp.EmulateViewport(360, 800))
	do(ctx, t, chromedp.Focus(chromedp.CSS("#p1")))
	eval[any](ctx, t, "document.getElementById('now').scrollLeft = 10")
	c.Store(&second)
	eval[any](ctx, t, "renew()")
	if title := eval[string](ctx, t, "document.title"); title != "ftagent: 9 of 11 pairs compliant" {
		t.Errorf("the page is old: %s", title)
	}
	if at := eval[string](ctx, t, "document.activeElement.id + document.querySelectorAll('.lit').length"); at != "p12" {
		t.Errorf("the focus is lost: %s", at)
	}
	s.CloseClientConnections()
	s.Listener.Close()
	eval[any](ctx, t, "renew()")
	if text := eval[string](ctx, t, "document.getElementById('stale').innerText"); !strings.Contains(text, "has not answered since") {
		t.Errorf("an old page looks new: %q", text)
	}
	keep(ctx, t, "stale")
}

func TestBrowserWithoutScripts(t *testing.T) {
	s := httptest.NewServer(New(Options{Host: "host-2", Source: cluster(12, 4, 60).moving(t)}))
	defer s.Close()
	ctx := tab(newBrowser(t), t, s.URL, chromedp.Func(func(ctx context.Context, _ *chromedp.Target) error {
		_, err := chromedp.Call(ctx, emulation.SetScriptExecutionDisabled, emulation.SetScriptExecutionDisabledParams{Value: true})
		return err
	}))
	html, err := chromedp.Run(ctx, chromedp.OuterHTML(chromedp.CSS("main")))
	if err != nil {
		t.Fatal(err)
	}
	wantAll(t, html, `<th scope="row">vm-10</th>`, `id="moves"`, `id="before"`, `id="now"`)
	if _, err := chromedp.RunResponse(ctx, chromedp.Click(chromedp.CSS("#d1"))); err != nil {
		t.Fatal(err)
	}
	if html, err = chromedp.Run(ctx, chromedp.OuterHTML(chromedp.CSS("main"))); err != nil {
		t.Fatal(err)
	}
	wantAll(t, html, "If rack=r2 were lost")
}
