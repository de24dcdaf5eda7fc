// Package ft defines the data model of the cluster: hosts, guests, pairs, fault domains, snapshots, plans and orders, with
// their validation and sorting. DESIGN.md describes the states of a protected guest. The status that the leader publishes is in
// package overview.
//
// A pair is a protected workload with a primary and a secondary, which are called its instances. For a mirrored guest, the
// primary is the guest itself and each secondary is a replica; it is called a pair even if it has several replicas. A COLO pair
// has a secondary that runs in lock-step. A replicated pair is two separate guests whose application replicates its own data.
// Each new secondary of a mirrored or COLO guest gets a higher serial number, its generation.
// A secondary is outdated if it may be missing writes, and must then not take over. The ledger is the cluster state that the
// voters replicate with Raft.
//
// JSON keys are a released format, so they keep their original names even where the Go field has a different one. The main
// cases, here and in package overview, are:
//
//	JSON key         Go field                   Meaning
//	`fate`           Impact                     what a failure would do to a guest
//	`insist`         ForceReason, HostRequired  why --force is needed; in a ReplicaSpec, that no other host will do
//	`latched`        Required, ReplicaRequired  the guest's writes must wait for the replica
//	`leftovers`      StaleCopies                outdated copies that a guest has stopped using
//	`note`           LastKnown                  a guest's last known state
//	`passes`         UnsafeIsTemporary          the obstacle to a failover clears after a wait
//	`room`           Space                      the disk space of an archive
//	`stamp`          ReportVersion              the version of a host's report
//	`twin`, `twins`  RecoveryInstance(s)        guests that were booted on an archive
//
// Numbers in brackets, such as [0045], refer to paragraphs of the patent application US 2017/0168905 A1, whose method the
// planner implements.
//
// The package reads no clock and starts no goroutine. From this module it imports only enum and text.
package ft
