package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
)

// formatsFile is generated from the types that ftctl prints and from their comments.
const formatsFile = "formats.md"

// output is a kind of JSON output of ftctl: its title, the commands that print it (as Markdown), and its Go type.
type output struct{ title, commands, root string }

// outputs lists everything that ftctl prints with -o json.
var outputs = []output{
	{"Snapshot", "`ftctl cluster dump`, `--from-dump FILE`", "snapshot.Dump"},
	{"Plan", "`ftctl rebalance --dry-run`, `ftctl plan show ID` for a plan that is waiting", "ft.Plan"},
	{"Kept plan", "`ftctl plan show ID` for a stored plan that can be applied", "ft.StoredPlan"},
	{"Status", "`ftctl status`", "overview.Status"},
	{"Guests", "`ftctl guests`", "ctl.guestsAnswer"},
	{"Guest", "`ftctl status GUEST`", "ctl.guestAnswer"},
	{"Unprotected", "`ftctl unprotect GUEST`", "wire.Unprotected"},
	{"Resized", "`ftctl resize`", "wire.Resized"},
	{"Run", "`ftctl rebalance`, `ftctl drain`, `ftctl plan show`", "wire.RunView"},
	{"Hosts", "`ftctl hosts`", "ctl.hostsAnswer"},
	{"Pairs", "`ftctl pairs`, `ftctl unprotect --all`", "ctl.pairsAnswer"},
	{"Groups", "`ftctl group list`", "ctl.groupsAnswer"},
	{"Group", "`ftctl group show NAME`", "overview.GroupStatus"},
	{"Matrix", "`ftctl matrix`", "ctl.matrixAnswer"},
	{"Operations", "`ftctl operations`", "wire.OperationList"},
	{"Plans", "`ftctl plan list`; `ftctl plan show ID` prints a single entry for a finished plan", "ctl.plansAnswer"},
	{"Migrations", "`ftctl migrations`", "ui.MigrationsAnswer"},
	{"Event", "`ftctl events`, one object per line", "ft.Event"},
	{"Incident", "`ftctl events --incidents`, one object per line", "incident.Incident"},
	{"Audit", "`ftctl audit`, one object per line; also an agent's `audit.jsonl`", "wire.AuditedRequest"},
	{"History", "`ftctl history`", "ui.HistoryAnswer"},
	{"Report", "`ftctl report`", "ctl.reportAnswer"},
	{"Bundle", "`ftctl bundle`", "ctl.bundleAnswer"},
	{"Explanation", "`ftctl explain GUEST`", "planner.Explanation"},
	{"Drill", "`ftctl drill LEVEL=NAME`", "planner.DrillResult"},
	{"Survey", "`ftctl drill --all`", "planner.Survey"},
	{"Placement", "`ftctl place`", "planner.Placement"},
	{"What if", "`ftctl whatif`", "planner.WhatIf"},
	{"Stop", "`ftctl ok-to-stop`", "maintain.MayStop"},
	{"Labels", "`ftctl labels FILE`", "ctl.labelsFileAnswer"},
	{"Maintenance", "`ftctl maintain status`", "ft.Maintenance"},
	{"Notified", "`ftctl notify test`", "wire.NotifyResult"},
	{"Message", "The standard input of a `[[notify]]` program, and the body of a webhook", "notify.Message"},
	{"Preflight", "`ftctl preflight GUEST HOST`", "ft.Preflight"},
	{"Doctor", "`ftctl doctor`", "ui.DoctorAnswer"},
	{"Leader", "`ftctl leader`", "wire.LeaderInfo"},
	{"Settings", "`ftctl config list`", "wire.Config"},
	{"One setting", "`ftctl config get`", "ctl.configValueAnswer"},
	{"Change of settings", "`ftctl config set`, `ftctl config unset`", "wire.ConfigChanged"},
	{"Export", "`ftctl export`", "desired.Export"},
	{"Applied", "`ftctl apply`", "desired.Applied"},
	{"Voters", "`ftctl voters`", "wire.Voters"},
	{"Operation", "`ftctl pause`, `resume`, `cordon`, `uncordon`, `cancel`, `forget`, `drain --abort`, `cluster finish-upgrade`", "wire.OperationResponse"},
	{"Failover", "`ftctl failover GUEST`", "wire.FailoverView"},
	{"Failovers", "`ftctl failover --all`", "ctl.takeoversAnswer"},
	{"Failback", "`ftctl failback`; after a real run, `moves` has only the guests that have returned", "wire.FailbackPlan"},
	{"Ways", "`ftctl switch --to`, `ftctl rebalance --switch`", "ctl.routesAnswer"},
	{"Archive change", "`ftctl archive invite`, `ftctl archive join`, `ftctl archive remove`, `ftctl archive acknowledge`", "backup.archiveChangeAnswer"},
	{"Points", "`ftctl points`", "ui.PointsAnswer"},
	{"Restore", "`ftctl restore`", "backup.restoreAnswer"},
	{"Autostart", "`ftctl autostart`", "ctl.autostartAnswer"},
	{"Power", "`ftctl start`, `ftctl stop` and `ftctl reboot` for one guest; a start from a replica prints the result of a failover instead", "wire.PowerResponse"},
	{"Power of several", "`ftctl start` and `ftctl stop` for several guests, or with `--all`", "power.Results"},
	{"Verifications", "`ftctl verify`", "ctl.verificationsAnswer"},
	{"Test boot", "`ftctl test-boot GUEST`", "ctl.testBootAnswer"},
	{"Self-test", "`ftctl selftest`, and its `--report`", "selftest.Result"},
	{"Standalone", "`ftctl standalone GUEST`", "wire.StandaloneView"},
	{"Free", "`ftctl free GUEST`", "wire.RetiredCopy"},
	{"Fence", "`ftctl fence HOST`", "wire.FenceView"},
	{"Fences", "`ftctl fence --test`", "ctl.fencesAnswer"},
	{"Protection", "`ftctl protect GUEST` for a guest that already has its secondary", "wire.Protecting"},
	{"All guests", "`ftctl protect --all`", "wire.ProtectAll"},
	{"Rule", "`ftctl rule set`, `ftctl rule remove`", "wire.RuleChanged"},
	{"Rules", "`ftctl rule list`", "ctl.rulesAnswer"},
	{"Pair set", "`ftctl pair set`", "wire.PairSet"},
	{"Group set", "`ftctl group set`", "ft.GroupSet"},
	{"Unset", "`ftctl pair unset`, `ftctl group unset`", "ctl.unsetAnswer"},
	{"Version", "`ftctl version`", "ctl.versionAnswer"},
}

// contract lists, by Go type, the keys that other programs may rely on. They are always present, are never renamed and never
// change their meaning. Later versions may omit any other key.
var contract = map[string]string{
	"snapshot.Dump":           "version policy hosts pairs rules",
	"ft.Policy":               "separation approach weights limits",
	"ft.Weights":              "cpu memory disk nic",
	"ft.Limits":               "cluster host_out host_in domain_out domain_in",
	"ft.Host":                 "name labels capacity free state cordoned draining",
	"ft.Labels":               "datacenter pod rack chassis",
	"ft.Resources":            "cpu memory_mib disk_gib nic_mbps",
	"ft.Pair":                 "name mechanism primary secondary demand separation pinned copy_gib",
	"ft.Instance":             "domain host",
	"ft.Rule":                 "name type members scope level",
	"ft.Plan":                 "version id snapshot approach compliance matrix moves unresolved steps",
	"ft.BeforeAfter":          "before after",
	"ft.Compliance":           "pairs compliant non_compliant unknown unprotected",
	"ft.PlanMatrix":           "level domains before after",
	"ft.Move":                 "id pair domain from to kind with after wave reason",
	"ft.Problem":              "pair code reason remedy",
	"ft.PlanStep":             "moves matrix",
	"overview.Status":         "version leader term view_age_s level summary matrix hosts pairs",
	"overview.StatusMatrix":   "domains cells",
	"overview.HostStatus":     "name labels fault_domain state capacity free ra cordoned draining",
	"overview.InstanceStatus": "domain host fault_domain",
	"overview.PairStatus":     "name mechanism primary secondary status reason",
}

// field is one JSON key of a type, with its description and the type of its value.
type field struct {
	key, text string
	of        value
	optional  bool
}

// library holds the type declarations of several packages, as parsed from their source.
type library struct {
	structs       map[string]*ast.StructType // by package.Type
	docs          map[string]string          // the doc comments of the structs
	others        map[string]ast.Expr        // named types that are not structs
	enumValues    map[string][]string        // the values of enums, by package.Type
	stringLists   map[string][]string        // the strings in each composite literal, by package.variable
	enumVariables map[string]string          // maps an enum's package.Type to the variable that lists its values
	unknown       []string                   // the types that an output refers to, but that are in none of the packages
	isText        map[string]bool            // the types that have the method MarshalText, by package.Type
	seen          []string                   // the structs to describe, in order of first appearance
}

// selfReference matches a comment's reference to the generated page itself.
var selfReference = regexp.MustCompile(` \(docs/formats\.md, "[^"]*"\)`)

// enumTextCall matches the function in the String method of an enum, such as accessNames.Text.
var enumTextCall = regexp.MustCompile(`^(\w+)\.Text$`)

// read parses the types of the packages. root is the directory of the repository.
func read(root string, packages ...string) (*library, error) {
	l := &library{
		structs:       map[string]*ast.StructType{},
		docs:          map[string]string{},
		others:        map[string]ast.Expr{},
		enumValues:    map[string][]string{},
		stringLists:   map[string][]string{},
		enumVariables: map[string]string{},
		isText:        map[string]bool{},
	}
	for _, name := range packages {
		files, err := filepath.Glob(filepath.Join(root, "internal", name, "*.go"))
		if err != nil {
			return nil, err
		}
		for _, path := range files {
			if strings.HasSuffix(path, "_test.go") {
				continue
			}
			f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments|parser.SkipObjectResolution)
			if err != nil {
				return nil, err
			}
			for _, d := range f.Decls {
				l.addDecl(filepath.Base(name), d)
			}
		}
	}
	for enum, variable := range l.enumVariables {
		l.enumValues[enum] = l.stringLists[variable]
	}
	return l, nil
}

// addDecl records a declaration of the package pkg if it is a type, a list of strings, or a method that gives a type its text.
func (l *library) addDecl(pkg string, d ast.Decl) {
	switch d := d.(type) {
	case *ast.GenDecl:
		for _, s := range d.Specs {
			switch s := s.(type) {
			case *ast.TypeSpec:
				name := pkg + "." + s.Name.Name
				if st, ok := s.Type.(*ast.StructType); ok {
					l.structs[name] = st
					l.docs[name] = d.Doc.Text()
				} else {
					l.others[name] = s.Type
				}
			case *ast.ValueSpec:
				if len(s.Values) == 1 {
					l.stringLists[pkg+"."+s.Names[0].Name] = literals(s.Values[0])
				}
			}
		}
	case *ast.FuncDecl:
		if d.Name.Name == "MarshalText" && d.Recv != nil {
			l.isText[pkg+"."+source(d.Recv.List[0].Type)] = true
		}
		if d.Name.Name != "String" || d.Recv == nil || len(d.Body.List) != 1 {
			return
		}
		ret, ok := d.Body.List[0].(*ast.ReturnStmt)
		if !ok {
			return
		}
		if call, ok := ret.Results[0].(*ast.CallExpr); ok {
			if m := enumTextCall.FindStringSubmatch(source(call.Fun)); m != nil {
				l.enumVariables[pkg+"."+source(d.Recv.List[0].Type)] = pkg + "." + m[1]
			}
		}
	}
}

// literals returns the non-empty strings of a composite literal.
func literals(e ast.Expr) (out []string) {
	c, ok := e.(*ast.CompositeLit)
	if !ok {
		return nil
	}
	for _, x := range c.Elts {
		if b, ok := x.(*ast.BasicLit); ok && b.Value != `""` {
			out = append(out, strings.Trim(b.Value, `"`))
		}
	}
	return out
}

// source returns a simple expression as it was written.
func source(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return source(e.X) + "." + e.Sel.Name
	case *ast.StarExpr:
		return source(e.X)
	}
	return ""
}

// jsonForms maps a type with its own JSON methods to the struct that those methods encode. That struct declares the first keys,
// and the type itself declares the rest.
var jsonForms = map[string]string{"ft.Pair": "ft.pairJSON", "overview.PairStatus": "overview.pairStatusJSON"}

// fields returns the keys of a type in the order in which they are written.
func (l *library) fields(name string) []field {
	if jsonForms[name] == "" {
		return l.declaredFields(name)
	}
	out := l.declaredFields(jsonForms[name])
	for _, own := range l.declaredFields(name) {
		if i := slices.IndexFunc(out, func(f field) bool { return f.key == own.key }); i >= 0 {
			out[i] = own
		} else {
			out = append(out, own)
		}
	}
	return out
}

// declaredFields returns the keys of a struct, with the keys of embedded structs in their place.
func (l *library) declaredFields(name string) []field {
	if l.structs[name] == nil { // The struct of a JSON form embeds a type that is defined as another one.
		return nil
	}
	pkg, _, _ := strings.Cut(name, ".")
	keys := l.keys(name)
	var out []field
	for _, f := range l.structs[name].Fields.List {
		tag := reflect.StructTag(strings.Trim(tagOf(f), "`"))
		key, options, _ := strings.Cut(tag.Get("json"), ",")
		switch {
		case key == "-":
		case len(f.Names) == 0 && key == "":
			out = append(out, l.fields(qualified(pkg, source(f.Type)))...)
		case key != "":
			optional := strings.Contains(options, "omit")
			text := meaning(f.Doc.Text()+" "+f.Comment.Text()+" "+tag.Get("doc"), keys, optional)
			if key == "version" && text == "" {
				text = "Version of this format"
			}
			out = append(out, field{key, text, l.value(pkg, f.Type), optional})
		}
	}
	return out
}

// keys maps the Go name of each field of a struct to its JSON key.
func (l *library) keys(name string) map[string]string {
	out := map[string]string{}
	for _, f := range l.structs[name].Fields.List {
		key, _, _ := strings.Cut(reflect.StructTag(strings.Trim(tagOf(f), "`")).Get("json"), ",")
		if len(f.Names) == 1 && key != "" && key != "-" {
			out[f.Names[0].Name] = key
		}
	}
	return out
}

var (
	// linkingSubject matches the subject and verb at the beginning of a Go comment, if the rest is a complete description.
	linkingSubject = regexp.MustCompile(`^(\w+) (?:is|are|lists?|names|holds|contains|describes?|explains|shows|says that|says) `)
	// activeSubject matches the subject at the beginning of a Go comment, and a verb that the description must keep.
	activeSubject = regexp.MustCompile(`^(\w+) ((?:confirms|counts|gives|identifies|increases|keeps|makes|maps|orders|records|reports|stops|summari[sz]es|takes) )`)
	// absentSentence matches the beginning of a sentence that says when a field has no value.
	absentSentence = regexp.MustCompile(`\. (?:It is (?:omitted|empty|nil)|Empty|Nil) (if|unless|until|while) `)
	goName         = regexp.MustCompile(`\b[A-Z]\w*`)
	goNil          = regexp.MustCompile(`\bnil\b`)
	goEmpty        = regexp.MustCompile(`\b([Ee])mpty:`)
	reference      = regexp.MustCompile(` \(\[\d{4}\](?:, \[\d{4}\])*\)`)
)

// omittedWording replaces the ways in which comments say that a key is absent with the term that the manual uses.
var omittedWording = strings.NewReplacer("left out", "omitted", "Left out", "Omitted")

// withoutSubject removes the Go name with which a comment begins, because readers of the JSON do not know that name. "Host is the
// leader" becomes "the leader", and "Rule keeps guests apart" becomes "keeps guests apart". isSubject reports whether a word is such a name.
func withoutSubject(text string, isSubject func(name string) bool) string {
	if m := linkingSubject.FindStringSubmatch(text); m != nil && isSubject(m[1]) {
		return text[len(m[0]):]
	}
	if m := activeSubject.FindStringSubmatch(text); m != nil && isSubject(m[1]) {
		return m[2] + text[len(m[0]):]
	}
	return text
}

// meaning turns the comment on a struct field into the description of its JSON key. keys maps the Go names of the struct's fields to
// their keys. optional is true if the key is omitted when it is empty.
func meaning(comment string, keys map[string]string, optional bool) string {
	text := strings.Join(strings.Fields(comment), " ")
	if text == "" {
		return ""
	}
	text = withoutSubject(text, func(name string) bool { return keys[name] != "" })
	text = omittedWording.Replace(inKeys(text, keys))
	absent := "null"
	if optional {
		absent = "omitted"
		text = absentSentence.ReplaceAllString(text, ". Omitted $1 ")
		text = goEmpty.ReplaceAllStringFunc(text, func(s string) string {
			return map[byte]string{'E': "Omitted:", 'e': "omitted:"}[s[0]]
		})
	}
	text = goNil.ReplaceAllString(text, absent)
	if strings.Count(text, ". ") == 0 {
		text = strings.TrimSuffix(text, ".")
	}
	return sentence(text)
}

// inKeys replaces the names of fields with their keys, except for ordinary words at the beginning of a sentence.
func inKeys(text string, keys map[string]string) string {
	var b strings.Builder
	at := 0
	for _, m := range goName.FindAllStringIndex(text, -1) {
		name := text[m[0]:m[1]]
		beginsSentence := m[0] == 0 || strings.HasSuffix(text[:m[0]], ". ")
		looksLikeWord := strings.ToLower(name[1:]) == name[1:]
		isOrdinaryWord := beginsSentence && looksLikeWord && !verb.MatchString(text[m[1]:])
		if keys[name] == "" || isOrdinaryWord {
			continue
		}
		b.WriteString(text[at:m[0]] + "`" + keys[name] + "`")
		at = m[1]
	}
	return b.String() + text[at:]
}

// verb matches what follows a name that is the subject of a sentence.
var verb = regexp.MustCompile(`^ (?:is|are|says?|counts?|and [A-Z]\w+) `)

func tagOf(f *ast.Field) string {
	if f.Tag == nil {
		return ""
	}
	return f.Tag.Value
}

// qualified returns a type name with its package, which is pkg unless the name already has one.
func qualified(pkg, name string) string {
	if strings.Contains(name, ".") {
		return name
	}
	return pkg + "." + name
}

// publishedNames maps Go types to their names in the JSON Schema and in formats.md, where those differ. The published names
// must not change, because other schemas may refer to them.
var publishedNames = map[string]string{
	"power.Results":              "PoweredGuests",
	"ctl.routesAnswer":           "Ways",
	"desired.Change":             "FileChange",
	"desired.Problem":            "FileProblem",
	"ft.ArchiveSpace":            "ArchiveRoom",
	"ft.AuditInfo":               "Stamped",
	"ft.FailoverRecord":          "ServeRecord",
	"overview.GroupMemberStatus": "GroupMemberLine",
	"overview.GroupStatus":       "GroupLine",
	"overview.GuestStatus":       "GuestLine",
	"ft.Instance":                "Half",
	"overview.InstanceStatus":    "HalfStatus",
	"ft.LastKnownGuest":          "GuestNote",
	"ft.LibvirtSnapshots":        "RestorePoints",
	"overview.PairStatus":        "PairLine",
	"ft.RecoveryInstance":        "Twin",
	"ft.ReportVersion":           "Stamp",
	"overview.StaleCopy":         "Leftover",
	"ft.TestBootOutcome":         "BootRecord",
	"planner.HostCapacity":       "HostRoom",
	"planner.Route":              "Way",
	"snapshot.Dump":              "Snapshot",
	"ui.PlanSummary":             "PlanLine",
	"ui.PointsSpace":             "PointsRoom",
	"wire.AuditedRequest":        "AuditRecord",
	"wire.OperationResponse":     "Operated",
	"wire.PointSummary":          "PointLine",
	"wire.PowerResponse":         "Powered",
}

// formName returns the published name of a Go type, as used in formats.md and in the JSON Schema.
func formName(name string) string {
	if published, ok := publishedNames[name]; ok {
		return published
	}
	pkg, t, _ := strings.Cut(name, ".")
	if pkg == "selftest" { // names such as Host and Result would be ambiguous without the prefix
		t = pkg + t
	}
	t = strings.TrimSuffix(t, "Answer")
	return strings.ToUpper(t[:1]) + t[1:]
}

// forms parses the types of all outputs, and of everything that they contain. It lists them in the library's seen field, in the
// order in which formats.md describes them.
func forms(root string) (*library, error) {
	l, err := read(root, "cluster/api/published", "ft", "ft/overview", "ft/snapshot", "ft/wire", "planner", "monitor/doctor", "ctl", "ctl/ui", "ctl/backup", "operation", "operation/apply", "operation/disk", "operation/maintain", "operation/power", "operation/protect", "operation/restore", "ctl/selftest", "monitor/notify", "archive/restore",
		"operation/desired", "ft/incident", "ft/uptime", "monitor/summary")
	if err != nil {
		return nil, err
	}
	for _, o := range outputs {
		if l.structs[o.root] == nil {
			return nil, fmt.Errorf("output %s: there is no type %s", o.title, o.root)
		}
		l.see(o.root)
	}
	for _, name := range append(commandTypes(), "ft.Fault") {
		if l.structs[name] == nil {
			return nil, fmt.Errorf("commandOutputs: there is no type %s", name)
		}
		l.see(name)
	}
	for i := 0; i < len(l.seen); i++ { // fields appends to l.seen, so this cannot be a range loop
		l.fields(l.seen[i])
	}
	if len(l.unknown) > 0 { // Guessing such a type would make the schema reject real output.
		return nil, fmt.Errorf("the types %v are unknown: add their packages to forms", l.unknown)
	}
	return l, nil
}

// see adds a struct to the types that must be described, unless it is already listed.
func (l *library) see(name string) {
	if !slices.Contains(l.seen, name) {
		l.seen = append(l.seen, name)
	}
}

// formatsDoc returns the reference of every output.
func formatsDoc(root string) (string, error) {
	l, err := forms(root)
	if err != nil {
		return "", err
	}
	for _, name := range slices.Sorted(maps.Keys(contract)) {
		if !slices.Contains(l.seen, name) {
			return "", fmt.Errorf("contract: no output has a %s", name)
		}
	}
	var b strings.Builder
	b.WriteString(formatsHead)
	for _, o := range outputs {
		fmt.Fprintf(&b, "| %s | %v |\n", o.commands, value{kind: "form", form: formName(o.root)})
	}
	b.WriteString(formatsTypes)
	shown, err := examples(root)
	if err != nil {
		return "", err
	}
	for _, name := range l.seen {
		if err := l.describe(&b, name, shown); err != nil {
			return "", err
		}
	}
	return b.String(), nil
}

// describe writes the section for one type: its description, its example if there is one, and the table of its keys.
func (l *library) describe(b *strings.Builder, name string, shown map[string]example) error {
	fmt.Fprintf(b, "\n### %s\n\n", formName(name))
	_, short, _ := strings.Cut(name, ".")
	text := strings.Join(strings.Fields(l.docs[name]), " ")
	text = withoutSubject(text, func(subject string) bool { return subject == short })
	text = omittedWording.Replace(text)
	text = inKeys(reference.ReplaceAllString(selfReference.ReplaceAllString(text, ""), ""), l.keys(name))
	if text != "" && !strings.HasPrefix(text, "`ftctl") { // the example already names the command
		fmt.Fprintf(b, "%s%s\n\n", strings.ToUpper(text[:1]), text[1:])
	}
	if e := shown[formName(name)]; e.answer != nil {
		v, err := e.short()
		if err != nil {
			return fmt.Errorf("the example of %s: %w", name, err)
		}
		l.shorten(&v, name, shown)
		if e.command != "" {
			fmt.Fprintf(b, "`%s -o json`:\n\n", e.command)
		}
		fmt.Fprintf(b, "```json\n%s\n```\n\n", v.text(""))
	}
	b.WriteString("| Key | Stability | Type | Description |\n| --- | --- | --- | --- |\n")
	stable := strings.Fields(contract[name])
	for _, f := range l.fields(name) {
		stability := "+"
		switch {
		case slices.Contains(stable, f.key):
			stability = ""
		case f.optional:
			stability = "+?"
		}
		if f.optional && f.of.kind == "null" {
			f.of = *f.of.of
		}
		fmt.Fprintf(b, "| `%s` | %s | %s | %s |\n", f.key, stability, cell(f.of.String()), cell(f.text))
	}
	return nil
}
