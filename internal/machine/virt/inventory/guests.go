package inventory

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virtxml/diskxml"
	"ftagent/internal/machine/virtxml/domainxml"
	"ftagent/internal/machine/virtxml/hostparts"
	"ftagent/internal/machine/virtxml/temporary"

	"github.com/digitalocean/go-libvirt"
)

// This file builds the list of this host's guests. list fetches all domains with their states, describe adds their XML and disk
// sizes, which are cached, and guest converts the result into an ft.Guest. A protected guest has a domain on several hosts: the
// primary runs the guest, and a secondary stands by. ftagent's "pair metadata" in each domain records its role.

// libvirtState is a domain's state in libvirt. guestState translates it.
type libvirtState = libvirt.DomainState

const (
	stateNone        = libvirt.DomainNostate
	stateRunning     = libvirt.DomainRunning
	stateBlocked     = libvirt.DomainBlocked
	statePaused      = libvirt.DomainPaused
	stateShutdown    = libvirt.DomainShutdown
	stateShutOff     = libvirt.DomainShutoff
	stateCrashed     = libvirt.DomainCrashed
	statePMSuspended = libvirt.DomainPmsuspended
)

// SizesTTL is how long the sizes of a guest's disks are cached. No event reports their changes.
const SizesTTL = time.Minute

// maxPipelinedCalls is how many calls are sent at the same time on one connection. libvirtd handles five per client
// (max_client_requests); the others wait in its socket.
const maxPipelinedCalls = 8

// Entry holds the expensive facts about a guest: its parsed XML, its disk sizes and its snapshots. The entry is replaced
// when libvirt returns different XML or another state.
type Entry struct {
	Document
	state          int32 // state is libvirt's state. When it changes, the sizes are queried again.
	Summary        domainxml.Summary
	Needs          hostparts.Needs
	Sizes          map[string]DiskSize // Sizes is indexed by target. A failed query leaves the old value.
	sizesQueriedAt time.Time           // sizesQueriedAt is the time of the last attempt to query the sizes.

	readAt      time.Time // readAt is when libvirt was last asked for the XML.
	changeCount uint64    // changeCount is the value of Cache.changeCount before that call.

	// libvirtSnapshots holds the guest's libvirt snapshots and backup checkpoints.
	libvirtSnapshots   *ft.LibvirtSnapshots
	snapshotsQueriedAt time.Time // snapshotsQueriedAt is zero if libvirtSnapshots was not queried since the XML or the state changed.
}

func (f *Entry) isProtected() bool {
	return f.Summary.Pair.Metadata != nil && f.Summary.Pair.Metadata.Replication != nil
}

// IsReplica reports whether the domain is the replica of a mirrored guest.
func (f *Entry) IsReplica() bool {
	m := f.Summary.Pair.Metadata
	return f.isProtected() && m.Role == ft.RoleSecondary && m.Mechanism.Has(ft.DiskReplica)
}

// listedDomain is a domain with its state, as returned by a list or a lookup.
type listedDomain struct {
	dom           libvirt.Domain
	state, reason int32
}

func (s listedDomain) active() bool { return s.dom.ID >= 0 }
func (s listedDomain) uuid() string { return driver.FormatUUID(s.dom.UUID) }

// Guests returns all guests of this host, active or not, sorted by name. Malformed pair metadata does not cause an error, but
// sets the guest's PairError.
//
// One call of virConnectGetAllDomainStats(VIR_DOMAIN_STATS_STATE) lists the guests with their states. Pipelined calls of
// virDomainGetXMLDesc return the rest. Neither waits long for a guest that was listed before (see Cache.CurrentDocument).
func (c *Cache) Guests(ctx context.Context) ([]ft.Guest, error) {
	k, all, err := c.list(ctx)
	if err != nil {
		return nil, err
	}
	guests, err := c.describe(ctx, k, all, func(*Entry) bool { return true })
	if err == nil {
		err = c.addLibvirtSnapshots(ctx, k, all, guests)
	}
	if err != nil {
		return nil, err
	}
	slices.SortFunc(guests, byName)
	return guests, nil
}

func byName(a, b ft.Guest) int {
	return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.UUID, b.UUID))
}

// list returns the main connection and all domains with their states, except for the agent's temporary guests. It drops the
// cached data of domains that no longer exist.
func (c *Cache) list(ctx context.Context) (*daemon.Conn, []listedDomain, error) {
	k, err := c.daemon.MainConn(ctx)
	if err != nil {
		return nil, nil, err
	}
	c.mu.Lock()
	changeCount := c.changeCount
	c.mu.Unlock()
	records, err := daemon.Call(ctx, k, "list guests", func(lv driver.Link) ([]libvirt.DomainStatsRecord, error) {
		return lv.ConnectGetAllDomainStats(nil, uint32(libvirt.DomainStatsState), 0)
	})
	if err != nil {
		return nil, nil, err
	}
	records = slices.DeleteFunc(records, func(r libvirt.DomainStatsRecord) bool { return temporary.IsUUID(driver.FormatUUID(r.Dom.UUID)) })
	all := make([]listedDomain, len(records))
	exists := map[string]bool{}
	for i, r := range records {
		p := driver.Params(r.Params)
		all[i] = listedDomain{dom: r.Dom, state: int32(p.Number(libvirt.DomainStatsStateState)), reason: int32(p.Number(libvirt.DomainStatsStateReason))}
		exists[all[i].uuid()] = true
	}
	c.mu.Lock()
	maps.DeleteFunc(c.cache, func(uuid string, _ *Entry) bool { return !exists[uuid] })
	maps.DeleteFunc(c.xmlFetchers, func(uuid string, _ *xmlFetcher) bool { return !exists[uuid] })
	maps.DeleteFunc(c.lastChangeOf, func(uuid string, at uint64) bool { return uuid != "" && !exists[uuid] && at <= changeCount })
	maps.DeleteFunc(c.exits, func(uuid string, _ observedExit) bool { return !exists[uuid] })
	maps.DeleteFunc(c.monitorIdleAt, func(uuid string, _ time.Time) bool { return !exists[uuid] })
	c.mu.Unlock()
	return k, all, nil
}

// Guest returns one guest, or ErrNoGuest (virDomainLookupByUUID, virDomainGetState, virDomainGetXMLDesc).
func (c *Cache) Guest(ctx context.Context, uuid string) (ft.Guest, error) {
	k, err := c.daemon.MainConn(ctx)
	if err != nil {
		return ft.Guest{}, err
	}
	dom, err := daemon.Lookup(ctx, k, uuid)
	if err != nil {
		return ft.Guest{}, err
	}
	s, err := daemon.Call(ctx, k, "state of guest "+uuid, func(lv driver.Link) (s listedDomain, err error) {
		s.dom = dom
		s.state, s.reason, err = lv.DomainGetState(dom, 0)
		return s, err
	})
	if err != nil {
		return ft.Guest{}, err
	}
	// Do not measure a protected guest again, because it may be paused in a switchover that is waiting for this call.
	guests, err := c.describe(ctx, k, []listedDomain{s}, func(f *Entry) bool { return !f.isProtected() || f.Sizes == nil })
	if err != nil {
		return ft.Guest{}, err
	}
	if len(guests) == 0 {
		return ft.Guest{}, fmt.Errorf("guest %s: %w", uuid, daemon.ErrNoGuest)
	}
	return guests[0], nil
}

// describe returns the guests for these domains, and omits those that have disappeared meanwhile. It measures the disks of the
// guests for which shouldMeasure returns true. shouldMeasure is called with c.mu held.
func (c *Cache) describe(ctx context.Context, k *daemon.Conn, all []listedDomain, shouldMeasure func(*Entry) bool) ([]ft.Guest, error) {
	found, err := pipeline(all, func(s listedDomain) (*Entry, error) {
		if f := c.cachedIfValid(s, 0); f != nil && len(all) > 1 { // A caller that asks for one guest is about to act, and needs current data.
			return f, nil
		}
		f, err := c.fetchGuest(ctx, k, s, c.daemon.CallTimeout())
		if errors.Is(err, daemon.ErrNoGuest) {
			return nil, nil
		}
		return f, err
	})
	if err != nil {
		return nil, err
	}
	c.measure(ctx, all, found, shouldMeasure)
	guests := make([]ft.Guest, 0, len(all))
	for i, f := range found {
		if f != nil {
			guests = append(guests, c.guest(ctx, all[i], f))
		}
	}
	return guests, nil
}

// parseAndCache returns the cached result for a document, or parses it.
func (c *Cache) parseAndCache(s listedDomain, doc Document) (*Entry, error) {
	c.mu.Lock()
	old := c.cache[s.uuid()]
	c.mu.Unlock()
	if old != nil && old.Document == doc && old.state == s.state {
		return old, nil
	}
	d, err := doc.parse()
	if err != nil {
		return nil, fmt.Errorf("guest %s: %w", s.dom.Name, err)
	}
	f := &Entry{Document: doc, state: s.state, Summary: d, Needs: hostparts.NeedsOf(doc.XML)}
	if old != nil {
		f.Sizes, f.libvirtSnapshots = old.Sizes, old.libvirtSnapshots // Keep the old values until the next query.
	}
	c.mu.Lock()
	c.cache[s.uuid()] = f
	c.mu.Unlock()
	sameProcess := old != nil && old.ID == f.ID
	if sameProcess && f.isProtected() && !reflect.DeepEqual(old.Summary.Disks, d.Disks) {
		c.HandleEvent(s.uuid(), driver.ChangeDevices) // libvirt has no event for an external snapshot.
	}
	return f, nil
}

// guest builds an ft.Guest from a domain's state and its cached data. A disk whose size is unknown counts as empty.
func (c *Cache) guest(ctx context.Context, listed listedDomain, cached *Entry) ft.Guest {
	c.mu.Lock()
	sizes := cached.Sizes
	autostart := c.autostart[listed.dom.UUID]
	transient := c.transient[listed.dom.UUID]
	c.mu.Unlock()
	pools := c.store.Layout()
	dom := cached.Summary
	g := ft.Guest{
		UUID: listed.uuid(), Name: dom.Name,
		State:  guestState(listed.state, listed.active()),
		Demand: ft.Resources{CPU: dom.CPU, MemoryMiB: dom.MemoryMiB, NICMbps: dom.NICMbps},
		Pair:   dom.Pair.Metadata, Group: dom.Group, Sources: dom.SourcesDigest, MACs: dom.MACs,
	}
	protected := cached.isProtected()
	g.Resident = dom.Resident
	g.Transient = transient && g.Pair == nil
	g.BootsWithHost = autostart && !protected && !listed.active()
	if protected {
		g.Uplinks = dom.Uplinks
		g.LoadedDrives = dom.LoadedDrives
		g.Images = mirroredImages(pools, dom)
		g.Adapted = cached.Needs.Notes
		g.Autostart = autostart
	}
	switch {
	case protected && dom.Pair.Metadata.Role == ft.RoleSecondary && libvirtState(listed.state) == stateShutdown:
		// Its QEMU is exiting. It must not look as if it had been started.
		g.State = pausedInstanceState(int32(libvirt.DomainPausedUser), dom.Pair.Metadata)
	case g.State == ft.GuestPaused && protected:
		g.State = pausedInstanceState(listed.reason, dom.Pair.Metadata)
	case g.State == ft.GuestPaused:
		g.State = c.stateIfMoving(ctx, listed)
	}
	if !protected || dom.Pair.Metadata.Role == ft.RolePrimary {
		g.Exit = c.exitOf(listed)
	}
	if protected && dom.Pair.Metadata.Role == ft.RolePrimary {
		g.Stopped = listed.stopReason()
		g.StopUnknown = listed.isStopReasonUnknown()
		g.AgentConnected = dom.AgentConnected
		g.Saving = listed.isSaving()
		g.Transient = transient
		g.HostCPU = dom.HostCPU
	} else if !protected && listed.stopReason() == ft.StopCrashed {
		g.Stopped = ft.StopCrashed
	}
	if dom.PairErr != nil {
		g.PairError = dom.PairErr.Error()
	}
	if dom.GroupErr != nil {
		g.GroupError = dom.GroupErr.Error()
	}
	if unknown := dom.Pair.Newer.String(); unknown != "" {
		g.PairNote = "its metadata has entries that this version of ftagent does not know, and ignores: " + unknown
	}
	for _, k := range dom.Disks {
		if p := dom.Pair.Metadata; p != nil && p.Mechanism.Has(ft.DiskReplica) {
			g.Disks = append(g.Disks, k.Target)
		}
	}
	c.countDisks(&g, dom.Disks, sizes, pools, c.store.LastThin())
	if protected { // Add the size of a disk that libvirt does not see.
		g.Demand.DiskGiB += dom.Pair.Metadata.Replication.DiskGiB
		g.CopyGiB += dom.Pair.Metadata.Replication.DiskGiB
	}
	return g
}

// pausedInstanceState returns the state of an instance of a protected guest that libvirt reports as paused.
//
// During a COLO checkpoint, several times a second, libvirt reports a pause without a reason, which counts as running.
// Otherwise the instance is waiting for its primary, or a user or an error has stopped it. The replica of a mirrored guest
// never runs. It counts as incoming until it is in sync, and then as paused. This also applies to the process that a switchover
// has left behind.
func pausedInstanceState(reason int32, m *ft.PairMetadata) ft.GuestState {
	why := libvirt.DomainPausedReason(reason)
	mayHaveMigrated := why == libvirt.DomainPausedUnknown || why == libvirt.DomainPausedMigration
	if mayHaveMigrated && m.Role == ft.RoleSecondary && m.Mechanism.Has(ft.DiskReplica) {
		why = libvirt.DomainPausedUser
	}
	switch why {
	case libvirt.DomainPausedStartingUp:
		return ft.GuestIncoming
	case libvirt.DomainPausedUser:
		inSync := m.Mechanism.Has(ft.DiskReplica) && m.Replication.State == ft.ProtectionProtected
		if m.Role == ft.RoleSecondary && !inSync { // StartWaiting starts a secondary in this state.
			return ft.GuestIncoming
		}
		return ft.GuestPaused
	case libvirt.DomainPausedIoerror, libvirt.DomainPausedCrashed, libvirt.DomainPausedWatchdog:
		return ft.GuestPaused
	default:
		return ft.GuestRunning
	}
}

// pipeline calls work for all items, several at a time. It returns the results in the order of the items, or the first error.
func pipeline[T, R any](items []T, work func(T) (R, error)) ([]R, error) {
	results := make([]R, len(items))
	errs := make([]error, len(items))
	slots := make(chan struct{}, maxPipelinedCalls)
	for i, item := range items {
		slots <- struct{}{}
		go func() {
			results[i], errs[i] = work(item)
			<-slots
		}()
	}
	for range maxPipelinedCalls {
		slots <- struct{}{} // Wait until all calls have finished.
	}
	for _, err := range errs {
		if err != nil {
			return nil, err
		}
	}
	return results, nil
}

// guestState translates a state from virDomainGetState. For a paused guest, stateIfMoving then distinguishes an incoming
// migration from an outgoing one.
func guestState(state int32, active bool) ft.GuestState {
	switch libvirtState(state) {
	case stateRunning, stateBlocked, stateShutdown: // a guest that shuts down still holds its memory
		return ft.GuestRunning
	case statePaused, statePMSuspended:
		return ft.GuestPaused
	case stateShutOff:
		return ft.GuestShutOff
	case stateCrashed:
		if active {
			return ft.GuestPaused // libvirt keeps the crashed guest for examination.
		}
		return ft.GuestShutOff
	case stateNone:
	}
	return ft.GuestUnknown
}

// mirroredImages returns the images of an instance of a protected guest, without those on shared storage.
func mirroredImages(s diskxml.Storage, dom domainxml.Summary) (all []ft.DiskImage) {
	for _, disk := range dom.Disks {
		if image := s.FileOf(disk); image != "" && !slices.Contains(dom.Pair.Metadata.Replication.Shared, disk.Target) {
			all = append(all, ft.DiskImage{Disk: disk.Target, Path: image})
		}
	}
	return all
}

// OtherGuests returns all guests except uuid, including those that were defined a moment ago.
func (c *Cache) OtherGuests(ctx context.Context, uuid string) (others []*Entry, err error) {
	k, all, err := c.list(ctx)
	if err != nil {
		return nil, err
	}
	if _, err := c.describe(ctx, k, all, func(*Entry) bool { return false }); err != nil { // This updates the cache.
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for other, cached := range c.cache {
		if other != uuid {
			others = append(others, cached)
		}
	}
	return others, nil
}

// InHugePages returns how many MiB of each guest's memory are in huge pages, by UUID, according to the last guest list.
func (c *Cache) InHugePages() map[string]int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	in := map[string]int64{}
	for uuid, f := range c.cache {
		if f.Summary.HugeMiB > 0 {
			in[uuid] = f.Summary.HugeMiB
		}
	}
	return in
}
