// Package leader has what all parts of the cluster's leader share: its settings, its memory (State) and the actions that it can take.
//
// The packages below it make the decisions, and are pure: they have no clock, goroutines or I/O. view.Build combines the hosts'
// reports into a view. Package assess evaluates each guest from that view and the ledger (the cluster state that Raft replicates).
// From the assessments, decide.Step derives actions, and status.Publish derives what operators see. Only package control, which
// executes the actions, is not pure. The agent and the simulator call the same functions.
//
// A pair is a protected guest together with its secondaries. There are three kinds: mirrored guests, whose secondaries are
// replicas of their disks; COLO pairs, which run in lock-step; and replicated pairs, in which two separate guests replicate at
// the application level. DESIGN.md states the invariants, and lists the packages.
package leader
