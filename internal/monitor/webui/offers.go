package webui

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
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

	// role is the lowest role that sees the button.
	role    wire.Access
	guest   string    // guest is the key of the guest that the button belongs to, if any.
	host    ft.HostID // host is the host that the button belongs to, if any.
	command string
	operand string
	flags   []string
}

// choice is one option in the dialog of an offer, with the flags that it adds to the command. An offer's first choice is its
// default.
type choice struct {
	Text  string
	flags []string
}

func choiceOf(text string, flags ...string) choice { return choice{text, flags} }

// Key identifies the choice within its offer.
func (c choice) Key() string { return strings.Join(c.flags, " ") }

// Key identifies the offer in a request.
func (o offer) Key() string {
	return encode(map[string]string{"guest": o.guest, "host": string(o.host), "run": strings.Join(append([]string{o.command, o.operand}, o.flags...), " ")})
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

// guestOffers returns the actions for a guest, the most commonly used first. key is an unambiguous name of the guest.
func guestOffers(s *ft.Status, g *ft.GuestStatus, key string) (all []offer) {
	add := func(role wire.Access, o offer) {
		o.role = role
		o.guest = key
		o.operand = key
		o.Title = cmp.Or(o.Title, o.Label) + " " + g.Called()
		all = append(all, o)
	}
	mirrored := g.Kind == ft.MechanismMirror.String()
	runs := g.State == ft.ServiceRunning
	present := runs || g.State == ft.ServiceOff
	if g.Kind == "" && present {
		add(wire.AccessAdmin, offer{
			Label: "Protect", About: "Its disks are mirrored to other hosts. If its own host is lost, it boots there.",
			command: "protect", flags: []string{"--kind", "mirror"}, Asks: "Replicas", Choices: replicaChoices(1, s.DefaultReplicas),
		})
	}
	if g.Kind == ft.MechanismCOLO.String() && runs {
		add(wire.AccessOperator, offer{Label: "Move", About: "The secondary of the COLO pair takes over, with memory and connections.", command: "switch"})
	}
	if !mirrored {
		return all
	}
	if g.State == ft.ServiceOff || g.Recovery == ft.RecoveryRepair {
		add(wire.AccessOperator, offer{Label: "Start", About: "The guest starts on the host that has its newest data.", command: "start"})
	}
	if g.Recovery == ft.RecoveryConfirm {
		add(wire.AccessOperator, offer{Label: "Fail over", About: "The guest boots from a replica. Its memory contents are lost.", command: "failover", Typed: g.Called()})
	}
	if present && g.Replica == "" && g.Sync == nil {
		add(wire.AccessAdmin, offer{Label: "Protect", About: "The guest gets a new replica now.", command: "protect"})
	} else if present {
		add(wire.AccessOperator, offer{
			Label: "Move", About: "A running guest keeps its connections. Its disks are copied first, unless the host has a replica.",
			command: "switch", Asks: "To", Choices: destinations(s, g),
		})
	}
	if wanted := max(1, g.Wanted); present && wanted < ft.MaxReplicas {
		add(wire.AccessAdmin, offer{
			Label: "Add replicas", Title: "Add replicas to", About: "The guest stays protected while one of its replicas is in sync.",
			command: "protect", Asks: "Total replicas", Choices: replicaChoices(wanted+1, 0),
		})
	}
	if present && len(g.Archived) > 0 {
		add(wire.AccessOperator, offer{
			Label: "Back up", About: "The archive takes a restore point now, for example before an upgrade.",
			command: "points", flags: []string{"--now"}, Asks: "Keep it",
			Choices: []choice{choiceOf("for a week", "--keep", "7d"), choiceOf("for a day", "--keep", "1d"), choiceOf("for 30 days", "--keep", "30d")},
		})
	}
	if runs {
		add(wire.AccessOperator, offer{Label: "Verify", About: "Each replica is compared with the guest's disks, and repaired if it differs.", command: "verify"})
		add(wire.AccessOperator, offer{Label: "Shut down", About: "The guest is asked to shut down. It keeps its replicas, and is not failed over.", command: "stop"})
	}
	if runs || g.State == ft.ServicePaused {
		add(wire.AccessOperator, offer{
			Label: "Power off", About: "The guest is switched off immediately, and loses what it has not written to its disks.",
			command: "stop", flags: []string{"--force"}, Typed: g.Called(),
		})
	}
	return all
}

// replicaChoices returns a choice for each number of replicas from least to the maximum. The number usual comes first, which
// makes it the default.
func replicaChoices(least, usual int) (all []choice) {
	for n := least; n <= ft.MaxReplicas; n++ {
		at := len(all)
		if n == usual {
			at = 0
		}
		all = slices.Insert(all, at, choiceOf(phrase.Count(n, "replica"), "--replicas", strconv.Itoa(n)))
	}
	return all
}

// destinations returns the hosts to which a guest can be moved. The default choice is the host of its replica.
func destinations(s *ft.Status, g *ft.GuestStatus) []choice {
	var hosts []choice
	replicas := summary.SetOfGuest(g)
	for i := range s.Hosts {
		h := &s.Hosts[i]
		if h.Name == g.Host || !h.Open() || !g.AllowedHosts.Permits(&h.Host) {
			continue
		}
		description := string(h.Name)
		if h.FaultDomain != "" && s.Level != ft.LevelHost {
			description += fmt.Sprintf(" in %v %s", s.Level, h.FaultDomain)
		}
		if replicas.On(h.Name) {
			description += ", which has a replica"
		}
		hosts = append(hosts, choiceOf(description, "--to", string(h.Name)))
	}
	slices.SortFunc(hosts, func(a, b choice) int { return text.CompareNatural(a.Text, b.Text) })
	return slices.Insert(hosts, 0, choiceOf("the host of its replica"))
}

// rollbackOffers returns a rollback action for each undamaged restore point. The command names the archive, because each
// archive numbers its restore points independently.
func rollbackOffers(g *ft.GuestStatus, key string, points []Point) (all []offer) {
	for _, p := range points {
		if p.Damaged {
			continue
		}
		all = append(all, offer{
			Label: "Roll back", Title: fmt.Sprintf("Roll back %s to restore point %d", g.Called(), p.Number), Typed: g.Called(),
			About: fmt.Sprintf("The guest is stopped, and its disks are reverted to %s. Its current state is first saved as a restore point.", clock(p.Taken)),
			role:  wire.AccessAdmin, guest: key, command: "restore", operand: key, flags: []string{"--at", strconv.Itoa(p.Number), "--in-place", "--archive", p.Archive},
		})
	}
	return all
}

// hostOffers returns the actions for a host. If the host is drained as part of a fault domain, Reopen applies to that whole
// fault domain.
func hostOffers(s *ft.Status, h *ft.HostStatus) (all []offer) {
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
	const aboutReopen = "Replicas and guests may be placed there again. Those that were moved away do not return automatically."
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
	return all
}

// planOffers returns the actions of the placement view. p is the plan that is shown, and may be nil.
func planOffers(s *ft.Status, p *plan) (all []offer) {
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

func planRuns(s *ft.Status) bool { return s.Run != nil && s.Run.Outcome == ft.RunRunning }

func pauseOf(s *ft.Status) *ft.Pause { return cmp.Or(s.Controls, &ft.Controls{}).Pause }

func resumeOffer() offer {
	return offer{Label: "Resume", Title: "Resume all moves", About: "Moves and automatic failovers start again.", role: wire.AccessOperator, command: "resume"}
}

// pauseOffers returns the Pause action. It returns nil during a pause, when the pause notice shows the Resume button instead.
func pauseOffers(s *ft.Status) []offer {
	if pauseOf(s) != nil {
		return nil
	}
	return []offer{{
		Label: "Pause", Title: "Pause all moves", About: "No further move starts, and no guest of a lost host is failed over automatically.",
		role: wire.AccessOperator, command: "pause", Asks: "For",
		Choices: []choice{choiceOf("an hour", "--for", "1h"), choiceOf("eight hours", "--for", "8h"), choiceOf("a day", "--for", "1d")},
	}}
}

func cancelOffer(s *ft.Status) offer {
	return offer{
		Label: "Cancel plan", Title: "Cancel plan " + s.Run.Plan, About: "The plan starts no more moves.",
		role: wire.AccessOperator, command: "cancel", operand: s.Run.Plan, Asks: "Moves under way",
		Choices: []choice{choiceOf("finish"), choiceOf("are aborted", "--abort-running")},
	}
}
