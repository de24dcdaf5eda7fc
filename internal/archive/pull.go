package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"time"

	"ftagent/internal/archive/definition"
	"ftagent/internal/archive/instant"
	"ftagent/internal/archive/restore"
	"ftagent/internal/archive/store"
	"ftagent/internal/archive/stream"
	"ftagent/internal/base/pace"
	"ftagent/internal/base/text"
	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// This file implements one backup run, called a pull, which produces one restore point of a guest. A pull consists of a few passes.
// In each pass, a replica's host offers the blocks that have changed since the previous pass, and the archive copies them into the
// draft, which holds the files of the next restore point. The draft's mark identifies the dirty bitmap with which that host tracks
// the changes, and its backlog lists the blocks that remain to be copied. Once a pass is exact, which means that the draft shows all
// disks at one instant, the draft is published. See "A backup run" in DESIGN.md.

// captureLimits holds, for each pass of a backup run, the maximum size of the changes that the host may capture. A capture is a
// point-in-time copy of the changed blocks.
//
// The first pass reads the live images without a capture, which is enough for a guest that does not write. Each pass leaves
// fewer changes for the next, unless the guest writes faster than the link can transfer.
var captureLimits = []uint64{0, 64 << 20, 256 << 20, 1 << 30, math.MaxUint64}

const (
	// passTimeout is the timeout of one pass, so that a host cannot occupy a backup slot forever. A long initial backup resumes
	// afterwards.
	passTimeout = 24 * time.Hour
	// trackingHostTimeout is how long a backup waits for the failing host that tracks the draft's changes. After that it uses another
	// replica, which means reading all data again.
	trackingHostTimeout = 5 * time.Minute
	// nameMax limits the length of the names in a catalog.
	nameMax = 255
	// imagesDir is where the definition that is stored with a restore point expects its images, in a subdirectory with the
	// restored guest's name.
	imagesDir = "/var/lib/libvirt/images"
)

// Hosts is the part of Cluster that a backup run needs.
type Hosts interface {
	Catalog(ctx context.Context, report *wire.ArchiveReport) (wire.Catalog, error)
	Connect(ctx context.Context, host ft.HostID) (*stream.Conn, error)
}

// Puller takes restore points.
type Puller struct {
	Hosts    Hosts
	Settings config.Archive
	Limit    *pace.Limit
	Now      func() time.Time
	// Watch is called with the progress of a backup run. It may be nil.
	Watch func(ft.PullProgress)
	// Request holds the options of a requested or frozen restore point. It is zero for an ordinary one.
	Request wire.PointRequest
	// FreezeIfHarmless lets the guest's host decide whether to freeze the file systems, unless Request asks for a freeze.
	FreezeIfHarmless bool
	// Separate is why the restore point is not taken together with those of other guests, although it should be.
	Separate string
}

// pull is the state of one backup run, which produces one restore point.
type pull struct {
	Puller
	guest        store.Guest
	draft        *store.Draft
	received     uint64
	shouldFreeze bool   // a freeze is wanted, and the guest is running
	unfrozen     string // why the backup run has given up a freeze, or empty

	// These fields are set for an instant of several guests: member for its last pass, and the others once it has succeeded.
	member  *instant.Member
	instant string
	with    []string
}

// exactPass is a finished pass after which the draft can be published.
type exactPass struct {
	began time.Time // The draft contains every write before this time.
	guest wire.CatalogGuest
	offer stream.Offer
	end   stream.End
}

func (p Puller) begin(g store.Guest) (*pull, error) {
	draft, err := g.Draft()
	return &pull{Puller: p, guest: g, draft: draft}, err
}

// Pull takes a restore point of a guest, and returns it with the number of bytes of disk data received. After an error, the
// next call resumes where this one stopped.
func (p Puller) Pull(ctx context.Context, g store.Guest) (point store.Point, received uint64, err error) {
	run, err := p.begin(g)
	if err != nil {
		return point, 0, err
	}
	for _, limit := range captureLimits {
		last, err := run.passFromAny(ctx, limit)
		if last != nil {
			point, err = run.publish(ctx, last)
			return point, run.received, err
		}
		if errors.Is(err, store.ErrUnreadable) {
			err = cmp.Or(run.draft.CheckBacking(ctx, p.Now()), err)
		}
		if err == nil || errors.Is(err, store.ErrOtherDisks) {
			continue
		}
		// A freeze needs a capture, which can fail where an idle guest's backup would succeed without one.
		isFreezeOptional := run.shouldFreeze && !p.Request.Freeze
		if !isFreezeOptional || limit == 0 || ctx.Err() != nil {
			return point, run.received, err
		}
		run.FreezeIfHarmless = false
		run.unfrozen = err.Error()
	}
	return point, run.received, errors.New("the replica's host did not provide a consistent state of its disks")
}

// passFromAny runs one pass against any replica that is currently in sync, and prefers the one that tracks the draft's changes.
// It returns nil if the draft is not consistent yet.
func (p *pull) passFromAny(ctx context.Context, captureUpTo uint64) (*exactPass, error) {
	// This time precedes the leader's confirmation that the replica is in sync, so the restore point contains every earlier write.
	began := p.Now()
	guest, err := p.lookUpGuest(ctx)
	if err != nil {
		return nil, err
	}
	hosts := slices.Sorted(maps.Keys(guest.Replicas))
	trackingHost := p.draft.Host
	if i := slices.Index(hosts, trackingHost); i >= 0 {
		hosts[0], hosts[i] = hosts[i], hosts[0]
	} else if len(hosts) > 0 && p.draft.Progress().Full && p.shouldAwaitTrackingHost(guest) {
		return nil, fmt.Errorf("its replica on %s, from which the full backup is being read, is not in sync", trackingHost)
	}
	if p.member != nil { // An instant cannot wait while another replica is read from the beginning.
		hosts = slices.DeleteFunc(hosts, func(host ft.HostID) bool { return host != trackingHost })
	}
	err = errors.New("it had no in-sync replica at the last attempt")
	for _, host := range hosts {
		request := p.nextPassRequest(guest, captureUpTo)
		offer, end, passErr := p.runPass(ctx, host, request)
		err = passErr
		hasTriedFreeze := request.Freeze || request.FreezeIfHarmless
		switch {
		case err == nil && end.Exact && hasTriedFreeze == p.shouldFreeze:
			return &exactPass{began: began, guest: guest, offer: offer, end: end}, nil
		// The pass was not the last one, or another host would not help or should not be used yet.
		case err == nil, ctx.Err() != nil, isSameFromAnyHost(err), host == p.draft.Host && p.shouldAwaitTrackingHost(guest):
			return nil, err
		}
	}
	return nil, err
}

// isSameFromAnyHost reports whether an error is local to the archive, so that trying another replica would not help.
func isSameFromAnyHost(err error) bool {
	return slices.ContainsFunc([]error{store.ErrFull, store.ErrPassphrase, store.ErrOtherDisks, store.ErrUnreadable}, func(local error) bool { return errors.Is(err, local) })
}

// shouldAwaitTrackingHost records a failure of the host that tracks the draft's changes, and reports whether to wait for that host instead
// of using another replica.
func (p *pull) shouldAwaitTrackingHost(guest wire.CatalogGuest) bool {
	if p.draft.Mark == "" {
		return false
	}
	stalledFor, err := p.draft.Stall(p.Now())
	return err != nil || stalledFor < min(trackingHostTimeout, p.Settings.For(guest.Name).Every)
}

// nextPassRequest builds the request for the next pass. It asks for a capture only if the backlog is empty, because a capture contains
// only the newest changes.
func (p *pull) nextPassRequest(guest wire.CatalogGuest, captureUpTo uint64) stream.Pass {
	request := stream.Pass{Guest: guest, Since: p.draft.Mark, ReadOnly: true, Fingerprints: p.draft.Fingerprints}
	if len(p.draft.Backlog) > 0 {
		return request
	}
	request.CaptureUpTo = captureUpTo
	if captureUpTo == 0 {
		request.Compare = p.dueSection(guest)
	}
	if p.shouldFreeze && captureUpTo > 0 {
		request.Freeze = p.Request.Freeze
		request.FreezeIfHarmless = !p.Request.Freeze
	}
	request.Instant = p.member != nil
	return request
}

// dueSection returns this backup run's share of the periodic full comparison, which keeps a wrong block from persisting in all
// later restore points. The share is capped, so that the comparison does not catch up all at once after an outage.
func (p *pull) dueSection(guest wire.CatalogGuest) stream.Section {
	elapsed := min(p.Now().Sub(p.draft.Compared).Abs(), 2*p.Settings.For(guest.Name).Every)
	return stream.Section{From: p.draft.Swept, To: p.draft.Swept + elapsed.Seconds()/p.Settings.CheckEvery.Seconds()}
}

// lookUpGuest fetches the guest's current entry from the leader's catalog, and validates it. It also decides whether the guest is to
// be frozen.
func (p *pull) lookUpGuest(ctx context.Context) (guest wire.CatalogGuest, err error) {
	catalog, err := p.Hosts.Catalog(ctx, nil)
	if err != nil {
		return guest, err
	}
	i := slices.IndexFunc(catalog.Guests, func(g wire.CatalogGuest) bool { return g.UUID == p.guest.UUID })
	if i < 0 {
		return guest, errors.New("the cluster no longer offers it for backup")
	}
	guest = catalog.Guests[i]
	p.shouldFreeze = (p.Request.Freeze || p.FreezeIfHarmless) && slices.Contains(catalog.Running, p.guest.UUID)
	names := append([]string{guest.Name, guest.Pair}, guest.Start.After...)
	hasInvalidName := slices.ContainsFunc(names, func(name string) bool { return name == "" || len(name) > nameMax })
	if hasInvalidName || len(guest.Replicas) > ft.MaxReplicas+1 {
		return guest, stream.ErrProtocol
	}
	return guest, ft.StartOrders{}.Check(guest.Pair, guest.Start, text.Line)
}

// runPass runs one pass against a host: it requests an offer, validates it, and fetches the draft's backlog.
func (p *pull) runPass(ctx context.Context, host ft.HostID, request stream.Pass) (offer stream.Offer, end stream.End, err error) {
	ctx, cancel := context.WithTimeout(ctx, passTimeout)
	defer cancel()
	conn, err := p.Hosts.Connect(ctx, host)
	if err != nil {
		return offer, end, err
	}
	if err := conn.Send(stream.Request{Pass: &request}); err != nil {
		return offer, end, err
	}
	if request.Instant {
		offer, err = p.member.ReceiveOffer(ctx, conn)
	} else {
		err = conn.Receive(&offer)
	}
	if err != nil {
		return offer, end, err
	}
	if err := offer.Check(uint64(p.Settings.MaxGuestSize) << 20); err != nil {
		return offer, end, err
	}
	// Send keepalives throughout, because local work and the bandwidth limit can delay the requests for blocks.
	err = conn.WithKeepalives(func() error {
		skip := p.Settings.For(request.Guest.Name).SkipDisks
		if err := p.draft.Prepare(ctx, store.Pass{Host: host, Offer: offer, Compare: request.Compare, Skip: skip, Encrypt: p.Settings.Encrypt, Now: p.Now()}); err != nil {
			return err
		}
		p.reportProgress()
		return p.draft.Write(ctx, func(wanted []stream.Wanted, stored func(uint64) error) error {
			received, err := conn.Fetch(ctx, wanted, p.Limit, stored)
			p.received += received
			if err != nil {
				return err
			}
			return conn.Receive(&end)
		}, p.reportProgress)
	})
	p.reportProgress()
	return offer, end, err
}

func (p *pull) reportProgress() {
	if p.Watch != nil {
		p.Watch(p.draft.Progress())
	}
}

// publish publishes the completed draft as a restore point, with the guest's definition and TPM state.
func (p *pull) publish(ctx context.Context, last *exactPass) (store.Point, error) {
	guest, offer := last.guest, last.offer
	original, err := definition.Read(offer.Definition)
	if err != nil {
		return store.Point{}, err
	}
	name := definition.RestoredName(guest.Name)
	placement := restore.PlaceIn(filepath.Join(imagesDir, name), store.AsInGuest(p.draft.Disks), p.guest.UUID)
	placement.Name = name
	placement.BootFiles = p.Settings.BootFiles
	placement.OnArchive = true
	doc, _, err := original.Restored(placement)
	if err != nil {
		return store.Point{}, err
	}
	files := map[string][]byte{store.Definition: []byte(doc), store.Original: []byte(offer.Definition)}
	if p.Settings.Encrypt {
		if err := p.guest.EncryptDefinitions(files); err != nil {
			return store.Point{}, err
		}
	}
	point := store.Point{
		Taken: last.began.UTC(), Guest: guest.Name, Pair: guest.Pair, Start: guest.Start, Autostart: guest.Autostart, Wanted: guest.Wanted,
		Shared: offer.Shared, Unread: offer.Unread, Occasion: p.occasionOf(last), With: p.with,
		WholeApplication: p.instant != "" && p.Request.ID == "",
	}
	if len(offer.TPM) > 0 {
		if encrypted, err := p.guest.EncryptTPM(offer.TPM); err == nil {
			files[store.EncryptedTPM] = encrypted
		} else { // The disks are backed up even without the passphrase. The archive's report has the problem.
			point.TPMLeftOut = true
		}
	}
	if point.Dropped, err = p.findDroppedDisks(); err != nil {
		return store.Point{}, err
	}
	return p.draft.Publish(ctx, point, files)
}

// occasionOf returns how the restore point of a pass differs from an ordinary scheduled one.
func (p *pull) occasionOf(last *exactPass) wire.Occasion {
	occasion := wire.Occasion{
		KeepS: p.Request.KeepS, Reason: p.Request.Reason, Frozen: last.end.Frozen, Stopped: last.guest.Stopped,
		Instant: p.instant, Separate: shortLine(p.Separate), Application: p.Settings.ApplicationOf(last.guest.Name),
	}
	if occasion.Frozen {
		return occasion
	}
	occasion.Unfrozen = shortLine(cmp.Or(last.end.Unfrozen, p.unfrozen))
	if p.shouldFreeze && p.Request.Freeze {
		occasion.Unfrozen = cmp.Or(occasion.Unfrozen, "the replica's host did not request a freeze")
	}
	return occasion
}
