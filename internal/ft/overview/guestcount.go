package overview

import "ftagent/internal/ft"

// GuestCount counts the guests of a cluster. The first number is the total, and each guest is included in exactly one of the
// others.
type GuestCount struct {
	Guests      int `json:"guests"`       // all guests
	Down        int `json:"down"`         // guests that should be running but are not
	Unknown     int `json:"unknown"`      // guests that no host reports, and whose hosts are not lost
	Degraded    int `json:"degraded"`     // running guests whose protection has a problem
	Syncing     int `json:"syncing"`      // running guests whose replicas are being created
	Suspended   int `json:"suspended"`    // running guests that have no replica for a set time
	Unprotected int `json:"unprotected"`  // running guests without protection
	Ignored     int `json:"ignored"`      // running guests without protection that match `ignore` of `protect`
	StandbyOnly int `json:"standby_only"` // running guests with a secondary that no program is known to promote
	Protected   int `json:"protected"`    // running guests that are protected
	Paused      int `json:"paused"`       // guests that an administrator has paused, or that are suspended
	Off         int `json:"off"`          // guests that were shut off or saved on purpose
	// Warn is true if guests without protection cause a warning (protect.warn_unprotected).
	Warn bool `json:"warn_unprotected,omitempty"`
	// Partial is the reason why `guests` counts only guests in pairs and groups: the data comes from a snapshot. Omitted if all
	// guests are counted.
	Partial string `json:"partial,omitempty"`
	// Unheard lists the hosts that have not reported to the current leader, for example because they were lost together with
	// the previous leader. Omitted if there are no such hosts.
	Unheard []UnheardHost `json:"unheard,omitempty"`
}

// UnheardHost is a host that has not reported to the current leader, so that the leader knows its guests only from the cluster state.
type UnheardHost struct {
	Host  ft.HostID `json:"host"`  // the host's name
	State Service   `json:"state"` // State is the state under which the host's guests are counted: `down` if the host is dead, otherwise `unknown`.
	// The number of unprotected guests that ran on the host according to its last gossip message, and are not listed. Omitted if zero or unknown.
	Guests int `json:"guests,omitempty"`
	// Remembered is true if the cluster state has all guests of the host, so that they are listed although it has not reported.
	Remembered bool `json:"remembered,omitempty"`
}
