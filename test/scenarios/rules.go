package scenarios

import (
	"strconv"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
)

// ruleModel is what the operator knows about the scenario's standing rule. A scenario has at most one rule, which matches all
// guests.
type ruleModel struct {
	// replicas holds the numbers of replicas that the rule may request. It is empty if there is certainly no rule.
	replicas desiredState[int]
	// exists is true if there certainly is a rule.
	exists bool
}

// followRule updates the model of the rule and of the guests' exemptions after a command has exited.
func (p *player) followRule(c *command) {
	if c.Code == exit.Usage || c.args.has("--dry-run") {
		return
	}
	sure := c.Code == exit.Done && !c.overlapped
	switch c.args[0] {
	case "rule":
		p.rule.change(c.args, sure)
	case "unprotect", "pair":
		exempts := sure && p.rule.exists && c.args[0] == "unprotect" && !c.args.has("--all")
		for _, g := range p.subjects(c.args) {
			g.exempt.request(exempts, true)
		}
	case "protect":
		for _, g := range p.subjects(c.args) {
			g.exempt.request(false, false)
		}
	}
	p.exposeToRule()
}

func (r *ruleModel) change(args Step, sure bool) {
	switch {
	case args.has("set"):
		n, _ := strconv.Atoi(args.value("--replicas")) // without the flag, the rule requests one replica
		r.replicas.request(sure, max(n, 1))
		r.exists = r.exists || sure
	case args.has("remove"):
		r.replicas.request(sure)
		r.exists = false
	}
}

// exposeToRule accepts the rule's number of replicas for every guest that the rule could protect, which is every guest that is
// possibly unprotected and possibly not exempt.
func (p *player) exposeToRule() {
	for _, g := range p.living() {
		if g.replicas.allows(0) && g.exempt.allows(false) {
			g.replicas.request(false, p.rule.replicas...)
		}
	}
}

// checkRule checks that the rule has protected a running guest, unless the status warns about the guest or the operator has
// exempted it.
func (p *player) checkRule(g *guest, status overview.GuestStatus) error {
	switch {
	case status.Protection != overview.ProtectionLevelNone:
	case status.Rule == nil && !p.rule.exists:
	case status.Rule == nil:
		return found(DesiredState, "%s, although a rule matches it", brief(status))
	case status.Rule.Stage == ft.RuleRefused:
	case status.Rule.Stage == ft.RuleExempt && g.exempt.allows(true):
	default:
		return found(DesiredState, "%s, and its rule stays at the stage %s", brief(status), status.Rule.Stage)
	}
	return nil
}
