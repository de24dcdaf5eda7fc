package ft

import (
	"fmt"

	"ftagent/internal/base/enum"
)

// The enums' UnmarshalText methods are strict, because their input is written by users. JSON input comes from programs, which
// may be newer than this one. The UnmarshalJSON methods in this file therefore read an unknown value as one that is safe to
// assume, so that the rest of the input can still be used.
//
// The ledger's EntryKind deliberately has no such method: if one voter cannot apply a ledger entry, no voter may apply it.

// UnmarshalJSON reads an unknown level, from a newer version, as LevelUnset. An empty string is an
// error.
func (l *Level) UnmarshalJSON(b []byte) error {
	if string(b) == `""` {
		return fmt.Errorf("no level: want %s", levelNames.List())
	}
	return enum.Decode(levelNames, b, l, LevelUnset)
}

// UnmarshalJSON reads an unknown value, from a newer version, as ApproachAuto.
func (a *Approach) UnmarshalJSON(b []byte) error {
	return enum.Decode(approachNames, b, a, ApproachAuto)
}

// UnmarshalJSON reads an unknown value, from a newer version, as CheckWarning, like any check whose answer is unknown.
func (r *CheckResult) UnmarshalJSON(b []byte) error {
	return enum.Decode(checkResultNames, b, r, CheckWarning)
}

// UnmarshalJSON reads an unknown value, from a newer version, as LeaseWait.
func (d *LeaseDecision) UnmarshalJSON(b []byte) error {
	return enum.Decode(leaseDecisionNames, b, d, LeaseWait)
}

// UnmarshalJSON reads an unknown value, from a newer version, as StageIdle.
func (s *SyncStage) UnmarshalJSON(b []byte) error {
	return enum.Decode(syncStageNames, b, s, StageIdle)
}

// UnmarshalJSON reads an unknown value, from a newer version, as EventUnset.
func (k *EventKind) UnmarshalJSON(b []byte) error {
	return enum.Decode(eventKindNames, b, k, EventUnset)
}

// UnmarshalJSON reads an unknown value, from a newer version, as FailoverIntent, because the promotion may be in progress.
func (p *FailoverPhase) UnmarshalJSON(b []byte) error {
	return enum.Decode(failoverPhaseNames, b, p, FailoverIntent)
}

// UnmarshalJSON reads an unknown value, from a newer version, as FaultFailed.
func (c *FaultCode) UnmarshalJSON(b []byte) error { return enum.Decode(faultNames, b, c, FaultFailed) }

// UnmarshalJSON reads an unknown value, from a newer version, as FenceFailed, so that the host is not assumed to be powered
// off.
func (p *FencePhase) UnmarshalJSON(b []byte) error {
	return enum.Decode(fencePhaseNames, b, p, FenceFailed)
}

// UnmarshalJSON reads an unknown value, from a newer version, as GuestUnknown.
func (s *GuestState) UnmarshalJSON(b []byte) error {
	return enum.Decode(guestStateNames, b, s, GuestUnknown)
}

// UnmarshalJSON reads an unknown value, from a newer version, as StateSuspect, so that no guest is moved to or from the host.
func (s *HostState) UnmarshalJSON(b []byte) error {
	return enum.Decode(hostStateNames, b, s, StateSuspect)
}

// UnmarshalJSON reads an unknown value, from a newer version, as MechanismUnknown.
func (m *Mechanism) UnmarshalJSON(b []byte) error {
	return enum.Decode(mechanismNames, b, m, MechanismUnknown)
}

// UnmarshalJSON reads an unknown value, from a newer version, as KindUnset.
func (k *MoveKind) UnmarshalJSON(b []byte) error { return enum.Decode(kindNames, b, k, KindUnset) }

// UnmarshalJSON reads an unknown value, from a newer version, as MoveIntent, because an order may be in progress.
func (p *MovePhase) UnmarshalJSON(b []byte) error {
	return enum.Decode(movePhaseNames, b, p, MoveIntent)
}

// UnmarshalJSON reads an unknown value, from a newer version, as OrderUnknown.
func (p *OrderPhase) UnmarshalJSON(b []byte) error {
	return enum.Decode(orderPhaseNames, b, p, OrderUnknown)
}

// UnmarshalJSON reads an unknown value, from a newer version, as PairUnknown.
func (s *PairCompliance) UnmarshalJSON(b []byte) error {
	return enum.Decode(pairStatusNames, b, s, PairUnknown)
}

// UnmarshalJSON reads an unknown value, from a newer version, as PowerUnknown.
func (p *Power) UnmarshalJSON(b []byte) error { return enum.Decode(powerNames, b, p, PowerUnknown) }

// UnmarshalJSON reads an unknown value, from a newer version, as ProblemUnset.
func (c *ProblemCode) UnmarshalJSON(b []byte) error {
	return enum.Decode(problemNames, b, c, ProblemUnset)
}

// UnmarshalJSON reads an unknown value, from a newer version, as ProtectionUnknown.
func (p *Protection) UnmarshalJSON(b []byte) error {
	return enum.Decode(protectionNames, b, p, ProtectionUnknown)
}

// UnmarshalJSON reads an unknown value, from a newer version, as RoleUnset, so that the guest is treated as not being in a
// pair.
func (r *Role) UnmarshalJSON(b []byte) error { return enum.Decode(roleNames, b, r, RoleUnset) }

// UnmarshalJSON reads an unknown value, from a newer version, as RuleUnset, which is not a valid type.
func (t *RuleType) UnmarshalJSON(b []byte) error { return enum.Decode(ruleTypeNames, b, t, RuleUnset) }

// UnmarshalJSON reads an unknown value, from a newer version, as RunPartly, so that the run counts as ended.
func (o *RunOutcome) UnmarshalJSON(b []byte) error {
	return enum.Decode(runOutcomeNames, b, o, RunPartly)
}

// UnmarshalJSON reads an unknown value, from a newer version, as ScopeBoth.
func (s *Scope) UnmarshalJSON(b []byte) error { return enum.Decode(scopeNames, b, s, ScopeBoth) }

// UnmarshalJSON reads an unknown value, from a newer version, as SeverityWarning.
func (s *Severity) UnmarshalJSON(b []byte) error {
	return enum.Decode(severityNames, b, s, SeverityWarning)
}
