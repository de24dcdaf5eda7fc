// Package loop runs the leader's loop: it takes reports, calls Step, and executes the actions.
package loop
