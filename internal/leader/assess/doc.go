// Package assess evaluates each guest: which domain is its primary, which replica would take over, and whether a failover may
// begin.
package assess
