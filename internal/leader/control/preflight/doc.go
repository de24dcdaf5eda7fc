// Package preflight plans the moves of single guests, and asks the hosts whether they would accept them.
package preflight
