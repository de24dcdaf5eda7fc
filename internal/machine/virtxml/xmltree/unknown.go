package xmltree

import (
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// The package libvirtxml drops any XML that it does not know, so editing a definition with it could lose settings of a newer
// libvirt. This file compares three versions of a document to put them back: the original text, the "known" text (the original
// after it was parsed and written again), and the changed text. Whatever is in the original but not in the known text was lost.

// KeepUnknown returns the changed document with the unknown content of the original, doc, inserted. known is doc after a round
// trip through libvirtxml.
func KeepUnknown(doc, known, changed string) (_ string, err error) {
	var trees [3]*Node
	for i, text := range [3]string{doc, known, changed} {
		if trees[i], err = ParseNodes(text); err != nil {
			return "", fmt.Errorf("domain xml: %w", err)
		}
	}
	lost := findLost(trees[0], trees[1], trees[2])
	if len(lost) == 0 {
		return changed, nil
	}
	for _, a := range trees[0].attrs { // The restored content may use these namespace prefixes.
		if a.Name.Space == "xmlns" && !trees[2].has(a.Name) {
			lost = append(lost, insertion{trees[2].attrsEnd, attribute("xmlns:"+a.Name.Local, a.Value)})
		}
	}
	slices.SortStableFunc(lost, func(a, b insertion) int { return cmp.Compare(a.at, b.at) })
	var out strings.Builder
	from := 0
	for _, l := range lost {
		out.WriteString(changed[from:l.at] + l.text)
		from = l.at
	}
	return out.String() + changed[from:], nil
}

// insertion is text to be put into a document at an offset.
type insertion struct {
	at   int
	text string
}

// findLost compares an original element with its round-tripped form, known, and returns the lost attributes and children as
// insertions into the changed element.
func findLost(original, known, changed *Node) (lost []insertion) {
	for _, a := range original.attrs {
		isPlain := a.Name.Space == "" && a.Name.Local != "xmlns"
		if isPlain && !known.has(a.Name) && !changed.has(a.Name) {
			lost = append(lost, insertion{changed.attrsEnd, attribute(a.Name.Local, a.Value)})
		}
	}
	for _, key := range original.Order {
		originalChild := original.Children[key]
		knownChild := known.Children[key]
		changedChild := changed.Children[key]
		switch {
		case originalChild.name == "metadata": // libvirtxml keeps the metadata as text, and the callers manage it.
		case knownChild == nil && changedChild == nil:
			lost = append(lost, insertion{changed.contentEnd, originalChild.Text})
		case knownChild != nil && changedChild != nil:
			lost = append(lost, findLost(originalChild, knownChild, changedChild)...)
		}
	}
	return lost
}

func attribute(name, value string) string {
	var escaped strings.Builder
	_ = xml.EscapeText(&escaped, []byte(value)) // writing to memory does not fail
	return fmt.Sprintf(` %s="%s"`, name, escaped.String())
}

// Node is an element with its place in a document.
type Node struct {
	name                 string
	attrs                []xml.Attr
	Text                 string // Text is the element's complete source.
	attrsEnd, contentEnd int    // These are the offsets of the start tag's ">" and of the end tag.
	Children             map[ChildKey]*Node
	Order                []ChildKey
}

// ChildKey identifies a child element across versions of a definition, even if disks or interfaces were removed.
type ChildKey struct {
	Name xml.Name
	ID   string
	nth  int // nth counts the siblings with the same name and id.
}

// Child returns the first child with a name and an id, or nil. Only disks and interfaces have an id.
func (n *Node) Child(name, id string) *Node {
	return n.Children[ChildKey{Name: xml.Name{Local: name}, ID: id}]
}

func (n *Node) has(name xml.Name) bool {
	return slices.ContainsFunc(n.attrs, func(a xml.Attr) bool { return a.Name == name })
}

// id returns the target of a disk or the MAC address of an interface, and an empty string for other elements.
func (n *Node) id() string {
	by := map[string][2]string{"disk": {"target", "dev"}, "interface": {"mac", "address"}}[n.name]
	if c := n.Child(by[0], ""); c != nil {
		for _, a := range c.attrs {
			if a.Name.Local == by[1] {
				return a.Value
			}
		}
	}
	return ""
}

func (n *Node) add(name xml.Name, child *Node) {
	key := ChildKey{Name: name, ID: child.id()}
	for n.Children[key] != nil {
		key.nth++
	}
	n.Children[key] = child
	n.Order = append(n.Order, key)
}

// ParseNodes returns the root element of a document.
func ParseNodes(doc string) (*Node, error) {
	d := xml.NewDecoder(strings.NewReader(doc))
	var open []*Node
	var begins []int
	for {
		at := int(d.InputOffset())
		t, err := d.Token()
		if errors.Is(err, io.EOF) {
			return nil, io.ErrUnexpectedEOF
		}
		if err != nil {
			return nil, err
		}
		switch t := t.(type) {
		case xml.StartElement:
			n := &Node{name: t.Name.Local, attrs: t.Attr, attrsEnd: int(d.InputOffset()) - 1, Children: map[ChildKey]*Node{}}
			open, begins = append(open, n), append(begins, at)
		case xml.EndElement:
			last := len(open) - 1
			n := open[last]
			n.Text = doc[begins[last]:d.InputOffset()]
			n.contentEnd = at
			if last == 0 {
				return n, nil
			}
			open, begins = open[:last], begins[:last]
			open[last-1].add(t.Name, n)
		}
	}
}
