// Package records keeps the ledger's records of the guests, and the guests' metadata, in agreement with the reports.
package records
