package published

import "time"

// Cluster summarises the state of the whole cluster.
type Cluster struct {
	Health   string      `json:"health" enum:"ok warning critical" doc:"The severity of the worst problem."`
	Leader   string      `json:"leader" doc:"The host that makes the cluster's decisions."`
	Settled  bool        `json:"settled" doc:"False while the leader waits for the reports of some hosts. The information about guests may then be incomplete."`
	Paused   bool        `json:"paused" doc:"True while an operator has paused the cluster's automatic actions."`
	Guests   GuestCounts `json:"guests" doc:"The number of guests in each state."`
	Problems []Problem   `json:"problems" doc:"What needs an operator's attention."`
}

// GuestCounts has the total number of guests, and divides it into disjoint parts.
type GuestCounts struct {
	Total       int `json:"total" doc:"All guests. Each is included in exactly one of the other numbers."`
	Protected   int `json:"protected" doc:"Running guests that are protected."`
	Syncing     int `json:"syncing" doc:"Running guests whose replicas are being created."`
	Degraded    int `json:"degraded" doc:"Running guests whose protection has a problem, is suspended, or consists of a standby that no program promotes."`
	Unprotected int `json:"unprotected" doc:"Running guests without protection."`
	Inactive    int `json:"inactive" doc:"Guests that were shut off, saved or paused on purpose."`
	Down        int `json:"down" doc:"Guests that should be running but are not."`
	Unknown     int `json:"unknown" doc:"Guests that no host reports, and whose hosts are not lost."`
}

// Problem is something that needs an operator's attention.
type Problem struct {
	Severity string `json:"severity" enum:"warning critical" doc:"critical means that a guest is down, or would be after the next failure."`
	Text     string `json:"text" doc:"What is wrong, in a sentence."`
	Host     string `json:"host,omitempty" doc:"The host concerned."`
	Guest    string `json:"guest,omitempty" doc:"The guest concerned."`
}

// HostRequest selects a host.
type HostRequest struct {
	Host string `path:"host" doc:"The host's name."`
}

// HostChange is a request that changes a host, or all hosts of a fault domain. B is its body.
type HostChange[B any] struct {
	Host string `path:"host" doc:"A host's name, or a fault domain such as rack=r2."`
	ChangeOptions
	Body B
}

// Drain says what is moved away from a host.
type Drain struct {
	Primaries      bool `json:"primaries,omitempty" doc:"Also move the guests that run there, without stopping them. Otherwise only replicas and the members of application groups move."`
	LeaveSnapshots bool `json:"leave_snapshots,omitempty" doc:"With primaries, also move guests that have libvirt snapshots, which stay behind. Otherwise such a drain is refused."`
}

// HostList has all hosts.
type HostList struct {
	Hosts []Host `json:"hosts" doc:"The hosts, sorted by name."`
}

// Host is a member of the cluster.
type Host struct {
	Name        string              `json:"name" doc:"The host's name."`
	State       string              `json:"state" enum:"alive suspect dead" doc:"A suspect host has not responded for a while, and a dead host is considered lost."`
	FaultDomain string              `json:"fault_domain,omitempty" doc:"The host's fault domain at the level of policy.separation. Omitted if the host has no label for that level."`
	Labels      map[string][]string `json:"labels" doc:"The values of each label, such as rack."`
	Voter       bool                `json:"voter" doc:"True if the host takes part in electing the leader."`
	Cordoned    bool                `json:"cordoned" doc:"True if no guests or replicas are moved to the host."`
	Draining    bool                `json:"draining" doc:"True if replicas are moved away from the host."`
	MemoryMiB   *Usage              `json:"memory_mib,omitempty" doc:"The memory outside of huge pages, in MiB. Omitted if it is unknown."`
	VCPUs       *Usage              `json:"vcpus,omitempty" doc:"The virtual CPUs. Omitted if their number is unknown."`
	Problem     string              `json:"problem,omitempty" doc:"A problem with the host, in a sentence."`
}

// Usage divides a resource of a host into three parts that add up to its capacity.
type Usage struct {
	Used     int64 `json:"used" doc:"What running guests use."`
	Reserved int64 `json:"reserved" doc:"What the host keeps free for failovers."`
	Free     int64 `json:"free" doc:"What is left for more guests. It is negative if running guests have taken a part of the reserve."`
}

// EventsRequest selects events.
type EventsRequest struct {
	After  int64 `query:"after" min:"0" doc:"Return only the events with a higher sequence number. If no event has reached this number, as after the loss of the cluster state, all events are returned."`
	SinceS int   `query:"since_s" min:"0" max:"315360000" doc:"Return only the events of this many recent seconds."`
}

// EventList has the selected events.
type EventList struct {
	Events []Event `json:"events" doc:"The events, oldest first."`
}

// Event is one entry in the cluster's event log.
type Event struct {
	Seq     int64     `json:"seq" doc:"The sequence number, which has no gaps."`
	At      time.Time `json:"at" doc:"The time of the event, by the leader's clock."`
	Kind    string    `json:"kind" doc:"leader, plan, move, operator, pair (a change of a guest's protection) or failover. Newer versions may add values."`
	Text    string    `json:"text" doc:"What happened, in one line."`
	Guest   string    `json:"guest,omitempty" doc:"The guest concerned."`
	Host    string    `json:"host,omitempty" doc:"The host concerned."`
	Outcome string    `json:"outcome,omitempty" doc:"begun, done or failed, for an event that is about an operation."`
	By      string    `json:"by,omitempty" doc:"Who caused the event. Omitted if the leader acted automatically."`
	Reason  string    `json:"reason,omitempty" doc:"The reason that the operator gave."`
}
