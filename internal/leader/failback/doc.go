// Package failback returns guests to their preferred hosts.
package failback
