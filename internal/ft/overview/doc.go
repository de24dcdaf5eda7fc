// Package overview defines the cluster status that the leader publishes.
//
// Package leader/status computes it, and ftctl, the web UI, the metrics and the operations read it. The methods here only answer
// questions about a status, such as what the loss of a rack would do. What the status repeats from the hosts' reports or the
// ledger, such as alarms and archives, is in package ft.
//
// JSON keys are a released format, so they keep their original names. The comment on package ft lists those that differ from
// the Go fields.
package overview
