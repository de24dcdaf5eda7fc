package ctl

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/pflag"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
)

// With -o json, a failed command ends its output on stderr with one line that has the API's error object (ft.Fault). The messages
// before that line are the same as without -o json.

// printErrorObject prints the error object for err, which the command has reported as e and with the given exit code.
func (a *app) printErrorObject(err error, e *exit.Error, code int) {
	isAnswer := code == exit.No && a.useExitCode
	if isAnswer || a.o.embedded || !a.wantsJSON() {
		return
	}
	var fault ft.Fault
	if original, ok := errors.AsType[*ft.Fault](err); ok {
		fault = *original
	}
	if exit.Of(fault.Code) != code {
		fault.Code = exit.FaultCode(code)
	}
	fault.Text = cmp.Or(e.Text, fmt.Sprintf("the command exited with code %d; its output says why", code))
	fault.Hint = e.Hint
	fault.ReasonCodes = exit.ReasonCodesOf(err)
	fault.NotApplied = fault.NotApplied && a.changes.Load() == 0 // An earlier request of the command may have changed something.
	line, _ := json.Marshal(fault)                               // A Fault has only strings, numbers and booleans.
	fmt.Fprintln(a.Stderr, text.Visible(string(line)))
}

// wantsJSON reports whether the command line has -o json. That flag has not been parsed if a mistake comes before it.
func (a *app) wantsJSON() bool {
	if a.command != nil {
		return a.Format.IsJSON()
	}
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.ParseErrorsAllowlist.UnknownFlags = true
	flags.SetOutput(io.Discard)
	format := flags.StringP("output", "o", "", "")
	_ = flags.Parse(a.o.Args) // The command reports the mistake.
	return *format == "json"
}
