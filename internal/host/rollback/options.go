// Package rollback restores a guest from an archive (the backup server), either onto the guest's own images, which is called a
// rollback, or as a new guest. The source is a restore point or a recovery instance, which is a guest that was booted on the
// archive.
//
// The differing blocks are first fetched into a journal (a temporary image) while the guest keeps running. The guest is then
// stopped, and its images are written only after a commit that marks its replicas as outdated. See DESIGN.md.
package rollback

import (
	"context"

	"github.com/rs/zerolog"

	"ftagent/internal/archive/stream"
	"ftagent/internal/base/extent"
	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/copystate"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/offcopy"
)

// Options configure a Restorer. All fields are required.
type Options struct {
	Host       ft.HostID
	Libvirt    Libvirt
	Open       Opener
	Ownership  Ownership
	CopyStates *copystate.Store
	Archives   *stream.ReverseConns
	Files      statefile.Store
	// Changed makes the host report to the leader soon.
	Changed func()
	Log     zerolog.Logger
}

// Libvirt is the part of virt.Client that a restore needs.
type Libvirt interface {
	Guest(ctx context.Context, uuid string) (ft.Guest, error)
	IsNoGuest(err error) bool
	IsSaved(ctx context.Context, uuid string) (bool, error)
	Shutdown(ctx context.Context, uuid string) error
	Destroy(ctx context.Context, uuid string) error
	Undefine(ctx context.Context, uuid string) error
	StartTemporary(ctx context.Context, uuid, doc string) error
	PingGuestAgent(ctx context.Context, uuid string) (answers bool, err error)

	Capabilities(ctx context.Context) (string, error)
	OriginalDefinition(ctx context.Context, uuid string) (wire.OriginalDomain, error)
	ReadSpec(doc string) (protect.Definition, error)
	Media(doc string) ([]ft.Medium, error)
	NVRAMFile(doc string) (ft.DiskSpec, error)
	PlaceNVRAM(ctx context.Context, doc string, host ft.HostID) (string, error)
	MatchHardware(ctx context.Context, own, point, hardware string, withoutData []string) (ft.HardwareMatch, error)
	DefinitionAfterRollback(current string, r ft.Rollback) (string, error)
	TryDefinition(ctx context.Context, doc string) error
	Define(ctx context.Context, doc string) error
	PutTPM(ctx context.Context, uuid, version string, state []byte) error

	OpenOffDisk(ctx context.Context, doc, target string) (offcopy.GuestDisk, error)
	FileStat(ctx context.Context, file string) (ft.FileStat, error)
	IsGone(ctx context.Context, file string) bool
	LocalPools(ctx context.Context) ([]wire.SelftestPool, error)
	FreeSpace(ctx context.Context, dir string) (space ft.FreeSpace, known bool)
	ThinPoolSpace(ctx context.Context, device string) (space ft.FreeSpace, known bool)
	OverwritesInPlace(ctx context.Context, file string) (bool, error)
	AllocatedBytes(ctx context.Context, file string) uint64
	Overwritable(ctx context.Context, doc, target string, parts extent.Set) (extent.Set, error)
	EndImageServer(ctx context.Context, guestUUID string) error
	FindSecret(ctx context.Context, secret string) (uuid string, err error)
	UsesByOtherGuests(ctx context.Context, uuid string, images []string) (ft.ImageUses, error)
	HasImage(ctx context.Context, image string) (bool, error)
	CreateImage(ctx context.Context, image, format string, bytes uint64) error
	CreateEncryptedImage(ctx context.Context, k ft.DiskSpec, bytes uint64) error
	DeleteImage(ctx context.Context, image string) error
}

// Ownership is the part of the host that decides whether a guest may run, and which of its copies are current.
type Ownership interface {
	// Locked runs work with exclusive access to the guest, so that no other task of the agent changes it meanwhile.
	Locked(ctx context.Context, uuid string, work func(context.Context) error) error
	// BlocksDifferingFromReplicas returns the blocks in which a disk of a stopped guest may differ from its current replicas. known is
	// false if the host cannot tell.
	BlocksDifferingFromReplicas(ctx context.Context, uuid string, disk ft.DiskSpec) (blocks extent.Set, known bool)
	// OutdateReplicas has the guest's replicas marked as outdated, and returns once the cluster state lists no other copy of the
	// guest as current. It must be called within Locked.
	OutdateReplicas(ctx context.Context, g ft.Guest) error
	// IsUnused reports whether an image exists and no guest uses it as a disk or as a backing file.
	IsUnused(ctx context.Context, image string) (bool, error)
	// KeepOff cancels an automatic start that is due, as after a crash.
	KeepOff(ctx context.Context, g ft.Guest)
	// Boot starts a guest, as ftctl start does.
	Boot(ctx context.Context, g ft.Guest) error
}

// Opener opens images, calls work with them in the same order, and closes them. writable says whether the nth image may be
// written. An image that has a Target is that disk of the definition doc.
type Opener func(ctx context.Context, doc string, images []ft.DiskSpec, writable func(n int) bool, work func([]Image) error) error

// Image is the content of an open image, as a guest would see it.
type Image interface {
	stream.Image
	Size() uint64
	// Data returns the blocks that may contain anything other than zeroes.
	Data(ctx context.Context) (extent.Set, error)
	Erase(part extent.Extent) error
	Flush() error
}
