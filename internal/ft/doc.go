// Package ft is the model of the cluster: host, guest, pair, fault domain, snapshot, plan and order, with their
// validation and sorting.
//
// Numbers in brackets, such as [0045], are paragraphs of the patent application US 2017/0168905 A1, whose
// method the planner implements.
//
// It reads no clock, starts no goroutine and imports only enum and text of this module.
package ft
