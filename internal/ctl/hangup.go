package ctl

import (
	"cmp"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"ftagent/internal/base/text"
	"ftagent/internal/ft/exit"
)

// A command that changes something may take several steps, and must not stop halfway because its ssh session is lost. This file
// keeps such a command running after a hangup and, after Ctrl-C, tells the user how to continue.

// IgnoreHangUp makes the process survive SIGHUP and a closed output. It is the real implementation of Options.IgnoreHangUp.
func IgnoreHangUp() {
	signal.Ignore(syscall.SIGHUP) // Child processes inherit this, so an operator's program survives as well.
	signal.Notify(brokenPipes, syscall.SIGPIPE)
}

// brokenPipes receives SIGPIPE and is never read. Delivering the signal to a channel keeps it from terminating ftctl. Ignoring
// the signal would do that too, but the operator's programs would inherit the setting.
var brokenPipes = make(chan os.Signal, 1)

// surviveHangUp lets a command that changes something continue after its terminal hangs up, so that it leaves no work
// unfinished.
func (a *app) surviveHangUp(c *cobra.Command) {
	if c.CommandPath() == "ftctl cluster invite" { // An invitation's token must not stay valid when nobody is watching.
		return
	}
	a.SurvivesHangUp = true
	if a.o.IgnoreHangUp != nil {
		a.o.IgnoreHangUp()
	}
}

// addResumeHint adds a hint on how to continue to the error of an interrupted command. It is added here because the interrupted
// step does not know which steps were to follow. Other errors are returned unchanged.
func (a *app) addResumeHint(c *cobra.Command, err error) error {
	if err == nil || c.Context().Err() == nil {
		return err
	}
	e := *a.toExitError(c.Context(), err)
	if e.Code != exit.Interrupted || a.Unanswered() {
		return err
	}
	e.Hint = cmp.Or(e.Hint, "ftctl status shows the current state")
	if continuesWhenRepeated(c) {
		e.Hint += "; to continue, run ftctl"
		for _, word := range a.o.Args {
			e.Hint += " " + text.Shell(word)
		}
	}
	return &e
}

// continuesWhenRepeated reports whether running an interrupted command again is the way to finish it. That holds for commands
// in which ftctl drives several steps and skips the completed ones. It does not hold for "ftctl switch" without --to, which
// would move the guests back. Commands that print their own hint on how to continue are not listed.
func continuesWhenRepeated(c *cobra.Command) bool {
	given := c.Flags().Changed
	several := c.Flags().NArg() > 1
	switch strings.TrimPrefix(c.CommandPath(), "ftctl ") {
	case "start", "stop", "failover":
		return several || given("all")
	case "protect":
		return several
	case "switch":
		return several && given("to")
	case "drain":
		return given("primaries")
	case "rebalance":
		return given("switch")
	case "apply", "ca rotate", "ca withdraw", "keyring rotate":
		return true
	}
	return false
}
