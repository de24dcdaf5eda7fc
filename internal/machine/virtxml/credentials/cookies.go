package credentials

import (
	"strings"

	"ftagent/internal/machine/virtxml/xmltree"
)

// The cookies of a disk on a web server are credentials. A secondary (the standby domain of a protected guest on another host)
// stores the guest's original definition in its metadata, which more users can read than its own definition. Like console
// passwords, cookies are therefore removed from the stored definition. At a failover they are copied back from the same disk in
// the secondary's own definition.

// WithoutCookies returns a definition without the cookies that WithCookies can restore from the secondary's definition.
func WithoutCookies(doc, secondary string) string {
	return withEachSource(doc, secondary, func(ours, _ *xmltree.Tag) { ours.Drop("cookies") })
}

// WithCookies copies cookies from another definition of the same guest to the disk sources that have none.
func WithCookies(doc, from string) string {
	return withEachSource(doc, from, func(ours, theirs *xmltree.Tag) {
		if len(ours.All("cookies")) == 0 {
			ours.CopyFields("cookies", theirs)
		}
	})
}

// withEachSource calls change for each disk source in doc whose web address has cookies in the other definition, and returns
// the changed doc.
func withEachSource(doc, other string, change func(ours, theirs *xmltree.Tag)) string {
	if !strings.Contains(other, "<cookies") {
		return doc
	}
	domain, err := xmltree.Parse(doc)
	otherDomain, err2 := xmltree.Parse(other)
	if err != nil || err2 != nil {
		return doc // libvirt will reject the malformed XML.
	}
	byAddress := map[[4]string]*xmltree.Tag{}
	for _, source := range diskSources(otherDomain) {
		if len(source.All("cookies")) > 0 {
			byAddress[webAddress(source)] = source
		}
	}
	for _, source := range diskSources(domain) {
		if theirs := byAddress[webAddress(source)]; theirs != nil {
			change(source, theirs)
		}
	}
	return domain.String()
}

// diskSources returns the sources of all disks and of their backing files.
func diskSources(domain *xmltree.Tag) (all []*xmltree.Tag) {
	for layer := "devices/disk"; len(domain.All(layer)) > 0; layer += "/backingStore" {
		all = append(all, domain.All(layer+"/source")...)
	}
	return all
}

func webAddress(source *xmltree.Tag) [4]string {
	return [4]string{source.Get("@protocol"), source.Get("host/@name"), source.Get("host/@port"), source.Get("@name")}
}
