// Package mixed runs agents of a released commit and of today's tree in one cluster: six agents, each in its own
// process, with in-memory hypervisors that the test provides.
package mixed
