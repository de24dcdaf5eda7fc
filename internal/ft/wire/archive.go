package wire

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"strings"
	"time"

	"ftagent/internal/ft"
)

// ArchiveChange tells the leader that an archive (a backup server) was invited or removed, or that an operator has acknowledged
// its warnings.
type ArchiveChange struct {
	Name   string          `json:"name"`
	Opened ft.OpenedGuests `json:"opened,omitzero"`
	Remove bool            `json:"remove,omitempty"`
	By     string          `json:"by,omitempty"`
	// Acknowledge clears the warnings about the archive's removal and about its reduced restore points. It changes nothing
	// else.
	Acknowledge bool `json:"acknowledge,omitempty"`
}

// ArchiveChangeResponse is the answer to an ArchiveChange.
type ArchiveChangeResponse struct {
	Hosts Addresses `json:"hosts"`
}

// Addresses maps each host to the host:port of its agent.
type Addresses map[ft.HostID]string

// ArchiveReport is the status that an archive sends when it requests the Catalog.
type ArchiveReport struct {
	// Now is the current time on the archive's clock. The leader uses it to convert the report's other times to its own clock.
	Now      time.Time              `json:"now"`
	EveryS   int64                  `json:"every_s"`
	Problems []string               `json:"problems,omitempty"`
	Guests   map[string]ft.Archived `json:"guests,omitempty"` // by UUID
	// WaitsS has ft.RecentPoints.WaitsS by UUID. It ends with the restore point that Guests has as the newest.
	WaitsS map[string][]int64 `json:"waits_s,omitempty"`
	// Names lists the most recent name of each guest that has restore points.
	Names []string         `json:"names,omitempty"`
	Space *ft.ArchiveSpace `json:"room,omitempty"`
	// PassphraseID identifies the archive's passphrase. It is empty unless TPM states or the setting encrypt depend on it.
	PassphraseID string `json:"passphrase_id,omitempty"`
}

// Catalog tells an archive which guests it may back up and where it can read them. Only the leader's catalog includes Guests.
type Catalog struct {
	Leader ft.HostID      `json:"leader,omitempty"`
	Hosts  Addresses      `json:"hosts"`
	Guests []CatalogGuest `json:"guests,omitempty"`
	// Running lists the UUIDs of the guests that the archive may back up and that the responding host knows to be running.
	Running []string `json:"running,omitempty"`
	// Now is the time on the leader's clock. It is zero in the answer of another host.
	Now time.Time `json:"now,omitzero"`
	// AcknowledgedSuspicions holds, by guest UUID, the ft.Suspicion.Last that an operator has acknowledged.
	AcknowledgedSuspicions map[string]int `json:"acknowledged_suspicions,omitempty"`
	// Deleted lists the UUIDs of the guests that an administrator has recently deleted.
	Deleted []string `json:"deleted,omitempty"`
	// Unoffered lists the UUIDs of the guests that exist but are not in Guests, for example because they are unprotected.
	Unoffered []string `json:"unoffered,omitempty"`
}

// CatalogGuest is a mirrored guest that an archive is allowed to back up.
type CatalogGuest struct {
	UUID  string        `json:"uuid"`
	Name  string        `json:"name"`
	Pair  string        `json:"pair"`
	Start ft.StartOrder `json:"start,omitzero"`
	// Autostart is true if the guest starts when its host boots.
	Autostart bool `json:"autostart,omitempty"`
	// Wanted is the desired number of replicas. Zero means one.
	Wanted int `json:"replicas_wanted,omitempty"`
	// Stopped is true if the guest is shut off because it was stopped individually. See Occasion.Stopped.
	Stopped bool `json:"stopped,omitempty"`
	// Replicas maps the host of each in-sync replica to that replica's generation.
	Replicas map[ft.HostID]int `json:"replicas,omitempty"`
	// Disks lists the disks that are in sync on the replicas. If it is empty, all disks are.
	Disks []string `json:"disks,omitempty"`
	// Differed is ft.LastKnownGuest.Differed, by the leader's clock.
	Differed time.Time `json:"differed,omitzero"`
}

// ArchiveExtensionID identifies the certificate extension that lists the guests which an archive may back up. The extension is
// critical, so libvirt and QEMU reject an archive's certificate.
var ArchiveExtensionID = asn1.ObjectIdentifier{2, 25, 1385602750}

// ArchivePrefix is the prefix of the common name in an archive's certificate.
const ArchivePrefix = "archive."

// ArchiveExtension returns the certificate extension that allows an archive to back up the given guests.
func ArchiveExtension(opened ft.OpenedGuests) (pkix.Extension, error) {
	value, err := asn1.Marshal(opened)
	return pkix.Extension{Id: ArchiveExtensionID, Critical: true, Value: value}, err
}

// ArchiveIn returns the name of the archive that a certificate belongs to, and the guests that it may back up. isArchive is
// false for any other certificate. An extension that cannot be parsed grants access to no guest.
func ArchiveIn(c *x509.Certificate) (name string, opened ft.OpenedGuests, isArchive bool) {
	for _, e := range c.Extensions {
		if !e.Id.Equal(ArchiveExtensionID) {
			continue
		}
		if _, err := asn1.Unmarshal(e.Value, &opened); err != nil {
			opened = ft.OpenedGuests{}
		}
		return strings.TrimPrefix(c.Subject.CommonName, ArchivePrefix), opened, true
	}
	return "", opened, false
}

// ArchiveInvitation contains everything that an archive needs to connect to its cluster. The certificates and the key are
// PEM-encoded.
type ArchiveInvitation struct {
	Version int       `json:"version"`
	Name    string    `json:"name"`
	Hosts   Addresses `json:"hosts"`
	CA      string    `json:"ca"`
	Cert    string    `json:"cert"`
	Key     string    `json:"key"`
}
