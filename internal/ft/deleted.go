package ft

import (
	"fmt"
	"time"
)

// DeletedGuest is a protected guest that an administrator has undefined in libvirt.
type DeletedGuest struct {
	Name     string    `json:"name"`               // the name of the guest's replicas in libvirt, which another guest may have now
	UUID     string    `json:"uuid"`               // distinguishes the guest from a later one with the same name
	Pair     string    `json:"pair"`               // the name of the guest's pair
	Host     HostID    `json:"host"`               // the host on which the guest was deleted
	Replicas []HostID  `json:"replicas,omitempty"` // the hosts that keep its replicas
	DataGiB  float64   `json:"data_gib,omitempty"` // the amount of data in each replica
	At       time.Time `json:"at"`                 // when it was deleted, by the clock of the leader
	Until    time.Time `json:"until"`              // when the leader removes its replicas
	// The hosts and labels to which the guest was restricted. Omitted if all hosts were allowed.
	AllowedHosts AllowedHosts `json:"allowed_hosts,omitempty"`
}

// NameWhenDeleted returns the name that a copy of a deleted guest gets in libvirt when another guest needs its old name.
func NameWhenDeleted(name, uuid string) string { return fmt.Sprintf("%s-deleted-%.8s", name, uuid) }

// DeletedPair returns the deleted guest that belonged to the named pair, or nil if there is none.
func (v *View) DeletedPair(pair string) *DeletedGuest {
	for i := range v.Deleted {
		if v.Deleted[i].Pair == pair {
			return &v.Deleted[i]
		}
	}
	return nil
}
