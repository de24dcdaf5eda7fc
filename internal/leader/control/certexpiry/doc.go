// Package certexpiry warns of the hosts' certificates that expire soon.
package certexpiry
