package webui

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
)

// guestOffers returns the actions for a guest, the most commonly used first. key is an unambiguous name of the guest.
// hardware is nil if it is unknown, and the guest's disks then cannot be resized.
func guestOffers(s *overview.Status, g *overview.GuestStatus, key string, hardware *wire.GuestHardware) (all []offer) {
	add := func(role wire.Access, o offer) {
		o.role = role
		o.guest = key
		o.operand = key
		o.Title = cmp.Or(o.Title, o.Label) + " " + g.Called()
		all = append(all, o)
	}
	mirrored := g.Kind == ft.MechanismMirror.String()
	runs := g.State == overview.ServiceRunning
	present := runs || g.State == overview.ServiceOff
	if g.Kind == "" && present {
		add(wire.AccessAdmin, offer{
			Label: "Protect", About: "Its disks are mirrored to other hosts. If its own host is lost, it boots there.",
			command: "protect", flags: []string{"--kind", "mirror"}, Asks: "Replicas", Choices: replicaChoices(1, s.DefaultReplicas),
		})
	}
	if g.Kind == ft.MechanismCOLO.String() && runs {
		add(wire.AccessOperator, offer{Label: "Move", About: "The secondary of the COLO pair takes over, with memory and connections." + aboutPreferredHost, command: "switch"})
	}
	if g.Kind == ft.MechanismCOLO.String() && present {
		if mayFailBack(s, g) {
			add(wire.AccessOperator, failbackOffer(g))
		}
		add(wire.AccessAdmin, preferOffer(s, g))
		add(wire.AccessAdmin, unprotectOffer(g))
	}
	if !mirrored {
		return all
	}
	if g.State == overview.ServiceOff || g.Recovery == overview.RecoveryRepair {
		add(wire.AccessOperator, startOffer("The guest starts on the host that has its newest data."))
	}
	if g.Recovery == overview.RecoveryConfirm {
		add(wire.AccessOperator, offer{Label: "Fail over", About: "The guest boots from a replica. Its memory contents are lost.", command: "failover", Typed: g.Called()})
	}
	if present && g.Replica == "" && g.Sync == nil {
		add(wire.AccessAdmin, offer{Label: "Protect", About: "The guest gets a new replica now.", command: "protect"})
	} else if present {
		add(wire.AccessOperator, offer{
			Label: "Move", About: "A running guest keeps its connections. Its disks are copied first, unless the host has a replica." + aboutPreferredHost,
			command: "switch", Asks: "To", Choices: destinations(s, g),
		})
	}
	if present && mayFailBack(s, g) {
		add(wire.AccessOperator, failbackOffer(g))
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
	if runs || g.State == overview.ServiceOff && len(g.Copies) > 1 {
		add(wire.AccessOperator, offer{Label: "Verify", About: "Each replica is compared with the guest's disks. What differs on it is saved, and then overwritten.", command: "verify"})
	}
	if runs {
		if choices := growthChoices(hardware); len(choices) > 0 {
			add(wire.AccessAdmin, offer{
				Label: "Resize", About: "A disk and its replicas grow, which cannot be undone. Afterwards, grow the file system inside the guest.",
				command: "resize", Asks: "Grow", Choices: choices,
			})
		}
		add(wire.AccessOperator, offer{Label: "Reboot", About: "The guest is asked to reboot. It stays on its host, and stays protected.", command: "reboot"})
		add(wire.AccessOperator, offer{Label: "Shut down", About: "The guest is asked to shut down. It keeps its replicas, and is not failed over.", command: "stop"})
	}
	if runs || g.State == overview.ServicePaused {
		add(wire.AccessOperator, offer{
			Label: "Power off", About: "The guest is switched off immediately, and loses what it has not written to its disks.",
			command: "stop", flags: []string{"--force"}, Typed: g.Called(),
		})
	}
	if present {
		add(wire.AccessAdmin, preferOffer(s, g))
		add(wire.AccessAdmin, unprotectOffer(g))
	}
	return all
}

// mayFailBack reports whether a guest is away from its preferred host, and that host is online.
func mayFailBack(s *overview.Status, g *overview.GuestStatus) bool { return whyNoFailback(s, g) == "" }

func startOffer(about string) offer {
	return offer{
		Label: "Start", About: about, role: wire.AccessOperator, command: "start",
		Asks: "Beyond a host's memory limit", Choices: []choice{choiceOf("do not start"), choiceOf("start anyway", "--overcommit")},
	}
}

func failbackOffer(g *overview.GuestStatus) offer {
	return offer{Label: "Fail back", About: "The guest returns to its preferred host, " + string(g.PreferredHost) + ", without stopping.", command: "failback"}
}

// aboutPreferredHost tells the user of a side effect of each move.
const aboutPreferredHost = " The destination becomes the guest's preferred host."

// preferOffer returns the action that sets a guest's preferred host. The default choice is its current host.
func preferOffer(s *overview.Status, g *overview.GuestStatus) offer {
	var others []choice
	for i := range s.Hosts {
		if h := &s.Hosts[i]; h.Name != g.Host && !h.IsWitness() && g.AllowedHosts.Permits(&h.Host) {
			others = append(others, choiceOf(string(h.Name), "--prefer", string(h.Name)))
		}
	}
	slices.SortFunc(others, func(a, b choice) int { return text.CompareNatural(a.Text, b.Text) })
	return offer{
		Label: "Set preferred host", Title: "Set preferred host of", About: "The guest does not move now. “Fail back” moves it to its preferred host.",
		command: "protect", Asks: "Host", Choices: slices.Insert(others, 0, choiceOf(string(g.Host)+", its current host", "--prefer", string(g.Host))),
	}
}

func unprotectOffer(g *overview.GuestStatus) offer {
	return offer{Label: "Unprotect", About: "The guest's replicas are deleted. If its host is lost, the guest stays down.", command: "unprotect", Typed: g.Called()}
}

// growthChoices returns the amounts by which each disk of a guest can grow. hardware may be nil.
func growthChoices(hardware *wire.GuestHardware) (all []choice) {
	if hardware == nil {
		return nil
	}
	for _, disk := range hardware.Disks {
		for _, gib := range []int{1, 2, 5, 10, 20, 50, 100, 200, 500, 1024} {
			description := fmt.Sprintf("%s by %d GiB", disk.Target, gib)
			if disk.Bytes > 0 {
				description += ", to " + (summary.DiskSize(disk) + ft.MiB(gib<<10)).String()
			}
			all = append(all, choice{Text: description, operands: []string{disk.Target, fmt.Sprintf("+%dGiB", gib)}})
		}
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
func destinations(s *overview.Status, g *overview.GuestStatus) []choice {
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
func rollbackOffers(g *overview.GuestStatus, key string, points []Point) (all []offer) {
	for _, p := range points {
		if p.Damaged {
			continue
		}
		all = append(all, offer{
			Label: "Roll back", Title: fmt.Sprintf("Roll back %s to restore point %d", g.Called(), p.Number), Typed: g.Called(),
			About: rollbackEffect(g, p),
			role:  wire.AccessAdmin, guest: key, command: "restore", operand: key, flags: []string{"--at", strconv.Itoa(p.Number), "--in-place", "--archive", p.Archive},
		})
	}
	return all
}

// rollbackEffect says what a rollback does. Whether the current state can be saved is left to the dry run, which asks the archive.
func rollbackEffect(g *overview.GuestStatus, p Point) string {
	if g.Lost != nil {
		return fmt.Sprintf("The guest has no usable copy left, so all of its writes since %s are lost.", clock(p.Taken))
	}
	return fmt.Sprintf("The guest is stopped, and its disks are reverted to %s.", clock(p.Taken))
}
