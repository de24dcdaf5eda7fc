// Package view builds the view, which is the leader's picture of the cluster, from membership, the hosts' reports and the ledger.
package view
