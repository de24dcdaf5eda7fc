package automation

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
	"ftagent/internal/machine/virtxml/metadata"
	"ftagent/internal/operation/desired"
	"ftagent/internal/operation/protect"
)

// These tests cover all codecs of ft.Options. They are in this package because it has the codec of the highest layer.

// everyOption has a valid value other than the default for each option.
var everyOption = ft.Options{
	Settings: ft.PairSettings{
		Mechanism: ft.MechanismMirror, Separation: ft.LevelPod, SeparateBy: ft.SeparateBy{"rack", "power"}, Pinned: true,
		Migration: &ft.MigrationOptions{PostCopy: new(true)}, Strict: true, Autostart: true, RequireWatchdog: true, ActivityLog: "always",
	},
	Start: ft.StartOrder{Priority: 7, After: []string{"db"}},
	Hosts: ft.GuestHosts{Allowed: ft.AllowedHosts{"host-a", "host-b"}, Preferred: "host-b", NoClients: true},
}

// The options that a request to protect a guest, or a standing rule, cannot have.
const (
	notInRequests = "Mechanism Pinned Migration Autostart"
	notInRules    = notInRequests + " Separation SeparateBy Strict RequireWatchdog ActivityLog After Preferred"
)

// optionCodecs lists the forms in which options are stored, sent or published.
var optionCodecs = []struct {
	name      string
	omits     string // the options, or the parts of ft.Options, that the form does not have
	roundTrip func(*testing.T, ft.Options) ft.Options
}{
	{name: "request", omits: notInRequests, roundTrip: throughRequest},
	{name: "goal", omits: notInRequests, roundTrip: throughGoal},
	{name: "ledger record", roundTrip: throughRecord},
	{name: "ledger entry for hosts", omits: "Settings Start", roundTrip: throughHostsEntry},
	{name: "metadata", omits: "Start Hosts", roundTrip: throughMetadata},
	{name: "changed metadata", omits: notInRequests + " Strict Start Hosts", roundTrip: throughChangedMetadata},
	{name: "rule", omits: notInRules, roundTrip: throughRule},
	{name: "published guest", omits: notInRequests + " Separation SeparateBy Strict RequireWatchdog ActivityLog", roundTrip: throughPublishedGuest},
	{name: "published rule", omits: notInRules, roundTrip: throughPublishedRule},
	{name: "guest in a file", omits: "Mechanism Pinned Migration Strict RequireWatchdog ActivityLog", roundTrip: throughGuestInFile},
	{name: "rule in a file", omits: notInRules, roundTrip: throughRuleInFile},
}

// forEachOption runs a test for each field of the parts of ft.Options, with options in which only that field is set.
func forEachOption(t *testing.T, test func(t *testing.T, part, name string, only ft.Options)) {
	t.Helper()
	for part, fields := range reflect.ValueOf(everyOption).Fields() {
		for field, value := range fields.Fields() {
			t.Run(field.Name, func(t *testing.T) {
				if value.IsZero() {
					t.Fatal("everyOption has no value for it")
				}
				var only ft.Options
				reflect.ValueOf(&only).Elem().FieldByIndex(slices.Concat(part.Index, field.Index)).Set(value)
				test(t, part.Name, field.Name, only)
			})
		}
	}
}

func TestEveryOptionSurvivesEveryCodec(t *testing.T) {
	forEachOption(t, func(t *testing.T, part, name string, only ft.Options) {
		for _, codec := range optionCodecs {
			want := only
			if omitted := strings.Fields(codec.omits); slices.Contains(omitted, part) || slices.Contains(omitted, name) {
				want = ft.Options{}
			}
			if d := cmp.Diff(codec.roundTrip(t, only), want, cmpopts.EquateEmpty()); d != "" {
				t.Errorf("%s (-got +want):\n%s", codec.name, d)
			}
		}
	})
}

func TestEveryChangeIsNoticedAndDescribed(t *testing.T) {
	forEachOption(t, func(t *testing.T, part, _ string, only ft.Options) {
		change := only.Inherited()
		changesSettings := !reflect.ValueOf(change.SettingsSpec).IsZero()
		if change.SetsSettings() != changesSettings || (change.Flags() != "") != changesSettings {
			t.Errorf("%+v sets settings: %t, with the flags %q", change, change.SetsSettings(), change.Flags())
		}
		rule := ft.StandingRule{}.WithOptions(only)
		if got, want := rule.HasSettingsOf(ft.StandingRule{}), reflect.ValueOf(rule).IsZero(); got != want {
			t.Errorf("%+v has the default settings: got %t, want %t", rule, got, want)
		}
		if part == "Hosts" && change.Hosts.Text() == "" {
			t.Errorf("%+v has no description", change.Hosts)
		}
	})
}

// viaJSON returns the result of encoding a value as JSON, and decoding it as a T.
func viaJSON[T any](t *testing.T, v any) (decoded T) {
	t.Helper()
	if err := json.Unmarshal([]byte(toJSON(t, v)), &decoded); err != nil {
		t.Fatal(err)
	}
	return decoded
}

func throughRequest(t *testing.T, o ft.Options) ft.Options {
	return viaJSON[wire.ProtectRequest](t, wire.ProtectRequest{OptionsChange: o.Inherited()}).Applied(ft.Options{})
}

func throughGoal(t *testing.T, o ft.Options) ft.Options {
	goal := &protect.Protect{Request: wire.ProtectRequest{OptionsChange: o.Inherited()}}
	return viaJSON[*protect.Protect](t, goal).Request.Applied(ft.Options{})
}

func throughRecord(t *testing.T, o ft.Options) ft.Options {
	record := viaJSON[ft.FailoverRecord](t, ft.FailoverRecord{LastKnown: ft.LastKnownGuest{Settings: o.Settings}, Start: o.Start, Hosts: o.Hosts})
	return ft.Options{Settings: record.LastKnown.Settings, Start: record.Start, Hosts: record.Hosts}
}

func throughHostsEntry(t *testing.T, o ft.Options) (got ft.Options) {
	entry := ledger.Entry{Kind: ledger.EntryObserved, Hosts: ledger.NewHostsChange("web", "u-1", o.Hosts.Inherited())}
	if change := viaJSON[ledger.Entry](t, entry).Hosts; change != nil {
		got.Hosts = change.Spec().Applied(got.Hosts)
	}
	return got
}

// throughMetadata uses a COLO pair unless o has a mechanism, because the zero mechanism cannot have all settings.
func throughMetadata(t *testing.T, o ft.Options) ft.Options {
	isCOLO := !o.Settings.Mechanism.IsMirroredOrCOLO()
	if isCOLO {
		o.Settings.Mechanism = ft.MechanismCOLO
	}
	element, err := metadata.FormatPair(o.Settings.Primary("web", 1), metadata.Newer{})
	if err != nil {
		t.Fatal(err)
	}
	parsed, err := metadata.ParsePair(strings.Replace(element, "<pair", `<pair xmlns="`+metadata.PairNamespace+`"`, 1))
	if err != nil || parsed.Metadata == nil {
		t.Fatalf("%s is parsed as %+v: %v", element, parsed, err)
	}
	got := ft.Options{Settings: parsed.Metadata.Settings()}
	if isCOLO {
		got.Settings.Mechanism = ft.MechanismReplicated
	}
	return got
}

func throughChangedMetadata(t *testing.T, o ft.Options) ft.Options {
	changed, err := ft.PairSettings{Mechanism: ft.MechanismMirror}.Primary("web", 1).WithSettings(o.Settings)
	if err != nil {
		t.Fatal(err)
	}
	got := ft.Options{Settings: changed.Settings()}
	got.Settings.Mechanism = ft.MechanismReplicated
	return got
}

func throughRule(t *testing.T, o ft.Options) ft.Options {
	return viaJSON[ft.StandingRule](t, ft.StandingRule{}.WithOptions(o)).Options()
}

func throughPublishedGuest(t *testing.T, o ft.Options) ft.Options {
	var guest published.Guest
	publishOptions(&guest, o, func(pair string) string { return pair })
	return optionsChangeOf(viaJSON[published.Protection](t, guest)).Applied(ft.Options{})
}

func throughPublishedRule(t *testing.T, o ft.Options) ft.Options {
	return ruleOf("*", viaJSON[published.RuleOptions](t, publishedRule(ft.StandingRule{}.WithOptions(o)))).Options()
}

func throughGuestInFile(t *testing.T, o ft.Options) (got ft.Options) {
	cluster := func(o ft.Options) wire.Configuration {
		db := wire.ConfiguredGuest{Name: "db", UUID: "u-db", Pair: "db", Kind: ft.MechanismMirror, Replicas: 1}
		web := wire.ConfiguredGuest{Name: "web", UUID: "u-web", Pair: "web", Kind: ft.MechanismMirror, Replicas: 1}
		web.Settings, web.Priority, web.Hosts = &o.Settings, o.Start.Priority, o.Hosts
		for _, name := range o.Start.After {
			web.After = append(web.After, "u-"+name)
		}
		return wire.Configuration{Guests: []wire.ConfiguredGuest{db, web}}
	}
	for _, step := range planToRestore(t, cluster(o), cluster(ft.Options{})).Guests {
		got = step.Applied(got)
		got.Settings.Autostart = valueOf(step.Autostart)
	}
	return got
}

func throughRuleInFile(t *testing.T, o ft.Options) (got ft.Options) {
	cluster := func(o ft.Options) wire.Configuration {
		return wire.Configuration{Rules: ft.StandingRules{ft.StandingRule{Pattern: "*", WaitS: 60}.WithOptions(o)}}
	}
	for _, step := range planToRestore(t, cluster(o), cluster(ft.Options{})).SetRules {
		got = step.Request.Set.Options()
	}
	return got
}

// planToRestore returns the plan that applies the export of one configuration to another.
func planToRestore(t *testing.T, exported, current wire.Configuration) desired.Plan {
	t.Helper()
	source, err := desired.ExportOf(exported).YAML()
	if err != nil {
		t.Fatal(err)
	}
	file, parseProblems := desired.Parse(source)
	plan, problems := desired.Compare(file, current, []ft.Host{{Name: "host-a"}, {Name: "host-b"}})
	if all := slices.Concat(parseProblems, problems, plan.Skipped); len(all) > 0 {
		t.Fatalf("the export has problems: %+v\n%s", all, source)
	}
	return plan
}
