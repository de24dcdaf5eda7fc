package ft

import "time"

// DeletedGuest is a protected guest that its owner has undefined.
type DeletedGuest struct {
	Name     string    `json:"name"`               // the name that it had in libvirt, which another guest may have now
	UUID     string    `json:"uuid"`               // by which commands tell it from such a guest
	Pair     string    `json:"pair"`               // its pair
	Host     HostID    `json:"host"`               // where it was deleted
	Replicas []HostID  `json:"replicas,omitempty"` // the hosts that keep its replicas
	DataGiB  float64   `json:"data_gib,omitempty"` // the data in each of these
	At       time.Time `json:"at"`                 // when it was deleted, by the clock of the leader
	Until    time.Time `json:"until"`              // when the leader removes its replicas
}

// DeletedPair returns the deleted guest that had a pair, or nil.
func (v *View) DeletedPair(pair string) *DeletedGuest {
	for i := range v.Deleted {
		if v.Deleted[i].Pair == pair {
			return &v.Deleted[i]
		}
	}
	return nil
}
