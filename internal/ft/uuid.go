package ft

import "regexp"

var uuidForm = regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)

// IsUUID reports whether a text is a UUID as libvirt writes it, in lower case and with hyphens.
func IsUUID(s string) bool { return uuidForm.MatchString(s) }
