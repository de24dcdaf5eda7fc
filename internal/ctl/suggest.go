package ctl

import (
	"cmp"
	"errors"
	"slices"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ftagent/internal/base/text"
	"ftagent/internal/ctl/exit"
	"ftagent/internal/ctl/ui"
)

// otherNames has, for a command of ftctl, what virsh and other cluster tools call it.
var otherNames = map[string][]string{
	"guests":       {"list", "ls", "ps", "vms", "domains", "replicas"},
	"hosts":        {"nodes", "members"},
	"status":       {"info", "show", "describe", "health", "dominfo", "domstate"},
	"protect":      {"add", "enable", "mirror", "replicate", "resync", "sync"},
	"unprotect":    {"remove", "rm", "delete", "disable"},
	"discard":      {"prune", "purge", "cleanup"},
	"switch":       {"migrate", "move", "mv", "relocate", "switchover", "failback"},
	"failover":     {"promote", "takeover"},
	"stop":         {"shutdown", "destroy", "poweroff"},
	"reboot":       {"restart", "reset"},
	"resize":       {"blockresize", "grow", "extend"},
	"drain":        {"evacuate", "standby"},
	"maintain":     {"maintenance", "upgrade"},
	"events":       {"log", "logs"},
	"cluster init": {"init", "setup"},
}

// unknownCommand returns the error for a word that is no command of c, with the command that was probably meant.
func unknownCommand(c *cobra.Command, word string) *exit.Error {
	err := usage(c, "unknown command %q for %q", word, c.CommandPath())
	if meant := meantCommand(c, word); meant != "" {
		err.Hint = "did you mean " + c.CommandPath() + " " + meant + "?"
	}
	return err
}

func meantCommand(c *cobra.Command, word string) string {
	for ours, others := range otherNames {
		if !c.HasParent() && slices.Contains(others, word) {
			return ours
		}
	}
	similar := c.SuggestionsFor(word)
	if len(similar) == 0 {
		return ""
	}
	return slices.MinFunc(similar, func(a, b string) int { return text.Distance(word, a) - text.Distance(word, b) })
}

// unknownFlag adds the most similar flag to the error for an unknown one.
func unknownFlag(c *cobra.Command, err error) *exit.Error {
	if !c.HasParent() && c.Flags().NArg() > 0 { // as in "ftctl list --all", where the command is the mistake
		return unknownCommand(c, c.Flags().Arg(0))
	}
	if wrong, is := errors.AsType[*pflag.InvalidValueError](err); is && errors.Is(err, strconv.ErrSyntax) {
		return usage(c, "--%s: %q is not %s", wrong.GetFlag().Name, wrong.GetValue(), cmp.Or(valuesOf[wrong.GetFlag().Value.Type()], "a whole number"))
	}
	out := usage(c, "%v", err)
	var unknown *pflag.NotExistError
	if !errors.As(err, &unknown) {
		return out
	}
	name := unknown.GetSpecifiedName()
	if slices.Contains(ui.FormatNames, name) {
		out.Hint = "did you mean -o " + name + "?"
		if c.Name() == "check" { // it prints one format
			out.Hint = "did you mean ftctl status -o " + name + "?"
		}
		return out
	}
	if instead := insteadOfWatch(c, name); instead != "" {
		out.Hint = instead
		return out
	}
	var known []string
	c.Flags().VisitAll(func(f *pflag.Flag) { known = append(known, f.Name) })
	if meant := text.Nearest(name, known); meant != "" && len(name) > 1 {
		out.Hint = "did you mean --" + meant + "?"
	}
	return out
}

// insteadOfWatch returns the hint for a flag with which other tools keep their output up to date; empty: the flag is no such flag.
func insteadOfWatch(c *cobra.Command, flag string) string {
	switch {
	case !slices.Contains([]string{"watch", "w", "follow"}, flag):
		return ""
	case c.Flags().Lookup("follow") != nil:
		return "did you mean --follow?"
	case c.Flags().Lookup("dry-run") != nil: // a command that changes something must not be repeated
		return ""
	}
	return `"watch ` + c.CommandPath() + `" repeats the command, and "ftctl events --follow" prints each change`
}

// valuesOf says what flags take whose values package strconv reads, except for integers.
var valuesOf = map[string]string{"bool": "true or false", "float64": "a number"}
