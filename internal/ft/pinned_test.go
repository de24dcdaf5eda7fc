package ft_test

import (
	"encoding"
	"slices"
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/test/golden"
)

// Every enum name that the released version reads is still read, and is written in the same way. The formats that contain the
// names are pinned in packages api, consensus and virt.
func TestPinned(t *testing.T) {
	f := golden.Open(t)
	for name, today := range map[string][]string{
		"access": enumNamesOf[wire.Access](), "approach": enumNamesOf[ft.Approach](), "check result": enumNamesOf[ft.CheckResult](),
		"entry kind": enumNamesOf[ledger.EntryKind](), "event kind": enumNamesOf[ft.EventKind](), "failover phase": enumNamesOf[ft.FailoverPhase](),
		"fault code": enumNamesOf[ft.FaultCode](), "fence phase": enumNamesOf[ft.FencePhase](), "guest state": enumNamesOf[ft.GuestState](),
		"host state": enumNamesOf[ft.HostState](), "level": enumNamesOf[ft.Level](), "lost": enumNamesOf[overview.Lost](),
		"maintenance phase": enumNamesOf[ft.MaintenancePhase](), "may serve": enumNamesOf[ft.LeaseDecision](), "mechanism": enumNamesOf[ft.Mechanism](),
		"move kind": enumNamesOf[ft.MoveKind](), "move phase": enumNamesOf[ft.MovePhase](), "order phase": enumNamesOf[ft.OrderPhase](),
		"pair status": enumNamesOf[ft.PairCompliance](), "power": enumNamesOf[ft.Power](), "problem": enumNamesOf[ft.ProblemCode](),
		"prospect": enumNamesOf[wire.Eligibility](), "protection": enumNamesOf[ft.Protection](), "role": enumNamesOf[ft.Role](),
		"rule type": enumNamesOf[ft.RuleType](), "run outcome": enumNamesOf[ft.RunOutcome](), "scope": enumNamesOf[ft.Scope](),
		"severity": enumNamesOf[ft.Severity](), "stage": enumNamesOf[ft.SyncStage](),
	} {
		for word := range strings.SplitSeq(f.Line(name, strings.Join(today, ",")), ",") {
			if !slices.Contains(today, word) {
				t.Errorf("%s: %q is not among %q", name, word, today)
			}
		}
	}
}

// enumNamesOf returns those names of an enum that are parsed back to the value that produced them.
func enumNamesOf[T ~uint8, P interface {
	*T
	encoding.TextMarshaler
	encoding.TextUnmarshaler
}]() (words []string) {
	for i := range 256 {
		var read T
		if text, err := P(new(T(i))).MarshalText(); err == nil && P(&read).UnmarshalText(text) == nil && read == T(i) {
			words = append(words, string(text))
		}
	}
	return words
}
