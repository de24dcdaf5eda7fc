// Package leases answers a host's request for permission to run a guest.
package leases
