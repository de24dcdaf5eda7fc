// Package snapshot defines the dump file, the JSON description of a cluster that the planner works on. Decoding is strict
// because users may edit the file, and each error names the position of the mistake.
package snapshot
