// Package mixed tests a cluster that mixes agents of the previous release with agents from the working tree. Each of the six
// agents runs in its own process, with an in-memory hypervisor that the test provides.
package mixed
