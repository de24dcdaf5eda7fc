// Package voting keeps the voters and their copies of the ledger working.
package voting
