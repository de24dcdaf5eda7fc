// Package driver defines what a transport to libvirt must provide. The packages rpc and native implement it.
package driver

import (
	"context"
	"io"
	"net"
	"os"
	"time"

	"ftagent/internal/base/extent"
	"ftagent/internal/machine/qmp"

	"github.com/digitalocean/go-libvirt"
	"github.com/rs/zerolog"
)

// Driver is the transport to libvirt. It only creates links, and links only make calls. All XML handling and all decisions are
// in the code above it.
type Driver interface {
	// Dial prepares a link without sending anything, and returns it with the path of its socket. It must not block beyond the
	// deadline of ctx. If the driver notices that the connected link has broken, it calls broken.
	Dial(ctx context.Context, purpose Purpose, broken func(error)) (l Link, socket string, err error)
	// Run serves the driver's links until ctx is cancelled.
	Run(ctx context.Context)
}

// Options are what a driver needs from its user.
type Options struct {
	URI         string
	CallTimeout time.Duration
	// Dial connects to the daemon's socket, and also returns the socket's path.
	Dial func(context.Context) (net.Conn, string, error)
	// MainSocket returns the socket of the main connection, and whether there is such a connection.
	MainSocket func() (socket string, isConnected bool)
	Log        zerolog.Logger
}

// Link is one connection of a driver. Its methods may be called from several goroutines, and may block as long as the
// daemon does not answer: the caller sets the deadlines.
type Link interface {
	Calls
	// Connect is virConnectOpen.
	Connect(uri string) error
	// Watch subscribes to one kind of event for all guests. While the returned deliver function runs, changed is called for
	// each event. deliver returns when the link is closed, or at once if the driver has its own event loop.
	Watch(id libvirt.DomainEventID, changed EventHandler) (deliver func(), err error)
	// WatchQEMU is like watch, for the events of one guest's QEMU.
	WatchQEMU(dom libvirt.Domain, handle func(qmp.Event)) (deliver func(), err error)
	// DownloadSparse downloads a part of a volume, reports its data and hole sections to search, and discards the data. search
	// must not be used after an error.
	DownloadSparse(v libvirt.StorageVol, part extent.Extent, search *HoleSearch) error
	// CommandWithFile is like QEMUDomainMonitorCommand, but also passes a file descriptor to QEMU. No other call may use the
	// link at the same time.
	CommandWithFile(dom libvirt.Domain, command string, file *os.File) (string, error)
	// Close closes the link, and aborts its pending calls if the driver can. It does not block, and is called only once.
	Close()
}

// Calls are the calls to libvirt that ftagent makes, with the names and the types of go-libvirt, which are plain
// values. So the rpc driver is go-libvirt itself, and all drivers can use its constants, which are libvirt's own
// numbers. If libvirt refuses a call, the error is a libvirt.Error. Any other error means that the link is broken.
type Calls interface {
	ConnectGetLibVersion() (uint64, error)
	ConnectGetVersion() (uint64, error)
	ConnectGetCapabilities() (string, error)
	NodeGetInfo() (model [32]int8, memory uint64, cpus, mhz, nodes, sockets, cores, threads int32, err error)
	NodeGetMemoryStats(count, cell int32, flags uint32) ([]libvirt.NodeGetMemoryStats, int32, error)
	NodeGetFreePages(sizes []uint32, firstCell int32, cells, flags uint32) ([]uint64, error)

	ConnectGetAllDomainStats(doms []libvirt.Domain, stats, flags uint32) ([]libvirt.DomainStatsRecord, error)
	DomainLookupByUUID(libvirt.UUID) (libvirt.Domain, error)
	DomainGetState(dom libvirt.Domain, flags uint32) (state, reason int32, err error)
	// DomainGetControlInfo returns a libvirt.DomainControlState, and how many milliseconds that state has lasted.
	DomainGetControlInfo(dom libvirt.Domain, flags uint32) (state, details uint32, since uint64, err error)
	DomainBackupGetXMLDesc(dom libvirt.Domain, flags uint32) (string, error)
	DomainGetXMLDesc(libvirt.Domain, libvirt.DomainXMLFlags) (string, error)
	DomainGetMetadata(dom libvirt.Domain, typ int32, uri libvirt.OptString, flags libvirt.DomainModificationImpact) (string, error)
	DomainIsActive(libvirt.Domain) (int32, error)
	DomainHasManagedSaveImage(dom libvirt.Domain, flags uint32) (int32, error)
	DomainManagedSaveGetXMLDesc(libvirt.Domain, libvirt.DomainXMLFlags) (string, error)
	DomainManagedSaveDefineXML(dom libvirt.Domain, doc libvirt.OptString, flags libvirt.DomainSaveRestoreFlags) error
	DomainIsPersistent(libvirt.Domain) (int32, error)
	ConnectListAllDomains(needResults int32, flags libvirt.ConnectListAllDomainsFlags) ([]libvirt.Domain, uint32, error)
	DomainGetAutostart(libvirt.Domain) (int32, error)
	DomainSetAutostart(dom libvirt.Domain, on int32) error
	DomainSnapshotNum(dom libvirt.Domain, flags uint32) (int32, error)
	DomainListAllSnapshots(dom libvirt.Domain, needResults int32, flags uint32) ([]libvirt.DomainSnapshot, int32, error)
	DomainListAllCheckpoints(dom libvirt.Domain, needResults int32, flags uint32) ([]libvirt.DomainCheckpoint, int32, error)
	DomainSnapshotGetXMLDesc(s libvirt.DomainSnapshot, flags uint32) (string, error)
	DomainSetMetadata(dom libvirt.Domain, typ int32, metadata, key, uri libvirt.OptString, flags libvirt.DomainModificationImpact) error

	DomainGetJobStats(libvirt.Domain, libvirt.DomainGetJobStatsFlags) (int32, []libvirt.TypedParam, error)
	DomainAbortJob(libvirt.Domain) error
	DomainMigrateStartPostCopy(dom libvirt.Domain, flags uint32) error
	DomainMigrateSetMaxDowntime(dom libvirt.Domain, milliseconds uint64, flags uint32) error
	// DomainMigrateBegin3Params is the first step of a migration. It involves only the source host, and does not affect the
	// guest unless the flags ask for change protection.
	DomainMigrateBegin3Params(dom libvirt.Domain, params []libvirt.TypedParam, flags uint32) (cookie []byte, doc string, err error)
	DomainMigratePerform3Params(dom libvirt.Domain, dest libvirt.OptString, params []libvirt.TypedParam, cookie []byte, flags libvirt.DomainMigrateFlags) ([]byte, error)

	// The following calls report what a destination host offers to a guest. If emulator, arch, machine or virttype is nil, the
	// daemon uses its default.
	ConnectGetDomainCapabilities(emulator, arch, machine, virttype libvirt.OptString, flags libvirt.ConnectGetDomainCapabilitiesFlags) (string, error)
	ConnectCompareHypervisorCPU(emulator, arch, machine, virttype libvirt.OptString, cpu string, flags uint32) (int32, error)
	ConnectBaselineHypervisorCPU(emulator, arch, machine, virttype libvirt.OptString, cpus []string, flags uint32) (string, error)
	ConnectListAllNetworks(needResults int32, flags libvirt.ConnectListAllNetworksFlags) ([]libvirt.Network, uint32, error)
	NetworkLookupByName(string) (libvirt.Network, error)
	NetworkGetXMLDesc(n libvirt.Network, flags uint32) (string, error)
	NwfilterLookupByName(string) (libvirt.Nwfilter, error)
	SecretLookupByUUID(libvirt.UUID) (libvirt.Secret, error)
	SecretLookupByUsage(kind int32, usage string) (libvirt.Secret, error)

	QEMUDomainMonitorCommand(dom libvirt.Domain, command string, flags uint32) (string, error)
	// QEMUDomainAgentCommand sends a command to the guest agent. timeout is in seconds.
	QEMUDomainAgentCommand(dom libvirt.Domain, command string, timeout int32, flags uint32) (libvirt.OptString, error)
	DomainDefineXMLFlags(doc string, flags libvirt.DomainDefineFlags) (libvirt.Domain, error)
	DomainCreateWithFlags(dom libvirt.Domain, flags uint32) (libvirt.Domain, error)
	DomainCreateXML(doc string, flags libvirt.DomainCreateFlags) (libvirt.Domain, error)
	DomainSuspend(libvirt.Domain) error
	DomainResume(libvirt.Domain) error
	DomainShutdown(libvirt.Domain) error
	DomainReboot(libvirt.Domain, libvirt.DomainRebootFlagValues) error
	DomainInterfaceAddresses(dom libvirt.Domain, source, flags uint32) ([]libvirt.DomainInterface, error)
	DomainDestroyFlags(libvirt.Domain, libvirt.DomainDestroyFlagsValues) error
	DomainRename(dom libvirt.Domain, name libvirt.OptString, flags uint32) (int32, error)
	DomainUndefineFlags(libvirt.Domain, libvirt.DomainUndefineFlagsValues) error
	DomainSnapshotCreateXML(dom libvirt.Domain, doc string, flags uint32) (libvirt.DomainSnapshot, error)
	DomainAttachDeviceFlags(dom libvirt.Domain, device string, flags uint32) error
	DomainUpdateDeviceFlags(dom libvirt.Domain, device string, flags libvirt.DomainDeviceModifyFlags) error

	StoragePoolLookupByTargetPath(string) (libvirt.StoragePool, error)
	StoragePoolCreateXML(doc string, flags libvirt.StoragePoolCreateFlags) (libvirt.StoragePool, error)
	StoragePoolDestroy(libvirt.StoragePool) error
	StoragePoolRefresh(p libvirt.StoragePool, flags uint32) error
	StorageVolLookupByName(p libvirt.StoragePool, name string) (libvirt.StorageVol, error)
	StorageVolCreateXML(p libvirt.StoragePool, doc string, flags libvirt.StorageVolCreateFlags) (libvirt.StorageVol, error)
	StorageVolGetInfoFlags(v libvirt.StorageVol, flags uint32) (kind int8, capacity, allocation uint64, err error)
	StorageVolDelete(libvirt.StorageVol, libvirt.StorageVolDeleteFlags) error
	StorageVolDownload(v libvirt.StorageVol, to io.Writer, offset, length uint64, flags libvirt.StorageVolDownloadFlags) error
	StorageVolUpload(v libvirt.StorageVol, from io.Reader, offset, length uint64, flags libvirt.StorageVolUploadFlags) error
	ConnectListAllStoragePools(needResults int32, flags libvirt.ConnectListAllStoragePoolsFlags) ([]libvirt.StoragePool, uint32, error)
	StoragePoolGetInfo(libvirt.StoragePool) (state uint8, capacity, allocation, available uint64, err error)
	StoragePoolGetXMLDesc(libvirt.StoragePool, libvirt.StorageXMLFlags) (string, error)
}

// Purpose is the purpose of a connection. Package daemon describes the three kinds.
type Purpose int

// These are the purposes of a connection.
const (
	ForMain Purpose = iota
	ForTask
	ForMigration
)
