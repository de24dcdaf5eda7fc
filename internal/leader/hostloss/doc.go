// Package hostloss establishes that a host is lost, by its silence, by probes and by fencing.
package hostloss
