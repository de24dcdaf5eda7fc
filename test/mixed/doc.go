// Package mixed tests a cluster that mixes agents of the previous release with agents from the working tree. Each of the six
// agents runs in its own process, with an in-memory hypervisor that the test provides. Only the hosts of mirrored guests share a
// process, which also simulates their hypervisors.
package mixed
