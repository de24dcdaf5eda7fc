package config

import (
	"bytes"
	"fmt"
	"net/url"
	"strings"

	"github.com/BurntSushi/toml"

	"ftagent/internal/migrations"
)

// TakenOut is the text with which Public replaces values that may be secret.
const TakenOut = "(taken out)"

// Public returns a copy of a configuration file that is safe to share. It removes the comments, and redacts every value that is
// not known to be harmless. The file is not validated.
func Public(data []byte) ([]byte, error) {
	var root map[string]any
	if _, err := toml.Decode(string(data), &root); err != nil {
		return nil, fmt.Errorf("not valid TOML: %s", oneLine(err.Error()))
	}
	known := map[string]bool{}
	for _, k := range defaults().keys() {
		known[k.name] = true
	}
	for _, name := range migrations.RenamedSettings() {
		known[name] = true
	}
	for table, keys := range map[string][]key{fenceTable: (&Fence{}).keys(), notifyTable: (&Notify{}).keys()} {
		for _, k := range keys {
			known[table+"."+k.name] = k.name != "options"
		}
	}
	// the other keys identify people and their mail provider
	for _, name := range []string{"name", "password_file", "tls", "ca_file", "severity", "kinds", "after"} {
		known[mailTable+"."+name] = true
	}
	var out bytes.Buffer
	e := toml.NewEncoder(&out)
	e.Indent = ""
	err := e.Encode(redact("", root, known))
	return out.Bytes(), err
}

// redact returns a TOML value with its secret parts redacted. at is the value's dotted name, and known is true for the names
// whose values may be shown.
func redact(at string, v any, known map[string]bool) any {
	switch v := v.(type) {
	case map[string]any:
		out := map[string]any{}
		for name, in := range v {
			out[name] = redact(strings.TrimPrefix(at+"."+name, "."), in, known)
		}
		return out
	case []map[string]any:
		out := make([]any, len(v))
		for i, in := range v {
			out[i] = redact(at, in, known)
		}
		return out
	}
	if !known[at] && !strings.HasPrefix(at, "host.labels.") && !strings.HasPrefix(at, rulesTable+".") {
		return TakenOut
	}
	if s, ok := v.(string); ok && at == notifyTable+".url" { // the path of a webhook's URL is often its password
		u, err := url.Parse(s)
		if err != nil {
			return TakenOut
		}
		return u.Scheme + "://" + u.Host + "/" + TakenOut
	}
	return v
}
