// Package moves executes the running plan, move by move.
package moves
