package prerelay

import (
	"strings"

	"ftagent/internal/base/statefile"
)

// linkFiles remembers the connections of mirrored guests to their replicas while no agent runs. QEMU reports a failed write to a
// replica once, and only to an agent that listens. A write can fail only if the connection is closed. So if the connection is
// still the same one, the replica has everything.
type linkFiles struct {
	files statefile.Store
	boot  string // the id of this boot
}

// Recall returns what was stored since this boot.
func (c linkFiles) Recall(uuid string) string {
	text, err := c.files.Read(linksFile(uuid))
	boot, links, _ := strings.Cut(string(text), "\n")
	if err != nil || boot != c.boot {
		return ""
	}
	return links
}

// Keep stores the connections of a guest; "" removes its file.
func (c linkFiles) Keep(uuid, links string) error {
	if links == "" {
		return c.files.Remove(linksFile(uuid))
	}
	return c.files.Write(linksFile(uuid), []byte(c.boot+"\n"+links))
}

func linksFile(uuid string) string { return "copies/" + uuid }
