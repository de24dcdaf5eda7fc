package scenarios

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

var (
	guestKey = regexp.MustCompile(`^g\d$`)
	planID   = regexp.MustCompile(`p-[0-9a-f]{12}`)
)

// resolve replaces the guest keys and roles in a step with the current names of the guests and hosts. If one of them does not
// exist, it skips the step and reports false.
func (p *player) resolve(step Step) (Step, bool) {
	resolved := slices.Clone(step)
	for i, word := range step {
		switch {
		case step.hasPattern():
		case strings.HasPrefix(word, "@"):
			p.playable(step[0], func() bool {
				resolved[i] = p.named(word[1:])
				return resolved[i] != ""
			})
			p.logf("  %s is %q", word, resolved[i])
		case !guestKey.MatchString(word) || step[0] == "guest":
		case p.guest(word) == nil:
			p.skip(step[0], "it names a guest that does not exist")
			return nil, false
		default:
			p.forgetLostRename(p.guest(word))
			resolved[i] = p.guest(word).name
		}
	}
	if resolved.has("") {
		p.skip(step[0], "it names a role that nothing has")
		return nil, false
	}
	return resolved, true
}

// named returns what a role stands for: a stored plan, an operation, a guest as HOST/DOMAIN, or a host. It returns an empty string if
// nothing has the role.
func (p *player) named(role string) string {
	if role == "operation" {
		return p.newestOperation()
	}
	if role == "plan" {
		return planID.FindString(p.query("plan", "list", "--timeout", "1s").Stdout)
	}
	if key, isDomain := strings.CutSuffix(role, ".domain"); isDomain && p.guest(key) != nil {
		return string(p.guest(key).primaryHost) + "/" + p.guest(key).name
	}
	return string(p.host(role))
}

// guest returns the newest guest with this key, name, former name or UUID, or nil.
func (p *player) guest(word string) *guest {
	for _, g := range slices.Backward(p.guests) {
		if word == g.key || word == g.name || word == g.uuid || slices.Contains(g.formerNames, word) {
			return g
		}
	}
	return nil
}

// host returns the host that has a role, such as leader or g1.2. It returns an empty ID if no host has the role.
func (p *player) host(role string) ft.HostID {
	of, which, _ := strings.Cut(role, ".")
	var hosts []ft.HostID
	switch g := p.guest(of); {
	case of == "leader":
		if leader := p.status().Leader; leader != nil {
			return *leader
		}
	case of == "away":
		for _, a := range p.outages {
			hosts = append(hosts, a.host)
		}
	case g == nil:
	case which == "":
		return g.primaryHost
	case which == "first":
		return g.first
	case which == "free":
		return p.freeHost(g)
	default:
		hosts, _ = replicasOf(p.guestStatus(g))
	}
	if n, _ := strconv.Atoi(which); n >= 1 && n <= len(hosts) {
		return hosts[n-1]
	}
	return ""
}

// freeHost returns a healthy host that is outside the rack of g and has no copy of g. It returns an empty ID if there is none.
func (p *player) freeHost(g *guest) ft.HostID {
	for i, h := range Hosts {
		sameRack := i/2 == slices.Index(Hosts, g.primaryHost)/2
		if _, has := p.copyOn(g, h); !has && !sameRack && p.healthy(h) {
			return h
		}
	}
	return ""
}

func (p *player) copyOn(g *guest, h ft.HostID) (Copy, bool) {
	for _, c := range p.world.Copies(g.uuid) {
		if c.Host == h {
			return c, true
		}
	}
	return Copy{}, false
}

// status returns the cluster's status, or the zero value while there is no leader.
func (p *player) status() overview.Status {
	s, err := p.world.Status(p.operatorHost())
	p.fail(err)
	return s
}

func (p *player) guestStatus(g *guest) overview.GuestStatus { return guestStatusIn(p.status(), g) }

// guestStatusIn returns the entry for g in s, or the zero value if there is none. If there are several entries, it prefers the
// one for the guest's primary host.
func guestStatusIn(s overview.Status, g *guest) (status overview.GuestStatus) {
	for _, l := range s.Guests {
		if l.UUID == g.uuid && status.Host != g.primaryHost {
			status = l
		}
	}
	return status
}

// replicasOf returns the hosts of all of a guest's replicas, and the hosts of the replicas that the status reports as in sync.
func replicasOf(l overview.GuestStatus) (all, current []ft.HostID) {
	replicas := l.Replicas
	if len(replicas) == 0 && l.Replica != "" {
		replicas = []ft.ReplicaStatus{{Host: l.Replica, InSync: l.IsReplicated()}}
	}
	for _, r := range replicas {
		all = append(all, r.Host)
		if r.InSync {
			current = append(current, r.Host)
		}
	}
	return all, current
}

// brief returns a one-line summary of a guest's status.
func brief(l overview.GuestStatus) string {
	words := []string{l.Name, "is", string(l.State), "and", string(l.Protection), "on", string(l.Host)}
	all, _ := replicasOf(l)
	for _, h := range all {
		words = append(words, "+"+string(h))
	}
	return strings.Join(words, " ") + " (" + strings.Trim(l.Reason+"; "+l.Detail+"; "+l.Help.Line, "; ") + ")"
}
