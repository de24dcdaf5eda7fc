package planner_test

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/planner"
)

// TestScenarios runs testdata/*.txt. The commands:
//
//	cluster [separation=LEVEL] [cluster=N] [host_out=N] [host_in=N] [domain_in=N] [domain_out=N]
//	    host NAME [datacenter=D] [pod=P] [rack=R] [chassis=C] free=N [of=N] [suspect] [dead] [cordoned] [draining]
//	    pair NAME PRIMARY-HOST|- SECONDARY-HOST|- size=N [separation=LEVEL] [pinned] [conflict=TEXT] [colo] [strict] [cache]
//	    rule NAME affinity|anti-affinity PAIR... [scope=S] [level=LEVEL]
//	pairs                 the distribution list with the reasons, and the matrix
//	plan APPROACH         the plan; [apply] carries it out, [drain=SELECTOR], [drain=(SELECTOR,...)],
//	                      [repair], [level=GAIN], [protect=PAIR], [on=HOST] and [unprotect=PAIR]
//	                      are the other options
//
// A size of 1 is 1 CPU, 2 GiB, 10 GiB of disk and 100 Mbit/s, which is 1 of RA. Every plan is also checked by
// checkPlan.
func TestScenarios(t *testing.T) {
	datadriven.Walk(t, "testdata/scenarios", func(t *testing.T, path string) {
		var s ft.Snapshot
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			switch d.Cmd {
			case "cluster":
				var err error
				if s, err = parseCluster(d); err == nil {
					err = s.Validate()
				}
				if err != nil {
					return err.Error() + "\n"
				}
				return ""
			case "pairs":
				return printPairs(s)
			case "plan":
				var o planner.Options
				if err := o.Approach.UnmarshalText([]byte(d.CmdArgs[0].Key)); err != nil {
					t.Fatal(err)
				}
				for _, arg := range d.CmdArgs[1:] {
					switch arg.Key {
					case "drain":
						o.Drain = arg.Vals
					case "repair":
						o.RepairRules = true
					case "level":
						gain, err := strconv.ParseFloat(arg.Vals[0], 64)
						if err != nil {
							t.Fatal(err)
						}
						o.LevelGain = gain
					case "protect":
						o.Protect.Pairs, o.Protect.Only = arg.Vals, true
					case "on":
						o.Protect.Host = ft.HostID(arg.Vals[0])
					case "unprotect":
						o.Unprotect = arg.Vals[0]
					}
				}
				plan, err := planner.Plan(s, o)
				if err != nil {
					return err.Error() + "\n"
				}
				if o.Unprotect == "" && !o.Protect.Only { // those plans do not cover all pairs
					checkPlan(t, s, o, plan)
				}
				out := printPlan(plan)
				if d.HasArg("apply") {
					s = planner.Apply(s, plan)
				}
				return out
			}
			t.Fatalf("unknown command %s", d.Cmd)
			return ""
		})
	})
}

func size(n string) (ft.Resources, error) {
	v, err := strconv.ParseInt(n, 10, 64)
	return ft.Resources{CPU: v, MemoryMiB: 2048 * v, DiskGiB: 10 * v, NICMbps: 100 * v}, err
}

func parseCluster(d *datadriven.TestData) (ft.Snapshot, error) {
	s := ft.Snapshot{Version: 1, Policy: ft.DefaultPolicy()}
	var errs []error
	number := func(text string) *int {
		n, err := strconv.Atoi(text)
		errs = append(errs, err)
		return &n
	}
	capacity := func(text string) ft.Resources {
		r, err := size(text)
		errs = append(errs, err)
		return r
	}
	for _, arg := range d.CmdArgs {
		switch v := arg.Vals[0]; arg.Key {
		case "separation":
			errs = append(errs, s.Policy.Separation.UnmarshalText([]byte(v)))
		case "cluster":
			s.Policy.Limits.Cluster = *number(v)
		case "host_out":
			s.Policy.Limits.HostOut = *number(v)
		case "host_in":
			s.Policy.Limits.HostIn = *number(v)
		case "domain_out":
			s.Policy.Limits.DomainOut = number(v)
		case "domain_in":
			s.Policy.Limits.DomainIn = number(v)
		default:
			errs = append(errs, fmt.Errorf("unknown argument %s", arg.Key))
		}
	}
	instance := func(name, host string) *ft.Instance {
		if host == "-" {
			return nil
		}
		return &ft.Instance{Domain: name, Host: ft.HostID(host)}
	}
	for text := range strings.Lines(d.Input) {
		words := strings.Fields(text)
		host, pair, rule := ft.Host{}, ft.Pair{}, ft.Rule{Level: ft.LevelHost}
		rest := words[2:]
		switch words[0] {
		case "host":
			host.Name, host.Capacity = ft.HostID(words[1]), ft.Resources{CPU: 1000, MemoryMiB: 2048000, DiskGiB: 10000, NICMbps: 100000}
		case "pair":
			pair.Name, pair.Primary = words[1], instance(words[1]+"p", words[2])
			if secondary := instance(words[1]+"s", words[3]); secondary != nil {
				pair.SetFirstSecondary(*secondary)
			}
			rest = words[4:]
		case "rule":
			rule.Name = words[1]
			errs = append(errs, rule.Type.UnmarshalText([]byte(words[2])))
			rest = words[3:]
		}
		for _, w := range rest {
			key, v, _ := strings.Cut(w, "=")
			switch key {
			case "datacenter":
				host.Labels.Datacenter = v
			case "pod":
				host.Labels.Pod = v
			case "rack":
				host.Labels.Rack = v
			case "chassis":
				host.Labels.Chassis = v
			case "free":
				host.Free = capacity(v)
			case "of":
				host.Capacity = capacity(v)
			case "suspect", "dead":
				errs = append(errs, host.State.UnmarshalText([]byte(key)))
			case "cordoned":
				host.Cordoned = true
			case "draining":
				host.Draining = true
			case "size":
				pair.Demand = capacity(v)
			case "separation":
				errs = append(errs, pair.Separation.UnmarshalText([]byte(v)))
			case "pinned":
				pair.Pinned = true
			case "priority":
				n, err := strconv.Atoi(v)
				pair.Priority, errs = n, append(errs, err)
			case "strict":
				pair.Strict = true
			case "cache": // memory for the last checkpoint, on the secondary's host; must come after size
				pair.CacheMiB = pair.Demand.MemoryMiB
				pair.Demand = pair.Demand.OfSecondary()
			case "colo": // both instances are the same guest
				pair.Mechanism = ft.MechanismCOLO
				for _, h := range []*ft.Instance{pair.Primary, pair.FirstSecondary()} {
					if h != nil {
						h.Domain = pair.Name
					}
				}
			case "conflict":
				pair.Conflict = strings.ReplaceAll(v, "_", " ")
			case "unseen":
				pair.Unseen = strings.ReplaceAll(v, "_", " ")
			case "scope":
				errs = append(errs, rule.Scope.UnmarshalText([]byte(v)))
			case "level":
				errs = append(errs, rule.Level.UnmarshalText([]byte(v)))
			default:
				rule.Members = append(rule.Members, key)
			}
		}
		switch words[0] {
		case "host":
			s.Hosts = append(s.Hosts, host)
		case "pair":
			s.Pairs = append(s.Pairs, pair)
		case "rule":
			s.Rules = append(s.Rules, rule)
		default:
			errs = append(errs, fmt.Errorf("unknown line %q", text))
		}
	}
	return s, errors.Join(errs...)
}

func printPairs(s ft.Snapshot) string {
	var b strings.Builder
	status := fdmatrix.Status(s)
	for _, p := range status.Pairs {
		where := func(h *overview.InstanceStatus) string {
			if h == nil {
				return "-"
			}
			return fmt.Sprintf("%s (%s)", h.Host, h.FaultDomain)
		}
		fmt.Fprintf(&b, "%s: %s, %s: %v", p.Name, where(p.Primary), where(p.FirstSecondary()), p.Status)
		if p.Reason != "" {
			fmt.Fprintf(&b, ": %s", p.Reason)
		}
		b.WriteByte('\n')
	}
	fmt.Fprintf(&b, "matrix of %v: %v\n", status.Matrix.Domains, status.Matrix.Cells)
	return b.String()
}

func printPlan(p ft.Plan) string {
	var b strings.Builder
	if p.Reason != "" {
		fmt.Fprintf(&b, "approach %v: %s\n", p.Approach, p.Reason)
	}
	for _, m := range p.Moves {
		fmt.Fprintf(&b, "%d. %v: %v", m.ID, m.Kind, m)
		if m.With != "" {
			fmt.Fprintf(&b, " with %s", m.With)
		}
		if len(m.After) > 0 {
			fmt.Fprintf(&b, " after %v", m.After)
		}
		fmt.Fprintf(&b, ", wave %d: %s\n", m.Wave, m.Reason)
	}
	for _, s := range p.Steps {
		fmt.Fprintf(&b, "step %v: %v\n", s.Moves, s.Matrix)
	}
	for _, stay := range p.Staying {
		fmt.Fprintf(&b, "staying %s on %s; remedy: %s\n", stay.Domain, stay.Host, stay.Remedy)
	}
	for _, u := range p.Unresolved {
		fmt.Fprintf(&b, "unresolved %s, %v: %s; remedy: %s\n", u.Pair, u.Code, u.Reason, u.Remedy)
	}
	fmt.Fprintf(&b, "compliant %d of %d, then %d\n", p.Compliance.Before.Compliant, p.Compliance.Before.Pairs, p.Compliance.After.Compliant)
	return b.String()
}
