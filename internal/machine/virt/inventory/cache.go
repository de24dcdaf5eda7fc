// Package inventory lists this host's guests, without waiting for one that hangs.
package inventory

import (
	"sync"
	"time"

	"ftagent/internal/machine/hostfs"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/storage"

	"github.com/digitalocean/go-libvirt"
	"github.com/rs/zerolog"
)

// Options configure a Cache.
type Options struct {
	Daemon *daemon.Daemon
	Files  *hostfs.Files
	Store  *storage.Store
	Log    zerolog.Logger
}

// Cache lists this host's guests, and remembers what is expensive to ask libvirt. Its methods are safe for use by several goroutines.
type Cache struct {
	daemon  *daemon.Daemon
	files   *hostfs.Files
	store   *storage.Store
	log     zerolog.Logger
	changes chan struct{}

	bridges    sync.Map // bridges holds a knownBridge for each libvirt network, by name.
	capacities sync.Map // capacities holds the last result of CapacityOf for each image, by path.
	undefining sync.Map // undefining holds the UUIDs whose next "undefined" event is caused by this client, and not by a user.

	mu          sync.Mutex
	listener    func(edited string) // listener is set by OnEvent.
	changeCount uint64              // changeCount counts the recorded changes.
	// lastChangeOf holds the value of changeCount at each guest's last change, by UUID. The empty key stands for all guests.
	lastChangeOf  map[string]uint64
	outgoing      map[string]int          // outgoing counts the running migrations that this client has started, by UUID.
	cache         map[string]*Entry       // cache holds the parsed guests by UUID.
	xmlFetchers   map[string]*xmlFetcher  // xmlFetchers fetch each guest's XML, by UUID.
	monitorIdleAt map[string]time.Time    // monitorIdleAt is when each guest's QEMU monitor was last seen idle, by UUID.
	deletedAt     map[string]time.Time    // deletedAt is when another libvirt client undefined a guest, by UUID.
	exits         map[string]observedExit // exits holds the exits that libvirt's events have announced, by UUID.
	autostart     map[libvirt.UUID]bool   // autostart holds the guests with autostart, as of the last Inventory.
	transient     map[libvirt.UUID]bool   // transient holds the guests without a persistent definition.
}

// New returns an empty Cache. The daemon's events must be passed to its HandleEvent.
func New(o Options) *Cache {
	return &Cache{
		daemon: o.Daemon, files: o.Files, store: o.Store, log: o.Log,
		changes:       make(chan struct{}, 1),
		lastChangeOf:  map[string]uint64{},
		outgoing:      map[string]int{},
		cache:         map[string]*Entry{},
		xmlFetchers:   map[string]*xmlFetcher{},
		monitorIdleAt: map[string]time.Time{},
		deletedAt:     map[string]time.Time{},
		exits:         map[string]observedExit{},
	}
}

// Entry returns a copy of what the last list knows about a guest, and whether the guest was listed.
func (c *Cache) Entry(uuid string) (Entry, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if f := c.cache[uuid]; f != nil {
		return *f, true
	}
	return Entry{}, false
}

// Entries returns a copy of what the last list knows about each guest, by UUID.
func (c *Cache) Entries() map[string]Entry {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := make(map[string]Entry, len(c.cache))
	for uuid, f := range c.cache {
		all[uuid] = *f
	}
	return all
}
