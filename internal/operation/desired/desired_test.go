package desired

import (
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
		return wire.ConfiguredGuest{Name: name, UUID: "u-" + name, Pair: name, Kind: ft.MechanismMirror, Replicas: replicas, After: after, Hosts: ft.GuestHosts{Preferred: "host-a"}}
	}
	return wire.Configuration{
		Settings: ft.ClusterSettings{"failover.mode": `"off"`, "protect.warn_unprotected": "true", "verify.windows": `["* 1-4 * * 0,6"]`},
		Rules:    ft.StandingRules{{Pattern: "*-ci", Replicas: 2, Priority: 3, WaitS: 600}},
		Guests: []wire.ConfiguredGuest{
			mirrored("web", 2, "u-db"), mirrored("db", 1), mirrored("007", 1), mirrored("no", 1), mirrored("Müller: a, b #1", 1, "u-007"),
			{Name: "new", UUID: "u-new"},
			{Name: "one-ci", UUID: "u-ci"},
			{Name: "same", UUID: "u-same-1", Host: "host-a", Exempt: true},
			{Name: "same", UUID: "u-same-2"},
		},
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
	return strings.Join(append(all, plan.Warnings...), " | ")
}

func TestAnExportHasNoDifferences(t *testing.T) {
	file, err := ExportOf(testCluster()).YAML()
	if err != nil {
		t.Fatal(err)
	}
	for name, source := range map[string]string{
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
		{"other spellings", "settings: {failover: {mode: off}, protect.warn_unprotected: True}\nrules: [{pattern: '*-ci', delay: 600s, replicas: '2'}]", ""},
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
		{"rules:\n  - pattern: a\n  - pattern: *-ci\n  - pattern: b", "3: not valid YAML (unknown anchor '-ci' referenced) put the pattern in quotes"},
		{"guests:\n  - name: web\n  - name: M\xfcller\n", "3: not valid YAML"},
		{"version:\u00a01\nguests: []", "2: not valid YAML (mapping values are not allowed in this context) replace the no-break space on line 1"},
		{"```yaml\nguests: []\n```", "1: not valid YAML (found character that cannot start any token) remove the lines with backquotes"},
		{"guests: []\nguests: []", `2: "guests" is already on line 1`},
		{"guests:\n- name: web\n  replica: 2", `3: "replica" is not a key of a guest; did you mean replicas?`},
		{"guests:\n- name: web\n  replicas: 0\n  state: gone", `3: replicas must be a whole number from 1 to 3, but is "0" | 4: state must be present or absent`},
		{"guests:\n- name: web\n  allowed_hosts:", "3: allowed_hosts has no value"},
		{"guests:\n- replicas: 2", "2: the guest has no name"},
		{"guests:\n- name: web\n- name: u-web", "3: web is already on line 2"},
		{"guests:\n- name: wbe", `2: there is no guest "wbe"`},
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

func TestARenamedGuestIsNamedAsTheCause(t *testing.T) {
	current := testCluster()
	current.Guests[0].Name = "shop"
	for file, want := range map[string]string{
		"guests: [{name: web}]": `1: the guest "web" has been renamed to "shop"`,
		"exemptions: [scratch]": `1: there is no guest "scratch"; it may have been renamed or deleted`,
	} {
		if got := outcome(file, current); !strings.HasPrefix(got, want) {
			t.Errorf("%q:\n got %s\nwant %s", file, got, want)
		}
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
