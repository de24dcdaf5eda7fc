// Package credentials moves a guest's console passwords and disk cookies between its definitions, so that they stay out of its metadata.
package credentials

import (
	"regexp"

	"ftagent/internal/machine/virtxml/xmltree"
)

// A secondary (the standby domain of a protected guest on another host) stores the guest's original definition in its metadata.
// Console passwords must be left out there, because users who may not see passwords can read the metadata. The consoles in the
// secondary's own definition carry the passwords instead, and a failover copies them from there.

// password matches the password of a console, as libvirt or libvirtxml writes it.
var password = regexp.MustCompile(`(<graphics(?:\s+\w+=(?:'[^']*'|"[^"]*"))*?)( passwd=(?:'[^']*'|"[^"]*"))`)

// HasPassword reports whether a console in a definition has a password.
func HasPassword(doc string) bool { return password.MatchString(doc) }

// WithoutPasswords returns a definition whose consoles have no passwords.
func WithoutPasswords(doc string) string { return password.ReplaceAllString(doc, "$1") }

// WithPasswords copies the console passwords from another definition of the same guest. It returns doc unchanged if the
// passwords already match.
func WithPasswords(doc, from string) string { return copyPasswords(doc, from, false) }

// WithAllPasswords is like WithPasswords, for the definition of a secondary. If the secondary has no console for a password, it
// gets one that does not listen, so that the password is not lost.
func WithAllPasswords(doc, original string) string { return copyPasswords(doc, original, true) }

// copyPasswords copies the console passwords of the definition from into doc. If addConsoles is set, it adds a console for each
// password that has none in doc.
func copyPasswords(doc, from string, addConsoles bool) string {
	if !HasPassword(from) {
		return doc
	}
	domain, err := xmltree.Parse(doc)
	theirs, err2 := xmltree.Parse(from)
	if err != nil || err2 != nil {
		return doc // libvirt will reject the malformed XML.
	}
	changed := false
	for _, console := range theirs.All("devices/graphics") {
		kind, secret := console.Get("@type"), console.Get("@passwd")
		ours := domain.All("devices/graphics[type=" + kind + "]")
		if secret != "" && len(ours) == 0 && addConsoles {
			devices := domain.Child("devices")
			if len(devices.All("video")) == 0 { // Otherwise libvirt would add a video card that the guest does not have.
				devices.Add("video").Add("model").Set("type", "none")
			}
			ours = []*xmltree.Tag{devices.Add("graphics").Set("type", kind)}
			StopListening(ours[0])
		}
		if secret != "" && len(ours) > 0 && ours[0].Get("@passwd") != secret {
			ours[0].Set("passwd", secret)
			changed = true
		}
	}
	if !changed {
		return doc
	}
	return domain.String()
}

// ListenerFields are the fields of a console that StopListening changes.
const ListenerFields = "@port @tlsPort @websocket @autoport @listen @defaultMode listen channel"

// StopListening changes a console so that it accepts no connections.
func StopListening(console *xmltree.Tag) {
	console.Drop(ListenerFields).Add("listen").Set("type", "none")
}
