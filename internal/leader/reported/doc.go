// Package reported answers questions about the domains that the hosts have reported, in the light of the ownership records.
package reported
