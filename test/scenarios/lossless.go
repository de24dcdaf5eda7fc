package scenarios

import (
	"regexp"
	"strings"

	"ftagent/internal/ft/overview"
)

var (
	// lossy matches advice that may lose data. A plain --force counts only after text that mentions a loss.
	lossy = regexp.MustCompile(`ftctl (failover|start) \S+ (--force )?--outdated|ftctl stop \S+ --force|` +
		`(missing writes|missing the new|without its memory contents|would be lost).* --force`)
	// lossless matches the words that introduce an option which loses no data.
	lossless = regexp.MustCompile(`(?i)to lose no data|which loses no data`)
	// amount matches the phrases that say how much data would be lost.
	amount = regexp.MustCompile(`writes since|every acknowledged write|not flushed|without these changes|` +
		`missing (writes|a write|a copy|the new|the last|some of|changes|everything|disk)|` +
		`without its memory contents|would be lost|what each guest may lose`)
)

// checkAdvice checks that any advice in text that loses data says how much is lost. If avoidable is true, the guest's own host
// still has all of its data, and a lossless option must be offered first.
func checkAdvice(text string, avoidable bool) error {
	text = strings.Join(strings.Fields(text), " ")
	at := lossy.FindStringIndex(text)
	switch {
	case at == nil:
		return nil
	case avoidable && !lossless.MatchString(text[:at[1]]):
		return found(Lossless, "the lossless option is not offered first: %s", text)
	case !amount.MatchString(text):
		return found(Lossless, "nothing says what is lost: %s", text)
	}
	return nil
}

// checkStatusLoses applies checkAdvice to the status of g, if the status suggests a failover with a flag.
func (p *player) checkStatusLoses(g *guest, status overview.GuestStatus) error {
	if !strings.HasPrefix(status.Help.Line, "ftctl failover") || !strings.Contains(status.Help.Line, " --") {
		return nil
	}
	return checkAdvice(p.query("status", g.name).Stdout, p.isIntactOnPrimaryHost(g))
}

// checkRefusalLoses applies checkAdvice to the errors and hints of a failed command.
func (p *player) checkRefusalLoses(c *command) {
	for _, word := range c.args {
		if g := p.guest(word); g != nil && c.failed() {
			p.fail(checkAdvice(c.errorOutput(), p.isIntactOnPrimaryHost(g)))
		}
	}
}

// isIntactOnPrimaryHost reports whether the primary copy of g exists and has all flushed writes.
func (p *player) isIntactOnPrimaryHost(g *guest) bool {
	own, has := p.copyOn(g, g.primaryHost)
	return has && !g.deleted && !own.Replica && g.isIntactIn(own)
}
