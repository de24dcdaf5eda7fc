package config

import (
	"errors"
	"strings"

	"github.com/BurntSushi/toml"

	"ftagent/internal/ft"
)

// Limits on the input, because finding line numbers takes time. The packaged file has 6 KiB and about
// 60 settings with names of at most three parts. There may be several [[fence]] settings per host.
const (
	fileMax  = 64 << 10
	keysMax  = 2000
	depthMax = 8
)

// Parse decodes and validates the content of ftagent.toml. name is the file name to use in errors. The error is of type Errors,
// and lists every mistake with its line. A file that is not valid TOML has a single mistake.
//
// Unknown keys and enumerated values alone do not make Parse fail, and are returned in Config.Unknown. If there are other
// mistakes, they are included in the error.
func Parse(name string, data []byte) (*Config, error) {
	c := defaults()
	c.file = name
	c.lines = map[string]int{}
	m := &mistakes{file: name, lines: c.lines}
	if len(data) > fileMax {
		m.add("", "too large (%d bytes): the limit is %d", len(data), fileMax)
		return nil, m.err()
	}
	var root map[string]toml.Primitive
	md, err := toml.Decode(string(data), &root)
	if err != nil {
		c.lines[""] = 0
		text := err.Error()
		var pe toml.ParseError
		if errors.As(err, &pe) {
			c.lines[""] = pe.Position.Line
			text = pe.Message
		}
		m.add("", "not valid TOML: %s", oneLine(text))
		return nil, m.err()
	}
	if n := len(md.Keys()); n > keysMax {
		m.add("", "too many keys (%d): the limit is %d", n, keysMax)
		return nil, m.err()
	}
	d := decoder{config: c, meta: md, mistakes: m, entryKeyLines: entryLines(string(data)), keys: map[string]key{}}
	for _, k := range c.keys() {
		d.keys[k.name] = k
		d.keyNames = append(d.keyNames, k.name)
	}
	d.acceptEarlierNames()
	d.decodeTable(nil, root)
	c.contradictions = d.contradictions()
	c.bindDefaults()
	c.check(m)
	if err := m.err(); err != nil {
		return nil, err
	}
	c.Unknown = sorted(m.unknowns)
	return c, nil
}

// decoder decodes ftagent.toml into a Config. It walks the TOML tables by hand instead of decoding into a struct, so that it
// can report every mistake at once, each with its line number and a suggestion for a misspelled key. The TOML library hands it
// each value undecoded, as a toml.Primitive.
type decoder struct {
	config        *Config
	meta          toml.MetaData
	mistakes      *mistakes
	entryKeyLines map[string]int // the line of each key in a list of tables; see entryLines
	keys          map[string]key
	keyNames      []string
}

// decodeTable decodes the entries of the table at the given key path, and recurses into its subtables.
func (d *decoder) decodeTable(at toml.Key, entries map[string]toml.Primitive) {
	for name, p := range entries { // in any order, because the mistakes are sorted later
		path := append(at[:len(at):len(at)], name)
		full := path.String()
		switch full {
		case rulesTable:
			d.decodeRules(p)
			continue
		case fenceTable:
			d.decodeFences(p)
			continue
		case notifyTable:
			d.decodeReceivers(full, &d.config.Notify, p)
			continue
		case mailTable:
			d.decodeReceivers(full, &d.config.Mail, p)
			continue
		}
		if k, ok := d.keys[full]; ok {
			var v valueProbe
			d.readValue(p, &v)
			d.mistakes.lines[full] = d.line(p, depthMax)
			err := k.value.set(v.v)
			if newer, isNewer := errors.AsType[unknownValueError](err); isNewer {
				d.mistakes.addUnknownValue(full, newer)
			} else if err != nil {
				d.mistakes.add(full, "%v", err)
			}
			continue
		}
		if name, isLabel := strings.CutPrefix(full, "host.labels."); isLabel && ft.CheckKey(name) == nil {
			d.decodeLabel(full, name, p)
			continue
		}
		sub, isTable := d.entries(p)
		if isTable && d.isTable(full) {
			d.decodeTable(path, sub)
			continue
		}
		d.mistakes.lines[full] = d.line(p, depthMax)
		switch {
		case d.isTable(full):
			d.mistakes.add(full, "it must be a table: write [%s], with its settings below", full)
		case isTable:
			d.mistakes.addUnknown(full, "table", suggest(full, append(d.tables(), rulesTable, fenceTable, notifyTable, mailTable)))
		default:
			d.mistakes.addUnknown(full, "key", suggest(full, d.keyNames))
		}
	}
}

// decodeLabel decodes a custom host label, such as power, whose value is a name or a list of names.
func (d *decoder) decodeLabel(full, key string, p toml.Primitive) {
	var v valueProbe
	d.readValue(p, &v)
	d.mistakes.lines[full] = d.line(p, depthMax)
	var values []string
	switch v := v.v.(type) {
	case string:
		values = []string{v}
	case []any:
		for _, one := range v {
			s, ok := one.(string)
			if !ok {
				d.mistakes.add(full, "%v", mismatch("a name, or a list of names", one))
				return
			}
			values = append(values, s)
		}
	default:
		d.mistakes.add(full, "%v", mismatch("a name, or a list of names", v))
		return
	}
	more, err := d.config.Host.Labels.More.With(key, values...)
	if err != nil {
		d.mistakes.add(full, "%v", err)
		return
	}
	d.config.Host.Labels.More = more
}

// isTable reports whether a dotted name is a table that contains known settings.
func (d *decoder) isTable(full string) bool {
	for _, k := range d.keyNames {
		if strings.HasPrefix(k, full+".") {
			return true
		}
	}
	return false
}

// tables returns the names of all tables that contain known settings.
func (d *decoder) tables() []string {
	var all []string
	for _, k := range d.keyNames {
		if t, _, ok := cutLast(k); ok && (len(all) == 0 || all[len(all)-1] != t) {
			all = append(all, t)
		}
	}
	return all
}

// entries returns the entries of a table, or false if p is not a table.
func (d *decoder) entries(p toml.Primitive) (map[string]toml.Primitive, bool) {
	var v valueProbe
	d.readValue(p, &v)
	if _, ok := v.v.(map[string]any); !ok {
		return nil, false // the TOML decoder would decode any value as an empty map
	}
	var sub map[string]toml.Primitive
	err := d.meta.PrimitiveDecode(p, &sub)
	return sub, err == nil
}

// line returns the line of a key. A table may have no line of its own; then it is the line of its
// first key.
func (d *decoder) line(p toml.Primitive, depth int) int {
	line := d.readValue(p, &valueProbe{})
	if line > 0 || depth == 0 {
		return line
	}
	sub, _ := d.entries(p)
	for _, p := range sub {
		if l := d.line(p, depth-1); l > 0 && (line == 0 || l < line) {
			line = l
		}
	}
	return line
}

// valueProbe captures any TOML value. It deliberately returns an error, because the TOML decoder reveals a value's line number
// only in errors.
type valueProbe struct{ v any }

var errProbe = errors.New("probe")

// UnmarshalTOML stores the value.
func (p *valueProbe) UnmarshalTOML(v any) error {
	p.v = v
	return errProbe
}

// readValue stores the value of p in v, and returns its line number, or 0 if that is unknown.
func (d *decoder) readValue(p toml.Primitive, v *valueProbe) int {
	var pe toml.ParseError
	if errors.As(d.meta.PrimitiveDecode(p, v), &pe) {
		return pe.Position.Line
	}
	return 0
}

func oneLine(s string) string { return strings.Join(strings.Fields(s), " ") }
