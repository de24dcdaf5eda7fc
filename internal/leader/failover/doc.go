// Package failover begins the failovers that the verdicts allow, and carries them through.
package failover
