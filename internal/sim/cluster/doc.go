// Package cluster simulates a whole cluster in virtual time and checks the guarantees after each event. The same seed
// gives exactly the same run.
//
// The leader's BuildView and Step, the planner, the ledger, package protect and the decisions of livemigrate are the real
// ones. Hypervisors, network, membership and raft are small, hostile models. See DESIGN.md.
package cluster
