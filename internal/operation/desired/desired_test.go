package desired

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

var testHosts = []ft.Host{{Name: "host-a"}, {Name: "host-b"}, {Name: "host-c"}, {Name: "judge", Witness: true}}

func testCluster() wire.Configuration {
	mirrored := func(name string, replicas int, after ...string) wire.ConfiguredGuest {
		return wire.ConfiguredGuest{Name: name, UUID: "u-" + name, Pair: name, Kind: ft.MechanismMirror, Replicas: replicas, After: after, Hosts: ft.GuestHosts{Preferred: "host-a"}, Settings: &ft.PairSettings{}}
	}
	return wire.Configuration{
		Settings: ft.ClusterSettings{"failover.mode": `"off"`, "protect.warn_unprotected": "true", "protect.ignore": `["b", "a"]`, "verify.windows": `["* 1-4 * * 0,6"]`},
		Rules:    ft.StandingRules{{Pattern: "*-ci", Replicas: 2, Priority: 3, WaitS: 600}},
		Guests: []wire.ConfiguredGuest{
			mirrored("web", 2, "u-db"), mirrored("db", 1), mirrored("007", 1), mirrored("no", 1), mirrored("Müller: a, b #1", 1, "u-007"),
			{Name: "new", UUID: "u-new"},
			{Name: "one-ci", UUID: "u-ci"},
			{Name: "same", UUID: "u-same-1", Host: "host-a", Exempt: true},
			{Name: "same", UUID: "u-same-2"},
			{Name: "pg-1", UUID: "u-pg-1", Host: "host-a"},
			{Name: "pg-2", UUID: "u-pg-2", Host: "host-b"},
			{Name: "pg-3", UUID: "u-pg-3", Host: "host-c"},
			{Name: "far", UUID: "u-far", Unreachable: true},
			{Name: "down", UUID: "u-down", Unreachable: true, Pair: "down", Kind: ft.MechanismMirror, Replicas: 1, Settings: &ft.PairSettings{Autostart: true, Separation: ft.LevelPod}},
		},
		ExemptPatterns: ft.GuestPatterns{"runner-*"},
		Groups:         []ft.GroupMetadata{{Name: "etcd", Keep: 1, Members: []ft.GroupGuest{{UUID: "u-pg-1", Pinned: true}, {UUID: "u-pg-2"}}}},
		Pairs: []wire.ConfiguredPair{{Name: "pg", Primary: "u-pg-1", Secondary: "u-pg-2", Settings: ft.PairSettings{
			SeparateBy: ft.SeparateBy{"rack", "power"}, Migration: &ft.MigrationOptions{BandwidthMiB: new(int64(200)), PostCopy: new(false)},
		}}},
	}
}

// outcome returns the problems of a file, or else its changes, on one line.
func outcome(source string, current wire.Configuration) string {
	file, problems := Parse([]byte(source))
	var plan Plan
	if len(problems) == 0 {
		plan, problems = Compare(file, current, testHosts)
	}
	var all []string
	for _, p := range problems {
		all = append(all, strings.TrimSpace(fmt.Sprintf("%d: %s %s", p.Line, p.Text, p.Hint)))
	}
	if len(problems) > 0 {
		return strings.Join(all, " | ")
	}
	for _, c := range plan.Changes {
		all = append(all, fmt.Sprintf("%s %s %s %v", c.Action, c.Type, c.Name, c.Values))
	}
	for _, p := range plan.Skipped {
		all = append(all, fmt.Sprintf("skip %d: %s", p.Line, p.Text))
	}
	return strings.Join(append(all, plan.Warnings...), " | ")
}

func TestAnExportHasNoDifferences(t *testing.T) {
	file, err := ExportOf(testCluster()).YAML()
	if err != nil {
		t.Fatal(err)
	}
	asJSON, _ := json.MarshalIndent(ExportOf(testCluster()), "", "\t")
	for name, source := range map[string]string{
		"JSON":       string(asJSON),
		"as written": string(file), "CRLF": strings.ReplaceAll(string(file), "\n", "\r\n"),
		"document markers": "---\n" + string(file) + "---\n",
	} {
		if got := outcome(source, testCluster()); got != "" {
			t.Errorf("%s: got %q for\n%s", name, got, file)
		}
	}
}

func TestChanges(t *testing.T) {
	for _, test := range []struct{ name, file, want string }{
		{"nothing is listed", "{}", ""},
		{"only a name", "guests: [{name: web}]\nrules: [{pattern: '*-ci'}]", ""},
		{"other spellings", "settings: {failover: {mode: off}, protect.warn_unprotected: True}\nrules: [{pattern: '*-ci', delay: 600s, replicas: '2', priority: 3.0}]", ""},
		{"names are text", "guests: [{name: 007}, {name: no}]", ""},
		{"a setting", "settings: {failover.mode: auto, protect.replicas: 2}", "change setting failover.mode [{value off auto}] | add setting protect.replicas [{value  2}]"},
		{"a removed setting", "settings: {failover.mode: {state: absent}, protect.replicas: {state: absent}}", "remove setting failover.mode [{value off }]"},
		{"one value of a rule", "rules: [{pattern: '*-ci', replicas: default}]", "change rule *-ci [{replicas 2 default}]"},
		{"a new rule", "rules: [{pattern: a}]", "add rule a [{replicas  default} {priority  0} {delay  5m} {allowed_hosts  []}]"},
		{"a removed rule", "rules: [{pattern: '*-ci', state: absent}, {pattern: a, state: absent}]", "remove rule *-ci []"},
		{"a new guest", "guests: [{name: new, after: db}]", "add guest new [{kind  mirror} {after  [db]}]"},
		{"an anchor", "guests:\n- &a {name: web, priority: 5}\n- {<<: *a, name: db}", "change guest web [{priority 0 5}] | change guest db [{priority 0 5}]"},
		{"selectors", "guests: [{name: db, allowed_hosts: 'host-b, host-a'}]", "change guest db [{allowed_hosts [] [host-a, host-b]}]"},
		{"unprotect", "guests: [{name: db, state: absent}, {name: new, state: absent}]\nexemptions: [db]", "change guest web [{after [db] []}] | remove guest db []"},
		{"unprotect under a rule", "guests: [{name: one-ci, state: absent}]", "add exemption one-ci []"},
		{"unprotect a deleted guest", "guests: [{name: gone, state: absent}]", `no guest "gone" is known, so line 1 has no effect`},
		{"exemptions", "exemptions: [u-same-1, u-same-2, new, new]", "add exemption u-same-2 [] | add exemption new []"},
		{"a list in another order", "settings: {protect.ignore: [a, b]}", ""},
		{"other words and numbers", "settings: {failover.mode: false, protect.warn_unprotected: yes, policy.limits.cluster: 010, auto.even: .25}", "add setting policy.limits.cluster [{value  10}] | add setting auto.even [{value  0.25}]"},
		{"defaults under an anchor", "x-defaults: &d {no_clients: Yes}\nguests: [{<<: *d, name: db}]", "change guest db [{no_clients false true}]"},
		{"names with commas between them", "guests:\n- name: new\n  after: db, web", "add guest new [{kind  mirror} {after  [db, web]}]"},
		{"YAML 1.2", "%YAML 1.2\n---\nexemptions: new", "add exemption new []"},
		{"the escapes of JSON", `{"settings": {"auto.windows": ["*\/5 * * * *"]}, "exemptions": ["\ud83d\ude00*"]}`, `add setting auto.windows [{value  ["*/5 * * * *"]}] | add exemption 😀* []`},
		{"patterns as exemptions", "exemptions: ['ci-*', 'runner-*']", "add exemption ci-* []"},
		{"a removed pattern", "exemptions: [{pattern: 'runner-*', state: absent}, {pattern: 'x*', state: absent}]", "remove exemption runner-* []"},
		{"a pattern in a start order", "guests: [{name: no, after: ['?[be]*']}]", "change guest no [{after [] [db, web]}]"},
		{"a guest that does not exist", "guests:\n- name: wbe\n- {name: db, priority: 1}", `change guest db [{priority 0 1}] | skip 2: there is no guest "wbe"; did you mean web?`},
		{"a missing guest removes no dependency", "guests: [{name: web, after: [later]}]", `skip 1: there is no guest "later"; apply the file again when it exists`},
		{"a pattern for unprotected guests removes none", "guests: [{name: web, after: ['pg-*']}]", `skip 1: "pg-*" matches no guest that can be in this list; apply the file again when it does`},
		{"a forgotten host", "guests: [{name: db, priority: 1, preferred_host: old}]", `change guest db [{priority 0 1}] | skip 1: the preferred host "old" is not in the cluster; see ftctl hosts`},
		{"a dead host is no difference", "guests: [{name: down, autostart: true, priority: 3}]", "change guest down [{priority 0 3}]"},
		{"a change that needs a dead host", "guests: [{name: down, autostart: false}]", "skip 1: the host of down is not online; apply the file again when it is"},
		{"a new guest on a dead host", "guests: [{name: far}, {name: db, after: far}]", "skip 1: the host of far is not online; apply the file again when it is"},
		{"autostart and separation", "guests: [{name: db, autostart: on, separate_by: [rack, power]}]", "change guest db [{autostart false true} {separate_by [] [power, rack]}]"},
		{"a level replaces labels", "pairs: [{name: pg, separation: pod}]", "change pair pg [{separation default pod} {separate_by [power, rack] []}]"},
		{"a larger group keeps a majority", "groups: [{name: etcd, members: 'pg-*'}]", "change group etcd [{members [pg-1, pg-2] [pg-1, pg-2, pg-3]} {keep 1 2}]"},
		{"a new group", "groups: [{name: g, members: [web, db]}]", "add group g [{members  [db, web]} {keep  1}]"},
		{"removals", "groups: [{name: etcd, state: absent}]\npairs: [{name: pg, state: absent}, {name: web, state: absent}]", "remove group etcd [] | remove pair pg []"},
		{"a new pair", "pairs: [{name: p, primary: new, secondary: pg-3}]", "add pair p [{primary  new} {secondary  pg-3}]"},
		{"a new standby", "pairs: [{name: pg, primary: pg-1, secondary: pg-3, migration: {bandwidth: 200M/s}}]", "change pair pg [{secondary pg-2 pg-3} {migration.post_copy no default}]"},
		{"a pair after a failover", "pairs: [{name: pg, primary: pg-2, secondary: pg-1}]", ""},
		{"another primary", "pairs: [{name: pg, primary: pg-3, secondary: pg-1}]", "skip 1: the pair pg has other guests or roles than in the file; check them with ftctl pairs, and run ftctl pair set"},
		{
			"a preferred host that is not allowed", "guests: [{name: db, preferred_host: host-c, allowed_hosts: [host-a, host-b]}]",
			"change guest db [{allowed_hosts [] [host-a, host-b]} {preferred_host host-a host-c}] | db prefers host-c, which is not among its allowed hosts, so it cannot fail back",
		},
	} {
		if got := outcome(test.file, testCluster()); got != test.want {
			t.Errorf("%s:\n got %s\nwant %s", test.name, got, test.want)
		}
	}
}

func TestProblemsNameTheirLines(t *testing.T) {
	for _, test := range []struct{ file, want string }{
		{"# nothing\n", "1: the file is empty"},
		{"version: 2", `1: version is "2", but this ftctl reads only version 1`},
		{"- web", "1: the file must have keys with values, but is a list"},
		{"guests: []\n---\nrules: []", "3: a second YAML document"},
		{"guests:\n  - name: web\n  - name: db\n   replicas: 2\n  - name: no", "4: not valid YAML"},
		{"guests:\n  - name: web\n\treplicas: 2", "3: not valid YAML"},
		{"rules:\n  - pattern: a\n  - pattern: *-ci\n  - pattern: b", "3: not valid YAML (unknown anchor '-ci' referenced) write line 3 as (- pattern: \"*-ci\")"},
		{"guests:\n  - name: web\n  - name: M\xfcller\n", "3: not valid YAML"},
		{"version:\u00a01\nguests: []", "2: not valid YAML (mapping values are not allowed in this context) replace the no-break space on line 1"},
		{"```yaml\nguests: []\n```", "1: not valid YAML (found character that cannot start any token) remove the lines with backquotes"},
		{"guests: []\nguests: []", `2: "guests" is already on line 1`},
		{"guests:\n- name: web\n  replica: 2", `3: "replica" is not a key of a guest; did you mean replicas?`},
		{"guests:\n- name: web\n  replicas: 0\n  state: gone", `3: replicas must be a whole number from 1 to 3, but is "0" | 4: state must be present or absent`},
		{"guests:\n- name: web\n  allowed_hosts:", "3: allowed_hosts has no value"},
		{"guests:\n- replicas: 2", "2: a guest needs the key name"},
		{"guests:\n- name: web\n- name: u-web", "3: web is already on line 2"},
		{"guests:\n- name: same", `2: 2 guests are named "same"`},
		{"guests:\n- name: web\n  kind: colo", "3: web is a mirrored guest; for another kind"},
		{"guests:\n- name: new\n  kind: colo\n  replicas: 2", "4: new can have only one replica"},
		{"guests:\n- name: db\n  after: [web]", "3: db would wait for itself: db after web after db"},
		{"guests:\n- name: db\n  state: absent\n- name: web\n  after: [db]", "5: a guest can start only after protected guests"},
		{"guests:\n- name: db\n  preferred_host: judge", `3: the preferred host "judge" is not a host that can run guests`},
		{"exemptions: [{name: new, state: absent}]", "1: an exemption must be only the name of a guest to end an exemption, list"},
		{"exemptions:\n- web", "2: web cannot be exempt, because it is protected"},
		{"exemptions: [new]\nguests: [{name: new}]", "1: new cannot be exempt, because line 2 protects it"},
		{"rules:\n- pattern: a\n  delay: 300", "3: delay must be a time from 10s to 168h"},
		{"rules:\n- pattern: a\n- pattern: a", `3: "a" is already on line 2`},
		{"settings:\n  failover.mode:", "2: failover.mode has no value"},
		{"settings:\n  failover.mode: {}", "2: failover.mode must be a value or a list"},
		{"settings:\n  failover.mode: auto\n  failover:\n    mode: auto", `4: "failover.mode" is already on line 2`},
		{"settings:\n  host.name: a", "2: host.name is not a cluster setting"},
		{"guests:\n- &a {<<: *a, name: web}", "2: the file has too many entries, or they are nested too deeply"},
	} {
		if got := outcome(test.file, testCluster()); !strings.HasPrefix(got, test.want) {
			t.Errorf("%q:\n got %s\nwant %s", test.file, got, test.want)
		}
	}
}

func TestARefusalShowsTheCorrection(t *testing.T) {
	for file, want := range map[string]string{
		"settings:\n  protect.ignore: [a, ci-?]":           `write line 2 as (protect.ignore: [a, "ci-?"])`,
		"rules:\n- {pattern: web-?}":                       `write line 2 as (- {pattern: "web-?"})`,
		"exemptions: [ci-[0-9]]":                           `write line 1 as (exemptions: ["ci-[0-9]"])`,
		"exemptions:\n- *-ci":                              `write line 2 as (- "*-ci")`,
		"guests:\n- name: a: b":                            `write line 2 as (- name: "a: b")`,
		"guests:\n- name:web\n  priority: 1":               `write line 2 as (- name: web)`,
		"guests:\n- name: web\n  priority = 1\n- name: db": `write line 3 as (priority: 1)`,
		"guests:\n- name: \"web\n- name: db":               `write line 2 as (- name: "web")`,
		"exemptions: [a, b\nguests: []":                    `write line 1 as (exemptions: [a, b])`,
		"guests:\n  - name: web\n   priority: 1":           "indent the line by 4 spaces",
		"guests:\n  - name: web\n      priority: 1":        "indent the line by 4 spaces",
		"guests: [{name: web, priority:1}]":                "write (priority: 1)",
		"// exported\n{\n  \"version\": 1\n}":              "begin comments with #",
		"guests: [web]":                                    `write (- name: "web")`,
		"guests:\n  web: {priority: 1}":                    "begin each entry with a dash",
		"guests: [{name: 'web-*'}]":                        "use a rule",
		"rules:\n- pattern: “db-*”":                        `write "db-*"`,
		"defaults: &d {priority: 1}":                       "begin the key with x-",
		"guests: [{name: web, allowed_hosts: [rack: a]}]":  "write a label as rack=a",
		"guests: [{name: web, separation: host}]":          "write (separate_by: [host])",
		"settings: {auto.failback: off}":                   "want 0s to",
	} {
		if got := outcome(file, testCluster()); !strings.Contains(got, want) {
			t.Errorf("%q:\n got %s\nwant %s", file, got, want)
		}
	}
}

func TestAFileCannotCauseUnlimitedWorkOrOutput(t *testing.T) {
	long := strings.Repeat("k", 100_000)
	for name, test := range map[string]struct{ file, want string }{
		"a large file":             {"exemptions: [" + strings.Repeat("a,", fileMax) + "]", "the file is larger than 2 MiB"},
		"aliases of unknown keys":  {"guests:\n- &a {name: a, b: 1, c: 1}\n" + strings.Repeat("- *a\n", 2000), `"b" is not a key`},
		"aliases of a long name":   {"exemptions:\n- &a " + long + "\n" + strings.Repeat("- *a\n", 100), "the file has too many entries"},
		"a long name of a setting": {"settings: {? " + long + " : 1}", `"kkk`},
		"a long value":             {"settings: {failover.mode: " + long[:8000] + "}", `failover.mode: "kkk`},
	} {
		_, problems := Parse([]byte(test.file))
		if len(problems) == 0 || len(problems) > problemsMax {
			t.Fatalf("%s: got %d problems, want 1 to %d", name, len(problems), problemsMax)
		}
		if got := problems[0].Text; !strings.HasPrefix(got, test.want) || len(got) > 2*problemTextMax {
			t.Errorf("%s: got %.700q, want a short text that begins with %q", name, got, test.want)
		}
	}
}

func TestARenamedGuestIsNamedAsTheCause(t *testing.T) {
	current := testCluster()
	current.Guests[0].Name = "shop"
	for file, want := range map[string]string{
		"guests: [{name: web}]": `skip 1: the guest "web" has been renamed to "shop"`,
		"exemptions: [scratch]": `skip 1: there is no guest "scratch"`,
	} {
		if got := outcome(file, current); !strings.HasPrefix(got, want) {
			t.Errorf("%q:\n got %s\nwant %s", file, got, want)
		}
	}
}

func TestAPairIsRemovedOnlyWhileItsHostsAreOnline(t *testing.T) {
	current := testCluster()
	current.Pairs[0].Secondary = "u-far"
	if got, want := outcome("pairs: [{name: pg, state: absent}]", current), "skip 1: the host of far is not online"; !strings.HasPrefix(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAGuestWhoseRequestHasFailedStillDiffers(t *testing.T) {
	current := testCluster()
	current.Guests[0].Unrequested = true
	if got, want := outcome("guests: [{name: web}]", current), "change guest web [{replicas 0 2}]"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestGuestsComeAfterThoseThatStartBeforeThem(t *testing.T) {
	file, _ := Parse([]byte("guests: [{name: db, after: [web]}, {name: web, after: [new]}, {name: new}]"))
	plan, problems := Compare(file, testCluster(), testHosts)
	var got []string
	for _, step := range plan.Guests {
		got = append(got, step.Current.Name)
	}
	if diff := cmp.Diff(got, []string{"new", "web", "db"}); diff != "" || len(problems) > 0 {
		t.Errorf("%v (-got +want):\n%s", problems, diff)
	}
}

func FuzzParse(f *testing.F) {
	file, _ := ExportOf(testCluster()).YAML()
	f.Add(string(file))
	f.Add("guests:\n- &a {<<: [*a, *a], name: web}")
	f.Fuzz(func(t *testing.T, source string) {
		if got := outcome(source, testCluster()); strings.HasPrefix(got, "0:") {
			t.Errorf("a problem has no line: %s", got)
		}
	})
}
