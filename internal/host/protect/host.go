package protect

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/gate"
	"ftagent/internal/host/metadata"
	"ftagent/internal/host/worker"
	"ftagent/internal/machine/qmp"
)

// This file declares the interfaces through which the drivers use libvirt and QEMU. The agent implements them with package virt, and
// the simulator with a model. A "primary" is the instance of a protected guest that runs. A "secondary" or "replica" is its copy on
// another host. The "pair metadata" are ftagent's state of either, and are stored in its libvirt definition.

// Session is a connection to the monitor of one guest's QEMU, which also delivers QEMU's events.
type Session interface {
	qmp.Session
	// Suspended reports whether the guest was paused through libvirt, as an operator does with "virsh suspend".
	Suspended(ctx context.Context) (bool, error)
	// Suspend pauses the guest through libvirt.
	Suspend(ctx context.Context) error
	// InterfacesDown takes the network interfaces of a paused guest down until the guest is resumed.
	InterfacesDown(ctx context.Context) error
	// SetLinks brings the guest's network devices on this host up or down. It works even if QEMU does not answer.
	SetLinks(ctx context.Context, up bool) error
	// Unplug permanently disconnects the process from the network, after its guest has moved to another host.
	Unplug(ctx context.Context) error
}

// Definition is a guest's parsed libvirt domain XML. A secondary's definition is derived from its primary's.
type Definition interface {
	// Guest describes the guest's disks, interfaces and other properties that matter for protection.
	Guest() ft.GuestSpec
	// ReplicationMetadata returns the part of the replication metadata that follows from the definition.
	ReplicationMetadata() ft.Replication
	// Machine returns a digest of the running guest's devices, CPUs and memory.
	Machine() string
	// InArguments reports whether the disk is given on QEMU's command line instead of as a libvirt device, as in pairs that the
	// first release created.
	InArguments() bool
	// DisksToAttach describes the guest's disks on shared storage for Hypervisor.StartWaiting. It returns nil if there are none.
	DisksToAttach() ([]string, error)
	// Secondary returns the domain XML of a secondary of this guest. Its interfaces are attached to the bridge isolatedBridge,
	// and it listens on the given address and ports.
	Secondary(meta ft.PairMetadata, original *wire.OriginalDomain, isolatedBridge, address string, ports ft.Ports) (string, error)
	// WithOrdinaryDisk returns the domain XML of an unprotected guest, for a guest whose disk is given on QEMU's command line.
	WithOrdinaryDisk() (string, error)
	// OriginalDefinition returns the definition that a secondary gets when it is promoted.
	OriginalDefinition(metadata ft.PairMetadata) (wire.OriginalDomain, error)
}

// Hypervisor is the part of this host's libvirt client that the drivers need. Arguments named doc are domain XML.
type Hypervisor interface {
	worker.Libvirt
	metadata.Libvirt
	metadata.Rounder
	gate.Starter
	Snapshotter
	Adapter
	Encrypter
	Locator
	Guests(ctx context.Context) ([]ft.Guest, error)
	// IsNoGuest reports whether err means that the guest does not exist.
	IsNoGuest(err error) bool

	OpenSession(ctx context.Context, uuid string) (Session, error)
	// MonitorBusyFor returns how long QEMU has been executing a monitor command without answering, or 0 if no command is pending.
	MonitorBusyFor(ctx context.Context, uuid string) (time.Duration, error)
	// WaitsForQEMU reports whether libvirt is waiting for a guest's QEMU to answer. inJob is true if it does so during a job
	// such as a dump, a save, a snapshot or a migration.
	WaitsForQEMU(ctx context.Context, uuid string) (waits, inJob bool, err error)
	// AddErrorPolicy sets ft.ErrorPolicyStop on those of the given disks that have no error policy in a guest's persistent
	// definition. RemoveErrorPolicy undoes that. Both do nothing for a transient guest.
	AddErrorPolicy(ctx context.Context, uuid string, targets []string) error
	RemoveErrorPolicy(ctx context.Context, uuid string) error
	// ProcessMemory returns how much memory a guest's QEMU currently occupies, in ordinary pages and in huge pages.
	ProcessMemory(ctx context.Context, uuid string) (ordinary, huge ft.MiB, err error)
	// ReadSpec parses domain XML. If the guest cannot be protected, the error lists every obstacle.
	ReadSpec(doc string) (Definition, error)
	// SetVhost returns doc with vhost allowed for its virtio interfaces, or with QEMU handling their packets if on is false.
	SetVhost(doc string, on bool) (string, error)
	// DomainXML returns the definition for a guest's next start.
	DomainXML(ctx context.Context, uuid string) (string, error)
	// RunningXML returns the definition that a guest is running with.
	RunningXML(ctx context.Context, uuid string) (string, error)
	// PortableXML returns a guest's definition in a form that another host can use.
	PortableXML(ctx context.Context, uuid string) (string, error)
	// OriginalDefinition returns the guest as the operator defined it.
	OriginalDefinition(ctx context.Context, uuid string) (wire.OriginalDomain, error)
	// RestoreDefinition gives a guest its original definition, under its current name.
	RestoreDefinition(ctx context.Context, uuid string, h wire.OriginalDomain) error
	Define(ctx context.Context, doc string) error
	// WithPair returns doc with the pair metadata m added, unless doc already has pair metadata.
	WithPair(doc string, m ft.PairMetadata) (string, error)
	// Retitle gives a running guest the title in doc.
	Retitle(ctx context.Context, uuid, doc string) error
	// DefinedAsSecondary reports whether the definition for a guest's next start was made by Definition.Secondary, and stores
	// the original definition in its metadata.
	DefinedAsSecondary(ctx context.Context, uuid string) (bool, error)
	// SetAutostart sets whether libvirt starts a guest with its host.
	SetAutostart(ctx context.Context, uuid string, on bool) error
	// StartWaiting starts the QEMU process of a secondary, without running the guest. Of the guest's disks on shared storage,
	// the process gets only those in the argument disks (see Definition.DisksToAttach).
	StartWaiting(ctx context.Context, uuid string, disks ...string) error
	// Shutdown asks a running guest to shut down, and does not wait for it.
	Shutdown(ctx context.Context, uuid string) error
	// Reboot asks a running guest to reboot. The guest keeps its QEMU process.
	Reboot(ctx context.Context, uuid string) error
	// Quit terminates a guest's QEMU, which first flushes all data to its images. It fails if QEMU has already exited.
	Quit(ctx context.Context, uuid string) error
	// Disown makes libvirt leave a guest's files on shared storage alone when the guest's old process here exits, because the
	// guest now uses them on another host. It fails if a device of that process still uses such a file.
	Disown(ctx context.Context, uuid string) error
	// Destroy stops a guest's process immediately. Like Undefine and DeleteImage, it succeeds if there is nothing to do.
	Destroy(ctx context.Context, uuid string) error
	Undefine(ctx context.Context, uuid string) error
	// Rename gives a guest that is shut off another name.
	Rename(ctx context.Context, uuid, name string) error
	// ConnectInterfaces attaches the interfaces of a running guest to the networks in doc.
	ConnectInterfaces(ctx context.Context, uuid, doc string) error
	HasImage(ctx context.Context, image string) (bool, error)
	CreateImage(ctx context.Context, image, format string, bytes uint64) error
	DeleteImage(ctx context.Context, image string) error
	// CreateThinVolume creates the image as an LVM thin volume. It creates nothing, and returns false, unless the path is in a
	// volume group whose thin pool has enough free space.
	CreateThinVolume(ctx context.Context, image string, bytes uint64) (made bool, err error)
	IsThinVolume(ctx context.Context, image string) bool
	// MakeSpace prepares the storage below an image for a disk that grows. dirty is true if the added space may contain old
	// data.
	MakeSpace(ctx context.Context, g ft.ImageGrowth) (dirty bool, err error)
	// ScratchFree returns the free bytes on the file system on which QEMU's processes store their scratch files.
	ScratchFree(ctx context.Context) (bytes uint64, known bool)
	// UpgradeImage converts a qcow2 image to the newest version of the format. No process may have the image open.
	UpgradeImage(ctx context.Context, image string) error
	// CanUpgrade reports whether UpgradeImage would convert the image.
	CanUpgrade(ctx context.Context, image string) (bool, error)
	// PlaceNVRAM returns a new replica's definition with a file for its UEFI variables that this host can create, and that is
	// neither the guest's own file nor another guest's.
	PlaceNVRAM(ctx context.Context, doc string, host ft.HostID) (string, error)
	// WithImagesOf returns doc with the image paths, their origins and the UEFI variables file taken from localDoc, which is
	// another definition of the same guest.
	WithImagesOf(doc, localDoc string) (string, error)
	// Disks returns the names and images of the disks in doc, excluding those that Media returns.
	Disks(doc string) ([]ft.DiskSpec, error)
	// SizeOf returns the vCPUs, and the memory outside of huge pages, with which doc boots.
	SizeOf(doc string) (ft.Compute, error)
	// WithLiveDisks adds to the persistent definition doc the disks that only the live definition of the same guest has.
	WithLiveDisks(doc, live string) (string, error)
	// WithoutDisks removes the disks with the given target names from doc, and also returns the removed disks. Disks on shared
	// storage are not removed.
	WithoutDisks(doc string, targets []string) (without string, gone []ft.DiskSpec, err error)
	// ReadTPM returns the state of a running guest's TPM, and a stamp that identifies this version of the state. state is nil
	// if the stamp still equals lastStamp.
	ReadTPM(ctx context.Context, uuid, version, lastStamp string) (state []byte, stamp string, err error)
	// KeepTPM stores a TPM state on this host for a later takeover.
	KeepTPM(ctx context.Context, uuid, version string, state []byte) error
	// UseTPM makes the guest start with the TPM state that KeepTPM has stored.
	UseTPM(ctx context.Context, uuid, version string) error
	// FileState reports whether a file exists, and whether a QEMU has it open.
	FileState(ctx context.Context, file string) (ft.FileState, error)
	// IsGone reports whether a file certainly does not exist. FileState is less strict: it also reports a file as missing if neither
	// the agent nor libvirt can see it.
	IsGone(ctx context.Context, file string) bool
	// ZFSHoleSearchWaits reports whether a search for holes in a file on ZFS (see IsOnZFS) can take seconds on this host. QEMU does not
	// answer during such a search.
	ZFSHoleSearchWaits() bool
	IsOnZFS(ctx context.Context, file string) bool
	// Media returns the removable drives and read-only disks in doc.
	Media(doc string) ([]ft.Medium, error)
	// WithMedia returns doc with the paths of the given media.
	WithMedia(doc string, media []ft.Medium) (string, error)
	// MediumSum returns the digest of a medium's file, for a wire.MediumRequest.
	MediumSum(ctx context.Context, file string) (string, error)
	// CheckMedium returns a *qmp.StalledMediumError if the file server of a medium does not answer.
	CheckMedium(ctx context.Context, file string) error
	// OnFileServers returns those of the media that are in a drive and may depend on another machine.
	OnFileServers(ctx context.Context, media []ft.Medium) []ft.Medium
	// Eject empties a drive of a running process, but not in its persistent definition. It hangs if the medium's file server does.
	Eject(ctx context.Context, uuid, drive string) error
	// ReadMedium returns a range of a medium's file, for a wire.MediumRequest.
	ReadMedium(ctx context.Context, file string, offset, length uint64) ([]byte, error)
	// StoreMedium returns the path of a file on this host that has the digest sum. If there is none, it stores content in a new file.
	StoreMedium(ctx context.Context, file, sum string, content func() ([]byte, error)) (string, error)
	// DeleteMedium deletes a file that StoreMedium has stored, unless another guest also uses it.
	DeleteMedium(ctx context.Context, uuid, file string) error
	// WithoutMedia returns a definition that starts even if the media in the guest's drives are missing on this host. It also returns
	// the drives that would be empty.
	WithoutMedia(doc string) (without string, empty []string, err error)
	// Identity returns a string that distinguishes a file or block device from different ones that have the same path on other
	// hosts.
	Identity(ctx context.Context, path string) (string, error)
}

// Refuse returns a refusal with a formatted detail. code is one of the ft.Refused constants.
func Refuse(code, format string, a ...any) *ft.Refusal {
	return &ft.Refusal{Code: code, Detail: fmt.Sprintf(format, a...)}
}

// RefuseIfBusy turns worker.ErrBusy, which means that other work kept the guest locked for too long, into a refusal. It returns
// any other error unchanged.
func RefuseIfBusy(guest string, err error) error {
	if errors.Is(err, worker.ErrBusy) {
		return Refuse(ft.RefusedBusy, "%s: %v; try again when that has finished", guest, err)
	}
	return err
}

// Snapshotter is the part of the libvirt client that handles a guest's snapshots and backups.
type Snapshotter interface {
	// LibvirtSnapshots returns a guest's libvirt snapshots and backup checkpoints, or nil if it has none.
	LibvirtSnapshots(ctx context.Context, uuid string) (*ft.LibvirtSnapshots, error)
	// RunningJob describes the job that libvirt is running for a guest, such as "a backup". It returns an empty string if there
	// is none.
	RunningJob(ctx context.Context, uuid string) (string, error)
	// SnapshotsBelowQuorum reports whether libvirt can take an internal snapshot of a mirrored guest.
	SnapshotsBelowQuorum(ctx context.Context) (bool, error)
	// IsDamagedImage reports whether the header of an image shows that QEMU cannot open it for writing.
	IsDamagedImage(ctx context.Context, image, format string) (bool, error)
	// HasInternalSnapshots reports whether an image exists and contains snapshots, including those that libvirt does not list.
	HasInternalSnapshots(ctx context.Context, image, format string) (bool, error)
	// MustKeepImage reports whether a guest's image must be kept because it belongs to a snapshot. If so, it also saves libvirt's
	// descriptions of the snapshots, which would be lost when the guest is undefined.
	MustKeepImage(ctx context.Context, uuid, image, format string) (bool, error)
	// IsSaved reports whether a guest has saved memory (virsh managedsave), which is lost when the guest is undefined.
	IsSaved(ctx context.Context, uuid string) (bool, error)
}

// Encrypter is the part of the libvirt client that handles encrypted disks. It never reveals the value of a secret.
type Encrypter interface {
	// Flattened returns a definition in which each disk that has an encrypted backing file is a single encrypted image.
	Flattened(doc string) (string, error)
	CreateEncryptedImage(ctx context.Context, k ft.DiskSpec, bytes uint64) error
	// WriteHead overwrites the beginning of a file, for the LUKS header of a scratch file.
	WriteHead(ctx context.Context, file string, head []byte) error
	// MissingSecret describes a libvirt secret that doc needs and this host does not have, with the command that fixes it. It returns
	// an empty string if no secret is missing.
	MissingSecret(ctx context.Context, doc string) (string, error)
	// WrongSecret describes a libvirt secret that would fail to reopen an image of a running replica, with the command that fixes it.
	// It returns an empty string if there is none.
	WrongSecret(ctx context.Context, uuid string) (string, error)
}
