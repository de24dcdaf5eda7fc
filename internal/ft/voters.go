package ft

// VotersMax is the maximum number of voters. More would slow down each entry without a practical gain
// in fault tolerance.
const VotersMax = 5

// RaftServer is a place in raft's configuration: for a voter, or for a host that is still learning the
// ledger before it votes. A reinstalled host has forgotten its votes, so it gets a new seat.
type RaftServer struct {
	ID    string
	Host  HostID
	Votes bool
}

// Majority returns how many of n voters are a majority.
func Majority(n int) int { return n/2 + 1 }
