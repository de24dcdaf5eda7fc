// Package rules applies the standing rules, which protect guests by their names.
package rules
