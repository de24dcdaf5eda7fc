// Package round collects the actions of one Step.
package round
