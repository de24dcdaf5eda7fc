package hostinfo

import (
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"
	"sync"
)

// Links reads the state of the network links that guests use. The zero value is ready for concurrent use.
type Links struct {
	mu sync.Mutex
	// hasCard has the bridges that have had a network card among their ports, and says whether they still had one at the last
	// check. The kernel removes the port of a card that fails, and the bridge then looks like one that is isolated on purpose.
	hasCard map[string]bool
}

// HasLink reports whether guests on a bridge or network device can reach other machines, as far as this host can determine. A
// bridge reports a carrier whenever a guest is attached, so HasLink checks the ports that do not belong to guests instead. A
// bridge without such ports is assumed to be routed or isolated on purpose, and counts as linked unless it has lost a network card.
func (l *Links) HasLink(root fs.FS, name string) bool {
	if _, err := fs.Stat(root, "sys/class/net"); err != nil {
		return true // without sysfs the link state is unknown
	}
	ports, err := fs.ReadDir(root, path.Join("sys/class/net", name, "brif"))
	if errors.Is(err, fs.ErrNotExist) {
		return hasCarrier(root, name)
	}
	var uplinks []string
	for _, p := range ports {
		if isTap := exists(root, path.Join("sys/class/net", p.Name(), "tun_flags")); !isTap {
			uplinks = append(uplinks, p.Name())
		}
	}
	l.recordCard(name, slices.ContainsFunc(uplinks, func(port string) bool { return uplinkOf(root, port, 0).physical }))
	if len(uplinks) == 0 {
		return !l.HasLostCard(name)
	}
	return slices.ContainsFunc(uplinks, func(port string) bool { return hasCarrier(root, port) })
}

func (l *Links) recordCard(bridge string, hasCard bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.hasCard == nil {
		l.hasCard = map[string]bool{}
	}
	if _, hadCard := l.hasCard[bridge]; hadCard || hasCard {
		l.hasCard[bridge] = hasCard
	}
}

// HasLostCard reports whether the last call of HasLink found no network card on a bridge, although an earlier call did.
func (l *Links) HasLostCard(bridge string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	hasCard, hadCard := l.hasCard[bridge]
	return hadCard && !hasCard
}

// hasCarrier reports whether a network device has a carrier. It returns false for a device that is down or does not exist,
// because the carrier of such a device cannot be read.
func hasCarrier(root fs.FS, name string) bool {
	carrier, _ := fs.ReadFile(root, path.Join("sys/class/net", name, "carrier"))
	return strings.TrimSpace(string(carrier)) == "1"
}
