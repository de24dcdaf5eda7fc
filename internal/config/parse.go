package config

import (
	"errors"
	"strings"

	"github.com/BurntSushi/toml"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
)

// Limits on the input, because finding line numbers takes time. The packaged file has 6 KiB and about
// 60 settings with names of at most three parts. There may be several [[fence]] settings per host.
const (
	fileMax  = 64 << 10
	keysMax  = 2000
	depthMax = 8
)

// Parse decodes a file. name is its name, for errors. The error is of type Errors, and lists every
// mistake with its line. A file that is not valid TOML has a single mistake. Unknown keys and words are only
// reported as mistakes if there are others. Otherwise, they are in Config.Unknown.
func Parse(name string, data []byte) (*Config, error) {
	c := defaults()
	c.file, c.lines = name, map[string]int{}
	m := &mistakes{file: name, lines: c.lines}
	if len(data) > fileMax {
		m.add("", "%d bytes are too many: at most %d", len(data), fileMax)
		return nil, m.err()
	}
	if _, err := text.PlainText(data); err != nil {
		m.add("", "%v", err)
		return nil, m.err()
	}
	var root map[string]toml.Primitive
	md, err := toml.Decode(string(data), &root)
	if err != nil {
		c.lines[""] = 0
		text := err.Error()
		var pe toml.ParseError
		if errors.As(err, &pe) {
			c.lines[""], text = pe.Position.Line, pe.Message
		}
		m.add("", "no TOML: %s", oneLine(text))
		return nil, m.err()
	}
	if n := len(md.Keys()); n > keysMax {
		m.add("", "%d keys are too many: at most %d", n, keysMax)
		return nil, m.err()
	}
	d := decoder{c: c, md: md, m: m, own: entryLines(string(data)), keys: map[string]key{}}
	for _, k := range c.keys() {
		d.keys[k.name] = k
		d.known = append(d.known, k.name)
	}
	d.acceptEarlierNames()
	d.table(nil, root)
	c.contradictions = d.contradictions()
	c.bindDefaults()
	c.check(m)
	if err := m.err(); err != nil {
		return nil, err
	}
	c.Unknown = sorted(m.more)
	return c, nil
}

// decoder decodes the tables of a file.
type decoder struct {
	c     *Config
	md    toml.MetaData
	m     *mistakes
	own   map[string]int // lines in lists of tables, see entryLines
	keys  map[string]key
	known []string
}

func (d *decoder) table(at toml.Key, entries map[string]toml.Primitive) {
	for name, p := range entries { // in any order, because the mistakes are sorted later
		path := append(at[:len(at):len(at)], name)
		full := path.String()
		switch full {
		case rulesTable:
			d.rules(p)
			continue
		case fenceTable:
			d.fences(p)
			continue
		case notifyTable:
			d.receivers(full, &d.c.Notify, p)
			continue
		case mailTable:
			d.receivers(full, &d.c.Mail, p)
			continue
		}
		if k, ok := d.keys[full]; ok {
			var v probe
			d.probe(p, &v)
			d.m.lines[full] = d.line(p, depthMax)
			err := k.value.set(v.v)
			if newer, is := errors.AsType[newerValue](err); is {
				d.m.newer(full, newer)
			} else if err != nil {
				d.m.add(full, "%v", err)
			}
			continue
		}
		if name, is := strings.CutPrefix(full, "host.labels."); is && ft.CheckKey(name) == nil {
			d.label(full, name, p)
			continue
		}
		sub, isTable := d.entries(p)
		if isTable && d.isTable(full) {
			d.table(path, sub)
			continue
		}
		d.m.lines[full] = d.line(p, depthMax)
		switch {
		case d.isTable(full):
			d.m.add(full, "it is one table: write [%s], and its settings below", full)
		case isTable:
			d.m.unknown(full, "table", suggest(full, append(d.tables(), rulesTable, fenceTable, notifyTable, mailTable)))
		default:
			d.m.unknown(full, "key", suggest(full, d.known))
		}
	}
}

// label decodes a label that is not a level: a name, or a list of names.
func (d *decoder) label(full, key string, p toml.Primitive) {
	var v probe
	d.probe(p, &v)
	d.m.lines[full] = d.line(p, depthMax)
	var values []string
	switch v := v.v.(type) {
	case string:
		values = []string{v}
	case []any:
		for _, one := range v {
			s, ok := one.(string)
			if !ok {
				d.m.add(full, "%v", mismatch("a name, or a list of names", one))
				return
			}
			values = append(values, s)
		}
	default:
		d.m.add(full, "%v", mismatch("a name, or a list of names", v))
		return
	}
	more, err := d.c.Host.Labels.More.With(key, values...)
	if err != nil {
		d.m.add(full, "%v", err)
		return
	}
	d.c.Host.Labels.More = more
}

func (d *decoder) isTable(full string) bool {
	for _, k := range d.known {
		if strings.HasPrefix(k, full+".") {
			return true
		}
	}
	return false
}

func (d *decoder) tables() []string {
	var all []string
	for _, k := range d.known {
		if t, _, ok := cutLast(k); ok && (len(all) == 0 || all[len(all)-1] != t) {
			all = append(all, t)
		}
	}
	return all
}

// entries returns the entries of a table, or false if p is not a table.
func (d *decoder) entries(p toml.Primitive) (map[string]toml.Primitive, bool) {
	var v probe
	d.probe(p, &v)
	if _, ok := v.v.(map[string]any); !ok {
		return nil, false // the TOML decoder would decode any value as an empty map
	}
	var sub map[string]toml.Primitive
	err := d.md.PrimitiveDecode(p, &sub)
	return sub, err == nil
}

// line returns the line of a key. A table may have no line of its own; then it is the line of its
// first key.
func (d *decoder) line(p toml.Primitive, depth int) int {
	line := d.probe(p, &probe{})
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

// probe accepts any value, but returns an error, to which the TOML decoder adds the line number. There
// is no other way to get it.
type probe struct{ v any }

var errProbe = errors.New("probe")

// UnmarshalTOML stores the value.
func (p *probe) UnmarshalTOML(v any) error {
	p.v = v
	return errProbe
}

func (d *decoder) probe(p toml.Primitive, v *probe) int {
	var pe toml.ParseError
	if errors.As(d.md.PrimitiveDecode(p, v), &pe) {
		return pe.Position.Line
	}
	return 0
}

func oneLine(s string) string { return strings.Join(strings.Fields(s), " ") }
