package desired

import (
	"cmp"
	"maps"
	"strings"

	"go.yaml.in/yaml/v3"

	"ftagent/internal/ft"
)

// Options has the options that an entry gives to a guest, or to the guests of a rule.
type Options struct {
	Change ft.OptionsChange
	// The lines of the values that the cluster can refuse. Each is 0 if the file omits the value.
	AllowedLine, PreferredLine int
}

// fieldsWithOptions is like fields, and also reads the keys that rules and guests have in common into o.
func (r *reader) fieldsWithOptions(e entry, required string, o *Options, readers map[string]func(entry)) {
	maps.Copy(readers, map[string]func(entry){
		"priority":      func(e entry) { o.Change.Start.Priority = r.number(e, -ft.PriorityMax, ft.PriorityMax).orNil() },
		"allowed_hosts": func(e entry) { o.Change.Hosts.Allowed, o.AllowedLine = r.allowedHosts(e).orNil(), e.line },
		"no_clients":    func(e entry) { o.Change.Hosts.NoClients = r.boolean(e).orNil() },
	})
	r.fields(e, required, readers)
}

// compareOptions records the differences between the options that rules and guests have in common. It leaves out the priority and
// the allowed hosts, which a new rule shows even if they have their default values.
func (c *Change) compareOptions(before, wanted ft.Options) {
	c.compareOption("no_clients", before.Hosts.NoClients, wanted.Hosts.NoClients)
}

func (r *reader) preferredHost(e entry, o *Options) {
	o.Change.Hosts.Preferred = new(ft.HostID(r.text(e).Value))
	o.PreferredLine = e.line
}

// allowedHosts reads a list of selectors. As with --allowed-hosts, commas separate them too.
func (r *reader) allowedHosts(e entry) Field[ft.AllowedHosts] {
	for _, n := range append([]*yaml.Node{e.value}, e.value.Content...) {
		if n.Kind == yaml.MappingNode && len(n.Content) > 0 {
			r.problems.addf(n.Line, "%s must list hosts and labels; write a label as %s=%s", e.key, n.Content[0].Value, cmp.Or(n.Content[1].Value, "VALUE"))
			return Field[ft.AllowedHosts]{}
		}
	}
	names := r.names(e)
	var allowed ft.AllowedHosts
	for _, name := range names.Value {
		for selector := range strings.SplitSeq(name, ",") {
			allowed = append(allowed, strings.TrimSpace(selector))
		}
	}
	if err := allowed.Check(); err != nil {
		r.problems.addf(e.line, "%v", err)
	}
	return Field[ft.AllowedHosts]{allowed.Sorted(), names.Line}
}
