// Package xmltree edits XML without losing the content that the editor does not know.
package xmltree

import (
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// Tag is a mutable XML element. Unlike the types of libvirtxml, it preserves unknown content.
//
// Its methods take paths, such as "devices/serial|parallel/source". A step may list alternatives, be "*", or require an
// attribute value, as in "interface[type=udp|server]". A field is either a path to elements, or an attribute such as "@port".
type Tag struct {
	Name     string // Name is empty for text, a comment, or the document itself.
	Attrs    [][2]string
	Children []*Tag
	Parent   *Tag
	Raw      string // Raw holds the source of text or a comment.
}

// Parse returns the root element of a document.
func Parse(doc string) (*Tag, error) {
	document := &Tag{}
	d := xml.NewDecoder(strings.NewReader(doc))
	for open := document; ; {
		begin := d.InputOffset()
		token, err := d.RawToken()
		if errors.Is(err, io.EOF) && open == document && len(document.All("*")) == 1 {
			return document.Child("*"), nil
		}
		if err != nil {
			return nil, fmt.Errorf("domain xml: %w", err)
		}
		switch token := token.(type) {
		case xml.StartElement:
			open = open.Add(prefixed(token.Name))
			for _, a := range token.Attr {
				open.Set(prefixed(a.Name), a.Value)
			}
		case xml.EndElement:
			if open.Name != prefixed(token.Name) {
				return nil, fmt.Errorf("domain xml: unexpected </%s>", prefixed(token.Name))
			}
			open = open.Parent
		default:
			open.Add("").Raw = doc[begin:d.InputOffset()]
		}
	}
}

// prefixed returns a name as it appears in the source, with its namespace prefix if it has one.
func prefixed(n xml.Name) string { return strings.TrimPrefix(n.Space+":"+n.Local, ":") }

var escaper = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;", "'", "&apos;", "\n", "&#10;", "\r", "&#13;", "\t", "&#9;")

func (t *Tag) String() string {
	var b strings.Builder
	t.write(&b)
	return b.String()
}

func (t *Tag) write(b *strings.Builder) {
	if t.Name == "" {
		b.WriteString(t.Raw)
		return
	}
	b.WriteString("<" + t.Name)
	for _, a := range t.Attrs {
		b.WriteString(" " + a[0] + "='" + escaper.Replace(a[1]) + "'")
	}
	if len(t.Children) == 0 {
		b.WriteString("/>")
		return
	}
	b.WriteString(">")
	for _, c := range t.Children {
		c.write(b)
	}
	b.WriteString("</" + t.Name + ">")
}

// All returns the elements at a path. The empty path is t itself.
func (t *Tag) All(path string) (found []*Tag) {
	if path == "" {
		return []*Tag{t}
	}
	step, rest, _ := strings.Cut(path, "/")
	names, condition, _ := strings.Cut(strings.TrimSuffix(step, "]"), "[")
	attr, values, _ := strings.Cut(condition, "=")
	for _, c := range t.Children {
		if c.Name == "" {
			continue
		}
		nameMatches := names == "*" || OneOf(names, c.Name)
		if nameMatches && (attr == "" || OneOf(values, c.Get("@"+attr))) {
			found = append(found, c.All(rest)...)
		}
	}
	return found
}

// OneOf reports whether s is one of the choices, which are separated by "|".
func OneOf(choices, s string) bool { return strings.Contains("|"+choices+"|", "|"+s+"|") }

// Get returns the first attribute value or text at a path, such as "source/@path", or an empty string if there is none.
func (t *Tag) Get(path string) (value string) {
	path, attr, _ := strings.Cut(path, "@")
	for _, e := range t.All(strings.TrimSuffix(path, "/")) {
		if attr == "" {
			_ = xml.Unmarshal([]byte(e.String()), &value) // it was parsed before
			return strings.TrimSpace(value)
		}
		for _, a := range e.Attrs {
			if a[0] == attr {
				return a[1]
			}
		}
	}
	return ""
}

// Set gives t an attribute, and returns t.
func (t *Tag) Set(attr, value string) *Tag {
	if i := slices.IndexFunc(t.Attrs, func(a [2]string) bool { return a[0] == attr }); i >= 0 {
		t.Attrs[i][1] = value
	} else {
		t.Attrs = append(t.Attrs, [2]string{attr, value})
	}
	return t
}

// Add appends an element, and returns it.
func (t *Tag) Add(name string) *Tag {
	c := &Tag{Name: name, Parent: t}
	t.Children = append(t.Children, c)
	return c
}

// Child returns the first element of a name, and adds one if there is none.
func (t *Tag) Child(name string) *Tag {
	if found := t.All(name); len(found) > 0 {
		return found[0]
	}
	return t.Add(name)
}

// Drop removes fields, which are separated by spaces, and returns t.
func (t *Tag) Drop(fields string) *Tag {
	for field := range strings.FieldsSeq(fields) {
		t.Attrs = slices.DeleteFunc(t.Attrs, func(a [2]string) bool { return "@"+a[0] == field })
		for _, e := range t.All(field) {
			e.Parent.Children = slices.DeleteFunc(e.Parent.Children, func(c *Tag) bool { return c == e })
		}
	}
	return t
}

// CopyFields replaces the given fields of t with copies of the same fields of another element, and returns t. Fields are separated by
// spaces, and may refer to attributes, children or grandchildren.
func (t *Tag) CopyFields(fields string, from *Tag) *Tag {
	t.Drop(fields)
	for field := range strings.FieldsSeq(fields) {
		if attr, isAttr := strings.CutPrefix(field, "@"); isAttr && from.Get(field) != "" {
			t.Set(attr, from.Get(field))
		}
		for _, e := range from.All(field) {
			into := t
			if e.Parent != from {
				into = t.Child(e.Parent.Name)
			}
			into.addCopy(e)
		}
	}
	return t
}

func (t *Tag) addCopy(of *Tag) {
	c := t.Add(of.Name)
	c.Attrs, c.Raw = slices.Clone(of.Attrs), of.Raw
	for _, grandchild := range of.Children {
		c.addCopy(grandchild)
	}
}

// IsIn reports whether t is still attached to root, which means that neither t nor one of its ancestors was dropped.
func (t *Tag) IsIn(root *Tag) bool {
	return t == root || slices.Contains(t.Parent.Children, t) && t.Parent.IsIn(root)
}
