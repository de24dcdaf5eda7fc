package webui

import (
	"cmp"
	"net/url"
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// offer is a button, together with the ftctl command that it runs. The lists of offers omit only actions that make no sense.
// The command's dry run decides whether an action is really possible.
type offer struct {
	Label string // Label is the text on the button.
	Title string // Title is the title of the dialog. It includes the label.
	// About explains the action in the dialog.
	About   string
	Typed   string // Typed is the text that the user must enter to confirm an action that may lose data. If it is empty, a click is enough.
	Asks    string // Asks is the label of the list of Choices.
	Choices []choice
	// Selected has the keys of the guests that the user has selected for one action. It is empty for other offers.
	Selected []string

	// role is the lowest role that sees the button.
	role    wire.Access
	guest   string    // guest is the key of the guest that the button belongs to, if any.
	host    ft.HostID // host is the host that the button belongs to, if any.
	command string
	operand string
	// several has the keys of the selected guests to which the command applies. They are its operands.
	several []string
	flags   []string
}

// concerns reports whether the offer acts on the guest with the given key.
func (o offer) concerns(guest string) bool {
	return guest != "" && (guest == o.guest || slices.Contains(o.several, guest))
}

// choice is one option in the dialog of an offer, with the flags and operands that it adds to the command. An offer's first choice is its
// default.
type choice struct {
	Text     string
	flags    []string
	operands []string
}

func choiceOf(text string, flags ...string) choice { return choice{Text: text, flags: flags} }

// Key identifies the choice within its offer.
func (c choice) Key() string { return strings.Join(slices.Concat(c.operands, c.flags), " ") }

// Key identifies the offer in a request.
func (o offer) Key() string {
	values := map[string]string{"guest": o.guest, "host": string(o.host), "run": strings.Join(append([]string{o.command, o.operand}, o.flags...), " ")}
	if o.guest != "" { // Several offers of a guest run ftctl protect, and differ only in their choices.
		values["asks"] = o.Asks
	}
	return encode(values)
}

// encode returns a URL query string with the non-empty values.
func encode(values map[string]string) string {
	v := url.Values{}
	for key, value := range values {
		if value != "" {
			v.Set(key, value)
		}
	}
	return v.Encode()
}

// findChoice returns the choice with the given key, or the default choice if the key is empty.
func (o offer) findChoice(key string) (c choice, found bool) {
	for _, c := range o.Choices {
		if key == "" || key == c.Key() {
			return c, true
		}
	}
	return choice{}, key == ""
}

// hostOffers returns the actions for a host. If the host is drained as part of a fault domain, Reopen applies to that whole
// fault domain.
func hostOffers(s *overview.Status, h *overview.HostStatus) (all []offer) {
	add := func(target string, o offer) {
		o.role = wire.AccessOperator
		o.host = h.Name
		o.operand = target
		o.Title = o.Label + " " + target
		all = append(all, o)
	}
	emptied := h.Draining && h.Primaries+h.Secondaries == 0
	if h.State == ft.StateAlive && !h.IsWitness() && !emptied {
		add(string(h.Name), offer{
			Label: "Drain", About: "Guests and replicas move to other hosts. The host stays closed until you reopen it.",
			command: "drain", flags: []string{"--primaries"},
		})
	}
	const aboutReopen = "Replicas and guests may be placed there again. To bring back the guests that were moved away, click “Return guests” afterwards."
	controls := cmp.Or(s.Controls, &ft.Controls{})
	for _, drain := range controls.Drains {
		if (ft.Controls{Drains: []ft.Control{drain}}).Draining(h.Name, h.Labels) {
			add(drain.Target, offer{Label: "Reopen", About: aboutReopen, command: "drain", flags: []string{"--abort"}})
			return all
		}
	}
	if controls.Cordoned(h.Name) {
		add(string(h.Name), offer{Label: "Reopen", About: aboutReopen, command: "uncordon"})
	}
	return append(all, returnOffers(s, h)...)
}

// planOffers returns the actions of the placement view. p is the plan that is shown, and may be nil.
func planOffers(s *overview.Status, p *plan) (all []offer) {
	if p != nil && p.Proposed && p.All > 0 {
		all = append(all, offer{
			Label: "Apply", Title: "Apply plan " + p.ID, About: "The cluster executes the moves in this plan.",
			role: wire.AccessOperator, command: "plan apply", operand: p.ID,
		})
	}
	if planRuns(s) {
		return slices.Concat(all, pauseOffers(s), []offer{cancelOffer(s)})
	}
	all = append(all, offer{
		Label: "Rebalance", Title: "Rebalance the cluster", About: "The leader plans the moves, and executes them when you confirm.",
		role: wire.AccessOperator, command: "rebalance", Asks: "Goal", Choices: []choice{
			choiceOf("keep replicas apart from their guests"), choiceOf("also even out the hosts' memory", "--even"), choiceOf("even out the running guests", "--switch"),
		},
	})
	return append(all, pauseOffers(s)...)
}

func planRuns(s *overview.Status) bool { return s.Run != nil && s.Run.Outcome == ft.RunRunning }

func pauseOf(s *overview.Status) *ft.Pause { return cmp.Or(s.Controls, &ft.Controls{}).Pause }

func resumeOffer() offer {
	return offer{Label: "Resume", Title: "Resume all moves", About: "Moves and automatic failovers start again.", role: wire.AccessOperator, command: "resume"}
}

// pauseOffers returns the Pause action. It returns nil during a pause, when the pause notice shows the Resume button instead.
func pauseOffers(s *overview.Status) []offer {
	if pauseOf(s) != nil {
		return nil
	}
	return []offer{{
		Label: "Pause", Title: "Pause all moves", About: "No further move starts, and no guest of a lost host is failed over automatically.",
		role: wire.AccessOperator, command: "pause", Asks: "For",
		Choices: []choice{
			choiceOf("two hours, and while a host is offline"), choiceOf("an hour", "--for", "1h"), choiceOf("eight hours", "--for", "8h"),
			choiceOf("a day", "--for", "1d"), choiceOf("until someone resumes", "--forever"),
		},
	}}
}

func cancelOffer(s *overview.Status) offer {
	about := "The plan starts no more moves."
	if s.Controls != nil && len(s.Controls.Drains) > 0 {
		about += " If the plan belongs to a drain, the drain ends too, but its host stays closed until you reopen it."
	}
	return offer{
		Label: "Cancel plan", Title: "Cancel plan " + s.Run.Plan, About: about,
		role: wire.AccessOperator, command: "cancel", operand: s.Run.Plan, Asks: "Moves under way", Choices: abortChoices(),
	}
}

func abortChoices() []choice {
	return []choice{choiceOf("finish"), choiceOf("are aborted", "--abort-running")}
}

// operationOffers returns the action that cancels an operation, unless the operation has ended. It returns nil in the read-only web UI.
func (a *actions) operationOffers(o wire.OperationStatus) []offer {
	if a == nil || !o.Ended.IsZero() {
		return nil
	}
	about := "The operation begins no further step. What it has finished is not undone."
	switch o.Action {
	case "maintain":
		about = "The maintenance ends, and the hosts that it has closed are reopened. Guests and replicas that have moved stay where they are."
	case "drain":
		about = "The drain ends, and the host is reopened, unless it was closed before. Guests and replicas that have moved stay where they are."
	}
	return []offer{{
		Label: "Cancel operation", Title: "Cancel operation “" + o.Text + "”", About: about,
		role: a.RoleToCancel(o.Action), command: "cancel", operand: o.ID, Asks: "Moves under way", Choices: abortChoices(),
	}}
}

// restoreOffers returns the action that abandons a restore, if the restore has stopped before it has changed the guest's disks.
func restoreOffers(r ft.RestoreProgress) []offer {
	if !isStopped(r) || r.Mixed {
		return nil
	}
	return []offer{{
		Label: "Cancel restore", Title: "Cancel restore of " + r.Guest, About: "The data that was fetched is deleted. The guest's disks stay as they are.",
		role: wire.AccessAdmin, command: "restore", operand: cmp.Or(r.UUID, r.Guest), flags: []string{"--cancel"},
	}}
}
