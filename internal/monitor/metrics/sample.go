package metrics

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/relay"
)

// Sample is a snapshot of everything that an agent exports as metrics.
type Sample struct {
	Version   string
	Leads     bool
	Term      ft.Term // Term is the newest leader term that the agent knows.
	Voter     *Voter  // Voter is nil if this host is not a voter.
	LibvirtUp bool
	// Guests is the number of active guests on this host, by their role in a pair. It is nil if the number is unknown.
	Guests map[ft.Role]int
	// Pools are this host's storage pools that contain thin disks. Domains are its guests and replicas.
	Pools   []ft.PoolUse
	Domains []ft.Guest
	// Certificates holds the expiry times of the certificates that the agent presents and trusts.
	Certificates map[string]time.Time
	Relay        *Relay   // Relay is nil if this host cannot have protected guests.
	Cluster      *Cluster // Cluster is nil unless this host is the leader.
}

// Relay is the state of this host's relay.
type Relay struct {
	Up     bool
	Guests []relay.Guest
}

// Voter is the Raft state of a host that votes.
type Voter struct {
	Majority      bool
	LedgerVersion int
}

// Cluster is the leader's evaluation of the cluster at one moment. ftctl status shows the same evaluation.
type Cluster struct {
	Status overview.Status
	// Exposures says how long each pair in Status has been without protection, up to now.
	Exposures []ft.PairExposure
	// Held is true if no move of the running plan may start at present.
	Held bool
	// NPlusOne says, for each fault domain such as rack=fd2, whether the cluster would tolerate its loss.
	NPlusOne map[string]bool
	// Took is the duration of the evaluation.
	Took time.Duration
}
