// Package cluster simulates a whole cluster in virtual time and checks the guarantees after each event. The same seed
// gives exactly the same run.
//
// The leader, the planner, the ledger, the leases and the drivers of protected guests are the product's code. Hypervisors, network,
// membership and raft are small, hostile models. See DESIGN.md.
package cluster
