//go:build lab

package pagetest

import (
	"context"
	"fmt"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

// Person simulates a user of ftctl web in one browser tab.
type Person struct {
	Tab  context.Context
	Home string // the address of the overview
	t    *testing.T
}

// NewPerson opens the link that ftctl web has printed.
func NewPerson(browser context.Context, t *testing.T, link string) *Person {
	t.Helper()
	tab := Tab(browser, t, link, chromedp.EmulateViewport(1440, 1000))
	return &Person{Tab: tab, Home: Eval[string](tab, t, "location.href"), t: t}
}

// Visits loads a view, such as ?guest=web.
func (p *Person) Visits(query string) {
	p.t.Helper()
	Do(p.Tab, p.t, chromedp.Navigate(p.Home+query))
}

// Sees waits until an element that matches selector contains text.
func (p *Person) Sees(selector, text string) {
	p.t.Helper()
	Until(p.Tab, p.t, fmt.Sprintf("[...document.querySelectorAll(%q)].some(e => e.textContent.includes(%q))", selector, text))
}

// Examines calls Examine, and then restarts the page's automatic refresh.
func (p *Person) Examines(view string) {
	p.t.Helper()
	Examine(p.Tab, p.t, view)
	Eval[any](p.Tab, p.t, "renew()")
}

// Clicks waits for an element, and clicks it with the mouse. It stops the page's automatic refresh first, because a refresh
// could move the element.
func (p *Person) Clicks(selector string) {
	p.t.Helper()
	Until(p.Tab, p.t, fmt.Sprintf("document.querySelector(%q) && (clearTimeout(timer), ++asked)", selector))
	Do(p.Tab, p.t, chromedp.Click(chromedp.CSS(selector)))
}

// Begins clicks the button with the given title, and waits until the action's dry run has finished.
func (p *Person) Begins(title string) {
	p.t.Helper()
	p.Clicks(fmt.Sprintf("button[aria-label=%q]", title))
	p.Sees("#job:not([data-busy])", "")
}

// Chooses selects the dialog's option with the given flags or operands, and waits until its dry run has finished.
func (p *Person) Chooses(flags string) {
	p.t.Helper()
	Eval[any](p.Tab, p.t, fmt.Sprintf(`byId("choice").value = %q; byId("choice").dispatchEvent(new Event("change", {bubbles: true}))`, flags))
	p.Sees("#job:not([data-busy]) .command", flags)
}

// Types types text into an input field.
func (p *Person) Types(selector, text string) {
	p.t.Helper()
	Do(p.Tab, p.t, chromedp.Focus(chromedp.CSS(selector)), chromedp.KeyEvent(text))
}

// Finds waits until the dialog's job is idle, and fails the test unless the job is in the given state.
func (p *Person) Finds(state string) {
	p.t.Helper()
	p.Sees("#job:not([data-busy])", "")
	if got := Eval[string](p.Tab, p.t, `byId("job").dataset.state`); got != state {
		p.t.Fatalf("the job is %s, want %s:\n%s", got, state, Eval[string](p.Tab, p.t, `byId("job").innerText`))
	}
	p.t.Log(Eval[string](p.Tab, p.t, `byId("job-title").textContent + "\n" + byId("output").textContent`))
}

// Confirms answers the dialog's question with yes, and waits until the command has started.
func (p *Person) Confirms() {
	p.t.Helper()
	p.Finds("asking")
	p.Clicks("#yes")
	p.Sees("#said", "Progress")
}

// Closes closes the dialog with the keyboard.
func (p *Person) Closes() {
	p.t.Helper()
	Do(p.Tab, p.t, chromedp.KeyEvent(kb.Escape))
	Until(p.Tab, p.t, `!byId("job")`)
}

// Finishes confirms, requires the command to succeed, and closes the dialog.
func (p *Person) Finishes() {
	p.t.Helper()
	p.Confirms()
	p.Finds("done")
	p.Closes()
}

// Does performs the action with the given title from start to finish, with its default option.
func (p *Person) Does(title string) {
	p.t.Helper()
	p.Begins(title)
	p.Finishes()
}
